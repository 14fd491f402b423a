"""Secure aggregation: exact sums, dropouts, what the server sees, and what it costs."""

from itertools import combinations

import numpy as np
import pytest
from scipy.stats import kstest

from simdfl.crypto import shamir
from simdfl.crypto.masking import Masker, modulus_bits, unmask
from simdfl.errors import UserError
from simdfl.protocols import secure_aggregation
from simdfl.protocols.secure_aggregation import SecureAggregation
from simdfl.rng import Rng
from tests.support.nodes import CRASH, FLIP, ROUNDS, STEPS, N, notices, run

SECURE = "secure_aggregation"
DP = {"learning.privacy": {"data": "private", "dp": {"unit": "client", "clip": 1, "epsilon": 50}}}


def dropping(peers, after, **when):
    return {"name": "dropout", "peers": peers, "params": {"after_messages": after}, **when}


@pytest.fixture
def sums(monkeypatch):
    """For each sum: who is in it, their masked inputs, and their keys. Each is checked to be exact."""
    plain, found, quantise = {}, [], SecureAggregation.quantise

    def quantised(node, update, bound):
        plain[node.index] = quantise(node, update, bound)
        return plain[node.index]

    def unmasked(masked, keys, revealed, width):
        total = unmask(masked, keys, revealed, width)
        np.testing.assert_array_equal(total, sum(plain[client] for client in masked))
        found.append((set(masked), masked, keys))
        return total

    monkeypatch.setattr(SecureAggregation, "quantise", quantised)
    monkeypatch.setattr(secure_aggregation, "unmask", unmasked)
    return found


@pytest.mark.parametrize("changes", [{}, FLIP, CRASH, ROUNDS | {"protocol.participation": 0.5}], ids=str)
@pytest.mark.parametrize("bits", [22, 32])
def test_it_learns_what_the_plain_server_does(changes, bits):
    np.testing.assert_allclose(
        run(SECURE, changes, bits=bits).params, run("parameter_server", changes).params, atol=2e-5
    )


@pytest.mark.extended
def test_an_unspent_budget_gets_a_notice():
    few = {"protocol.participation": 0.25}
    assert ["noise_multiplier" in notices(run(name, DP, few)) for name in ("fedbuff", "scaffold")] == [
        True,
        False,
    ]


@pytest.mark.extended
def test_local_noise_keeps_its_epsilon():
    ours, plain = (run(name, DP, {"protocol.participation": 0.5}) for name in (SECURE, "parameter_server"))
    assert ours.summary["noise_multiplier"] == plain.summary["noise_multiplier"]
    assert [row["epsilon"] for row in ours.peers] == [row["epsilon"] for row in plain.peers]


@pytest.mark.parametrize("after", range(4))
def test_sums_are_exact_after_dropouts_in_any_round(after, sums):
    result = run(SECURE, {"faults": [dropping([2, 5], after, period=2)]})
    everyone, rest = set(range(N)), set(range(N)) - ({2, 5} if after < 3 else set())
    assert [one[0] for one in sums] == [rest, everyone, rest, everyone, rest]
    assert result.summary["skipped_steps"] == result.summary["updates_late"] == 0
    assert result.summary["updates_used"] == 3 * len(rest) + 2 * N


def test_sums_are_exact_with_a_dropout_in_each_round_of_one_step(sums):
    run(SECURE, {"peers.count": 13, "faults": [dropping([after], after) for after in range(4)]})
    assert [one[0] for one in sums] == [set(range(3, 13))] * STEPS


def test_a_client_that_drops_out_after_its_input_changes_no_mean():
    np.testing.assert_array_equal(run(SECURE, {"faults": [dropping([2, 5], 3)]}).params, run(SECURE).params)


@pytest.mark.parametrize("n", [3, 4, 5])
def test_saturated_inputs_do_not_overflow_the_sum(n, sums):
    run(SECURE, {"peers.count": n}, range=1e-9)
    assert len(sums) == STEPS


