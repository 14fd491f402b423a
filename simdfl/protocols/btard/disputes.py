"""BTARD's disputes: ACCUSE (algorithm 3) and CheckAveraging, decided by recomputation and a majority vote."""

from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import Any

from simdfl.kernel.actor import Life
from simdfl.network import Message, Traffic
from simdfl.protocols.btard.participant import Participant, StepRecord
from simdfl.protocols.parts import (
    own_first,
)


@dataclass(frozen=True)
class Case:
    """A dispute about the work of `target`: ACCUSE, or CheckAveraging if it has no accusers."""

    record: StepRecord
    target: int
    accusers: tuple[int, ...] = ()

    @property
    def accuser(self) -> int:
        """The first accuser, -1 if there is none."""
        return self.accusers[0] if self.accusers else -1

    def about(self) -> dict[str, Any]:
        """Return what a behaviour may know of the case before it votes."""
        return {"step": self.record.step, "suspect": self.target, "accuser": self.accuser}


FAILED_VALIDATION = "failed validation"
"""The reason of a ban for an invalid gradient or report."""


class Disputes:
    """One peer's side of the disputes, as a voter and as a challenged aggregator."""

    def __init__(self, peer: Participant) -> None:
        self._peer, self._job = peer, peer.job

    def resolve(self, record: StepRecord, cases: Sequence[Case]) -> Life:
        """Recompute the disputed work and vote; a majority of the active peers bans a peer."""
        if any(not case.accusers and case.target == self._peer.index for case in cases):
            self._disclose_inputs(record)
        verdicts: list[dict[int, str]] = []
        for case in cases:
            check = self.accuse(case) if case.accusers else self.check_averaging(case)
            verdicts.append((yield from check))
        self._peer.say("VERDICT", tuple(self._vote(case, verdict) for case, verdict in zip(cases, verdicts)))
        votes = yield from self._peer.hear_all("VERDICT", self._job.vote_s)
        ballots = [vote for vote in votes.values() if isinstance(vote, tuple) and len(vote) == len(cases)]
        majority = len(self._peer.active) // 2 + 1
        for at, (case, verdict) in enumerate(zip(cases, verdicts)):
            counts = Counter(peer for vote in ballots if isinstance(vote[at], tuple) for peer in set(vote[at]))
            for peer in sorted(peer for peer, count in counts.items() if count >= majority):
                if not case.accusers and peer == case.target:
                    record.wrong_owners.add(peer)
                self._peer.remove(peer, "banned", verdict.get(peer, "found guilty"), case.accuser)

    def _vote(self, case: Case, verdict: Collection[int]) -> tuple[int, ...]:
        """Return whom to vote guilty."""
        return tuple(self._peer.behaviour.votes(case.about(), sorted(verdict)) or ())

    def accuse(self, case: Case) -> Life:
        """ACCUSE(accuser, target): recompute the target's work; return the guilty peers with their reasons.

        An aggregator sees every false report on its part (V1). If a validator finds one a step later, the
        aggregator has concealed it, and is guilty too.
        """
        yield self._peer.spend("court", self._peer.recomputing_s(self._job.training.engine, case.target))
        self._peer.counters.gradients_computed += 1
        if not self._peer.is_gradient_right(case.record, case.target):
            return {case.target: FAILED_VALIDATION}
        wrong = self._peer.wrong_entries(case.record, case.target)
        if not wrong:
            return dict.fromkeys(case.accusers, "false accusation")
        if case.record.step == self._peer.step:
            return {case.target: "V1: false report"}
        return {
            **dict.fromkeys(wrong, "CheckComputations: let a false report pass"),
            case.target: "CheckComputations: false report",
        }

    def check_averaging(self, case: Case) -> Life:
        """CheckAveraging(owner): the owner discloses its inputs, and every peer aggregates them again."""
        record, owner = case.record, case.target
        position, slot = record.owners.index(owner), self._peer.slot("OPENED")
        inputs, size = record.inputs(owner), self._peer.inputs_bytes(record)

        def missing() -> list[int]:
            opened = [
                message.content for message in self._peer.received(slot, owner) if message.payload_bytes >= size
            ]
            return [] if any(isinstance(parts, bytes) and parts == inputs for parts in opened) else [owner]

        if (yield from self._peer.await_all(slot, {owner}, missing, self._job.vote_s)):
            return {owner: "did not open the parts"}
        yield self._peer.spend("court", self._peer.device.hash_s(size) + self._peer.aggregation_s(record))
        true, norms = self._peer.true_reports(record)
        guilty = {
            peer: "CheckAveraging: false report"
            for row, peer in enumerate(record.contributors)
            if peer in record.reports
            and not record.reports[peer].is_right(position, true[row, position], int(norms[row, position]))
        }
        commitments = [record.commitments[peer] for peer in record.contributors]
        if self._job.math.aggregate(commitments)[position] != record.aggregates[position]:
            guilty[owner] = "CheckAveraging: wrong aggregate"
        return guilty

    def _disclose_inputs(self, record: StepRecord) -> None:
        """Disclose the inputs of the own aggregate to all peers."""
        if not self._peer.behaviour.opens_parts(Case(record, self._peer.index).about()):
            return
        # The simulation sends the parts' hashes at the parts' size: every peer's record holds their values.
        inputs, size = record.inputs(self._peer.index), self._peer.inputs_bytes(record)
        message = Message(
            self._peer.slot("OPENED"), record.step, self._peer.index, inputs, size, Traffic.GRADIENT
        )
        self._peer.network.send_each(message, own_first(self._peer.active, self._peer.index))
