"""Attacks on dealing PVSS transcripts: censorship by full blocks, selective delivery, and timing with outages."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial
from itertools import takewhile
from typing import Any

import numpy as np
import pytest

from contracts_model import Phase
from contracts_model.formats import mask_words
from contracts_model.storage import mask_of
from simdfl.chain.forks import Header
from simdfl.network import Message, Traffic
from simdfl.peers.behaviour import Byzantine, Dealer, Turn
from simdfl.peers.powers import Powers
from simdfl.protocols.verified.beacon.preparation import Preparation
from simdfl.scenario import load
from simdfl.simulation import World, build
from tests.support.interference import stay_offline_at
from tests.support.small_runs import (
    PENALISING,
    build_small,
    dealers,
    events,
    playing,
    removed,
    run_small,
    seated_at,
    sidelined,
)

OUTAGE = ("contracts.assumed_byzantine=2", "protocol.steps=30", "beacon.epoch_outputs=16", "contracts.deal_s=60")
DEAR = 3000
"""Times the usual tip: more than peers offer after ten blocks."""


def fill_block(powers: Powers) -> None:
    """Leave no room for others in the next block."""
    for _ in range(15):
        junk = (0, powers.index, b"\x01" * 98_500, b"", [])
        powers.call("beacon", "dispute", *junk, gas_limit=4_200_000, tips=DEAR)


def ends_s(powers: Powers, part: float) -> float:
    """Return when a part of the time for dealing is over."""
    return float(powers.contracts["beacon"].since_s) + part * powers.deployment.terms.deal_s


class Hider(Byzantine):
    """Send one's dealings to nobody, let nobody say so in time, and keep all secrets."""

    def acts_freely(self, powers: Powers) -> Iterator[Any]:
        """Fill the second half of the time for dealing."""
        powers._peer.preparation._send = lambda epoch, dealer: None  # type: ignore[attr-defined]
        ledger: Any = powers.contracts["ledger"]
        while ledger.phase() != Phase.DEAL or powers.now_s < ends_s(powers, 0.5) + 1.0:
            yield powers.next_block()
        while ledger.phase() == Phase.DEAL:
            if powers.now_s >= ledger.clock.deadline_s:
                powers.call("ledger", "advance", tips=DEAR + 1)
            fill_block(powers)
            yield powers.next_block()

    def reveals(self, turn: Turn) -> bool:
        """Keep them."""
        return False


@pytest.mark.slow
def test_a_transcript_that_was_sent_to_nobody_cannot_abort_the_job() -> None:
    """The attacker fills blocks so that nobody can report it missing, and withholds the unrecoverable secret."""
    _, result = run_small(playing(Hider), "protocol.steps=4")
    assert result.completed


class Collector(Hider):
    """Deal what could be made of others' secrets, and show it when they must put it together."""

    def transcript(self, dealer: Dealer) -> bytes:
        """Share something without a valid proof."""
        return dealer.of_degree(dealer.threshold)

    def acts_freely(self, powers: Powers) -> Iterator[Any]:
        """Show it when the epoch has begun."""
        powers._peer.opening.open_first = lambda: (each for each in ())  # type: ignore[attr-defined]
        yield from super().acts_freely(powers)
        dealt = powers._peer.beacon.dealt[0]  # type: ignore[attr-defined]
        powers._peer.broadcast(Message("DEALING", 0, powers.index, dealt, dealt.size_bytes, Traffic.BEACON))


def test_nobody_decrypts_shares_of_a_transcript_without_a_valid_proof() -> None:
    """It could be the sum of all honest transcripts, whose reconstruction would expose future beacon outputs."""
    world, result = run_small(playing(Collector), "protocol.steps=4")
    [liar] = set(range(10)) - set(world.honest)
    assert not any(world.peers[peer].inbox.peek("SHARE", liar) for peer in world.honest)
    assert (result.completed, dealers(world)) == (True, world.honest)


class Early(Byzantine):
    """Let nobody else deal in time."""

    epoch = 0

    def acts_freely(self, powers: Powers) -> Iterator[Any]:
        """Fill the first half of the time for dealing, but for one's own calls."""
        chain, beacon = powers._peer.chain, powers.contracts["beacon"]  # type: ignore[attr-defined]
        chain.submit = partial(chain.submit, tips=DEAR + 1)
        while beacon.dealing != self.epoch + 1:  # type: ignore[attr-defined]
            yield powers.next_block()
        while powers.now_s <= ends_s(powers, 0.5):
            fill_block(powers)
            yield powers.next_block()


class Later(Early):
    """Do so when the job has made some steps."""

    epoch = 1


