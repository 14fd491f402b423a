"""Bandwidth DoS on the sidechain: attackers hoard broadcasts, so that honest peers relay them all at once."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from simdfl.network import Message, Traffic
from simdfl.simulation import World
from tests.support.small_runs import CHANNEL, build_small, liars_of, start


def played(steps: int) -> tuple[World, list[Message]]:
    """Return a world that has stopped after some steps, and all broadcasts so far."""
    more = (
        "protocol.steps=20",
        "beacon.epoch_outputs=3",
        "adversaries=[{name: sign_flip, count: 1, start_step: 19}]",
    )
    world, sent = build_small(*CHANNEL, *more), []
    broadcast = world.network.broadcast
    world.network.broadcast = lambda message: (sent.append(message), broadcast(message))
    start(world)
    while world.chain.history.open_step < steps:
        world.env.run(until=world.env.now + 0.5)
    world.network.broadcast = lambda message: None
    world.chain._take_turn = lambda peer: None
    world.env.run(until=world.env.now + 2.0)
    return world, sent


def passed_on(world: World, messages: list[Message]) -> list[Message]:
    """Let a liar flood messages to one honest peer; return those that this peer passes on."""
    [liar], copies = liars_of(world), []
    victim = world.network.neighbours(liar)[0]
    world.network.transport.on_copy = lambda copy: copy.source == victim and copies.append(copy.message)
    for message in messages:
        world.network.transport.flood(message, liar, 0.0, [victim])
        world.env.run(until=world.env.now + 0.5)
    return [message for message in messages if any(message is copy for copy in copies)]


def forget_what_was_passed_on(world: World) -> None:
    """Let peers be as if liars had sent them everything directly."""
    for peer in world.peers:
        peer.chain._passed_blocks.update(PROPOSAL=0, CERTIFICATE=0)
        peer.anchoring._passed_on.clear()


@pytest.mark.parametrize("topic", ["PROPOSAL", "CERTIFICATE"])
def test_a_peer_that_is_sent_many_old_blocks_relays_only_the_newest_two_and_each_only_once(topic: str) -> None:
    """Otherwise, its own transactions would queue behind them."""
    world, sent = played(4)
    old = [message for message in sent if message.topic == topic]
    assert len(old) > 5
    forget_what_was_passed_on(world)
    assert passed_on(world, old + [replace(message) for message in old]) == old[-2:]


@pytest.mark.parametrize("topic", ["PROPOSAL", "CERTIFICATE"])
@pytest.mark.parametrize("change", [{"content": None}, {"payload_bytes": 2_500}, {"step": 1 << 40}], ids=str)
def test_a_forged_block_is_not_relayed_and_does_not_suppress_the_true_one(
    topic: str, change: dict[str, Any]
) -> None:
    world, sent = played(1)
    last = [message for message in sent if message.topic == topic][-1]
    forget_what_was_passed_on(world)
    assert passed_on(world, [replace(last, **change), last]) == [last]


@pytest.mark.parametrize(("after_s", "is_old"), [(30.0, False), (61.0, True)])
def test_blocks_older_than_a_minute_are_not_pushed_to_a_lagging_neighbour_except_the_last_two(
    after_s: float, is_old: bool
) -> None:
    world, _ = played(2)
    world.env.run(until=world.env.now + after_s)
    giver, blocks, copies = world.peers[0].chain, world.chain.blocks, []
    lagging = world.peers[world.network.neighbours(0)[0]].chain
    lagging.head = lagging.proposed = 0
    world.network.send_each = lambda message, targets: copies.append(message.step)
    for block in blocks:
        giver.pass_on(block)
    assert sorted(set(copies)) == [block.number for block in (blocks[-2:] if is_old else blocks)]


def test_a_certificate_for_an_uncertified_block_is_not_relayed() -> None:
    world, sent = played(1)
    last = [message for message in sent if message.topic == "CERTIFICATE"][-1]
    forget_what_was_passed_on(world)
    world.chain._rounds[last.step].certified = False
    assert not passed_on(world, [last])


def test_a_peer_relays_one_anchor_signature_per_signer_for_only_two_epochs() -> None:
    """An attacker sends two signatures for each of six epochs, and a forged one.

    Only the first valid signatures for two of those epochs are relayed.
    """
    world, _ = played(7)
    [liar] = liars_of(world)
    forget_what_was_passed_on(world)
    signed = [
        world.job.messenger.make(world.peers[liar], "ANCHOR", epoch, None, 96, bytes([twice]) * 32, Traffic.CHAIN)
        for epoch in range(6)
        for twice in range(2)
    ]
    forged = replace(signed[2], digest=b"?" * 32)
    assert passed_on(world, [forged, *signed]) == [signed[2], signed[4]]
