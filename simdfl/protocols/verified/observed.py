"""What a peer records for result tables and for auditors. No peer reads it."""

from __future__ import annotations

from typing import Any

from contracts_model import Finding
from simdfl.kernel.actor import Life
from simdfl.peers.behaviour import Turn
from simdfl.protocols.verified.disputes.checks import Checks
from simdfl.protocols.verified.disputes.evidence import Evidence
from simdfl.protocols.verified.job import StepRecord


class ObservedChecks(Checks):
    """Counts validations and checks, and records the true findings under tolerant arithmetic."""

    def _examine(self, record: StepRecord, suspect: int, until_s: float, wide: float, narrow: float) -> Life:
        peer = self._peer
        found = yield from super()._examine(record, suspect, until_s, wide, narrow)
        if found != Finding.NOT_SHOWN and suspect != peer.index and not peer.transport.is_offline:
            peer.recomputed.setdefault(record.step, set()).add(suspect)
        return found

    def check(self, record: StepRecord, contributor: int) -> Life:
        """Count a check as a validation."""
        self._peer.validations += 1
        return (yield from super().check(record, contributor))

    def _say(self, turn: Turn, suspect: int, found: Finding) -> Finding | None:
        peer = self._peer
        peer.validations += 1
        if peer.job.arithmetic.shows and found != Finding.NOT_SHOWN:
            peer.job.checks.append((turn.step - 1, peer.index, suspect, found != Finding.GUILTY))
        return super()._say(turn, suspect, found)


class ObservedEvidence(Evidence):
    """Keeps disclosed canary seeds for auditors, and counts the private samples that this peer discloses."""

    def _take_lot(self, step: int, canary: int, shown: object) -> bool:
        if is_dealt := super()._take_lot(step, canary, shown):
            self._peer.job.shown_lots[step, canary] = shown
        return is_dealt

    def _send(self, step: int, whom: int, what: str, content: Any) -> None:
        if what == "BATCH" and whom != self._peer.index:  # a peer also votes in its own dispute
            self._peer.records_opened[step, whom] = len(content.leaves)
            self._peer.disclosed.setdefault(whom, set()).update(self._places(step))
        super()._send(step, whom, what, content)

    def _places(self, step: int) -> list[int]:
        owner = self._peer.index
        return self._peer.job.training.batch_places(owner, self._checked_seed(step, owner))