def dealt_late(world: Any) -> set[int]:
    """Return whose root came only after the first half of the time for dealing, in some epoch."""
    until_s = {fields["epoch"]: fields["until"] for fields in events(world, "EpochOpened")}
    logged = ((block.timestamp_s, event) for block in world.chain.blocks for event in block.events)
    roots = ((time_s, event.fields) for time_s, event in logged if event.name == "Dealt")
    return {fields["dealer"] for time_s, fields in roots if time_s > until_s[fields["epoch"]]}


@pytest.mark.parametrize("liar", [Early, Later])
def test_dealers_censored_by_full_blocks_get_a_reopened_dealing_phase(liar: type[Byzantine]) -> None:
    """The job must complete, and nobody may be suspended."""
    world, result = run_small(playing(liar), "protocol.steps=10")
    assert (result.completed, dealt_late(world), sidelined(world)) == (True, world.honest, set())


class Last(Byzantine):
    """Post one's dealings when that is nearly too late, and show one honest peer alone; keep one secret."""

    kept = 0

    def reveals(self, turn: Turn) -> bool:
        """Open all others."""
        return turn.step + 1 != self.kept

    def acts_freely(self, powers: Powers) -> Iterator[Any]:
        """Give nobody else anything."""
        peer: Any = powers._peer  # type: ignore[attr-defined]
        peer.inbox.listen("DEALING?", lambda *asked: None)
        if not self.kept:
            peer.opening.open_first = lambda: (each for each in ())
        first = min(set(range(powers.deployment.terms.n_peers)) - set(self.accomplices()))
        submit = peer.chain.submit

        def submit_late(contract: str, function: str, *call: Any, **more: Any) -> None:
            is_early = function == "deal" and powers.now_s < ends_s(powers, 0.5) - 3.9
            at_s = ends_s(powers, 0.5) - 3.9 if is_early else powers.now_s
            peer.env.at(at_s, lambda: submit(contract, function, *call, **more))

        def send_late(epoch: int, dealer: int) -> None:
            if dealer == peer.index:
                dealt = peer.beacon.dealt[epoch]
                message = Message("DEALING", epoch, dealer, dealt, dealt.size_bytes, Traffic.BEACON)
                receivers = [first, *self.accomplices()]
                at_s = max(powers.now_s, peer.preparation._closes_s(epoch) - 1.0)
                peer.env.at(at_s, lambda: peer.network.send_each(message, receivers))

        peer.chain.submit, peer.preparation._send = submit_late, send_late
        yield powers.next_block()

    def opened_share(self, output: int, dealer: int, share: bytes) -> bytes | None:
        """Help nobody."""
        return None


@pytest.mark.slow
def test_transcripts_given_to_one_honest_peer_spread_in_time_for_reconstruction() -> None:
    """Peers must fetch them in different orders, so that they can also serve each other."""
    many = ("peers.count=30", "beacon.scheme=pvss_scrape", "protocol.steps=16", "learning.evaluate_every=16")
    overrides = [*many, PENALISING, playing(Last, 9)]
    world = build(load("home_dsl", overrides).scenario)
    assert world.run().completed
    assert len(events(world, "Recovered")) == 9


class Patient(Last):
    """Keep one's secret when the only honest peer that has the dealings is offline."""

    kept = 5


def test_a_late_transcript_spreads_before_its_first_holder_goes_offline() -> None:
    """The attacker withholds its secret when the one honest peer to which it sent the transcript is offline."""
    world = build_small(playing(Patient), "protocol.steps=6")
    stay_offline_at(world, [min(world.honest)], 200.0, "Locked", output=5)
    assert world.run().completed
    assert len(events(world, "Recovered")) == 2


class Confidant(Patient):
    """Post one's root at once, and so let all others ask for the dealings in vain, less and less often."""

    def acts_freely(self, powers: Powers) -> Iterator[Any]:
        """Send them as late, and to as few."""
        peer: Any = powers._peer  # type: ignore[attr-defined]
        submit = peer.chain.submit
        peer.env.at(powers.now_s, lambda: setattr(peer.chain, "submit", submit))
        return super().acts_freely(powers)


class Whisperer(Confidant):
    """Send one's dealings at once, to as few: that peer has all of them long before the others ask."""

    def acts_freely(self, powers: Powers) -> Iterator[Any]:
        """Take their time for over."""
        powers._peer.preparation._closes_s = lambda epoch: powers.now_s  # type: ignore[attr-defined]
        return super().acts_freely(powers)


