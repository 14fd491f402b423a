"""Attacks on the peers' own channel and on its anchors that worked once."""

from __future__ import annotations

import sys
from collections import defaultdict
from dataclasses import replace
from itertools import pairwise
from typing import Any

import numpy as np
import pytest
from small_runs import (
    attack,
    build_small,
    events,
    liars_of,
    playing,
    removed,
    rested,
    run_small,
)
from test_verified_members import CHANNEL, lose_line_at, stay_offline, stay_offline_at

from contracts_model import Call, Finding, Phase
from contracts_model.formats import mask_words, read_mask
from contracts_model.storage import mask_of
from simdfl.chain.block import Block
from simdfl.chain.channel import BLOCK_HEADER_BYTES, HASH_BYTES, SETTLE_S, SIGNATURE_BYTES, PeerChannel
from simdfl.chain.client import ChainClient
from simdfl.chain.history import ChainHistory
from simdfl.errors import UserError
from simdfl.network import Message
from simdfl.peers.behaviour import Byzantine, Turn
from simdfl.peers.powers import Powers
from simdfl.protocols.verified.peer import Member
from simdfl.simulation import World, chains


class Usurper(Byzantine):
    """Send worthless signatures of anchors in the names of all others, before they have made their own."""

    def acts_freely(self, powers: Powers) -> Any:
        """Be the first, everywhere."""
        for name in [peer for peer in range(10) if peer != powers.index]:
            powers.send(range(10), "ANCHOR", 0, None, sender=name, digest=b"\1" * 32, signature=b"\1" * 65)
        yield powers.next_block()


def test_nobody_signs_anchors_in_the_names_of_others() -> None:
    """Else none would ever come, and the banned got their stakes back."""
    channel = ("protocol.anchoring.policy=epoch", "contracts.deal_s=14", "beacon.epoch_outputs=14")
    world, _ = run_small(playing(Usurper), *channel, "protocol.steps=4")
    assert world.chains is not None
    assert world.chains.base is not None
    base = [event.name for block in world.chains.base.blocks for event in block.events]
    assert base.count("Anchored") == 1
    assert base.count("Withdrawn") == 10


class LastMinute(Byzantine):
    """Accuse an honest peer so late that its case is open when all others take their money."""

    def acts_freely(self, powers: Powers) -> Any:
        """Wait for the end, and then until some seconds before nobody can accuse any more."""
        ledger: Any = powers.deployment.contracts["ledger"]
        while ledger.phase() < Phase.DONE:
            yield powers.next_block()
        yield powers.sleep(ledger.clock.deadline_s - powers.now_s - 3.5)
        victim = next(peer for peer in range(10) if peer != powers.index and ledger.made_gradient(3, peer))
        powers.call("court", "accuse", 1, 3, victim, tips=9)


def test_who_is_accused_at_the_very_end_gets_its_deposit_where_blocks_come_by_chance() -> None:
    """It tried too early, as its case was in a block that did not count yet, and never again."""
    seconds = [f"contracts.{phase}_s=150" for phase in ("register", "commit", "reveal", "recover", "vote")]
    chain = ("chain.source={name: poisson, params: {propagation_s: 0.5}}", "contracts.deal_s=300", *seconds)
    world, _ = run_small(playing(LastMinute), "protocol.steps=4", "beacon.epoch_outputs=30", *chain, seed=20)
    assert [fields["finding"] for fields in events(world, "Closed")] == [Finding.NOT_GUILTY]
    assert len(events(world, "Withdrawn")) == 9


@pytest.mark.parametrize("trouble", [playing(LastMinute), "faults=[{name: crash, count: 1, start_step: 3}]"])
def test_the_last_anchor_pays_all_honest_peers(trouble: str) -> None:
    """Also who is accused or offline at the end."""
    channel = ("protocol.anchoring.policy=epoch", "contracts.deal_s=14", "beacon.epoch_outputs=14")
    world, result = run_small(*channel, "protocol.steps=4", "peers.device=small_runs:SLOW", trouble)
    assert world.chains is not None
    assert world.chains.base is not None
    payouts = world.chains.base.job.contracts["anchor"].payouts  # type: ignore[attr-defined]
    paid = {peer for peer in range(10) if payouts[peer] >= world.job.terms.deposit_wei}
    assert paid == set(range(10)) - removed(result, "banned", byzantine=True)


