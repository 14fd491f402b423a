"""Attacks with calls in the peers' own channel, where they cost nothing, and on the calls of others."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any, cast

import numpy as np
import pytest

from contracts_model import Call, Phase
from simdfl.chain.block import Block
from simdfl.chain.client import ChainClient
from simdfl.chain.mempool import MOST_WAITING
from simdfl.chain.transaction import Transaction
from simdfl.errors import UserError
from simdfl.learning.devices import DEVICES
from simdfl.network import Message, Traffic
from simdfl.network.message import HEADER_BYTES
from simdfl.parameters import KEPT_S, LONGEST_CALL_BYTES
from simdfl.peers.behaviour import Byzantine
from simdfl.peers.powers import Powers
from simdfl.protocols.verified.peer import Member
from simdfl.simulation import World
from tests.protocols.verified.sidechain.channel_liars import AWAY, PLAN, Secretive, agree, until_own_turn
from tests.support.interference import stay_offline
from tests.support.small_runs import (
    CHANNEL,
    attack,
    build_small,
    default_channel,
    events,
    liars_of,
    playing,
    removed,
    rested,
    run_small,
    seated_at,
)

LONGEST_PAYLOAD = LONGEST_CALL_BYTES - HEADER_BYTES


class Talker(Byzantine):
    """Make calls of a megabyte, one after the other."""

    def acts_freely(self, powers: Powers) -> Any:
        """Begin when the first step does."""
        while powers.deployment.contracts["ledger"].phase() < Phase.DONE:  # type: ignore[attr-defined]
            yield powers.sleep(5.0)
            for _ in range(2):
                powers.call("beacon", "dispute", 0, 0, bytes(1_000_000), b"", [])


@pytest.mark.slow
def test_free_calls_do_not_fill_the_lines_of_all() -> None:
    """In the peers' channel nobody pays for them, and all others passed them on."""
    lines = ("network.uplink_mbps=5", "network.downlink_mbps=5", "learning.nominal_parameters=600000")
    world, _ = run_small(playing(Talker), *lines, *CHANNEL, "protocol.steps=8", "contracts.assumed_byzantine=2")
    assert len(events(world, "Counted")) == 8
    assert all(fields["counted"] for fields in events(world, "Counted"))


@pytest.mark.parametrize("quiet_s", [1.0, 3600.0])
def test_many_small_calls_leave_most_of_every_line_free(quiet_s: float) -> None:
    """All passed them on, until no block came any more. What liars had not sent for an hour was saved up."""
    world = build_small(*CHANNEL, "contracts.deal_s=17", "network.uplink_mbps=2", "network.downlink_mbps=16")
    world.env.run(until=quiet_s)
    before = world.network.bytes_by_class()["chain"]
    for liar in world.peers[:3]:
        for _ in range(200):
            liar.chain.submit("beacon", "dispute", 0, 0, bytes(2_000), b"", [])
    world.env.run(until=quiet_s + 10.0)
    sent_bytes = (world.network.bytes_by_class()["chain"] - before)[3:]
    assert 0 < sent_bytes.max() < 0.2 * 10.0 * 2e6 / 8.0


def fill_own_line(world: World, liar: int, for_s: float) -> None:
    """Let a liar's calls wait behind short messages to an accomplice."""
    nonsense = Message("NONSENSE", 0, liar, None, 2_500, Traffic.CONTROL)
    accomplice = next(other for other in liars_of(world) if other != liar)
    for _ in range(int(for_s * world.network.conditions.up_bps[liar] / 8.0 / nonsense.size_bytes)):
        world.network.send(nonsense, accomplice)


def fullest_line_bps(world: World, keep_back: Any, size_bytes: int, counted: Any) -> float:
    """Let liars keep 200 calls back for 200 s; return the highest rate on an honest line over 10 s."""
    for liar in liars_of(world):
        keep_back(world, liar, 200.0)
        for _ in range(200):
            world.peers[liar].chain.submit("beacon", "dispute", 0, 0, bytes(size_bytes), b"", [])
    counted_bytes = []
    for until_s in range(10, 600, 10):
        world.env.run(until=until_s)
        counted_bytes.append(counted()["chain"][sorted(world.honest)])
    return float(8.0 * np.diff(counted_bytes, axis=0).max() / 10.0)


