"""The verified training protocol, step by step.

Every contributor puts the hash of its gradient on the chain. When all have, the hashes are locked, and only then
do the gradients travel. Next, the peers open secrets that they dealt long before, and say which gradients they
did not get. All secrets together give a random output that nobody can foresee or influence. All peers clip and
average the gradients that count. The output decides who uses which examples in the next step, and who computes
whose gradient again. A liar that is caught loses its deposit.

This order makes the protocol safe. A gradient is fixed before its maker sees another one. The list of gradients
that can be checked is fixed before the first secret is opened. The output comes after both: nobody can prepare.

This file says what happens in a step. These modules say how:

* :mod:`~simdfl.protocols.verified.job`: what all peers of a run share.
* :mod:`~simdfl.protocols.verified.peer`: what a single one keeps, and how it waits for the chain.
* :mod:`~simdfl.protocols.verified.choice`: which gradient it commits to.
* :mod:`~simdfl.protocols.verified.exchange`: how gradients travel.
* :mod:`~simdfl.protocols.verified.requests`: how peers ask each other for what did not arrive.
* :mod:`~simdfl.protocols.verified.pauses`: how their answers share a line.
* :mod:`~simdfl.protocols.verified.beacon`: what a peer knows of its own secrets and those of others.
* :mod:`~simdfl.protocols.verified.preparation`: how secrets are dealt an epoch ahead, and checked.
* :mod:`~simdfl.protocols.verified.opening`: how they are opened.
* :mod:`~simdfl.protocols.verified.recovery`: how all others open one that its dealer keeps.
* :mod:`~simdfl.protocols.verified.checks`: what validators and judges compute.
* :mod:`~simdfl.protocols.verified.evidence`: what they must be shown for that.
* :mod:`~simdfl.protocols.verified.court`: how peers accuse and judge each other.
* :mod:`~simdfl.protocols.verified.membership`: how peers join, leave and come back.
* :mod:`~simdfl.protocols.verified.anchoring`: how peers can run the contracts in a chain of their own.

A first reading needs none of the others. ``arithmetic`` and ``stretches`` are for devices that compute different
numbers, ``contributions`` and ``payout`` for rewards, and ``durations`` says how long work takes. Only liars use
``foresight`` and ``false_dealings``, and only comparisons use ``trusted_dealer``.

``docs/protocol.md`` explains the rules and the attacks that they prevent, and has a list of words.

References
----------
Pavlova, Melnikov, Yanovich, Frolov, "Unlocking the potential of open source model training in decentralized
federated learning environment", Blockchain: Research and Applications 6(2), 2025.
Gorbunov, Borzunov, Diskin, Ryabinin, "Secure distributed training at scale", ICML 2022.
"""

from __future__ import annotations

from functools import partial

from simdfl.chain.blockchain import Blockchain
from simdfl.errors import ProtocolAborted
from simdfl.kernel.actor import Life
from simdfl.peers.behaviour import Behaviour
from simdfl.peers.peer import Seat
from simdfl.protocols.events import PeerLeft, StepFinished
from simdfl.protocols.verified.anchoring import Anchoring
from simdfl.protocols.verified.beacon import Beacon, DealtEpoch
from simdfl.protocols.verified.checks import Checks
from simdfl.protocols.verified.choice import Choice
from simdfl.protocols.verified.court import Court
from simdfl.protocols.verified.evidence import Evidence, evidence_bytes
from simdfl.protocols.verified.exchange import Exchange
from simdfl.protocols.verified.foresight import Foresight
from simdfl.protocols.verified.job import Job, StepRecord
from simdfl.protocols.verified.membership import Membership
from simdfl.protocols.verified.opening import Opening
from simdfl.protocols.verified.payout import Payout
from simdfl.protocols.verified.peer import Member, Removed
from simdfl.protocols.verified.preparation import Preparation
from simdfl.protocols.verified.recovery import Recovery
from simdfl.protocols.verified.requests import Requests