@pytest.mark.parametrize("liar", [Confidant, Whisperer])
def test_a_peer_serves_pending_requests_for_a_transcript_before_confirming_it(liar: type[Byzantine]) -> None:
    """Otherwise, its crash after confirming would make a withheld secret unrecoverable."""
    world = build_small(playing(liar, 2), "protocol.steps=6", "contracts={deal_s: 60, assumed_byzantine: 2}")
    first = min(world.honest)
    stay_offline_at(world, [first], 2000.0, "Confirmed", receiver=first)
    assert world.run().completed
    assert len(events(world, "Recovered")) == 3


def interrupt_dealing(world: World, peers: int, for_s: float) -> None:
    """Take some honest peers off the network when the second epoch is dealt."""
    stay_offline_at(world, sorted(world.honest)[:peers], for_s, "EpochOpened", epoch=1)


def test_a_peer_that_returns_after_the_fetching_period_confirms_no_transcripts() -> None:
    """It could be the only honest holder of one, and its next outage would make that secret unrecoverable."""
    world = build_small("protocol.steps=34", "beacon.epoch_outputs=32")
    interrupt_dealing(world, 1, 70.0)
    assert world.run().completed
    logged = [event for block in world.chain.blocks for event in block.events if event.fields.get("epoch") == 1]
    first_chance = takewhile(lambda event: event.name != "DealingReopened", logged)
    assert {event.fields["receiver"] for event in first_chance if event.name == "Confirmed"} == set(range(1, 10))


class Denier(Byzantine):
    """Do all that one should, but say that no honest gradient has arrived."""

    def craft(self, turn: Turn) -> np.ndarray:
        """Return the right gradient."""
        return turn.own_gradient()

    def names_missing(self, turn: Turn, missing: Sequence[int]) -> Sequence[int]:
        """Name all others."""
        return [maker for maker in turn.contributors if maker not in self.coalition.members]