class Donor(Byzantine):
    """Give the pot a wei in every block, so that no two peers see the same amounts."""

    def acts_freely(self, powers: Powers) -> Any:
        """Begin when nobody can accuse any more."""
        while powers.deployment.contracts["ledger"].phase() < Phase.DONE:  # type: ignore[attr-defined]
            yield powers.next_block()
        yield powers.sleep(powers.deployment.terms.vote_s - 3.0)
        for _ in range(300):
            powers.call("treasury", "fund", value_wei=1)
            yield powers.sleep(0.1)


def test_nobody_divides_those_who_sign_the_last_anchor() -> None:
    channel = ("protocol.anchoring.policy=epoch", "contracts.deal_s=14", "beacon.epoch_outputs=14")
    world, _ = run_small(*channel, "protocol.steps=4", "network.latency_ms=200", playing(Donor))
    assert world.chains is not None
    assert world.chains.base is not None
    base = [event.name for block in world.chains.base.blocks for event in block.events]
    assert base.count("Withdrawn") == 10


def test_the_first_to_register_does_not_stop_the_channel() -> None:
    """It made all blocks until others had registered: who then went offline let nobody in."""
    channel = ("protocol.anchoring.policy=epoch", "contracts.deal_s=14", "beacon.epoch_outputs=14")
    world = build_small(*channel, "protocol.steps=4", "contracts.assumed_byzantine=2")
    assert world.chain is not None
    usual = world.peers[0].device
    for other in world.peers[1:]:
        other.device = replace(usual, group_exp_s=15.0)  # it needs a while for its key

    def leave_first(block: Any) -> None:
        if any(event.name == "Registered" and event.fields["peer"] == 0 for event in block.events):
            world.network.set_down(0, True)
            for other in world.peers:
                other.device = usual

    world.chain.on_block.append(leave_first)
    world.run()
    assert world.chain.job.ledger.phase() == Phase.DONE  # type: ignore[attr-defined]


class Leaver(Byzantine):
    """Leave just when an epoch ends, so that some peers still see one's seat and others do not."""

    def acts_freely(self, powers: Powers) -> Any:
        """Wait for the first step of the next epoch."""
        while powers.deployment.contracts["ledger"].step() < 14:  # type: ignore[attr-defined]
            yield powers.next_block()
        powers.call("registry", "leave")


def test_nobody_divides_those_who_sign_the_anchor_of_an_epoch() -> None:
    """Without anchors for long enough, all stakes are paid back: those of the banned too, and no rewards."""
    channel = ("protocol.anchoring.policy=epoch", "contracts.deal_s=14", "beacon.epoch_outputs=14")
    world, _ = run_small(*channel, "protocol.steps=16", "network.latency_ms=200", playing(Leaver))
    assert world.chains is not None
    assert world.chains.base is not None
    base = [event for block in world.chains.base.blocks for event in block.events]
    assert [event.fields["epoch"] for event in base if event.name == "Anchored"] == [0, 1]


class Latecomer(Byzantine):
    """Leave some seconds after an epoch, when others used to look who has a seat."""

    def acts_freely(self, powers: Powers) -> Any:
        """Wait for the first step of the next epoch."""
        while powers.deployment.contracts["ledger"].step() < 14:  # type: ignore[attr-defined]
            yield powers.next_block()
        yield powers.sleep(15.0)
        powers.call("registry", "leave")


def test_anchors_say_only_what_their_signers_can_know() -> None:
    """Who makes a block can keep its certificate from half of the others: they signed what they saw just then."""
    world = build_small(playing(Latecomer), *CHANNEL, "protocol.steps=16")
    broadcast, signed = world.network.broadcast, []

    def keep(message: Message, *hops: Any) -> None:
        leaves = message.topic == "CERTIFICATE" and any(e.name == "Left" for e in message.content.events)
        world.env.at(world.env.now + 5.0 * leaves, lambda: broadcast(message, *hops))

    world.network.broadcast = keep  # type: ignore[method-assign]
    for peer in sorted(world.honest):
        anchoring, chain = world.peers[peer].anchoring, world.peers[peer].chain
        anchor = anchoring._anchor

        def sign(epoch: int, content: Any, chain: Any = chain, anchor: Any = anchor) -> Any:
            signed.append((chain.head, content[1]))
            return anchor(epoch, content)

        anchoring._anchor = sign
    world.run()
    assert world.chain is not None
    history, rosters = ChainHistory(), []
    for block in world.chain.blocks:
        for event in block.events:
            history.record(event)
        rosters.append(mask_words(mask_of(history.seated)))
    assert events(world, "Left")
    assert len(signed) > 9
    assert all(roster in rosters[:head] for head, roster in signed)