@pytest.mark.parametrize("keep_back", [stay_offline, fill_own_line])
@pytest.mark.slow
def test_calls_that_liars_keep_back_leave_most_of_every_line_free(keep_back: Any) -> None:
    """They came all at once, and filled every line: honest peers lost their seats, and the job ended."""
    lines = ("network.uplink_mbps=2", "network.downlink_mbps=16")
    world = build_small(attack("sign_flip", 3), *CHANNEL, "contracts.deal_s=17", *lines)
    assert 0 < fullest_line_bps(world, keep_back, 2_000, world.network.bytes_by_class) < 0.25 * 2e6


def test_long_calls_that_liars_keep_back_fill_no_downlink() -> None:
    """They were sent to all at once, and again as they did not arrive: honest peers lost their seats."""
    lines = ("network.uplink_mbps=2", "network.downlink_mbps=2")
    world = build_small(attack("sign_flip", 3), *CHANNEL, "contracts={}", *lines)
    assert 0 < fullest_line_bps(world, stay_offline, 3_000, world.network.received_by_class) < 0.4 * 2e6


@pytest.mark.parametrize("quiet_s", [0.25, 80.25])
def test_calls_that_were_saved_up_make_one_long_block_and_then_come_as_fast_as_new_ones(quiet_s: float) -> None:
    """Liars made every block as long as it can be: a peer with a narrow line fell behind, and lost its seat."""
    world = build_small(*CHANNEL, "contracts={}", "network.uplink_mbps=1")
    chain, clients = world.chain, [peer.chain for peer in world.peers[:2]]
    chain.start()
    world.env.run(until=quiet_s)
    for _ in range(10):  # before each round, each sender has as many calls waiting as it can
        for client in clients:
            while not chain.mempool.is_full(client.keypair.address):
                chain.admit(client.sign("ledger", "advance", (), 0, 100_000))
        world.env.run(until=world.env.now + 0.5)
    sender = clients[1].keypair.address
    first, *later = (sum(one.sender == sender for one in block.receipts) for block in chain.blocks)
    new_calls = (chain._times_s[-1] - chain._times_s[0]) / chain.profile.sending_s(
        clients[1].sign("ledger", "advance", (), 0, 100_000).size_bytes
    )
    assert first == MOST_WAITING
    assert 0 < new_calls <= sum(later) < 2 * new_calls


@pytest.mark.parametrize("size_bytes", [0, 2_000, 60_000])
def test_all_calls_of_a_liar_are_passed_on_if_they_keep_to_its_part(size_bytes: int) -> None:
    sent_bytes = []
    for is_doubted in (True, False):
        world = build_small(attack("sign_flip", 1), *CHANNEL, "contracts={}", "network.uplink_mbps=2")
        [liar] = liars_of(world)
        world.network.doubt([liar] * is_doubted)
        world.env.run(until=10.0)
        for _ in range(20):
            world.peers[liar].chain.submit("beacon", "dispute", 0, 0, bytes(size_bytes), b"", [], gas_limit=10**7)
        world.env.run(until=world.chain.busy_until_s(liar) + 10.0)
        sent_bytes.append(world.network.bytes_by_class()["chain"].tolist())
    assert sent_bytes[0] == sent_bytes[1]


@pytest.mark.parametrize(
    ("size_bytes", "expected"), [(40_000, 2), (LONGEST_PAYLOAD, 1), (LONGEST_PAYLOAD + 1, 0)]
)
def test_of_long_calls_that_come_at_once_only_few_are_passed_on(size_bytes: int, expected: int) -> None:
    """A burst may hold 66 kB, and the 28 kB that the liar may send in 4 s here.

    Calls that are dropped do not count, so the liar can soon do the same again.
    """
    lines = ("network.uplink_mbps=2", "network.downlink_mbps=2")
    world, copies = build_small(attack("sign_flip", 1), *CHANNEL, "contracts={}", *lines), []
    [liar] = liars_of(world)
    relay, pause_s = world.network.neighbours(liar)[0], 2.0 * world.chain.profile.sending_s(LONGEST_CALL_BYTES)
    world.network.transport.on_copy = copies.append
    for burst in (1, 2):
        world.env.run(until=burst * pause_s)
        for _ in range(6):
            world.network.broadcast(Message("TX", 0, liar, None, size_bytes, Traffic.CHAIN), [relay])
    world.env.run(until=3 * pause_s)
    passed_on = {copy.message for copy in copies if copy.source == relay and copy.message.content is None}
    assert len(passed_on) == 2 * expected


