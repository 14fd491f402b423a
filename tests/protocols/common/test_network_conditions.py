"""Network conditions that whole runs feel, alike in both fidelities."""

from __future__ import annotations

import pytest

from tests.support.small_runs import build_small, run_small

SHORT = ("protocol.steps=3",)


@pytest.mark.parametrize(
    "change",
    [
        ("network.loss=0.3", "network.jitter_tail=pareto"),
        (
            "network.gossip={name: gossipsub, params: {d: 2, d_lo: 1, d_hi: 3, score: {}}}",
            "network.transport=tcp_cubic",
        ),
    ],
    ids=["losses", "scores"],
)
def test_conditions_change_a_run_and_both_fidelities_agree(change) -> None:
    plain = run_small(*SHORT)[1]
    event, kernel = (run_small(*SHORT, *change, f"network.fidelity={name}")[1] for name in ("event", "kernel"))
    assert event.completed
    assert [row["step"] for row in event.steps] == [row["step"] for row in kernel.steps]
    assert event.traffic == kernel.traffic
    assert event.traffic != plain.traffic


def test_a_peer_knows_the_rate_of_its_connections_under_the_present_conditions() -> None:
    world = build_small("network.schedule=[{at_s: 1, for_s: 1, scale_latency: 4}]")
    rates = []
    for until_s in (0.5, 1.5, 2.5):
        world.env.run(until_s)
        rates.append(world.peers[0].transport.connection_bps)
    assert rates[0] == rates[2]
    assert rates[1] == pytest.approx(rates[0] / 4, rel=0.1)  # about one socket buffer for each round trip