def test_peers_that_have_not_dealt_do_not_count_against_a_gradients_availability(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Three peers miss a dealing phase, and two attackers report all honest gradients missing.

    No update is skipped.
    """
    monkeypatch.setattr("contracts_model.beacon.MOST_CHANCES", 0)  # as if they had missed all
    world = build_small(PENALISING, playing(Denier, 2), *OUTAGE)
    interrupt_dealing(world, 3, 35.0)
    result = world.run()
    assert len(dealers(world, 16)) == 7
    assert result.completed
    assert all(int.from_bytes(fields["counted"], "little") for fields in events(world, "Counted"))


class Doubter(Byzantine):
    """Find no honest dealing right."""

    def acts_freely(self, powers: Powers) -> Iterator[Any]:
        """Say so last, as only the last word counts."""
        beacon: Any = powers.contracts["beacon"]
        while beacon.dealing != 2 or powers.now_s < ends_s(powers, 0.9):
            yield powers.next_block()
        powers.call("beacon", "confirm", 1, mask_words(mask_of(self.coalition.members)))


def test_honest_transcripts_are_accepted_without_confirmations_from_two_attackers_and_four_offline_peers() -> (
    None
):
    world = build_small(playing(Doubter, 2), *OUTAGE)
    interrupt_dealing(world, 4, 70.0)
    assert world.run().completed
    assert dealers(world, 16) >= set(sorted(world.honest)[4:])


class Denouncer(Byzantine):
    """Prove to the contract that others have dealt wrong secrets."""

    def acts_freely(self, powers: Powers) -> Iterator[Any]:
        """Show it what they have dealt for the second output of an epoch."""
        shown = {powers.index}
        while True:
            yield powers.next_block()
            for dealer, message in powers.heard("DEALING", 2).items():
                if dealer not in shown:
                    shown.add(dealer)
                    powers.call("beacon", "dispute", 17, dealer, *message.content.proof(1))


@pytest.mark.parametrize("scheme", ["pvss_ldei", "pvss_scrape"])
def test_honest_transcripts_stay_valid_after_many_peers_have_left(scheme: str) -> None:
    """Dealers and contract must agree on how many secrets a transcript packs for the smaller group."""
    denouncer = f"{{name: '{__name__}:Denouncer', count: 1}}"
    adversaries = f"adversaries=[{{name: false_accusation, count: 1}}, {denouncer}]"
    leaves = "membership=[{count: 3, leave_step: 3}]"
    settings = ("beacon.threshold_percent=50", f"beacon.scheme={scheme}", "protocol.steps=18")
    world, result = run_small(adversaries, leaves, *settings)
    assert result.completed
    assert len(events(world, "Left")) == 3
    assert not removed(result, "banned", byzantine=False)


class Cheat(Byzantine):
    """Deal what nobody can put together."""

    def transcript(self, dealer: Dealer) -> bytes:
        """Share something without a valid proof."""
        return dealer.of_degree(dealer.threshold)


def test_an_invalid_transcript_is_excluded_even_if_its_fraud_proof_is_censored(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """It lacks confirmations by honest peers."""
    monkeypatch.setattr(Preparation, "_dispute", lambda *arguments: None)
    world, result = run_small(playing(Cheat), "protocol.steps=2")
    assert (result.completed, dealers(world)) == (True, world.honest)


class Timekeeper(Byzantine):
    """Let dealing begin when liars make the last blocks of its first half, and fill the others: tips are tiny."""

    blocks, victims = 12, (0, 1, 2, 3)

    def includes(self, step: int, sender: int, function: str) -> bool:
        """Leave out four dealings while they would count."""
        return function != "deal" or sender not in self.victims or not self.coalition.notes.get("is_on")

    def acts_freely(self, powers: Powers) -> Any:
        """Do so for the first two epochs. The last registration opens one, and the last secret the other."""
        chain, client, liars = powers._chain, powers._client, self.coalition.members
        submit = client.submit

        def is_own(number: int) -> bool:
            return chain.proposers.draw(chain.seed, Header(number, 0.0, 0, None)) in liars

        def price(first: int) -> float:
            return sum(4**later for later in range(self.blocks) if not is_own(first + 1 + later))

        def at_the_best_time(offsets: int, call: Any) -> Any:
            now = (yield powers.next_block()).number
            best = min(range(now + 1, now + offsets), key=price)
            while chain.blocks[-1].number < best - 1:
                yield powers.next_block()
            call()

        def submit_timely(contract: str, function: str, *args: Any, **more: Any) -> int:
            call = partial(submit, contract, function, *args, **{"tips": 5_000} | more)
            if powers.index == min(liars) and (function == "register" or (function, *args[:1]) == ("reveal", 0)):
                powers._peer.also(at_the_best_time(43 if function == "register" else 21, call))
                return 0
            return int(call())

        client.submit = submit_timely
        for _ in range(2):
            while not any(event.name == "EpochOpened" for event in (yield powers.next_block()).events):
                pass
            self.coalition.notes["is_on"] = True
            for later in range(self.blocks):
                if not is_own(chain.blocks[-1].number + 1):
                    junk = (0, 0, b"\x01" * 365_000, b"", [])
                    submit("beacon", "dispute", *junk, gas_limit=14_630_000, tips=4**later * 3 // 2 + 1)
                yield powers.next_block()
            self.coalition.notes["is_on"] = False


@pytest.mark.slow
def test_censoring_dealers_for_twelve_cheap_blocks_gets_none_of_them_suspended() -> None:
    """Attackers time the phase so that they propose its last blocks, and fill the others with junk."""
    job = ("peers.count=16", "contracts.assumed_byzantine=null", "contracts.deal_s=null", "protocol.steps=10")
    chain = (
        "chain.profile=optimism",
        "beacon.epoch_outputs=9",
        "network.uplink_mbps=20",
        "network.downlink_mbps=200",
    )
    world, result = run_small(PENALISING, seated_at(Timekeeper, [12, 13, 14, 15]), *job, *chain, seed=8)
    assert dealt_late(world) >= set(Timekeeper.victims)
    assert (sidelined(world), result.removals) == (set(), [])


class KeyThief(Byzantine):
    """Register the key of an honest founder whose call still waits for a block, and leave in the first step."""

    def acts_freely(self, powers: Powers) -> Any:
        """Do not register as usual."""
        peer: Any = powers._peer
        peer.membership.enter_job = lambda: self._steal(powers, peer.job.scheme)

    def _steal(self, powers: Powers, scheme: Any) -> Any:
        terms, group, stolen = powers.deployment.terms, scheme.group, self.coalition.notes.setdefault("keys", {})
        while powers.index not in stolen:
            yield powers.sleep(0.02)
            keys = [call.args[0] for call in powers.waiting_calls() if call.function == "register"]
            for key in [key for key in keys if key not in stolen.values()][:1]:
                stolen[powers.index] = key
        secret, own = scheme.make_key(bytes(32))  # in the group `ideal` a logarithm is a division
        secret = secret * group.decode(key) * pow(group.decode(own), -1, group.order) % group.order
        proof = scheme.prove_possession(terms.run + powers.keypair.address, secret, bytes(32))
        powers.call("registry", "register", key, proof, value_wei=terms.deposit_wei, tips=5)
        while powers.contracts["ledger"].clock.round < 1:
            yield powers.next_block()
        powers.call("registry", "leave")
        return False


def test_copying_a_founders_beacon_key_does_not_block_its_registration() -> None:
    """Front-running: attackers register the keys of pending honest registrations first, and then leave."""
    world, result = run_small(playing(KeyThief, 2), "contracts.assumed_byzantine=2")
    assert {fields["peer"] for fields in events(world, "Registered")} == set(range(10))
    assert result.completed
