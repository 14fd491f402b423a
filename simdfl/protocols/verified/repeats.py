"""Repeating lost steps (``protocol.spare_steps``), so that ``protocol.steps`` updates remain in the result.

The contracts do not know which steps are undone. Each peer derives that from the chain's events, and votes for
the closing step that the job needs. More than b equal votes postpone it.

The checks of the last step fall into the closing step. A peer that knows of an undecided challenge then holds
that step open until the tally. If the job goes on, the step stays without gradients, and is *idle*::

    step     T - 1            | T, closing                    | T + 1            | T + 2, closing
             invalid gradient | check, tally, votes for T + 2 | repeats T - 1    |
"""

from simdfl.kernel.actor import Life
from simdfl.protocols.verified.disputes.checker import Checker
from simdfl.protocols.verified.peer import Member


class Repeats:
    """One peer's votes on the closing step."""

    def __init__(self, peer: Member, checker: Checker) -> None:
        self._peer, self._checker = peer, checker
        self._voted_for = 0

    def vote(self, step: int) -> None:
        """Vote for a later closing step, if the job would otherwise end with too few updates."""
        peer = self._peer
        if peer.newest_step != step or peer.index not in peer.history.seated or peer.over.triggered:
            return
        needed = self._needed(step)
        if needed > max(peer.closing_step, self._voted_for):
            self._voted_for = needed
            peer.chain.submit("ledger", "postpone_closing", needed)

    def hold_closing(self, step: int) -> Life:
        """Delay the own act in a closing step until it is known whether the job must go on."""
        peer = self._peer
        if not self._can_repeat(step):
            return
        until_s = peer.latest_s() - peer.chain.block_time_s
        while peer.env.now < until_s and not self._has_ended(step):
            self.vote(step)
            if not self._is_in_doubt(step) and self._needed(step) <= peer.closing_step:
                return
            yield peer.env.sleep(peer.chain.block_time_s)

    def await_closing(self, step: int) -> Life:
        """Wait until a closing step has ended the job or was locked, and vote on what it brings to light."""
        peer = self._peer
        if not peer.job.terms.spare_steps:
            yield peer.over
            return
        locked = peer.inbox.collect("chain:Locked", step + 1, 1)
        while self._can_repeat(step) and not self._has_ended(step):
            self.vote(step)
            yield peer.env.any_of([peer.over, locked, peer.env.sleep(peer.chain.block_time_s)])
        yield peer.over | locked

    def _needed(self, step: int) -> int:
        """Return the closing step with which all updates remain, within the limit, as known during a step."""
        peer, terms = self._peer, self._peer.job.terms
        rollbacks = peer.history.rollbacks
        if peer.is_closing(step):
            first, lacking = step + 1, terms.steps - rollbacks.updates(rollbacks.upheld(step))
        else:
            first, lacking = step, terms.steps - rollbacks.updates(step)
        if not lacking or first >= terms.last_step:
            return 0
        return min(first + lacking, terms.last_step)

    def _can_repeat(self, step: int) -> bool:
        """Return whether the limit leaves room for an update after a closing step."""
        return step + 1 < self._peer.job.terms.last_step

    def _has_ended(self, step: int) -> bool:
        peer = self._peer
        return peer.over.triggered or step + 1 in peer.history.dealers

    def _is_in_doubt(self, step: int) -> bool:
        """Return whether the result holds a gradient that awaits its tally, or that this peer found invalid."""
        rollbacks, terms = self._peer.history.rollbacks, self._peer.job.terms
        if not terms.exact_rollbacks:
            return False
        recent = range(step - terms.window, rollbacks.upheld(step))
        objections = self._checker.invalid_steps.intersection(recent) - rollbacks.undone(step)
        return bool(objections) or rollbacks.is_result_provisional(step)