def test_an_input_that_comes_late_is_left_out(sums):
    late = {"name": "late", "peers": [4], "stop_step": 1, "params": {"delay_s": 12}}
    result = run(SECURE, {"faults": [late], "contracts.reveal_s": 10})
    assert [4 in one[0] for one in sums] == [False] + [True] * (STEPS - 1)
    assert result.summary["updates_late"] == 1


@pytest.mark.parametrize("after", range(4))
def test_below_the_threshold_the_step_is_skipped_and_reported(after):
    three = {
        "faults": [dropping([2, 5, 6], after, start_step=2, stop_step=3)],
        "learning.optimiser.name": "momentum",
    }
    result = run(SECURE, three)
    assert result.summary["skipped_steps"] == 1
    assert result.steps[0]["state"] != result.steps[1]["state"] == result.steps[2]["state"]
    assert result.steps[2]["updates_skipped"] == N
    assert "protocol.params.threshold" in notices(result)
    assert run(SECURE, three, threshold=5).summary["skipped_steps"] == 0


def test_the_server_sees_uniform_numbers_under_fresh_keys(sums):
    run(SECURE, bits=8)
    masked = np.array([list(one[1].values()) for one in sums])
    for seen in (masked, masked.sum(axis=1) % 2**11):  # the own masks hide even the sum until it is unmasked
        assert kstest(seen.ravel() / 2**11, "uniform").pvalue > 1e-3
    assert len({key for one in sums for pair in one[2].values() for key in pair}) == 2 * N * STEPS


@pytest.mark.extended
def test_leakage_attacks_the_buckets_means_alone():
    watched = {
        "learning.dataset": "digits",
        "learning.privacy": {"data": "private", "leakage": {"iterations": 1}},
    }
    seen = run(SECURE, watched, bucket_size=4).summary["leakage"]
    assert (seen["senders"], seen["vectors_seen"]) == (4, 2 * STEPS)


def masked_by_four():
    clients = [Masker(index, 3, 20, Rng(index).stream("test")) for index in range(4)]
    keys = {index: client.advertise() for index, client in enumerate(clients)}
    sealed = [client.share(keys) for client in clients]
    masked = [
        one.mask(np.full(50, 7), {v: sealed[v][u] for v in range(4) if v != u}) for u, one in enumerate(clients)
    ]
    return clients, keys, masked


def test_no_client_reveals_both_shares_of_another_or_helps_too_few():
    clients, keys, masked = masked_by_four()
    assert clients[3].reveal([2, 3, 9]) == {}
    revealed = {u: clients[u].reveal([0, 1, 2]) for u in range(3)}
    assert set(unmask(dict(enumerate(masked[:3])), keys, revealed, 20)) == {21}
    assert len(set(unmask(dict(enumerate(masked)), keys, revealed, 20))) > 40  # the late input stays hidden
    own_seed_only = {u: {0: shares[0]} for u, shares in revealed.items()}
    assert len(set(unmask({0: masked[0]}, keys, own_seed_only, 20))) > 40  # and so does a survivor's
    assert clients[0].reveal([0, 1, 2, 3]) == {}


def test_any_threshold_of_shares_gives_the_secret_and_no_fewer():
    rng = Rng(1).stream("test")
    shares = shamir.split(secret := shamir.draw_secret(rng), [0, 1, 4, 99_999], 3, rng)
    for size in range(1, 5):
        assert {shamir.combine(dict(some)) == secret for some in combinations(shares.items(), size)} == {
            size >= 3
        }
    assert pow(3, shamir.PRIME - 1, shamir.PRIME) == 1


