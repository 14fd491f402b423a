"""Checkers (``protocol.checks``): peers recompute each other's gradients while updates travel.

The output that opens step s + 1 assigns the gradients of step s. A peer checks them once it has made its own
commitment, and finishes before it computes for step s + 2::

    step s         | gradient, commit | exchange        |
    step s + 1                                          | gradient, commit | exchange        |
    checks of s                                                            | check | check |

A checker is unknown to the contracts. It challenges an invalid gradient like any peer, backed by its stake.
"""

from __future__ import annotations

from simpy.events import Event

from contracts_model.court import Kind
from contracts_model.draw import draw_checkers
from simdfl.kernel.actor import Life
from simdfl.protocols.verified.disputes.checks import Checks
from simdfl.protocols.verified.job import StepRecord
from simdfl.protocols.verified.peer import Member


class Checker:
    """One peer's checks of the gradients that are assigned to it.

    Parameters
    ----------
    peer : Member
        The local peer.
    checks : Checks
        Recomputes gradients.
    """

    def __init__(self, peer: Member, checks: Checks) -> None:
        self._peer, self._checks = peer, checks
        self._next_step = 0
        """The first step whose checks have not been queued."""
        self._queued: Event | None = None
        """Succeeds when all queued checks are done."""
        self.unfinished = 0
        """The queued checks that have not ended while a challenge was still possible."""

    def begin(self, opened: int) -> None:
        """Queue the checks of all steps before one that has opened, including those that this peer skipped."""
        terms = self._peer.job.terms
        if not terms.checks:
            return
        for step in range(max(self._next_step, opened - terms.window), opened):
            if assigned := self._assigned(step):
                self.unfinished += len(assigned)
                self._queued = self._peer.also(self._check_all(step, assigned, self._queued))
        self._next_step = max(self._next_step, opened)

    def finish(self, step: int) -> Life:
        """Wait for the queued checks before the own work of a step, but never so long as to be late with it."""
        peer = self._peer
        if self._queued is None or self._queued.triggered or peer.newest_step > step:
            return
        # The check that is running then still goes before the own gradient.
        until_s = peer.latest_s() - 2 * self._checks.duration_s()
        if until_s > peer.env.now:
            locked = peer.inbox.collect("chain:Locked", step + 1, 1)
            yield peer.env.any_of([self._queued, peer.env.until_time(until_s), locked, peer.over])

    def _assigned(self, step: int) -> list[int]:
        """Return whose gradients of a step this peer checks. The checkers are the peers that acted in it."""
        job, history = self._peer.job, self._peer.history
        randomness = history.randomness[step + 1]

        def draw() -> dict[int, list[int]]:
            validators = [
                one.validator for one in history.draws[step] if (step, one.validator) in history.attested
            ]
            acted = sorted([*history.posted[step], *validators])
            return draw_checkers(randomness, acted, history.makers[step + 1], job.terms.checks)

        assigned: dict[int, list[int]] = job.computed.get(("checkers", step, randomness), draw)
        return assigned.get(self._peer.index, [])

    def _check_all(self, step: int, assigned: list[int], earlier: Event | None) -> Life:
        """Recompute the assigned gradients of a step, after the `earlier` checks."""
        peer = self._peer
        if earlier is not None:
            yield earlier
        record = (yield from self._checks.record_of(step)) if self._may_challenge(step) else None
        if record is None:
            return
        for contributor in assigned:
            if self._may_challenge(step) and contributor not in peer.history.banned:
                is_valid = yield from self._checks.check(record, contributor)
                if peer.behaviour.attests(peer.turn(record), contributor, is_valid) is False:
                    peer.also(self._challenge(record, contributor, is_valid))
            if self._may_challenge(step):
                self.unfinished -= 1

    def _may_challenge(self, step: int) -> bool:
        """Return whether the contract still takes this peer's challenges of a step."""
        peer = self._peer
        if peer.has_crashed or peer.index in peer.history.banned:
            return False
        if peer.over.triggered and peer.env.now > peer.chain.when_s(peer.phase.deadline_s):
            return False
        return peer.newest_step <= step + peer.job.terms.window

    def _challenge(self, record: StepRecord, suspect: int, is_valid: bool) -> Life:
        """Challenge a gradient until it is in a dispute; only a Byzantine peer does so although it `is_valid`.

        The contract refuses while this peer has another challenge open, or the suspect is a party to a dispute.
        """
        peer, step, storage = self._peer, record.step, self._peer.chain.storage
        if not is_valid and (yield from self._checks.may_be_canary(record, suspect)):
            return
        while self._may_challenge(step):
            if suspect in peer.history.banned or storage.is_disputed(step, suspect):
                return
            has_stake = storage.deposit_wei(peer.index) == peer.job.terms.deposit_wei
            if has_stake and not peer.is_challenging and not peer.history.is_party(suspect):
                peer.chain.submit("court", "accuse", int(Kind.GRADIENT), step, suspect)
            yield peer.env.sleep(peer.chain.block_time_s)
