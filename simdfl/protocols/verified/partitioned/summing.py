"""The phase SUM: peers add up partitions as in all-reduce, and check the sum before anybody uses it.

Each peer that has acted in COMMIT *owns* one partition. An owner whose check succeeds endorses the sum's header
on chain; any other objects. Nobody is blamed here, since a Byzantine contributor can make an honest owner fail.
Without a quorum for one header, the step falls back to :mod:`~simdfl.protocols.verified.exchange`.

These shortcuts would be unsafe:

* Trying SUM again without the silent peers would exclude honest peers that the adversary delays.
* Taking partitions away from owners that object would hit honest owners, which an attacker can make object.
* Falling back only for single partitions fails, since one false report spoils the check of all partitions.
* Seeding the second sketch with the hash of the sum, in place of nonces, lets an owner try many sums.
* If SUM shared a block with REVEAL, the last revealer would know the validators before it reports.

:mod:`simdfl.aggregation.checked_sum` has the arithmetic, and ``docs/protocol/exchange.md`` the reasons.
"""

from collections.abc import Sequence
from dataclasses import replace

import numpy as np

from contracts_model.ledger import OBJECTION
from simdfl.aggregation.checked_sum import Header, Plan, hash_aggregate, is_finite, make_plan, name_header
from simdfl.crypto.hashing import digest, sha256
from simdfl.kernel.actor import Life
from simdfl.learning.optimisation.compression import bounded
from simdfl.peers.behaviour import Turn
from simdfl.protocols.parts import own_first, split_parts
from simdfl.protocols.verified.job import StepRecord
from simdfl.protocols.verified.link_timing import TOTAL
from simdfl.protocols.verified.partitioned.accepted import AcceptedSums
from simdfl.protocols.verified.partitioned.messages import NONCE, PART, REPORT, Pieces, SumMessages, join_totals
from simdfl.protocols.verified.partitioned.timetable import Timetable
from simdfl.protocols.verified.peer import Member
from simdfl.support.canonical_bytes import canonical_float32


class Objection(Exception):
    """An owner cannot endorse the sum."""