def test_buckets_are_drawn_anew_and_let_a_median_outvote_one_attacker(sums):
    strong = {"peers.count": 13, "adversaries": [{"name": "sign_flip", "count": 1, "params": {"scale": 100}}]}
    robust = run(SECURE, strong, {"protocol.rule": "trimmed_mean"}, bucket_size=3)
    assert [len(one[0]) for one in sums] == [4, 3, 3, 3] * STEPS
    assert len({frozenset(one[0]) for one in sums}) > 3 * STEPS
    assert robust.settings["protocol.rule.params.f"] == 1
    assert robust.loss < np.log(4) < run(SECURE, strong, bucket_size=3).loss
    assert "range" not in notices(robust)


def test_a_failed_bucket_costs_only_its_own_updates():
    result = run(SECURE, {"peers.count": 9, "faults": [dropping([0], 1)]}, bucket_size=3)
    assert {(row["updates_used"], row["updates_skipped"]) for row in result.steps} == {(6, 3)}


def test_rounding_has_no_bias_and_saturation_is_reported():
    once = {"protocol.steps": 1, "peers.count": 32, "learning.partition": None}
    error = run(SECURE, once, bits=4, range=7).params - run("parameter_server", once).params
    assert abs(error.mean()) < 0.02 < error.std() < 0.7 * 0.5 / np.sqrt(32)
    assert "protocol.params.range" in notices(run(SECURE, range=1e-3))


def test_the_bytes_give_the_papers_expansion_of_1_73():
    """For 1,024 clients and 2^20 entries of 16 bits, without the model's download; the rest is linear in n."""

    def other_bytes(n):
        [first, *_] = run(
            SECURE, {"peers.count": n, "protocol.steps": 1, "learning.nominal_parameters": 2**20}, bits=16
        ).peers
        assert first["sent_gradient_bytes"] == 24 + 2**20 * (16 + np.log2(n)) / 8
        return (
            first["sent_control_bytes"]
            + first["received_control_bytes"]
            + first["received_gradient_bytes"]
            - 4 * 2**20
        )

    four, eight, sixteen = map(other_bytes, (4, 8, 16))
    assert (eight - four) / 4 == (sixteen - eight) / 8 == 296
    assert (four + 1020 * 296 + 2**20 * modulus_bits(16, 1024) / 8) / 2**21 == pytest.approx(1.73, rel=0.05)


def test_masks_cost_time_which_the_timeout_allows_for():
    large = {"learning.nominal_parameters": 10**10, "learning.nominal_flops": 1, "network.bandwidth": "unlimited"}
    large |= {"network.transport": "ideal", "network.host": "ideal", "protocol.steps": 1}
    result, mask_s = run(SECURE, large), 4e10 / 1.4e9
    assert result.peers[0]["hash_s"] == pytest.approx(N * mask_s + 2 * N * 60e-6)
    assert result.simulated_s == pytest.approx(2 * N * mask_s, rel=0.02)
    assert result.summary["updates_used"] == N


@pytest.mark.parametrize(
    ("changes", "params", "key"),
    [
        ({"learning.compression": "int8"}, {}, "learning.compression"),
        ({"protocol.participation": 0.25}, {}, "protocol.participation"),
        ({"peers.count": 3}, {"threshold": 2}, "threshold"),
        ({"protocol.rule": "median"}, {}, "bucket_size"),
        (DP | {"protocol.rule": "fltrust"}, {"bucket_size": 4}, "learning.privacy.dp"),
        ({"protocol.rule": "afa"}, {"bucket_size": 4}, "protocol.rule"),
        ({"protocol.rule": "fools_gold"}, {"bucket_size": 4}, "protocol.rule"),
        *(({}, {name: value}, name) for name, value in [("bucket_size", 2), ("bucket_size", 9), ("bits", 1)]),
        *(({}, {name: value}, name) for name, value in [("range", 0), ("threshold", 4), ("threshold", 9)]),
    ],
)
def test_what_masks_cannot_do_is_refused(changes, params, key):
    with pytest.raises(UserError, match=key):
        run(SECURE, changes, **params)
