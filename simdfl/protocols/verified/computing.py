"""When a peer computes its own gradients. With ``protocol.overlap``, it begins each one a step ahead.

The due checks go first, as the next commitment vouches for them::

    links  |        | exchange of s                    |        | exchange of s + 1
    device | commit | checks of s - 1 | gradient s + 1 | commit | checks of s | gradient s + 2

Suspended peers and newcomers compute ahead too. Otherwise they would miss every grace after their return.
"""

from simdfl.kernel.actor import Life
from simdfl.peers.behaviour import Turn
from simdfl.protocols.overlap import OwnUpdates
from simdfl.protocols.verified.disputes.checker import Checker
from simdfl.protocols.verified.job import StepRecord
from simdfl.protocols.verified.peer import Member


class Computing:
    """One peer's time for its own gradients."""

    def __init__(self, peer: Member, checker: Checker) -> None:
        self._peer, self._checker = peer, checker
        self._updates = OwnUpdates(peer, peer.job.training)

    def finish(self, turn: Turn, record: StepRecord) -> Life:
        """Compute the gradient of a step that has opened, or what is left of it."""
        yield from self._updates.compute(turn, record.state, self._moments_step(record.step))

    def begin_next(self, record: StepRecord) -> None:
        """In a job with overlap, let the gradient of the next step follow the queued checks."""
        if self._peer.job.training.overlaps:
            self._updates.give_up(record.step)  # so a suspended peer works off its backlog of checks
            self._peer.also(self._after_checks(record))

    def _after_checks(self, record: StepRecord) -> Life:
        peer, step = self._peer, record.step + 1
        yield from self._checker.until_idle()
        if peer.own_step <= step and not peer.is_closing(step):
            self._updates.begin_next(peer.turn(record), record.state, self._expected_moments_step(step))

    def _moments_step(self, step: int) -> int | None:
        """Return the step whose local moments the update of this one continues; None if it begins without."""
        peer = self._peer
        return peer.history.residual_step(step, peer.index) if peer.job.training.engine.keeps_moments else None

    def _expected_moments_step(self, step: int) -> int | None:
        """Return what that will be, if a commitment that is on its way to the chain arrives in time."""
        peer, before = self._peer, step - 1
        is_on_its_way = before in peer.own_gradients and step not in peer.history.dealers
        if not (is_on_its_way and peer.job.training.engine.keeps_moments):
            return self._moments_step(step)
        carries_over = peer.index in peer.history.at_work[before] and peer.first_replayed(step) < step
        return before if carries_over else None
