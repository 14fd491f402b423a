"""Attacks on the sidechain, where transactions are free: flooding with them, and censoring those of others."""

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
    SAMPLED,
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
def test_free_transactions_of_a_megabyte_force_no_skipped_update() -> None:
    """Relaying them without a limit would saturate all links."""
    lines = ("network.uplink_mbps=5", "network.downlink_mbps=5", "learning.nominal_parameters=600000")
    world, _ = run_small(playing(Talker), *lines, *CHANNEL, "protocol.steps=8", "contracts.assumed_byzantine=2")
    assert len(events(world, "Counted")) == 8
    assert all(fields["counted"] for fields in events(world, "Counted"))


@pytest.mark.parametrize("quiet_s", [1.0, 3600.0])
def test_a_flood_of_small_transactions_leaves_most_of_every_uplink_free(quiet_s: float) -> None:
    """That holds also after an idle hour, in which attackers must not accumulate allowance."""
    world = build_small(*CHANNEL, "contracts.deal_s=null", "network.uplink_mbps=2", "network.downlink_mbps=16")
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
def test_a_burst_of_hoarded_transactions_leaves_most_of_every_uplink_free(keep_back: Any) -> None:
    """Attackers hold them back by an outage or a full uplink, so relays must enforce the rate limit too."""
    lines = ("network.uplink_mbps=2", "network.downlink_mbps=16")
    world = build_small(attack("sign_flip", 3), *CHANNEL, "contracts.deal_s=null", *lines)
    assert 0 < fullest_line_bps(world, keep_back, 2_000, world.network.bytes_by_class) < 0.25 * 2e6


def test_hoarded_large_transactions_saturate_no_downlink() -> None:
    """Neither their first copies nor their retransmissions may all arrive at once."""
    lines = ("network.uplink_mbps=2", "network.downlink_mbps=2")
    world = build_small(attack("sign_flip", 3), *CHANNEL, "contracts={}", *lines)
    assert 0 < fullest_line_bps(world, stay_offline, 3_000, world.network.received_by_class) < 0.4 * 2e6


@pytest.mark.parametrize("quiet_s", [0.25, 80.25])
def test_hoarded_transactions_fill_one_large_block_and_are_then_rate_limited(quiet_s: float) -> None:
    """If every block could be of the largest size, a peer on a slow link would fall behind."""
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
def test_relays_drop_no_transaction_of_a_byzantine_peer_that_keeps_to_its_rate_limit(size_bytes: int) -> None:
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
def test_relays_forward_a_burst_of_large_transactions_only_up_to_the_burst_limit(
    size_bytes: int, expected: int
) -> None:
    """The limit is 66 kB, plus the 28 kB that the sender may send in 4 s here.

    Dropped transactions are not charged, so a later burst gets the same allowance.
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


def test_a_copy_of_a_transaction_with_an_array_as_its_argument_crashes_nobody() -> None:
    """Comparing it with the original must not raise an error."""
    assert run_small(playing(Copier), *CHANNEL, "protocol.steps=2")[1].completed


def test_a_secret_is_included_although_its_sender_is_offline_when_sending_and_when_proposing() -> None:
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
def test_attackers_that_share_certificates_only_among_themselves_cannot_censor_secrets(
    peers: int, count: int, seed: int
) -> None:
    """Honest peers must get to propose blocks before the reveal deadline."""
    size = (f"peers.count={peers}", f"contracts.assumed_byzantine={count}", "protocol.steps=6")
    world = build_small(playing(Censor, count), *CHANNEL, *size, seed=seed)
    assert world.run().completed
    assert not events(world, "Withheld")


@pytest.mark.slow
def test_recovering_many_secrets_over_slow_links_makes_no_honest_peer_late() -> None:
    """A transaction with a reconstructed secret takes seconds to relay, so peers must not all submit each."""
    narrow = ("network.uplink_mbps=0.36", "network.downlink_mbps=0.36", "protocol.anchoring.policy=epoch")
    job = ("peers.count=20", "contracts={}", "protocol.steps=4", "beacon.epoch_outputs=16")
    world, result = run_small(SAMPLED, *narrow, *job, attack("withhold_reveal", 5))
    assert (result.completed, len(removed(result, "unseated", byzantine=True))) == (True, 5)
    assert not rested(world) & world.honest
    assert sum(row["calls"] for row in result.calls if row["function"] == "recover") <= 15


def test_a_peer_submits_reconstructed_secrets_no_faster_than_its_transaction_rate_limit_can_send_them(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Three attackers withhold their beacon secrets.

    A peer's third `recover` transaction must wait for the sending time of the two before it, less the burst
    allowance of one second (`KEPT_S`).
    """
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
def test_attackers_cannot_censor_a_secret_by_ignoring_its_transaction() -> None:
    """They must not count twice, as colluders and as unaware peers, in the quorum for a block without it."""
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
def test_byzantine_proposers_cannot_keep_a_newcomer_on_probation() -> None:
    """Attack: propose the block that ends each commit phase, and censor the newcomer's commitment."""
    joins = ("contracts.probation_steps=1", "membership=[{count: 1, join_step: 2}]", "beacon.epoch_outputs=10")
    world = default_channel(
        "contracts.assumed_byzantine=4",
        "peers.count=17",
        "protocol.steps=21",
        *joins,
        seated_at(Doorkeeper, [0, 4, 8, 12]),
    )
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


def test_transactions_sent_only_among_attackers_do_not_bloat_blocks() -> None:
    """That would bypass the relays' rate limit, and the large blocks would saturate slow links."""
    _, result = run_small(*CHANNEL, "protocol.steps=4", playing(Stuffer, 2))
    assert result.completed
    assert max(len(block.receipts) for block in result.blocks) < 30


MODEST = replace(DEVICES["laptop_cpu"], flops_per_s=4e6)


@pytest.mark.slow
def test_all_contribution_rewards_are_paid_when_updates_are_valued_on_the_most_samples_allowed() -> None:
    """After valuing the updates, there must still be time for the transactions that pay."""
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
def test_a_peer_loses_no_transaction_when_it_submits_more_than_its_mempool_quota() -> None:
    """Attackers can make hundreds of votes due at once, and one dropped nonce would block all later ones."""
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
