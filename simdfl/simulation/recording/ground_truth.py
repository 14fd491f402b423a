"""What the simulator knows of a verified job's model, and no peer does: the invalid gradients that are in it.

A gradient is compared with the one that its contributor owed, when the first honest peer has finished its step.
So the count depends neither on a dispute nor on what a behaviour says of itself.
"""

from collections import Counter
from collections.abc import Sequence

from simdfl.chain.history import ChainHistory
from simdfl.protocols.training import ModelState
from simdfl.protocols.verified import VerifiedPeer
from simdfl.protocols.verified.job import StepRecord


class GroundTruth:
    """The invalid gradients of one job, and the states that could become its result.

    Parameters
    ----------
    peers : sequence of VerifiedPeer
        All peers of the job.
    """

    def __init__(self, peers: Sequence[VerifiedPeer], history: ChainHistory) -> None:
        self._peers, self._history = peers, history
        self.rollbacks = history.rollbacks
        self.saved: dict[int, ModelState] = {0: peers[0].job.training.genesis}
        """By step, the states that a rollback could still restore."""
        self._invalid: Counter[int] = Counter()
        """By step, the invalid gradients that have entered the weights with its update."""
        self._in_residual: Counter[int] = Counter()
        """By contributor, its invalid gradients that were not included, but live on in its residual."""

    def note(self, step: int, index: int, state: ModelState) -> None:
        """Look at a step that a peer has just finished with this state."""
        finisher, history = self._peers[index], self._history
        record, included = finisher.records[step], history.counted[step]
        training = finisher.job.training
        has_residuals = training.packing.feedback > 0 and not training.is_replayed
        for contributor in record.contributors if has_residuals else included:
            count = int(not _is_valid(finisher, self._peers[contributor], record))
            carried = self._in_residual.pop(contributor, 0)
            if carried and history.residual_step(step, contributor) is not None:
                count += carried
            if count and contributor in included:
                self._invalid[step] += count
            elif count:
                self._in_residual[contributor] = count
        known = self.saved | {step + 1: state}
        self.saved = {each: known[each] for each in self.rollbacks.on_request(step + 1) if each in known}

    def kept(self, until: int) -> Counter[int]:
        """Return by step how many invalid gradients are in the state with which step `until` begins."""
        undone = self.rollbacks.undone(until)
        surviving = (step for step in self._invalid if step < until and step not in undone)
        return Counter({step: self._invalid[step] for step in surviving})


def _is_valid(finisher: VerifiedPeer, contributor: VerifiedPeer, record: StepRecord) -> bool:
    """Return whether a peer has committed to the gradient that it owed on its device, and added that to a sum."""
    job, step, index = finisher.job, record.step, contributor.index
    canary_seed = contributor.beacon.canary_seed(step) if step in contributor.planted else None
    if job.training.is_replayed:
        residual = job.training.carried_into(step, index).residual
    else:
        residual = contributor.choice.left_out_before(step)
    owed, _ = job.owed(record, index, index, residual, canary_seed)
    root = finisher.history.roots[step][index]
    if job.shows_rounds:  # the commitment also binds checkpoints, which do not enter the weights
        sent = contributor.own_gradients.get(step)
        if sent is None or sent.root(job.terms.run, step, index) != root:
            return False
        return sent.parts[: len(owed.parts)] == owed.parts
    if owed.root(job.terms.run, step, index) != root:
        return False
    return record.header is None or job.is_reported(record.header, record.contributors.index(index), root, owed)
