"""On the sidechain, attackers make a peer's urgent transaction queue behind a large one of its own.

One attacker has a very slow link. The rate limit follows the slowest link, so all transactions take long.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import takewhile
from typing import Any

import pytest

from contracts_model import Phase
from simdfl.chain.profiles import CALL_BYTES
from simdfl.crypto.beacon import make_beacon
from simdfl.peers.behaviour import Byzantine, Dealer, Turn
from simdfl.peers.powers import Powers
from simdfl.protocols.verified.peer import SeenPhase
from simdfl.simulation import World
from simdfl.simulation.setups.verified.chains import recovery_bytes
from tests.support.small_runs import default_channel, events, rested, start


@pytest.fixture(autouse=True)
def allow_any_line(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let small jobs have queues as long as those of large ones: the channel refuses so narrow a line."""
    monkeypatch.setattr("simdfl.chain.channel.BLOCKS_SHARE", 0)


def liars(*groups: tuple[type, int]) -> str:
    """Return the override for so many liars of each class."""
    each = (f"{{name: '{__name__}:{kind.__name__}', count: {count}}}" for kind, count in groups)
    return f"adversaries=[{', '.join(each)}]"


def call_s(powers: Powers, size_bytes: int) -> float:
    """Return how long it takes to pass on a call: everybody can work that out from the lines."""
    return float(powers._client.blockchain.profile.sending_s(size_bytes))


class Narrow(Byzantine):
    """Have a line of about 40 kbit/s."""

    def link_factor(self) -> float:
        return 2e-3


def put_behind_long_call(world: World, peer: int, function: str, number: int) -> list[int]:
    """Let a peer make the longest call just before that of a step or epoch; return the long ones' nonces."""
    chain, junk, nonces = world.peers[peer].chain, bytes(recovery_bytes(world.scenario) - CALL_BYTES), []
    submit = chain.submit

    def after_a_long_call(contract: str, called: str, *args: Any, **more: Any) -> int:
        if called.replace("attest", "commit") == function and args[0] == number:  # it may be a validator
            nonces.append(submit("beacon", "dispute", 0, 0, junk, b"", []))
        return int(submit(contract, called, *args, **more))

    chain.submit = after_a_long_call
    return nonces


@pytest.mark.slow
@pytest.mark.parametrize("function", ["commit", "reveal"])
def test_a_commitment_or_reveal_is_on_time_behind_the_largest_transaction(function: str) -> None:
    world = default_channel("peers.count=30", "protocol.steps=3", liars((Narrow, 1)))
    long_calls = put_behind_long_call(world, min(world.honest), function, 1)
    result = world.run()
    assert long_calls
    assert not (rested(world) | {row["peer"] for row in result.removals}) & world.honest


def test_peers_stop_waiting_early_enough_for_their_transaction_to_queue_behind_a_large_one() -> None:
    """After a peer's wait in the reveal phase, a large `recover` transaction and an ordinary one must both be
    able to leave before half of the deadline has passed.
    """
    world = default_channel("peers.count=30", liars((Narrow, 1)))
    peer, deadline_s = world.peers[min(world.honest)], world.job.terms.reveal_s
    peer.phase = SeenPhase(Phase.REVEAL, 1, deadline_s)
    both_s = world.chain.profile.sending_s(recovery_bytes(world.scenario) + CALL_BYTES)
    assert peer.latest_s() + both_s < deadline_s / 2  # else it would count as late


class NarrowAndSilent(Narrow):
    """Deal nothing: all wait for that before they confirm the other dealings."""

    def transcript(self, dealer: Dealer) -> bytes:
        return b""


@pytest.mark.slow
def test_a_confirmation_of_transcripts_is_on_time_behind_the_largest_transaction() -> None:
    world = default_channel("peers.count=30", "protocol.steps=2", liars((NarrowAndSilent, 1)))
    peer = min(world.honest)
    long_calls = put_behind_long_call(world, peer, "confirm", 0)
    world.run()
    logged = [event for block in world.chain.blocks for event in block.events]
    before_lock = takewhile(lambda event: event.name != "Locked", logged)
    assert long_calls
    assert peer in {event.fields["receiver"] for event in before_lock if event.name == "Confirmed"}


# ---- behind a dispute


class NarrowWithoutDealing(Narrow):
    """Deal nothing for the second epoch: so all check at a time that everybody knows."""

    def transcript(self, dealer: Dealer) -> bytes:
        return dealer.transcript if dealer.output < 16 else b""


