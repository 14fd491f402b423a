"""A peer compares by value, keeps a bounded state, and gets its secrets through its ports (`Seat`)."""

from __future__ import annotations

import random
from dataclasses import replace
from typing import Any

import pytest

from simdfl.network import Message, Traffic
from simdfl.network.flow.replays import ReplayWindow
from simdfl.peers import Behaviour
from simdfl.peers.adapters import SeededSecrets
from simdfl.protocols.verified import VerifiedPeer
from simdfl.rng import Rng
from tests.support.small_runs import STRETCHES, attack, build_small, run_small, start


class Copying(Behaviour):
    def gradient(self, turn: Any) -> Any:
        return turn.own_gradient().copy()

    def leaves_out(self, turn: Any, left_out: Any) -> Any:
        return left_out.copy()


@pytest.mark.parametrize("more", [(), pytest.param(STRETCHES, marks=pytest.mark.slow)])
def test_a_behaviour_that_returns_copies_of_the_valid_gradient_counts_as_honest(more: tuple[str, ...]) -> None:
    """It sends the same canaries, so the whole trace is the same."""
    worlds = [build_small("protocol.canary_permille=300", "protocol.steps=4", *more) for _ in range(2)]
    for peer in worlds[0].peers:
        peer.behaviour = Copying()
    assert worlds[0].run().trace_digest == worlds[1].run().trace_digest
    assert any(peer.planted for peer in worlds[0].peers)


def test_an_equal_copy_of_an_accepted_transcript_is_relayed_once_and_a_different_one_never() -> None:
    world = build_small()
    start(world)
    peer = world.peers[0]
    while 1 not in peer.inbox.peek("DEALING", 0):
        world.env.step()
    taken = peer.inbox.peek("DEALING", 0)[1]
    other = replace(taken, content=replace(taken.content, commitments=taken.content.commitments[::-1]))
    copy = replace(taken, content=replace(taken.content))
    assert [peer.beacon._let_pass(message) for message in (other, copy, taken)] == [False, True, False]


@pytest.mark.extended
def test_records_of_requests_do_not_outlive_the_dispute_window() -> None:
    liars = attack("withhold_part"), "learning.privacy.data=private", "learning.nominal_parameters=300000"
    world, _ = run_small(*liars, "protocol.steps=16")
    oldest, steps = world.peers[0].oldest_kept(16), set()
    for peer in (world.peers[index] for index in world.honest):
        requests = peer.beacon._requests
        names = [name for _, name in (*requests._sent_s, *requests._cases, *requests._offered)]
        slots = [*names, *(key[1:] for key in (*peer.inbox.asked, *peer.inbox.taken))]
        queues = [*requests._turns, *requests._rounds, *(queue for _, queue in requests._last_s)]
        steps |= {step for topic, step, _ in slots if topic != "DEALING"} | {queue.step for queue in queues}
    assert min(steps - {None}) == oldest > 0


def test_pruning_keeps_the_request_records_of_a_disputed_step() -> None:
    world = build_small()
    peer, requests = world.peers[0], world.peers[0].beacon._requests
    for step in (1, 2, 3):
        requests.answer(1, Message("STATE", step, 0, None, 10, Traffic.GRADIENT))
        peer.inbox.asked[1, "STATE", step, 1] = peer.exchange._has_room[step] = True
        peer.membership._wanted.add(step)
    world.env.run(until=1.0)
    peer.inbox.forget(("STATE", "GRADIENT"), 3, but={1})
    kept = [name[1] for _, name in requests._sent_s], [key[2] for key in peer.inbox.asked]
    assert [*kept, [*peer.exchange._has_room], sorted(peer.membership._wanted)] == [[1, 3]] * 4


def test_the_anti_replay_window_rejects_every_repeat_and_accepts_messages_reordered_within_its_size() -> None:
    chance, window, passed = random.Random(1), ReplayWindow(16), []
    for number in sorted(range(500), key=lambda number: number + chance.uniform(0, 15)):
        assert window.is_new(number.to_bytes(8))
        passed.append(number)
        assert not window.is_new(chance.choice(passed).to_bytes(8))
    assert len(window) == 16


def test_a_peer_derives_its_keys_and_request_order_from_the_secrets_that_it_is_given() -> None:
    world = build_small()
    first = world.peers[0]
    peers = [
        VerifiedPeer(replace(first._seat, secrets=secrets), world.chain, replace(world.job, rng=rng))
        for secrets, rng in ((None, world.job.rng), (SeededSecrets(Rng(99), 0), None))
    ]
    assert [peer.beacon.public_key == first.beacon.public_key for peer in peers] == [True, False]
    assert first.beacon.public_key != world.peers[1].beacon.public_key
    assert peers[1].shuffled(range(10), "x") != first.shuffled(range(10), "x")