def stakes_nothing(world: World, liar: int) -> None:
    """Send nothing to the base chain."""
    world.peers[liar].anchoring.base.submit = lambda *call, **more: None


def spends_its_stake_twice(world: World, liar: int) -> None:
    """Stake, and before a fork undoes that, pay more for another call in its place."""
    base = world.peers[liar].anchoring.base

    def replace_stake() -> None:
        base._nonce = 0
        base.submit("anchor", "withdraw", tips=9)

    world.env.at(2.5, replace_stake)


@pytest.mark.parametrize("lie", [stakes_nothing, spends_its_stake_twice])
def test_who_has_no_stake_does_not_enter_the_channel(lie: Any) -> None:
    """Else no anchor could name it, none ever came, and the banned got their stakes back."""
    channel = ("protocol.anchoring.policy=epoch", "contracts.deal_s=14", "beacon.epoch_outputs=14")
    world = build_small(*channel, "protocol.steps=4", "chain.reorgs=[{at_s: 3.5, depth: 1}]")
    lie(world, 3)
    result = world.run()
    assert result.completed
    assert world.chains is not None
    assert world.chains.base is not None
    base = [event for block in world.chains.base.blocks for event in block.events]
    assert [event.name for event in base].count("Anchored") == 1
    withdrawn = {event.fields["peer"]: event.fields["amount"] for event in base if event.name == "Withdrawn"}
    assert withdrawn.keys() == set(range(10)) - {3}
    assert min(withdrawn.values()) >= world.job.terms.deposit_wei


class Talker(Byzantine):
    """Make calls of a megabyte, one after the other."""

    def acts_freely(self, powers: Powers) -> Any:
        """Begin when the first step does."""
        while powers.deployment.contracts["ledger"].phase() < Phase.DONE:  # type: ignore[attr-defined]
            yield powers.sleep(5.0)
            for _ in range(2):
                powers.call("beacon", "dispute", 0, 0, bytes(1_000_000), b"", [])


def test_free_calls_do_not_fill_the_lines_of_all() -> None:
    """In the peers' channel nobody pays for them, and all others passed them on."""
    lines = ("network.uplink_mbps=5", "network.downlink_mbps=5", "learning.nominal_parameters=600000")
    channel = ("protocol.anchoring.policy=epoch", "contracts.deal_s=14", "beacon.epoch_outputs=14")
    world, _ = run_small(playing(Talker), *lines, *channel, "protocol.steps=8", "contracts.assumed_byzantine=2")
    assert len(events(world, "Counted")) == 8
    assert all(fields["counted"] for fields in events(world, "Counted"))


@pytest.mark.parametrize("quiet_s", [1.0, 3600.0])
def test_many_small_calls_leave_most_of_every_line_free(quiet_s: float) -> None:
    """All passed them on, until no block came any more. What liars had not sent for an hour was saved up."""
    world = build_small(*CHANNEL, "network.uplink_mbps=2", "network.downlink_mbps=16")
    world.env.run(until=quiet_s)
    before = world.network.bytes_by_class()["chain"]
    for liar in world.peers[:3]:
        for _ in range(200):
            liar.chain.submit("beacon", "dispute", 0, 0, bytes(2_000), b"", [])
    world.env.run(until=quiet_s + 10.0)
    sent_bytes = (world.network.bytes_by_class()["chain"] - before)[3:]
    assert 0 < sent_bytes.max() < 0.2 * 10.0 * 2e6 / 8.0


class Mute(Byzantine):
    """Sign no anchor."""

    def anchors(self, epoch: int, content: tuple[Any, ...]) -> tuple[Any, ...]:
        """Sign something else."""
        return (b"\1" * 32, *content[1:])