class Copier(Byzantine):
    """Follow each call of one's own with a copy that has an array as its argument."""

    def acts_freely(self, powers: Powers) -> Any:
        for _ in range(5):
            powers.call("court", "close", 7)
            copy = Transaction(Call(powers.keypair.address, "court", "close", (np.zeros(2),)), b"", 0, 0, 0, 0)
            for nonce in range(5):
                powers.send(range(10), "TX", nonce, copy)
            yield powers.sleep(1.0)


def test_a_copy_of_a_call_with_an_array_stops_nobody() -> None:
    """Attack: send a copy of one's call with an array as an argument. Without the defence, a comparison of the
    two ended the simulation.
    """
    assert run_small(playing(Copier), *CHANNEL, "protocol.steps=2")[1].completed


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


class Censor(Secretive):
    """Make blocks without the secrets of four honest peers; they are never empty, as calls cost nothing here."""

    def is_secretive(self) -> bool:
        """Keep all certificates."""
        return True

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
@pytest.mark.slow
def test_liars_that_show_certificates_only_to_each_other_do_not_make_all_blocks(
    peers: int, count: int, seed: int
) -> None:
    """Honest peers voted for all their blocks and heard of none, until all deadlines were over."""
    size = (f"peers.count={peers}", f"contracts.assumed_byzantine={count}", "protocol.steps=6")
    world = build_small(playing(Censor, count), *CHANNEL, *size, seed=seed)
    assert world.run().completed
    assert not events(world, "Withheld")


@pytest.mark.slow
def test_no_commitment_waits_behind_many_calls_that_recover_secrets() -> None:
    """Each took seconds to pass on, so every peer made all of them, and then missed its next deadlines."""
    narrow = ("network.uplink_mbps=0.36", "network.downlink_mbps=0.36", "protocol.anchoring.policy=epoch")
    job = ("peers.count=20", "contracts={}", "protocol.steps=4", "beacon.epoch_outputs=16")
    world, result = run_small(*narrow, *job, attack("withhold_reveal", 5))
    assert (result.completed, len(removed(result, "unseated", byzantine=True))) == (True, 5)
    assert not rested(world) & world.honest
    assert sum(row["calls"] for row in result.calls if row["function"] == "recover") <= 15


def test_a_peer_makes_no_long_call_before_its_earlier_ones_have_left(monkeypatch: pytest.MonkeyPatch) -> None:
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
    # A peer may use the last second, in which it has sent nothing: that is enough for one such call.
    rooms_s = [
        last_s - (at_s + takes_s + next_takes_s - KEPT_S)
        for calls in made.values()
        for (at_s, takes_s), (_, next_takes_s), (last_s, _) in zip(calls, calls[1:], calls[2:])
    ]
    assert min(rooms_s) > -1e-6


class Deaf(Secretive):
    """Make all blocks while secrets are opened, and take no notice of five of them."""

    def includes(self, step: int, sender: int, function: str) -> bool:
        return not (step == 3 and function == "reveal" and sender in PLAN["victims"])

    def is_secretive(self) -> bool:
        return (self.ledger.phase(), self.ledger.clock.round) == (Phase.REVEAL, 4)

    def sends_vote(self, step: int, block: Block, peers: Sequence[int]) -> Sequence[int]:
        return self.among_us(peers) if self.is_secretive() else peers

    def acts_freely(self, powers: Powers) -> Any:
        client: Any = powers._client
        ledger = self.ledger = cast(Any, powers.contracts["ledger"])
        liars = self.coalition.members
        while 4 not in client.history.dealers:
            yield powers.next_block()
        PLAN["victims"] = [p for p in client.history.dealers[4] if p not in liars][:5]
        while ledger.phase() == Phase.REVEAL:
            powers.call("ledger", "advance")
            yield powers.sleep(2.0)


