"""BTARD's checks: CheckComputations for gradients, and the reports with V1 to V3 for aggregates."""

from collections import Counter
from collections.abc import Mapping
from typing import Any

import numpy as np

from simdfl.errors import UserError
from simdfl.kernel.actor import Life
from simdfl.protocols.btard.disputes import Case, Disputes
from simdfl.protocols.btard.participant import Participant, StepRecord
from simdfl.protocols.parts import Report, are_wrong, part_size

Accusation = tuple[tuple[int, ...], tuple[int, ...], tuple[int, ...]]
"""The peers accused of a false report (V1), of an invalid gradient, and of a distant aggregate (V3)."""


class Verifier:
    """One peer's checks of the others; a failed check opens a dispute."""

    def __init__(self, peer: Participant) -> None:
        self._peer, self._job = peer, peer.job
        self._disputes = Disputes(peer)
        self._found_wrong: int | None = None
        """The peer that this validator will accuse in VERIFY."""

    def check_computations(self, record: StepRecord, previous: StepRecord | None) -> Life:
        """CheckComputations: recompute the target's previous step. A validator sends no gradient.

        It accuses the target in VERIFY if it finds an error. Silence counts as approval, so a lazy validator
        goes unnoticed.
        """
        assert previous is not None
        target = record.targets[self._peer.index]
        yield self._peer.spend("validation", self._peer.recomputing_s(self._job.training.engine, target))
        self._peer.counters.gradients_computed += 1
        self._peer.counters.validations += 1
        is_right = self._peer.is_gradient_right(previous, target) and not self._peer.wrong_entries(
            previous, target
        )
        says_right = self._peer.behaviour.attests(self._peer.turn(record), target, is_right)
        self._found_wrong = target if says_right is False else None

    def project(self, record: StepRecord) -> Life:
        """Broadcast the norms and clipped random projections of the own parts' differences to the aggregates."""
        if self._peer.index in record.contributors:
            yield self._peer.spend("projection", self.projection_s(record, len(record.owners)))
            true, norms = self._peer.true_reports(record)
            mine = record.contributors.index(self._peer.index)

            def shift(part: int) -> np.ndarray:
                return np.asarray(true[:, record.owners.index(part)].sum(axis=0))

            turn = self._peer.turn(record)
            numbers = self._peer.behaviour.report(turn, true[mine], norms[mine], shift)
            if self._peer.behaviour.sends_report(turn):
                self._peer.say("REPORT", make_report(self._job.math.owners(record.owners), *numbers))
        else:
            self._peer.say("REPORT", ())
        said = yield from self._peer.hear_all("REPORT", self._job.reveal_s)
        owners, count = self._job.math.owners(record.owners), self._job.math.settings.projections
        for peer in [peer for peer in record.contributors if peer in said]:
            if isinstance(said[peer], Report) and said[peer].is_well_formed(owners, count):
                record.reports[peer] = said[peer]
            else:
                self._peer.remove(peer, "banned", "reported something that is no report")

    def projection_s(self, record: StepRecord, n_parts: int) -> float:
        """Return the simulated duration of projecting `n_parts` parts: drawing directions, and three passes."""
        size = n_parts * self._job.training.sizes.part_entries(len(record.owners))
        size *= self._job.math.settings.projections
        return self._peer.device.work_s(6.0 * size) + self._peer.device.hash_s(2 * size)

    def verify(self, record: StepRecord, previous: StepRecord | None) -> Life:
        """Check the reports, broadcast accusations, and resolve the resulting disputes."""
        yield self._peer.spend("verification", self.projection_s(record, len(record.contributors)))
        turn = self._peer.turn(record)
        misreporting = self._peer.behaviour.accuses(turn, self.false_reports_on_own_part(record))
        far = self._peer.behaviour.complains(turn, self.parts_too_far(record))
        found, self._found_wrong = self._found_wrong, None
        self._peer.say(
            "ACCUSE", (tuple(map(int, misreporting)), () if found is None else (found,), tuple(map(int, far)))
        )
        said = yield from self._peer.hear_all("ACCUSE", self._job.vote_s)
        cases = self.open_cases(record, previous, {peer: s for peer, s in said.items() if is_accusation(s)})
        if cases:
            yield from self._disputes.resolve(record, cases)

    def open_cases(
        self, record: StepRecord, previous: StepRecord | None, accusations: Mapping[int, Accusation]
    ) -> list[Case]:
        """Return the disputes: ACCUSE for every accused peer, CheckAveraging for every suspicious aggregate."""
        accused: dict[tuple[bool, int], list[int]] = {}
        for accuser, (misreporting, found, _) in accusations.items():
            for target in dict.fromkeys(misreporting):
                accused.setdefault((True, target), []).append(accuser)
            for target in dict.fromkeys(found):
                accused.setdefault((False, target), []).append(accuser)
        cases = []
        for (is_now, target), accusers in sorted(accused.items()):
            about = record if is_now else previous
            if about is not None and target in self._peer.active and target in about.commitments:
                cases.append(Case(about, target, tuple(accusers)))
        far = [accusations[peer][2] for peer in record.contributors if peer in accusations]
        complaints = Counter(owner for owners in far for owner in set(owners))
        suspects = set(self.parts_off_balance(record))
        suspects |= {owner for owner, count in complaints.items() if 2 * count > len(record.contributors)}
        return cases + [Case(record, owner) for owner in self._peer.active if owner in suspects]

    def false_reports_on_own_part(self, record: StepRecord) -> list[int]:
        """V1: return whose reports on this peer's part are false; as its aggregator, it holds all the inputs."""
        position = record.owners.index(self._peer.index)
        if record.aggregates[position] is None:
            return []
        true, norms = self._peer.true_reports(record)
        rows = [row for row, peer in enumerate(record.contributors) if peer in record.reports]
        reports = [record.reports[record.contributors[row]] for row in rows]
        is_wrong = are_wrong(reports, position, true[rows, position], norms[rows, position])
        return [record.contributors[row] for row, wrong in zip(rows, is_wrong) if wrong]

    def parts_off_balance(self, record: StepRecord) -> list[int]:
        """V2: where CenteredClip has ended, the clipped differences sum to zero, and so do their projections.

        Without all reports the sums say nothing, and every part is suspect.
        """
        if len(record.reports) < len(record.contributors):
            return record.owners
        size = part_size(self._job.training.n_parameters, len(record.owners))
        bound = self._job.math.settings.sum_tolerance(size) * len(record.contributors)
        reports = tuple(record.reports[peer] for peer in record.contributors)
        return [record.owners[at] for at in self._job.math.parts_off_balance(reports, bound)]

    def parts_too_far(self, record: StepRecord) -> list[int]:
        """V3: return whose aggregates are further than Delta_max from the own parts."""
        if self._peer.index not in record.contributors:
            return []
        _, norms = self._peer.true_reports(record)
        parts, own = self._job.math, norms[record.contributors.index(self._peer.index)]
        parts.farthest = max(parts.farthest, float(own.max(initial=0)) / 2.0**40)
        return [record.owners[at] for at in np.flatnonzero(own > parts.settings.max_deviation * 2.0**40)]


def make_report(owners: tuple[int, ...], projections: np.ndarray, norms: np.ndarray) -> Report:
    """Return a behaviour's projections and norms as a report.

    Raises
    ------
    UserError
        If they are not an integer matrix and an integer vector, which the wire format requires.
    """
    arrays = (np.asarray(projections), np.asarray(norms))
    if not all(np.issubdtype(array.dtype, np.integer) for array in arrays) or [a.ndim for a in arrays] != [2, 1]:
        raise UserError(
            "adversary: report() must return integer arrays (parts, K) and (parts,), got "
            f"{arrays[0].dtype} {arrays[0].shape} and {arrays[1].dtype} {arrays[1].shape}"
        )
    return Report(owners, arrays[0].astype(np.int64), arrays[1].astype(np.int64))


def is_accusation(content: Any) -> bool:
    """Return whether a broadcast has the form of an `Accusation`: three tuples of peers."""
    is_list_of_three = isinstance(content, tuple) and len(content) == 3
    return is_list_of_three and all(
        isinstance(peers, tuple) and all(isinstance(peer, int) for peer in peers) for peers in content
    )