def test_the_last_anchor_comes_although_peers_were_offline_when_it_was_signed() -> None:
    """They never signed it again, and all stakes were lost."""
    channel = ("protocol.anchoring.policy=epoch", "contracts.deal_s=14", "beacon.epoch_outputs=14")
    world = build_small(playing(Mute, 3), *channel, "protocol.steps=4")
    assert world.chains is not None
    assert world.chains.base is not None
    for peer in sorted(world.honest)[:2]:
        anchoring = world.peers[peer].anchoring
        sign = anchoring._anchor

        def lose_connection(*args: Any, peer: int = peer, sign: Any = sign) -> Any:
            world.network.set_down(peer, True)
            world.env.at(world.env.now + 1.0, lambda: world.network.set_down(peer, False))
            return sign(*args)

        anchoring._anchor = lose_connection
    world.run()
    base = [event.name for block in world.chains.base.blocks for event in block.events]
    assert base.count("Withdrawn") == 10


def test_the_anchor_of_an_epoch_comes_although_peers_were_offline_when_it_was_signed() -> None:
    """Without anchors for long enough, all stakes are paid back: those of the banned too, and no rewards."""
    short = ("beacon.epoch_outputs=20", "protocol.steps=32", "contracts.commit_s=30")
    world = build_small(playing(Mute, 3), *CHANNEL, *short)
    assert world.chains is not None
    assert world.chains.base is not None
    offline = sorted(world.honest)[:2]
    missed = lose_line_at(world, "ANCHOR", offline)
    world.run()
    assert missed == set(offline)
    base = [event for block in world.chains.base.blocks for event in block.events]
    assert [event.fields["epoch"] for event in base if event.name == "Anchored"] == [0, 1]


def test_who_is_left_gets_its_stake_back_when_most_peers_have_gone_before_the_last_anchor() -> None:
    """They asked once, while an anchor could still have come."""
    channel = ("protocol.anchoring.policy=epoch", "contracts.deal_s=14", "beacon.epoch_outputs=14")
    world = build_small(*channel, "protocol.steps=4")
    assert world.chain is not None
    assert world.chains is not None
    assert world.chains.base is not None

    def leave(block: Any) -> None:
        if any(event.name == "Phase" and event.fields["phase"] == Phase.DONE for event in block.events):
            for peer in range(5):
                world.env.at(world.env.now + 5.0, lambda peer=peer: world.network.set_down(peer, True))

    world.chain.on_block.append(leave)
    world.run()
    base = [event for block in world.chains.base.blocks for event in block.events]
    assert {event.fields["peer"] for event in base if event.name == "Withdrawn"} == set(range(5, 10))


def test_anchors_are_signed_by_those_who_have_a_seat_though_others_sign_too() -> None:
    leaving = ("contracts.assumed_byzantine=2", "protocol.steps=14", "membership=[{count: 3, leave_step: 1}]")
    world, _ = run_small(*CHANNEL, *leaving)
    assert world.chains is not None
    assert world.chains.base is not None
    base = [event for block in world.chains.base.blocks for event in block.events]
    assert [event.fields["epoch"] for event in base if event.name == "Anchored"] == [0, 1]


class Inventor(Byzantine):
    """Have others vote for a block that one has made up, to get a certificate for it."""

    def acts_freely(self, powers: Powers) -> Any:
        """Send it while they vote for the true one."""
        while True:
            number = (yield powers.next_block()).number
            invented = Block(number, 0, bytes(32), b"\1" * 32, 0, 0, (), ())
            powers.send([peer for peer in range(10) if peer != powers.index], "PROPOSAL", number, invented)


