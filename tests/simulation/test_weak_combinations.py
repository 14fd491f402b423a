"""A combination that fails without any attacker gets a notice, and its cure removes the notice."""

import pytest

from tests.support.nodes import codes, run

LARGE = {"learning.nominal_parameters": 1_000_000, "learning.nominal_flops": 3e10}
MATCHED = {"protocol.gossip.partners": "random_matching"}


@pytest.mark.parametrize(
    ("code", "protocol", "weak", "cure"),
    [
        ("biased_by_rule", "scaffold", {"protocol.rule": "krum"}, {"protocol.rule": "weighted_mean"}),
        ("biased_by_rule", "gradient_tracking", {"protocol.rule": "median"}, {"protocol.rule": "mean"}),
        (
            "stale_copies",
            "gossip_sgd",
            MATCHED | {"learning.compression": "top_k"},
            {"learning.compression": "int8"},
        ),
        ("unmerged_models", "async_gossip", LARGE | {"network.uplink_mbps": 0.1}, {"network.uplink_mbps": 1000}),
        (
            "unportable_rule",
            "all_reduce",
            {"protocol.arithmetic.name": "portable"},
            {"protocol.arithmetic.name": "exact"},
        ),
    ],
)
def test_a_weak_combination_gets_a_notice_until_it_is_cured(code, protocol, weak, cure):
    assert code in codes(run(protocol, weak))
    assert code not in codes(run(protocol, weak, cure))


def test_all_episodes_after_the_end_share_one_notice():
    trace = [{"at_s": at_s, "for_s": 1, "scale_bandwidth": 0.5} for at_s in range(0, 500, 50)]
    (notice,) = run("all_reduce", {"network.schedule": trace}).summary["notices"]
    assert (notice.code, notice.key) == ("after_end", "network.schedule.1")


@pytest.mark.parametrize(
    ("protocol", "slow"),
    [
        (
            "parameter_server",
            {
                "peers.table": {"peer": [3], "downlink_mbps": [0.3]},
                "learning.compression": {"name": "top_k", "params": {"keep": 256}},
            },
        ),
        (
            "all_reduce",
            {
                "faults": [{"name": "late", "peers": [3], "params": {"delay_s": 2000}}],
                "turns": [{"peer": 3, "step": 2, "becomes": "crash"}],
            },
        ),
    ],
)
def test_steps_end_in_order_although_a_peer_lags(protocol, slow):
    result = run(protocol, LARGE, slow, {"contracts.reveal_s": 10})
    for column in ("finished_s", "sent_bytes"):
        values = [row[column] for row in result.steps]
        assert values == sorted(values)