class VerifiedPeer(Member):
    """One peer of the verified protocol.

    Parameters
    ----------
    seat : Seat
        Its place in the run.
    chain : Blockchain
        Where the contracts are.
    job : Job
        What all peers share.
    base : Blockchain, optional
        Where deposits and anchors are, if the contracts run in the peers' own channel.
    """

    def __init__(self, seat: Seat, chain: Blockchain, job: Job, base: Blockchain | None = None) -> None:
        super().__init__(seat, chain, job)
        self.inbox.is_selective = True  # liars can begin to send before this peer has started
        requests = Requests(self)
        self.beacon = Beacon(self, requests)
        self.preparation = Preparation(self, self.beacon)
        self.opening = Opening(self, self.beacon)
        self.recovery = Recovery(self, self.beacon)
        self.foresight = partial(Foresight, self.beacon)
        self.choice = Choice(self, self.beacon)
        self.exchange = Exchange(self, requests)
        self.membership = Membership(self, self.beacon, requests)
        evidence = Evidence(self, self.beacon, requests)
        self.checks = Checks(self, evidence, self.membership)
        self.court = Court(self, self.checks, evidence)
        self.payout = Payout(self)
        self.anchoring = None if base is None else Anchoring(self, base)

    def become(self, behaviour: Behaviour) -> None:
        """Decide as `behaviour` does from now on; it learns the secrets that this peer has dealt before."""
        super().become(behaviour)
        self.inbox.is_selective = not behaviour.accomplices()  # liars may tell each other anything
        if self.beacon.secrets:
            behaviour.learns_secrets(self.index, dict(self.beacon.secrets))
            behaviour.learns_key(self.index, self.beacon.secret_key)

    def least_bytes(self, content: object) -> int:
        """Return how many bytes dealings, a gradient or other evidence take, whatever a liar says of that."""
        return content.size_bytes if type(content) is DealtEpoch else evidence_bytes(self.job.training, content)

    def run(self) -> Life:
        """Register, make all steps, take back the deposit with what was earned."""
        anchored = None if self.anchoring is None else self.also(self.anchoring.run())
        if (yield from self.membership.enter_job()):
            self.also(self.preparation.run())
            self.also(self.opening.open_first())
            self.also(self.membership.keep_seat())
            yield from self.train()
            yield from self.membership.take_final_weights()
            yield from self.membership.withdraw()
        if anchored is not None and not self.has_crashed:
            yield anchored

    def train(self) -> Life:
        """Make the steps one after the other; a peer that loses its seat may come back by way of probation."""
        try:
            record = yield from self.during("BEGIN", self.begin(max(self.newest_step, 0)))
            while record.step < self.job.terms.steps:
                yield from self.make_step(record)
                record = yield from self.during("BEGIN", self.begin(record.step + 1))
            yield from self.close(record)
        except (Removed, ProtocolAborted) as end:
            self.job.trace(self.env.now, PeerLeft(max(self.newest_step, 0), self.index, str(end)))
            if isinstance(end, Removed) and (yield from self.membership.come_back()):
                yield from self.train()

    def make_step(self, record: StepRecord) -> Life:
        """Make one step that has begun."""
        if record.suspect is not None:
            yield from self.during("VALIDATE", self.validate(record))
        else:
            yield from self.during("COMPUTE and COMMIT", self.compute_and_commit(record))
        self.ahead_s = 0.0  # nothing that follows was done ahead
        yield from self.during("LOCK", self.until("Locked", record.step + 1))  # the lock before output step + 1
        missing = yield from self.during("EXCHANGE", self.exchange_gradients(record))
        yield from self.during("REVEAL", self.reveal(record, missing))
        yield from self.during("UPDATE", self.update(record))

    # ---- one step, phase by phase

    def begin(self, step: int) -> Life:
        """BEGIN when a step opens: its random output decides who uses which examples, and who checks whom."""
        yield from self.until("StepOpened", step)
        step = yield from self.membership.catch_up(step)
        if self.index in self.history.unseated:
            raise Removed(self.history.unseated[self.index])
        randomness, at_work = self.history.randomness[step], self.history.at_work[step]
        drawn = {draw.validator: draw.suspect for draw in self.history.draws[step]}
        record = StepRecord(step, self.state, randomness, at_work, drawn.get(self.index))
        self.keep(record)
        self.beacon.forget()
        self.court.after_step_opened(step)
        yield from self.membership.follow_plan(record)
        return record

    def compute_and_commit(self, record: StepRecord) -> Life:
        """COMPUTE the gradient, and COMMIT to it by its hash on the chain; nobody else sees it yet.

        If the job asks for it, a secret draw now and then tells a peer to plant an error in its gradient. That
        exposes validators that do not look.
        """
        is_at_work = self.index in record.at_work
        is_candidate = self.index in self.history.candidates and not self.history.is_party(self.index)
        if self.newest_step > record.step or not (is_at_work or is_candidate) or not self.has_data(self.index):
            return
        turn, run = self.turn(record), self.job.terms.run
        self.job.training.announce(record.state, record.randomness, record.step, turn.contributors)
        yield from self.compute_gradient(self.job.training.engine, turn)
        gradient = self.own_gradients[record.step] = self.choice.gradient(record)
        yield self.spend("hash", self.durations.binding_s(self.job.training.stretches) + self.device.sign_s)
        yield from self.hold_back(turn)
        root = gradient.root(run, record.step, self.index)
        if is_at_work:
            yield from self.wait_with_all(record.step)
            yield from self.court.let_judges_catch_up()
            self.chain.submit("ledger", "commit", record.step, root, record.state.digest)
        else:
            # The last commitment ends the phase: in its block, those on probation must come first.
            self.chain.submit("ledger", "probe", record.step, root, tips=2)
        self.court.accuse_falsely(record)  # only some liars do

    def validate(self, record: StepRecord) -> Life:
        """VALIDATE: compute again the suspect's gradient of the step before, and post the finding.

        The finding "wrong" is an accusation, and opens a case in the court. While the steps go on, all peers that
        had a seat compute that gradient too, and vote. If more than half of them agree, that is the verdict: the
        suspect loses its deposit, or the validator does.
        """
        finding = yield from self.checks.validate(record)
        if finding is not None:
            yield from self.wait_with_all(record.step)
            self.chain.submit("ledger", "attest", record.step, int(finding), record.state.digest)

    def wait_with_all(self, step: int) -> Life:
        """Hold back one's call for as long as all others do: in a very large job, or for newcomers."""
        if step < self.job.terms.steps:
            yield from self.leave_room_in_blocks(step)
            yield from self.membership.let_newcomers_go_first(step)

    def exchange_gradients(self, record: StepRecord) -> Life:
        """EXCHANGE: send one's gradient to all, and wait for theirs; return whose are missing."""
        record.contributors = list(self.history.posted[record.step])
        own = self.own_gradients.get(record.step)
        if own is not None:
            self.exchange.send(record, own)
        return (yield from self.exchange.collect(record)) if self.newest_step <= record.step else []

    def reveal(self, record: StepRecord, missing: list[int]) -> Life:
        """REVEAL one's secret and whose gradients are missing, and wait until the next step opens.

        If a peer keeps its secret, the others put it together from their parts, so the output stays the same.
        Everybody knows the output before the block that opens the step is final, and computes in that time.
        """
        self.opening.reveal(record, missing)
        began_s = self.env.now
        yield from self.until("StepOpened", record.step + 1)
        self.ahead_s = min(self.env.now - began_s, self.chain.confirmation_s)

    def update(self, record: StepRecord) -> Life:
        """UPDATE the weights with CenteredClip (Gorbunov et al.) of the gradients that count.

        A gradient counts if more than half of those who must open a secret say that they have it, and more than
        there can be liars (b). If fewer than 2b + 1 count, the weights stay as they are. Nothing is taken back
        later: clipping limits what a liar can do until it is caught.
        """
        counted = self.history.counted[record.step]
        if counted:
            self.has_weights = yield from self.exchange.fetch(record, counted)
            if not self.has_weights:
                return  # it was away for too long, and takes the agreed weights before the next step
            yield self.spend("aggregation", self.durations.clipping_s(len(counted)))
            roots = [self.history.roots[record.step][maker] for maker in counted]
            record.aggregate, name = self.job.aggregate(
                roots, lambda: self.arrived_gradients(record.step, counted)
            )
            self.state = self.job.training.update(record.state, record.aggregate, name)
            self.payout.after(record, counted)
        self.job.trace(self.env.now, StepFinished(record.step, self.index, self.state.digest))

    def close(self, record: StepRecord) -> Life:
        """Make the closing step: validators publish their last findings, and a majority confirms the weights.

        With them, peers sign the chain as they have seen it. So liars cannot tell another story in a copy of it.
        """
        if record.suspect is not None:
            yield from self.validate(record)
        elif self.index in record.at_work:
            seen = self.chain.opened_in[record.step].hash
            self.chain.submit("ledger", "commit", record.step, seen, record.state.digest)
        yield self.over