def until_check_s(powers: Powers) -> float:
    """Return in how many seconds honest peers check the dealings, if one is missing."""
    client, beacon = powers._client, powers.contracts["beacon"]
    return client.when_s(beacon.since_s + beacon.terms.deal_s // 2) + client.answer_s - powers.now_s


class Bait(Byzantine):
    """Deal wrongly, and let the lock come just when the long call that proves it has begun to wait."""

    def acts_freely(self, powers: Powers) -> None:
        self.powers = powers
        self.coalition.notes["dealt"] = powers._peer.beacon.dealt  # its own dealings, for the accomplice

    def transcript(self, dealer: Dealer) -> bytes:
        return dealer.transcript if dealer.output < 16 else dealer.of_degree(dealer.threshold)

    def delay_s(self, turn: Turn) -> float:
        return 0.0 if turn.step else until_check_s(self.powers) + 5.0 - call_s(self.powers, 269)


class Reporter(Byzantine):
    """Prove the bait wrong a little earlier than the victim does, which then gets no share of its deposit."""

    def acts_freely(self, powers: Powers) -> Any:
        while powers.contracts["ledger"].phase() != Phase.DEAL:
            yield powers.next_block()
        powers.call("registry", "leave")  # else it would be late itself
        while 1 not in self.coalition.notes["dealt"]:
            yield powers.next_block()
        yield powers.sleep(until_check_s(powers) - 20.0)
        dealt = self.coalition.notes["dealt"][1]
        powers.call("beacon", "dispute", 16, dealt.dealer, *dealt.proof(0), gas_limit=5_000_000)


@pytest.mark.slow
def test_a_peer_whose_secret_queues_behind_its_fraud_proof_is_not_ejected() -> None:
    """Attack: deal an invalid transcript, and open the reveal phase just when the victim submits
    the large proof.
    """
    plot = liars((NarrowWithoutDealing, 1), (Bait, 1), (Reporter, 1))
    world = default_channel("peers.count=40", "protocol.steps=16", plot)
    result = world.run()
    assert {row["byzantine"] for row in result.removals} == {True}


# ---- behind a recovery


class Escapes(Byzantine):
    """Lie until a case is opened. Then keep the secrets of the output that judges wait for.

    Who makes the long calls that recover these has its vote wait behind them. Meanwhile the liars open their
    secrets themselves, and close both hearings.
    """

    def acts_freely(self, powers: Powers) -> Any:
        self.powers, notes = powers, self.coalition.notes
        while "case" not in notes:
            block = yield powers.next_block()
            for event in block.events:
                if event.name == "Accused" and event.fields["suspect"] in self.coalition.members:
                    notes["case"] = event.fields
        ledger, court = powers.contracts["ledger"], powers.contracts["court"]
        while ledger.phase() != Phase.REVEAL:
            yield powers.next_block()
        powers.call("registry", "leave")  # so that all turns to recover belong to honest peers
        while ledger.phase() != Phase.RECOVER:
            yield powers.next_block()
        if powers.index in powers.contracts["beacon"].awaited:
            powers._peer.opening._open(notes["case"]["step"] + 2, [])  # its own, ordinary call `reveal`
        number = notes["case"]["case"]
        while court.cases[number]:
            if powers.try_call("court", "close", number).succeeded:
                powers.call("court", "close", number)
                yield powers.sleep(call_s(powers, 200))
            yield powers.sleep(5.0)

    def craft(self, turn: Turn) -> Any:
        lies = turn.step % 2 and "case" not in self.coalition.notes
        return -turn.own_gradient() if lies else turn.own_gradient()

    def reveals(self, turn: Turn) -> bool:
        return "case" not in self.coalition.notes

    def votes(self, case: dict[str, Any], guilty: Sequence[int]) -> None:
        return None

    def opened_share(self, output: int, dealer: int, share: bytes) -> None:
        return None


class NarrowAndLeaves(Narrow):
    """Take no turn to recover a secret either."""

    def acts_freely(self, powers: Powers) -> Any:
        while "case" not in self.coalition.notes:
            yield powers.next_block()
        powers.call("registry", "leave")


@pytest.mark.slow
def test_an_attacker_is_banned_although_votes_queue_behind_transactions_that_recover_secrets() -> None:
    """Attack: withhold secrets once challenged, so that the voters' large recovery transactions
    delay their votes.
    """
    settings = ("peers.count=18", "protocol.canary_permille=10", "protocol.steps=10")
    world = default_channel(
        *settings, "learning.model.name=mlp", liars((NarrowAndLeaves, 1), (Escapes, 4)), seed=7
    )
    world.run()
    case = events(world, "Accused")[0]
    assert case["accuser"] in world.honest
    assert case["suspect"] not in world.honest
    assert case["suspect"] in world.chain.history.banned, events(world, "Closed")


# ---- behind the hash of private data


class FirstToRegister(Byzantine):
    """Commit to no data, register, and end the phase: these calls are shorter than the two of the others."""

    def link_factor(self) -> float:
        return 4e-4

    def acts_freely(self, powers: Powers) -> Any:
        terms, scheme = powers.deployment.terms, make_beacon("pvss_ldei", "ideal")
        secret, key = scheme.make_key(bytes(32))
        proof = scheme.prove_possession(terms.run + powers.keypair.address, secret, bytes(32))
        powers.call("registry", "register", key, proof, value_wei=terms.deposit_wei)
        powers.call("ledger", "advance")
        yield powers.sleep(0.0)

    def relays(self, step: int, origin: int, neighbour: int) -> bool:
        return False  # its line is for its own calls

    def sends_vote(self, step: int, block: Any, peers: Sequence[int]) -> Sequence[int]:
        return []

    shows_block = shows_certificate = sends_vote


@pytest.mark.slow
def test_an_attacker_with_a_slow_link_cannot_end_registration_before_the_others() -> None:
    """The deadline must also cover their rate-limited sidechain transactions, not only those on the
    base chain.
    """
    world = default_channel("learning.privacy.data=private", "protocol.steps=3", liars((FirstToRegister, 1)))
    start(world)
    world.env.run(until=3_000.0)
    assert {fields["peer"] for fields in events(world, "Registered")} >= world.honest