def test_nobody_votes_for_a_block_that_a_liar_has_made_up() -> None:
    channel = ("protocol.anchoring.policy=epoch", "contracts.deal_s=14", "beacon.epoch_outputs=14")
    world = build_small(playing(Inventor), *channel, "protocol.steps=2")
    voted, signatures, proposals = set(), set(), []

    def overhear(time_s: float, target: int, message: Message) -> None:
        if message.topic == "VOTE":
            voted.add(message.digest)
        elif message.topic == "CERTIFICATE":
            signatures.add((message.size_bytes - HASH_BYTES) // SIGNATURE_BYTES)
        elif message.topic == "PROPOSAL" and message.sender in world.honest:
            proposals.append(message.size_bytes - HASH_BYTES * len(message.content.receipts))

    world.network.transport.on_delivery = overhear
    assert world.run().completed
    assert world.chain is not None
    assert min(proposals) > BLOCK_HEADER_BYTES + 7 * SIGNATURE_BYTES, (
        "it carries the certificate of the block before"
    )
    assert voted <= {block.hash for block in world.chain.blocks}
    assert signatures == {7}, "three liars and half of the seven others could sign two different blocks"


def test_blocks_are_certified_although_lines_are_slow() -> None:
    """Votes take longer than the first who collects them has, so the next ones must have more time."""
    channel = ("protocol.anchoring.policy=epoch", "contracts.deal_s=60", "beacon.epoch_outputs=14")
    world = build_small(*channel, "network.latency_ms=1000", "protocol.steps=1")
    world.env.at(100.0, lambda: None if events(world, "Locked") else pytest.fail("no block has got its votes"))
    world.run()


def test_a_block_whose_maker_is_offline_for_a_second_is_not_late() -> None:
    """Everybody waited ten seconds for it: no dealings came in time, all counted as void, and the job ended."""
    channel = ("protocol.anchoring.policy=epoch", "contracts.deal_s=14", "beacon.epoch_outputs=14")
    world = build_small(*channel, "network.latency_ms=200", "protocol.steps=4")
    chain: Any = world.chain
    makers: list[int] = []

    def connect(is_down: bool) -> None:
        makers.append(chain.collectors(len(chain.blocks))[0] if is_down else makers[0])
        world.network.set_down(makers[0], is_down)

    def interrupt(block: Block) -> None:
        if not makers and any(event.name == "Dealt" for event in block.events):
            world.env.at(world.env.now, lambda: connect(True))
            world.env.at(world.env.now + 1.0, lambda: connect(False))

    world.chain.on_block.append(interrupt)
    result = world.run()
    assert makers
    assert result.completed
    assert not events(world, "Rests")


class Quiet(Byzantine):
    """Compute as all others do, and vote for no block."""

    def craft(self, turn: Turn) -> np.ndarray:
        """Send the right gradient."""
        return turn.own_gradient()


def test_who_was_offline_when_a_block_was_proposed_votes_for_it_when_it_is_back() -> None:
    """Liars kept their votes, and each interruption of one line cost twice as much time as the last."""
    channel = ("protocol.anchoring.policy=epoch", "contracts.deal_s=14", "beacon.epoch_outputs=14")
    world = build_small(playing(Quiet, 3), *channel, "protocol.steps=4")
    chain: Any = world.chain
    gossip, proposals = chain._gossip, []
    for liar in set(range(10)) - set(world.honest):
        world.peers[liar].inbox.listen("PROPOSAL", lambda step, sender, message: None)

    def interrupt(proposed: Any, leader: int) -> None:
        """Take one line for a second when somebody asks for votes on a block with secrets."""
        gossip(proposed, leader)
        if any(event.name == "Revealed" for event in proposed.events) and len(proposals) < 12:
            proposals.append(proposed.number)
            victim = next(peer for peer in world.honest if peer != leader)
            world.network.set_down(victim, True)
            world.env.at(world.env.now + 1.0, lambda: world.network.set_down(victim, False))

    chain._gossip = interrupt
    assert world.run().completed
    assert len(proposals) == len(set(proposals)) > 3  # nobody had to ask a second time


class Barrier(Quiet):
    """Pass nothing on, either."""

    def relays(self, step: int, origin: int, neighbour: int) -> bool:
        return False


def test_who_lacks_a_block_as_all_honest_neighbours_were_offline_asks_for_it() -> None:
    """It waited for that block until the end of the job, and lost its seat, though its own line worked."""
    world = build_small(playing(Barrier, 2), *CHANNEL, "contracts.assumed_byzantine=2", "protocol.steps=16")
    near = {peer: world.honest & set(world.network.neighbours(peer)) for peer in world.honest}
    alone = min(near, key=lambda peer: len(near[peer]))
    stay_offline_at(world, near[alone], 80.0, "StepOpened", step=2)
    result = world.run()
    assert result.completed
    assert alone not in removed(result, "unseated", byzantine=False)


def test_a_block_whose_maker_falls_silent_with_its_certificate_stops_nobody() -> None:
    """One liar that went offline then was enough: nobody else had that block, and nobody got a stake back."""
    world, silent = build_small(*CHANNEL, "protocol.steps=4"), set()
    assert world.chains is not None
    assert world.chains.base is not None
    broadcast = world.network.broadcast

    def fall_silent(message: Message, *hops: Any) -> None:
        opens = message.topic == "CERTIFICATE" and any(e.name == "StepOpened" for e in message.content.events)
        if opens and not silent:
            silent.add(message.sender)
            world.network.set_down(message.sender, True)
        broadcast(message, *hops)

    world.network.broadcast = fall_silent  # type: ignore[method-assign]
    world.run()
    base = [event for block in world.chains.base.blocks for event in block.events]
    assert {event.fields["peer"] for event in base if event.name == "Withdrawn"} == set(range(10)) - silent


def test_who_keeps_the_votes_on_a_block_does_not_stop_the_channel() -> None:
    """It was always one of these five to whom the others sent their votes next, and so for ever."""
    channel = ("protocol.anchoring.policy=epoch", "contracts.deal_s=60", "beacon.epoch_outputs=64")
    world = build_small(*channel, "peers.count=20", "contracts.assumed_byzantine=5", "protocol.steps=4")
    chain: Any = world.chain
    count, keepers = chain.count, set()

    def keep(number: int, voter: int, collector: int) -> None:
        """Let five peers keep the votes from the first secrets on, the first of whom has them now."""
        if not keepers and any(event.name == "Revealed" for event in chain.blocks[number - 1].events):
            keepers.update((collector + place) % 20 for place in (0, 2, 6, 10, 18))
        if collector not in keepers:
            count(number, voter, collector)

    chain.count = keep
    world.env.at(200.0, lambda: None if events(world, "StateAgreed") else pytest.fail("the channel stands still"))
    result = world.run()
    assert (len(keepers), result.completed, result.removals) == (5, True, [])
    assert rested(world) <= keepers


def test_liars_that_choose_who_collects_the_votes_do_not_stop_the_channel() -> None:
    """Some of them were offline for a moment, so that the turn was always a liar's, until a deadline was over."""
    channel = ("protocol.anchoring.policy=epoch", "contracts.deal_s=60", "beacon.epoch_outputs=64")
    world = build_small(*channel, "peers.count=20", "contracts.assumed_byzantine=5", "protocol.steps=2")
    chain: Any = world.chain
    count, keepers, times_s = chain.count, set(), []

    def keep(number: int, voter: int, collector: int) -> None:
        """Of one block, let the first five that collect votes together keep them: liars are always so lucky."""
        if any(
            event.name == "Output" and event.fields["output"] == 1 for event in chain.blocks[number - 1].events
        ):
            times_s.append(world.env.now)
            if collector in chain.collectors(number)[:5]:
                keepers.add(collector)
                return
        count(number, voter, collector)

    chain.count = keep
    world.env.at(
        300.0, lambda: None if events(world, "Committed")[20:] else pytest.fail("the channel stands still")
    )
    result = world.run()
    assert keepers
    assert max(times_s) - min(times_s) < SETTLE_S + 1.0
    assert (result.completed, result.removals, events(world, "Rests")) == (True, [], [])


def test_who_is_offline_when_it_makes_a_call_and_when_its_turn_comes_makes_it_then() -> None:
    """Nobody else had heard of its secret, so it lost its seat and an eighth of its deposit."""
    world, missed = build_small(*CHANNEL, "protocol.steps=4"), []
    broadcast = world.network.broadcast

    def lose_connection(message: Message, *hops: Any) -> None:
        opens = message.topic == "TX" and message.content.call.function == "reveal"
        if opens and message.sender == 3 and not missed:
            missed.append(world.env.now)
            stay_offline(world, 3, 1.0)
        broadcast(message, *hops)

    world.network.broadcast = lose_connection  # type: ignore[method-assign]
    for turn in range(3, 300, 10):
        world.env.at(turn / 2 - 0.1, lambda: stay_offline(world, 3, 0.2))
    result = world.run()
    assert missed
    assert result.removals == events(world, "Rests") == []


@pytest.mark.parametrize("is_offline", [False, True])
def test_the_last_to_take_its_stake_gets_it_where_the_base_chain_has_deep_forks(is_offline: bool) -> None:
    """The run was over before that call counted, and sooner if the peer was offline for a second at the end."""
    world = build_small(*CHANNEL, "protocol.steps=4", "chain.reorgs=[{at_s: 30, depth: 12}]")
    assert world.chains is not None
    assert world.chains.base is not None
    chain = world.peers[9].chain
    submit = chain.submit

    def leave(contract: str, function: str, *args: Any, **more: Any) -> None:
        submit(contract, function, *args, **more)
        if function == "withdraw" and is_offline:
            world.env.at(world.env.now + 2.0 * chain.inclusion_s - 0.5, lambda: stay_offline(world, 9, 1.0))

    chain.submit = leave
    world.run()
    base = [event for block in world.chains.base.blocks for event in block.events]
    assert {event.fields["peer"] for event in base if event.name == "Withdrawn"} == set(range(10))


def test_nobody_is_left_out_because_others_have_staked_a_block_earlier() -> None:
    """Where stakes counted only after the deadline for registering, the first in the channel ended that phase."""
    slow = ("chain.block_time_s=12", "chain.reorgs=[{at_s: 30, depth: 30}]")
    with pytest.raises(UserError, match="register_s: 90 s is too short"):
        build_small(*CHANNEL, *slow, "contracts.register_s=90")
    _, result = run_small(*CHANNEL, *slow, "protocol.steps=2")
    assert result.outcome == "completed"
    assert not result.removals


def test_who_is_left_gets_its_stake_back_when_the_channel_stands_still() -> None:
    """Too few were there to certify blocks, so the job never ended, and nobody asked for its stake."""
    world = build_small(*CHANNEL, "protocol.steps=14", "faults=[{name: crash, count: 4, start_step: 2}]")
    assert world.chains is not None
    assert world.chains.base is not None
    world.run()
    base = [event for block in world.chains.base.blocks for event in block.events]
    gone = {peer.index for peer in world.peers if peer.has_crashed}  # type: ignore[attr-defined]
    assert len(gone) == 4
    assert {event.fields["peer"] for event in base if event.name == "Withdrawn"} == set(range(10)) - gone


class Censor(Quiet):
    """Make blocks without the secrets of four honest peers; they are never empty, as calls cost nothing here."""

    def includes(self, step: int, sender: int, function: str) -> bool:
        """Leave them out from some step on."""
        victims = sorted(set(range(16)) - self.coalition.members)[:4]
        return step < 3 or sender not in victims or function != "reveal"

    def acts_freely(self, powers: Powers) -> Any:
        """Call something while they wait."""
        ledger: Any = powers.contracts["ledger"]
        while ledger.phase() < Phase.DONE:
            if ledger.phase() == Phase.REVEAL:
                powers.call("treasury", "fund")
            yield powers.sleep(1.0)


@pytest.mark.parametrize(("peers", "count", "seed"), [(16, 4, 3), (6, 1, 1)])
def test_liars_that_show_certificates_only_to_each_other_do_not_make_all_blocks(
    peers: int, count: int, seed: int
) -> None:
    """Honest peers voted for all their blocks and heard of none, until all deadlines were over."""
    size = (f"peers.count={peers}", f"contracts.assumed_byzantine={count}", "protocol.steps=6")
    world = build_small(playing(Censor, count), *CHANNEL, *size, seed=seed)
    liars, broadcast = liars_of(world), world.network.broadcast

    def tell_accomplices(message: Message, *hops: Any) -> None:
        if message.sender in liars and message.topic == "CERTIFICATE":
            for liar in liars:
                world.network.send(message, liar)
        else:
            broadcast(message, *hops)

    world.network.broadcast = tell_accomplices  # type: ignore[method-assign]
    assert world.run().completed
    assert not events(world, "Withheld")


def test_no_job_begins_in_the_channel_before_its_owner_has_really_paid(monkeypatch: pytest.MonkeyPatch) -> None:
    """There its money costs nothing: it got a trained model, and nobody was paid."""
    fund = chains.fund_rewards
    in_channel = lambda chain, owner: fund(chain, owner) if isinstance(chain, PeerChannel) else None  # noqa: E731
    monkeypatch.setattr(sys.modules["simdfl.simulation.build"], "fund_rewards", in_channel)
    world, _ = run_small(*CHANNEL, "protocol.steps=2")
    assert not events(world, "StepOpened")


class LastKeeper(Byzantine):
    """Keep the secret of the output that begins the second epoch."""

    def reveals(self, turn: Turn) -> bool:
        """Open all others."""
        return turn.step != 7


def test_an_anchor_names_who_has_lost_its_seat_since_the_lock() -> None:
    """Else liars had honest peers lose theirs just then, and were most of those who sign the next anchor."""
    epochs = ("protocol.anchoring.policy=epoch", "contracts.deal_s=14", "beacon.epoch_outputs=8")
    world, result = run_small(playing(LastKeeper), *epochs, "protocol.steps=10")
    assert [row["kind"] for row in result.removals] == ["unseated"]
    first, last = (
        event.fields for block in result.base_blocks for event in block.events if event.name == "Anchored"
    )
    assert (read_mask(first["roster"]), read_mask(last["roster"])) == (list(range(10)), sorted(world.honest))


def test_no_commitment_waits_behind_many_calls_that_recover_secrets() -> None:
    """Each took seconds to pass on, so every peer made all of them, and then missed its next deadlines."""
    narrow = ("network.uplink_mbps=0.3", "network.downlink_mbps=0.3", "protocol.anchoring.policy=epoch")
    job = ("peers.count=20", "contracts={}", "protocol.steps=4", "beacon.epoch_outputs=16")
    world, result = run_small(*narrow, *job, attack("withhold_reveal", 5))
    assert (result.completed, len(removed(result, "unseated", byzantine=True))) == (True, 5)
    assert not rested(world) & world.honest
    assert sum(row["calls"] for row in result.calls if row["function"] == "recover") <= 15


def test_a_peer_makes_no_second_long_call_before_the_first_has_left(monkeypatch: pytest.MonkeyPatch) -> None:
    made: dict[int, list[tuple[float, float]]] = defaultdict(list)
    narrow = ("network.uplink_mbps=0.3", "network.downlink_mbps=0.3", "protocol.anchoring.policy=epoch")
    world = build_small(*narrow, "contracts={}", "protocol.steps=4", attack("withhold_reveal", 3))
    submit = ChainClient.submit

    def note(client: ChainClient, contract: str, function: str, *args: Any, **options: Any) -> Any:
        if function == "recover":
            size_bytes = len(client.blockchain.job.calldata(Call(bytes(20), contract, function, args)))
            made[id(client)].append((world.env.now, 8 * size_bytes / client.blockchain.profile.calls_bps))
        return submit(client, contract, function, *args, **options)

    monkeypatch.setattr(ChainClient, "submit", note)
    monkeypatch.setattr(Member, "turns_before", lambda *arguments: 0)
    world.run()
    rooms_s = [
        next_s - at_s - takes_s for calls in made.values() for (at_s, takes_s), (next_s, _) in pairwise(calls)
    ]
    assert min(rooms_s) > -1e-6


class Staller(Byzantine):
    """Vote for no block from when most secrets are open until their deadline, and then end the phase first."""

    def sends_part(self, turn: Turn, receiver: int) -> bool:
        """Let five peers open their secrets a second later than all others."""
        honest = [peer for peer in turn.roster if peer not in self.coalition.members]
        return turn.step != 3 or receiver not in honest[:5]

    def acts_freely(self, powers: Powers) -> Any:
        """Wait for the lock of output 4."""
        client: Any = powers._client
        while 4 not in client.history.dealers:
            block = yield powers.next_block()
        vote, until_s = client.vote, powers.contracts["ledger"].clock.deadline_s + 1
        client.vote = lambda new: vote(new) if new.number <= block.number or powers.now_s > until_s else None
        while not (yield powers.next_block()).receipts:  # the first one with calls gets no certificate
            pass
        while len(powers.open_secrets(4)) < len(client.history.dealers[4]) - 5:
            yield powers.sleep(0.02)
        powers.call("ledger", "advance")


def test_who_holds_up_the_channel_while_some_are_offline_costs_no_other_peer_money() -> None:
    """Without the votes of liars no block came, and a deadline passed: five secrets that waited were too late."""
    job = ("protocol.anchoring.policy=epoch", "peers.count=20", "contracts={}", "beacon.epoch_outputs=16")
    offline = "faults=[{name: crash, count: 3, start_step: 1}]"
    world, _ = run_small(playing(Staller, 5), *job, "protocol.steps=5", offline)
    assert world.chain.stopped_s > world.job.terms.reveal_s - 5
    assert not events(world, "Fined")
