"""With ``network.knowledge: local``, peers know only their own blocks, and rejected messages cost bandwidth."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from simdfl.network import Message, Traffic
from simdfl.network.tcp import FIRST_WINDOW
from simdfl.simulation import World
from tests.support.contract_state import state_digest
from tests.support.small_runs import CHANNEL, PENALISING, attack, build_small, events, start

LOCAL = "network.knowledge=local"
BULK = "learning.nominal_parameters=300000"


def get_blocks_late(world: World, peer: Any, delay_s: float) -> None:
    def wait(*message: Any) -> None:
        world.env.at(world.env.now + delay_s, lambda: peer.chain._receive(*message))

    peer.inbox.listen("BLOCK:chain", wait)


def run_until(world: World, holds: Any) -> None:
    while not holds():
        world.env.step()


@pytest.mark.extended
@pytest.mark.parametrize(
    "liars",
    [
        (attack("sign_flip"), "learning.privacy={data: private}"),
        (attack("withhold_reveal"), BULK, PENALISING),
        (attack("false_attestation"), "protocol.arithmetic.name=tolerant"),
    ],
)
def test_local_knowledge_with_late_blocks_gives_the_same_removals_as_shared_knowledge(
    liars: tuple[str, ...],
) -> None:
    shared, own = (build_small(*liars, "protocol.steps=10", *more) for more in ((), (LOCAL,)))
    for world in (shared, own):
        for peer in world.peers:
            get_blocks_late(world, peer, peer.index % 3)
    ran, as_usual = own.run(), shared.run()
    removed = [{(row["peer"], row["kind"]) for row in result.removals} for result in (ran, as_usual)]
    assert (removed[0], events(own, "Rests")) == (removed[1], [])
    assert ran.summary["step_s"] <= 1.15 * as_usual.summary["step_s"]


def test_a_peers_view_of_events_and_storage_ends_at_its_last_delivered_block() -> None:
    world = build_small(LOCAL, "protocol.steps=2")
    late, states = world.peers[0], {}
    world.chain.on_block.append(lambda block: states.update({block.number: state_digest(world.chain.job)}))
    get_blocks_late(world, late, 3.0)
    start(world)
    for step in range(3):
        run_until(world, lambda step=step: step in world.chain.history.randomness)
        assert step not in late.history.randomness
        assert late.chain.storage.phase().round == step
        assert state_digest(late.chain._view._replica) == states[late.chain.head]
        run_until(world, lambda step=step: late.newest_step == step)
        assert late.history.randomness[step] == world.chain.history.randomness[step]
        assert late.chain.storage.phase() == late.phase


@pytest.mark.parametrize("size", [(), (BULK,)])
def test_a_gradient_that_precedes_its_block_waits_for_it_and_is_not_requested_again(size: tuple[str]) -> None:
    fast = "network={uplink_mbps: 1000, downlink_mbps: 1000, latency_ms: 5}"
    world = build_small(fast, LOCAL, "protocol.steps=2", *size)
    late, requests = world.peers[0], []
    get_blocks_late(world, late, 3.0)
    late.exchange._requests.ask = lambda whom, topic, *more: requests.append(topic)
    start(world)
    run_until(world, lambda: 0 in world.chain.history.posted)
    world.env.run(until=world.env.now + 2.9)
    others = set(world.chain.history.posted[0]) - {0}
    assert (others <= world.peers[1].inbox.peek("GRADIENT", 0).keys(), late.inbox.peek("GRADIENT", 0)) == (
        True,
        {},
    )
    world.env.run(until=world.env.now + 1.1)
    assert others <= late.inbox.peek("GRADIENT", 0).keys()
    assert "WANT" not in requests


def test_a_transcript_that_precedes_its_block_is_delivered_with_that_block() -> None:
    world = build_small(LOCAL, "protocol.steps=2")
    late = world.peers[0]
    get_blocks_late(world, late, 3.0)
    start(world)
    run_until(world, lambda: 1 in late.history.dealing_roots[0])
    assert 1 in late.inbox.peek("DEALING", 0)


@pytest.mark.parametrize(
    ("knowledge", "mbps", "size_bytes", "wasted"),
    [
        ("shared", 80, 10**7, 0),
        ("local", 80, 10**7, 10**6),  # a round trip of 0.1 s
        ("local", 0.8, 10**7, FIRST_WINDOW),
        ("local", 80, 10**4, 10**4 + 24),
    ],
)
def test_a_rejected_message_costs_the_bytes_sent_until_the_connection_reset_reaches_its_sender(
    knowledge: str, mbps: float, size_bytes: int, wasted: int
) -> None:
    """That is one round trip of traffic, at least the first congestion window and at most the whole message.

    With `network.knowledge: shared` it costs nothing.
    """
    links = f"uplink_mbps: {mbps}, downlink_mbps: 1000, latency_ms: 50, access_latency_ms: 0"
    world = build_small(f"network={{knowledge: {knowledge}, {links}}}", "contracts.short_deadlines=lengthen")
    unwanted = Message("STATE", 0, 0, None, size_bytes, Traffic.GRADIENT)
    assert world.peers[0].transport.send(unwanted, 1) == (knowledge == "local")
    world.env.run(until=10.0)
    sent, received = world.network.bytes_by_class()["gradient"], world.network.received_by_class()["gradient"]
    assert (sent[0], received[1]) == pytest.approx((wasted, wasted), abs=1)
    assert world.peers[1].inbox.peek("STATE", 0) == {}


def test_a_message_sent_to_several_peers_at_once_is_subject_to_admission_control_at_each() -> None:
    """Each copy from `send_each` that is rejected costs only the first congestion window."""
    world = build_small(LOCAL, "network.uplink_mbps=8", "network.latency_ms=1")
    world.peers[0].transport.send_each(Message("STATE", 0, 0, None, 10**7, Traffic.GRADIENT), [1, 2])
    world.env.run(until=100.0)
    assert world.network.bytes_by_class()["gradient"][0] == 2 * FIRST_WINDOW


def test_a_queued_duplicate_response_that_the_receiver_drops_still_costs_its_first_congestion_window() -> None:
    world = build_small(LOCAL, "network.uplink_mbps=8", "network.latency_ms=1")
    reader, response = world.peers[0], Message("NEWS", 0, 1, None, 10**5, Traffic.BEACON)
    reader.inbox.admit("NEWS", lambda *slot: True, lambda *slot: True)
    reader.transport.read_in_turn("NEWS", lambda *offer: True, lambda message: 5.0)
    reader.inbox.asked[2, "NEWS", 0, 1] = 1
    world.peers[1].transport.send(response, 0)
    world.peers[2].transport.send(replace(response), 0)
    world.env.run(until=20.0)
    assert world.network.bytes_by_class()["beacon"][1:3].tolist() == [response.size_bytes, FIRST_WINDOW]


@pytest.mark.extended
def test_a_sidechain_job_with_local_knowledge_removes_its_attackers_and_settles_on_the_base_chain() -> None:
    world = build_small(LOCAL, attack("sign_flip", 2), *CHANNEL, "protocol.steps=16")
    result = world.run()
    assert world.chains.base.job.contracts["anchor"].is_settled
    assert result.outcome == "completed"
    assert [row["byzantine"] for row in result.removals] == [True, True]


@pytest.mark.slow
def test_both_network_engines_give_the_same_run_with_local_knowledge() -> None:
    worlds = [build_small(LOCAL, "protocol.steps=3", f"network.fidelity={kind}") for kind in ("event", "kernel")]
    for world in worlds:
        get_blocks_late(world, world.peers[0], 1.0)
    assert len({world.run().trace_digest for world in worlds}) == 1


def test_a_validator_may_request_evidence_only_in_its_own_step() -> None:
    """Otherwise, attackers could save up requests to delay a later, honest validator of the same peer."""
    world = build_small("learning.privacy.data=private", "protocol.steps=4")
    history = world.chain.history
    start(world)
    for step, is_shown in ((2, True), (3, False)):
        while step not in history.draws:
            world.env.run(until=world.env.now + 0.1)
        assert [history.may_ask(*draw) for draw in history.draws[2]] == [is_shown] * 2
