"""Gossip loses messages when relays go offline, so sidechain peers resend transactions and signatures."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

import numpy as np
import pytest

from contracts_model.anchor import anchor_window_s
from simdfl.chain.block import Block
from simdfl.network import Message
from simdfl.network.transport import Copy
from simdfl.parameters import SETTLE_S
from simdfl.peers.behaviour import Byzantine
from simdfl.peers.powers import Powers
from simdfl.simulation import World
from tests.protocols.verified.sidechain.channel_liars import until_own_turn
from tests.support.interference import stay_offline
from tests.support.small_runs import CHANNEL, build_small, default_channel, events, playing

NARROW = ("contracts={}", "network.uplink_mbps=0.5", "network.downlink_mbps=0.5")


class Smotherer(Byzantine):
    """Make a block in each own turn, and show its certificate to accomplices alone: the next turns pass."""

    def shows_certificate(self, step: int, block: Block, peers: Sequence[int]) -> Sequence[int]:
        return [peer for peer in peers if peer in self.accomplices()]

    def acts_freely(self, powers: Powers) -> Any:
        while not powers._peer.over.triggered:
            yield until_own_turn(powers)
            powers.call("ledger", "withdraw")  # any call makes a block
            yield powers.sleep(0.1)


def lose(world: World, is_lost: Callable[[Message], bool]) -> None:
    """Let some broadcasts reach only their senders."""
    broadcast = world.network.broadcast
    world.network.broadcast = lambda message: broadcast(message, [] if is_lost(message) else None)


@pytest.mark.slow
def test_a_transaction_lost_in_gossip_is_resent_before_its_deadline() -> None:
    """Attackers make its sender miss its own rounds as proposer, so other peers must learn of it."""
    world = default_channel("protocol.steps=2", playing(Smotherer, 4), seed=2)
    victim = next(peer for peer in sorted(world.honest) if (peer - 1) % len(world.peers) not in world.honest)
    lose(
        world, lambda sent: (sent.topic, sent.sender) == ("TX", victim) and sent.content.call.function == "reveal"
    )
    result = world.run()
    assert result.completed
    assert not result.removals
    assert not events(world, "Rests")


def test_an_anchor_is_posted_although_gossip_loses_all_signatures() -> None:
    """Peers must resend them to everybody: their four neighbours alone would not make a majority."""
    world = default_channel("protocol.steps=2", "topology={name: random_regular, params: {degree: 4}}")
    lose(world, lambda sent: sent.topic == "ANCHOR")
    assert world.run().completed


@pytest.mark.slow
def test_an_anchor_is_posted_if_peers_return_shortly_before_the_base_chains_deadline() -> None:
    """Their back-off must not have grown beyond the time that remains."""
    world = build_small(*CHANNEL, "protocol.steps=2", "beacon.epoch_outputs=9")
    away_s, has_left = 0.9 * anchor_window_s(world.job.terms), set[int]()
    broadcast = world.network.broadcast

    def leave_or_send(message: Message) -> None:
        if message.topic == "ANCHOR" and message.sender not in has_left:
            has_left.add(message.sender)
            stay_offline(world, message.sender, away_s)
        broadcast(message)

    world.network.broadcast = leave_or_send
    assert world.run().completed


def without_blocks(first_hops: list[int] | None, *overrides: str) -> tuple[World, list[Copy]]:
    """Return a world in which nobody makes blocks, and the copies of peer 0's disputes that it sends itself."""
    world, copies = build_small(*CHANNEL, *overrides), []
    broadcast = world.network.broadcast

    def note(copy: Copy) -> None:
        if (copy.source, copy.message.topic) == (0, "TX") and copy.message.content.call.function == "dispute":
            copies.append(copy)

    world.network.broadcast = lambda message: broadcast(message, first_hops)
    world.network.transport.on_copy = note
    return world, copies


def dispute(world: World, size_bytes: int = 0, gas_limit: int = 5_000_000) -> None:
    """Let peer 0 make a call."""
    world.peers[0].chain.submit("beacon", "dispute", 0, 0, bytes(size_bytes), b"", [], gas_limit=gas_limit)


@pytest.mark.parametrize(("size_bytes", "gas_limit"), [(0, 5_000_000), (60_000, 5_000_000), (0, 1)])
def test_a_transaction_is_not_resent_if_it_has_arrived_or_is_in_transit_or_is_invalid(
    size_bytes: int, gas_limit: int
) -> None:
    world, copies = without_blocks(None, *NARROW)
    dispute(world, size_bytes, gas_limit)
    world.env.run(until=1000.0)
    assert [copy.target for copy in copies] == world.network.neighbours(0)


@pytest.mark.parametrize("for_s", [100.0, 800.0, 1000.0])
def test_a_peer_back_from_a_long_outage_gets_a_pending_transaction_at_once(for_s: float) -> None:
    """The sender's back-off must stay bounded while the sidechain is halted."""
    world, copies = without_blocks([])
    dispute(world)
    stay_offline(world, 5, for_s)
    world.env.run(until=for_s + 1.0)
    assert all(5 in heard for heard in world.chain._heard.values())
    world.env.run(until=2 * for_s)
    times_s = [copy.asked_s for copy in copies if copy.target == 5]
    assert len(times_s) < 5 + for_s / 25
    assert times_s[-1] < for_s


def test_a_transaction_is_not_resent_once_its_nonce_is_used() -> None:
    world, copies = without_blocks([])
    dispute(world)
    world.env.run(until=1.0)
    world.chain.nonces[world.peers[0].keypair.address] = 1
    world.env.run(until=100.0)
    assert not copies


def test_copies_of_a_transaction_do_not_pile_up_while_its_sender_is_offline() -> None:
    world, copies = without_blocks([])
    dispute(world)
    world.env.run(until=1.0)
    stay_offline(world, 0, 1000.0)
    world.env.run(until=1002.0)
    assert sorted(copy.target for copy in copies) == list(range(1, len(world.peers)))


def test_resent_transactions_obey_the_rate_limit_of_new_ones() -> None:
    world, copies = without_blocks([], *NARROW)
    stay_offline(world, 5, 10_000.0)
    for _ in range(20):
        dispute(world, 2_000)
    world.env.run(until=1000.0)
    times_s = [copy.asked_s for copy in copies if copy.target == 5]
    assert len(times_s) > 40
    assert np.diff(times_s).min() == pytest.approx(world.chain.profile.sending_s(copies[0].message.size_bytes))


def test_resending_a_lost_transaction_does_not_wait_for_a_large_one_that_all_peers_have() -> None:
    first_hops = [1]
    world, copies = without_blocks(first_hops, *NARROW)
    dispute(world, 60_000)
    lost_s = 2.0 * world.chain.busy_until_s(0) + SETTLE_S
    world.env.run(until=lost_s)
    first_hops.clear()
    dispute(world)
    world.env.run(until=lost_s + 2.0 * SETTLE_S)
    assert copies[-1].message.content.nonce > copies[0].message.content.nonce


def test_transactions_leave_in_nonce_order_and_at_the_time_that_their_sender_predicts() -> None:
    world, copies = without_blocks(None, *NARROW)
    for size_bytes in (3_000, 1_000, 2_000):
        dispute(world, size_bytes)
    expected_s = world.chain.busy_until_s(0)
    world.env.run(until=100.0)
    assert list(dict.fromkeys(copy.message.content.nonce for copy in copies)) == [0, 1, 2]
    assert copies[-1].asked_s == pytest.approx(expected_s)