class PartitionedExchange:
    """One peer's side of the phase SUM. In its turns, the ``roster`` is the owners.

    Parameters
    ----------
    accepted : AcceptedSums
        Keeps the sums that it has checked.
    """

    def __init__(self, peer: Member, messages: SumMessages, accepted: AcceptedSums) -> None:
        self._peer = peer
        self._messages = messages
        self._accepted = accepted
        self._until_s = 0.0
        """When this peer stops waiting in the present step."""
        self._timetable: Timetable | None = None
        """What sets that time anew for each stage, in a job with a grace."""
        self._works_from_s = 0.0
        """When the last stage's wait has ended."""

    def run(self, record: StepRecord) -> Life:
        """Take part in a step's SUM until its result is final; return whether a sum was accepted."""
        peer = self._peer
        step = record.step
        peer.inbox.forget((PART, NONCE, REPORT), step)  # disputes need only the header
        turn = replace(peer.turn(record), roster=tuple(peer.history.owners[step]))
        if step in peer.own_gradients:
            peer.show_gradient(step, self._sent_values(turn))
        if peer.index in turn.roster and not self._is_over(step):
            self._until_s, self._works_from_s = peer.latest_s(), peer.env.now
            self._timetable = Timetable(peer, self._messages, step) if peer.job.terms.grace_percent else None
            try:
                vote = yield from self._sum_and_check(turn)
            except Objection:
                vote = OBJECTION
            if not self._is_over(step):
                peer.chain.submit("ledger", "endorse", step, vote)
        yield from peer.until("Summed", step)
        self._accepted.prefetch(step)
        return peer.history.is_summed(step)

    def _sum_and_check(self, turn: Turn) -> Life:
        """Return the digest of the header to endorse, or raise an :class:`Objection`."""
        peer = self._peer
        _require(set(peer.unwanted(turn.contributors)).isdisjoint(turn.contributors))
        nonce = peer.secrets.key("sum-nonce", turn.step)
        if peer.index in turn.contributors:
            yield from self._scatter(turn)
        plan = yield from self._gather(turn, nonce)
        totals = yield from self._collect(TOTAL, turn.step)
        seed = yield from self._challenge(turn, nonce, totals)
        reports = yield from self._report(turn, plan, seed)
        yield peer.spend("projection", peer.durations.checking_s(len(reports)))
        inputs = plan, seed, totals, reports
        checked = peer.job.sums.get(inputs, lambda: self._check(*inputs))
        unwanted = peer.behaviour.names_missing(turn, peer.unwanted(turn.contributors))
        if checked is None or set(unwanted).intersection(turn.contributors):
            raise Objection
        header, aggregate = checked
        self._accepted.propose(turn.step, header, aggregate)
        return name_header(header)

    def _scatter(self, turn: Turn) -> Life:
        """Send each owner its partition of the own update, and the committed first sketch."""
        peer = self._peer
        yield peer.spend("hash", self._signing_s(PART, turn.step, len(turn.roster)))
        own = peer.own_gradients.get(turn.step)
        if own is None:  # a Byzantine peer can commit without a gradient
            return
        proof = peer.job.prove_sketch(own, peer.history.randomness[turn.step], turn.step, peer.index)
        for owner, part in self._partitions(turn).items():
            self._messages.send(PART, turn.step, (part.astype("<f4", copy=False).tobytes(), *proof), [owner])

    def _gather(self, turn: Turn, nonce: bytes) -> Life:
        """Make the plan, add up the own partition, and send that sum to all; return the plan."""
        peer = self._peer
        parts = yield from self._collect(PART, turn.step)
        yield peer.spend("aggregation", peer.durations.adding_s(len(parts), len(turn.roster)))
        firsts = tuple(first for _, first, _ in parts)
        plan = peer.job.sums.get(firsts, lambda: self._plan(firsts))
        if plan is None:
            raise Objection
        values = np.frombuffer(b"".join([part for part, _, _ in parts]), "<f4")
        total = plan.add(bounded(values).reshape(len(parts), -1))
        yield peer.spend("hash", self._signing_s(TOTAL, turn.step))
        receivers = own_first(sorted({*turn.roster, *peer.history.followers}), peer.index)
        for content, some in self._totals(turn, plan, total, receivers).items():
            self._messages.send(TOTAL, turn.step, (content, sha256(nonce)), some)
        return plan

    def _plan(self, firsts: Sequence[bytes]) -> Plan | None:
        """Return the plan of these first sketches, unless one is not finite."""
        return make_plan(firsts, self._peer.job.clip_radius) if all(map(is_finite, firsts)) else None

    def _challenge(self, turn: Turn, nonce: bytes, totals: Sequence[Pieces]) -> Life:
        """Reveal the own nonce, now that plan, sum and all nonces' hashes are frozen; return the seed."""
        yield from self._tell_owners(turn, NONCE, nonce)
        revealed = yield from self._collect(NONCE, turn.step)
        seed = self._peer.job.sums.get((revealed, totals), lambda: _seed(revealed, totals))
        if seed is None:
            raise Objection
        return seed

    def _report(self, turn: Turn, plan: Plan, seed: bytes) -> Life:
        """Send the own report, and return those of all contributors.

        A report counts only under the plan and seed that it names. Under others, an honest one would seem false.
        """
        peer = self._peer
        context = digest("simdfl/sum-context", plan.content, seed)
        if peer.index in turn.contributors:
            yield peer.spend("projection", peer.durations.sketching_s())
            if (report := self._own_report(turn, plan, seed)) is not None:
                yield from self._tell_owners(turn, REPORT, context, report)
        reports = yield from self._collect(REPORT, turn.step)
        _require(all(named == context for named, _ in reports))
        return tuple(report for _, report in reports)

    def _check(
        self, plan: Plan, seed: bytes, totals: Sequence[Pieces], reports: Sequence[bytes]
    ) -> tuple[bytes, bytes] | None:
        """Return the bytes of header and aggregate, if the reports bear the sum out."""
        job = self._peer.job
        total = join_totals(totals, job.training.n_parameters)
        if not plan.accepts(seed, total, reports, job.clip_radius):
            return None
        aggregate = plan.decode(total)
        header = Header(plan, seed, hash_aggregate(aggregate), tuple(map(sha256, reports)))
        return header.content, canonical_float32(aggregate)

    # ---- the contents that this peer sends; attacks override them

    def _sent_values(self, turn: Turn) -> np.ndarray:
        """Return the own decoded update (d,)."""
        return self._peer.job.values(self._peer.own_gradients[turn.step])

    def _partitions(self, turn: Turn) -> dict[int, np.ndarray]:
        """Return its partitions by owner, in the order of sending."""
        parts = dict(zip(turn.roster, split_parts(self._sent_values(turn), len(turn.roster)), strict=True))
        return {owner: parts[owner] for owner in own_first(turn.roster, turn.peer)}

    def _totals(self, turn: Turn, plan: Plan, total: np.ndarray, receivers: list[int]) -> dict[bytes, list[int]]:
        """Return the sum of the own partition with its receivers."""
        return {total.tobytes(): receivers}

    def _own_report(self, turn: Turn, plan: Plan, seed: bytes) -> bytes | None:
        """Return the report on the own update."""
        job, own = self._peer.job, self._peer.own_gradients[turn.step]
        root = own.root(job.terms.run, turn.step, turn.peer)
        return job.report(plan, seed, turn.contributors.index(turn.peer), root, own)

    # ---- sending and waiting

    def _tell_owners(self, turn: Turn, topic: str, *pieces: bytes) -> Life:
        yield self._peer.spend("hash", self._signing_s(topic, turn.step))
        self._messages.send(topic, turn.step, pieces, own_first(turn.roster, turn.peer))

    def _collect(self, topic: str, step: int) -> Life:
        """Return all messages of a topic; object if time runs out, or the phase ends first."""
        peer = self._peer
        senders = self._messages.senders(topic, step)
        if self._timetable is not None:
            self._until_s = yield from self._timetable.due_s(topic, peer.env.now - self._works_from_s)
        complete = peer.inbox.collect(topic, step, len(senders), self._until_s)
        yield complete | peer.inbox.collect("chain:Summed", step, 1)
        self._works_from_s = peer.env.now
        arrived = self._messages.arrived(topic, step)
        _require(arrived is not None)
        yield peer.spend("hash", peer.durations.verifying_s(len(senders), self._messages.size_bytes(topic, step)))
        return arrived

    def _signing_s(self, topic: str, step: int, messages: int = 1) -> float:
        return self._peer.durations.signing_s(messages, self._messages.size_bytes(topic, step))

    def _is_over(self, step: int) -> bool:
        return bool(self._peer.inbox.peek("chain:Summed", step))


def _seed(revealed: Sequence[Pieces], totals: Sequence[Pieces]) -> bytes | None:
    """Return the seed of the reports, unless a nonce is not the one whose hash came with its owner's sum."""
    nonces = [nonce for (nonce,) in revealed]
    is_pledged = [*map(sha256, nonces)] == [pledge for _, pledge in totals]
    return digest("simdfl/sum-seed", *nonces) if is_pledged else None


def _require(holds: bool) -> None:
    if not holds:
        raise Objection
