"""Byzantine peers challenge each other at no cost, so that every voter has many votes to send at once."""

from __future__ import annotations

from typing import Any

import pytest

from contracts_model import Phase
from contracts_model.court import Kind
from contracts_model.terms import Finding, most_byzantine
from simdfl.parameters import MOST_VOTE_GAS
from simdfl.peers.behaviour import Byzantine, Turn
from simdfl.peers.powers import Powers
from tests.support.small_runs import PENALISING, events, fees_wei, liars_of, playing, usual_world

STEP, HELD_BLOCKS = 2, 8
NONSENSE = (0, 0, b"\x01" * 25_000, b"", [])
FILLING_CALLS = 59
"""Of a million gas each: what they leave of a block is too little for an honest call."""


class Diluter(Byzantine):
    """Give some honest peers many votes to make when their secrets are due, and outbid what they then offer.

    All gradients are right, and all cases end without a verdict.
    """

    powers: Powers

    @property
    def honest(self) -> list[int]:
        return sorted(set(range(self.coalition.n_peers)) - self.accomplices())

    @property
    def victims(self) -> list[int]:
        return self.honest[: len(self.accomplices())]

    def sends_part(self, turn: Turn, receiver: int) -> bool:
        """Let all honest peers wait for gradients."""
        return turn.step != STEP or receiver in self.accomplices()

    def shows(self, turn: Turn, validator: int) -> bool:
        """Show half of the judges all; but the victims only when they have said that they were shown nothing."""
        if self.powers._chain.history.was_drawn(validator, turn.peer, turn.step):
            return True
        if validator in self.victims:
            return self.powers.now_s > self.coalition.notes["accused_s"] + 10.0
        return validator in self.honest[: self.coalition.n_peers // 2 - 1]

    def delay_s(self, turn: Turn) -> float:
        """Put off the lock, so that there is time to accuse before it."""
        return 10.0 if turn.step == STEP else 0.0

    def acts_freely(self, powers: Powers) -> Any:
        self.powers, peer = powers, powers._peer
        ledger: Any = powers.contracts["ledger"]
        chain, terms = powers._chain, powers.deployment.terms
        peer.court._submit = lambda *vote: None
        peer.exchange._requests.serve("WANT", lambda *request: None)
        while ledger.step() != STEP or ledger.phase() != Phase.COMMIT:
            yield powers.next_block()
        secrets_s = ledger.clock.began_s + 12 + terms.reveal_s / 2 - chain.profile.inclusion_s()
        yield powers.sleep(max(0.0, secrets_s - terms.vote_s / 2 - 1.5 - powers.now_s))
        liars = sorted(self.accomplices() & set(chain.history.posted[STEP - 1]))
        if powers.index in liars[:-1]:  # each accuses the next one; their tips keep them in this order
            place, self.coalition.notes["accused_s"] = liars.index(powers.index), powers.now_s
            suspect = liars[place + 1]
            powers.call("court", "accuse", int(Kind.GRADIENT), STEP - 1, suspect, tips=len(liars) - place)
        yield powers.sleep(secrets_s - 3.0 - powers.now_s)
        yield from self.outbid(powers, ledger.clock.deadline_s)

    def outbid(self, powers: Powers, deadline_s: float) -> Any:
        """Fill every block until the deadline, for a little more than the first calls of the victims offer."""
        chain, liars = powers._chain, sorted(self.accomplices())
        block_s, usual_wei = chain.profile.block_time_s, chain.profile.priority_fee_wei
        victims = {powers.deployment.terms.members[victim] for victim in self.victims}
        powers._client._look_after = lambda *call: None
        mine = sum(liars[call % len(liars)] == powers.index for call in range(FILLING_CALLS))
        while powers.contracts["ledger"].phase() == Phase.REVEAL:
            next_s = (powers.now_s // block_s + 1) * block_s
            yield powers.sleep(max(0.0, next_s - 0.7 * block_s - powers.now_s))
            offers_wei = [
                call.priority_fee_wei
                for call in chain.mempool.pending()
                if call.call.sender in victims and call.nonce == chain.nonces[call.call.sender]
            ]
            tips = max(offers_wei, default=usual_wei) // usual_wei + 1
            powers._client._nonce = chain.nonces[powers.keypair.address]
            if next_s > deadline_s:
                powers.call("ledger", "advance", tips=2 * tips)
            elif next_s >= self.coalition.notes.get("held_until_s", deadline_s):
                for _ in range(mine):
                    powers.call("beacon", "dispute", *NONSENSE, gas_limit=1_100_000, tips=tips)
            yield powers.next_block()


def private_world(peers: int, behaviour: type[Byzantine]) -> Any:
    """Return a world with private data, and as many liars as it withstands."""
    liars = playing(behaviour, most_byzantine(peers, 2, shows=True))
    return usual_world(
        PENALISING, f"peers.count={peers}", "protocol.steps=4", "learning.privacy.data=private", liars
    )


def dilute(peers: int) -> Any:
    """Return a world that has run, in which the calls of the victims were held up once."""
    world = private_world(peers, Diluter)
    chain, env, liar = world.chain, world.env, world.peers[min(liars_of(world))].behaviour
    post, notes = chain.post, liar.coalition.notes

    def hold(message: Any) -> None:
        call = message.content.call
        is_due = call.function == "vote" or (call.function == "reveal" and call.args[0] == STEP + 1)
        if is_due and message.sender in liar.victims:
            until_s = notes.setdefault("held_until_s", env.now + HELD_BLOCKS * chain.profile.block_time_s)
            env.at(max(env.now, until_s), lambda: post(message))
        else:
            post(message)

    chain.post = hold
    world.run()
    return world


@pytest.mark.slow
def test_censoring_secrets_stays_unprofitable_while_the_victims_have_many_pending_votes() -> None:
    """A peer's highest bid for its secret must not be diluted by its other pending transactions."""
    world = dilute(60)
    fines_wei = sum(fine["amount"] for fine in events(world, "Fined") if fine["peer"] in world.honest)
    assert fees_wei(world, liars_of(world)) > 5 * fines_wei > 0


class Auctioneer(Diluter):
    """Have all judges vote on all cases at the same moment, and fill the first blocks, which are cheap."""

    filled_blocks = 3

    @property
    def victims(self) -> list[int]:
        return self.honest[: self.coalition.n_peers // 2 - 1]

    def sends_part(self, turn: Turn, receiver: int) -> bool:
        return True

    def outbid(self, powers: Powers, deadline_s: float) -> Any:
        """Pay 2, 5 and 17 times the usual tip."""
        liars, block_s = sorted(self.accomplices()), powers._chain.profile.block_time_s
        mine = sum(liars[call % len(liars)] == powers.index for call in range(FILLING_CALLS))
        powers._client._look_after = lambda *call: None
        votes_s = (
            self.coalition.notes["accused_s"] // block_s + 1
        ) * block_s + powers.deployment.terms.vote_s / 2
        yield powers.sleep(votes_s // block_s * block_s + 0.1 - powers.now_s)
        for block in range(self.filled_blocks):
            powers._client._nonce = powers._chain.nonces[powers.keypair.address]
            for _ in range(mine):
                powers.call("beacon", "dispute", *NONSENSE, gas_limit=1_100_000, tips=4**block + 1)
            yield powers.next_block()


@pytest.mark.parametrize("peers", [60, pytest.param(100, marks=pytest.mark.slow)])
def test_attackers_that_fill_blocks_pay_more_than_the_honest_voters(peers: int) -> None:
    """The votes themselves fill blocks, and voters must not outbid each other for that."""
    world = private_world(peers, Auctioneer)
    assert world.run().completed
    assert len(events(world, "Voted")) > len(world.honest) * len(liars_of(world)) / 2
    assert fees_wei(world, world.honest) < fees_wei(world, liars_of(world))


def votes_sent(
    votes: list[tuple[int, Finding]], peers: int = 100, ended: int | None = None
) -> tuple[Any, list[tuple[float, int, int]]]:
    """Return a world, and when which votes leave if a judge comes to all these at once; then a case ends."""
    world, sent = usual_world(f"peers.count={peers}", "protocol.steps=1"), []
    judge = world.peers[0]
    judge.chain.submit = lambda contract, function, *args: sent.append((world.env.now, *args))
    judge.chain.insist = lambda *call: None  # the job has not begun
    for number, finding in votes:
        judge.court._submit(number, finding)
    judge.history.closed[ended] = Finding.NOT_GUILTY
    world.env.run(until=world.job.terms.vote_s)
    return world, sent


def test_votes_on_many_disputes_are_paced_to_a_quarter_of_each_block() -> None:
    world, sent = votes_sent([(number, Finding.NOT_GUILTY) for number in range(40)])
    profile = world.chain.profile
    blocks = (sent[-1][0] - sent[0][0]) / profile.block_time_s
    assert [number for _, number, _ in sent] == list(range(40))
    assert 39 * 100 * MOST_VOTE_GAS / blocks == pytest.approx(profile.gas_limit / 4)


@pytest.mark.parametrize("peers", [100, 200])
def test_paced_votes_all_leave_within_the_voting_period_however_many_there_are(peers: int) -> None:
    world, sent = votes_sent([(number, Finding.NOT_SHOWN) for number in range(1000)], peers)
    assert len(sent) == 1000
    assert sent[-1][0] + 2 * world.chain.profile.answer_s(8) < world.job.terms.vote_s


def test_a_guilty_vote_is_sent_at_once_and_a_newer_vote_replaces_a_queued_one() -> None:
    waiting = [(number, Finding.NOT_SHOWN) for number in range(3)]
    _, sent = votes_sent([*waiting, (2, Finding.GUILTY), (1, Finding.NOT_GUILTY), (3, Finding.NEITHER)])
    order = [(2, Finding.GUILTY), (0, Finding.NOT_SHOWN), (1, Finding.NOT_GUILTY), (3, Finding.NEITHER)]
    assert [vote[1:] for vote in sent] == order
    assert sent[0][0] == 0.0
    assert sent[3][0] == pytest.approx(3 * sent[2][0])


def test_a_queued_vote_is_dropped_when_its_dispute_closes() -> None:
    _, sent = votes_sent([(number, Finding.NOT_GUILTY) for number in range(3)], ended=1)
    assert [number for _, number, _ in sent] == [0, 2]
