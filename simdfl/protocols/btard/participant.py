"""What BTARD's phases share: a peer's record of a step, and the honest values that follow from it."""

from dataclasses import dataclass, field

import numpy as np

from simdfl.errors import UserError
from simdfl.learning.optimisation.compression import bounded
from simdfl.learning.owed import Batches
from simdfl.learning.poison import Poison
from simdfl.peers.behaviour import Turn
from simdfl.protocols.btard.broadcast import Speaker
from simdfl.protocols.parts import (
    Aggregate,
    Commitment,
    Report,
    commit_gradient,
)
from simdfl.protocols.training import ModelState


@dataclass
class StepRecord:
    """What one peer knows of a step.

    ``owners`` aggregate one part each, in this order. ``targets`` says whom every validator checks.
    ``contributors`` are the peers whose gradients are included. An aggregate is None if its owner was removed
    before delivering it; ``wrong_owners`` are those whose aggregates were found wrong later.
    """

    step: int
    state: ModelState
    batches: Batches
    owners: list[int]
    targets: dict[int, int]
    contributors: list[int]
    commitments: dict[int, Commitment] = field(default_factory=dict)
    aggregates: list[Aggregate | None] = field(default_factory=list)
    coin: bytes = b""
    reports: dict[int, Report] = field(default_factory=dict)
    wrong_owners: set[int] = field(default_factory=set)

    def inputs(self, owner: int) -> bytes:
        """Return the concatenated hashes of the parts that `owner` had to aggregate."""
        position = self.owners.index(owner)
        return b"".join(self.commitments[peer].hashes[position] for peer in self.contributors)


class Participant(Speaker):
    """A peer as the phases see it: it broadcasts, and can recompute any peer's commitment and report."""

    def turn(self, record: StepRecord) -> Turn:
        """Return what a behaviour may look at when it decides something in this step."""
        training, state, batches = self.job.training, record.state, record.batches

        def gradient_of(peer: int, poison: Poison | None = None) -> np.ndarray:
            return training.gradient(state, batches.seed(peer), poison)

        def ask(peer: int, poison: Poison) -> None:
            training.ask(state, batches.seed(peer), poison)

        return Turn(
            record.step,
            self.index,
            record.owners,
            record.contributors,
            gradient_of,
            ask=ask,
            weights=state.start,
            shapes=training.shapes,
        )

    def commit_to(self, record: StepRecord, gradient: np.ndarray) -> Commitment:
        """Return the commitment to a gradient (d,); that of the honest gradient is cached."""
        if gradient.ndim != 1 or not len(gradient):
            raise UserError(f"adversary: gradient() must return a vector (d,), got shape {gradient.shape}")
        if gradient is self.turn(record).own_gradient():
            return self.right_commitment(record, self.index)
        gradient, _ = self.job.training.packing.pass_on(bounded(gradient))
        return commit_gradient(gradient, len(record.owners))

    def right_commitment(self, record: StepRecord, peer: int) -> Commitment:
        """Return the commitment to a peer's honest gradient in a step."""
        seed = record.batches.seed(peer)
        gradient, _ = self.job.training.packing.pass_on(self.job.training.gradient(record.state, seed))
        return self.job.math.commitment((record.state.digest, seed), gradient, len(record.owners))

    def is_gradient_right(self, record: StepRecord, peer: int) -> bool:
        """Return whether a peer committed to the gradient of its public batch, bit for bit."""
        return self.right_commitment(record, peer).root == record.commitments[peer].root

    def true_reports(self, record: StepRecord) -> tuple[np.ndarray, np.ndarray]:
        """Return the right projections (c, p, K) and norms (c, p) of all contributors."""
        commitments = [record.commitments[peer] for peer in record.contributors]
        return self.job.math.true_reports(record.coin, record.owners, commitments, record.aggregates)

    def wrong_entries(self, record: StepRecord, peer: int) -> list[int]:
        """Return the owners of the parts on which a peer's report contradicts its commitment."""
        if peer not in record.reports:
            return []
        committed = [record.commitments[peer]]
        true, norms = self.job.math.true_reports(record.coin, record.owners, committed, record.aggregates)
        report = record.reports[peer]
        entries = enumerate(record.owners)
        return [owner for at, owner in entries if not report.is_right(at, true[0, at], int(norms[0, at]))]

    def inputs_bytes(self, record: StepRecord) -> int:
        """Return the total size of the parts that one peer aggregates."""
        return len(record.contributors) * self.job.training.sizes.part_bytes(len(record.owners))

    def aggregation_s(self, record: StepRecord) -> float:
        """Return the simulated duration of aggregating a part: a Gram matrix and a few passes over all rows."""
        rows, size = len(record.contributors), self.job.training.sizes.part_entries(len(record.owners))
        return self.device.work_s(2.0 * rows * (rows + 10) * size)