def run_deaf(seed: int) -> Any:
    agree(victims=[])
    world = default_channel("peers.count=20", "protocol.steps=6", playing(Deaf, 5), AWAY, seed=seed)
    liars, hear, members = liars_of(world), world.chain.hear, world.job.terms.members

    def ignore(peer: int, transaction: Any) -> None:
        call = transaction.call
        is_victim = call.sender in [members[victim] for victim in PLAN["victims"]]
        if not (peer in liars and is_victim and call.function == "reveal" and call.args[0] == 4):
            hear(peer, transaction)

    world.chain.hear = ignore
    return world, world.run()


@pytest.mark.slow
def test_liars_that_take_no_notice_of_a_secret_cannot_leave_it_out() -> None:
    """Attack: take no notice of five secrets, so that Byzantine peers counted twice among those who vote for a
    block without them.
    """
    world, _ = run_deaf(seed=1)
    assert not events(world, "Fined")


class Doorkeeper(Secretive):
    """While somebody is on probation, make all blocks, and leave out what it commits to."""

    def is_secretive(self) -> bool:
        return bool(self.history.candidates)

    def includes(self, step: int, sender: int, function: str) -> bool:
        return function != "probe"

    def acts_freely(self, powers: Powers) -> Any:
        self.history = powers._client.history
        while powers.contracts["ledger"].phase() < Phase.DONE:
            yield until_own_turn(powers)
            if self.is_secretive():
                powers.call("treasury", "fund")


@pytest.mark.slow
def test_liars_cannot_keep_a_newcomer_on_probation_for_ever() -> None:
    """Attack: make the block that ends each commit phase, and leave out who is on probation. Without the
    defence, it never got a seat.
    """
    joins = ("contracts.probation_steps=1", "membership=[{count: 1, join_step: 2}]", "beacon.epoch_outputs=10")
    world = default_channel("peers.count=17", "protocol.steps=21", *joins, seated_at(Doorkeeper, [0, 4, 8, 12]))
    assert world.job.terms.byzantine == 4
    world.run()
    assert events(world, "Joined")


class Stuffer(Byzantine):
    """From step 2 on, hand the accomplices as many empty calls as can wait."""

    def acts_freely(self, powers: Powers) -> Any:
        client: Any = powers._client
        while 2 not in client.history.randomness:
            yield powers.next_block()
        while powers.contracts["ledger"].phase() < Phase.DONE:
            waiting = client._nonce - client.blockchain.nonces.get(powers.keypair.address, 0)
            for _ in range(250 - waiting):
                call = client.sign("treasury", "fund", (), 0, None)
                powers.send(sorted(self.coalition.members), "TX", 0, call, size_bytes=call.size_bytes)
            yield powers.sleep(0.5)


def test_calls_that_liars_hand_each_other_get_into_no_block() -> None:
    """Their blocks had a thousand calls and filled slow lines: nearly all honest peers had to rest."""
    _, result = run_small(*CHANNEL, "protocol.steps=4", playing(Stuffer, 2))
    assert result.completed
    assert max(len(block.receipts) for block in result.blocks) < 30


MODEST = replace(DEVICES["laptop_cpu"], flops_per_s=4e6)


@pytest.mark.slow
def test_contributions_are_paid_with_the_longest_valuation_that_is_accepted() -> None:
    """There was no time left for the calls."""
    job = ("protocol.steps=15", "network.latency_ms=20", f"peers.device={__name__}:MODEST")
    for records in range(800, 0, -25):
        with suppress(UserError):
            world = default_channel(
                *job, f"contracts.contribution={{every: 5, permutations: 2, records: {records}}}"
            )
            break
    world.run()
    assert len(events(world, "ContributionPaid")) == world.job.terms.contribution_rounds


@pytest.mark.slow
def test_a_peer_loses_no_call_if_it_makes_more_at_once_than_can_wait() -> None:
    """Liars let hundreds of votes fall due at once. One was dropped, and no later call of that judge got in."""
    world = build_small(*CHANNEL, "protocol.steps=8", "network.uplink_mbps=1000", "network.downlink_mbps=1000")
    client = world.peers[3].chain

    def call_often() -> Any:
        yield from world.peers[3].happens("StepOpened", 2)
        for _ in range(MOST_WAITING + 20):
            client.submit("court", "vote", 1, 1)

    world.env.process(call_often())
    result = world.run()
    votes = [each for block in result.blocks for each in block.receipts if each.function == "vote"]
    assert (len(votes), result.completed, result.removals) == (MOST_WAITING + 20, True, [])
