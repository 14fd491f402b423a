"""The rule of ``protocol.rollback_steps``: a pure function of the chain's events, for peers and auditors.

Beside the current state, peers keep a *settled* state and a *candidate*. After K steps without a conviction, the
candidate becomes settled and the current state the candidate. A conviction makes all three the settled state. A
state is named by the step that begins with it.

In a job with checkers, every ban counts as a conviction. No dispute opens against a banned peer or a party to
another dispute, so a false challenge could otherwise shield an invalid gradient from its checkers.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple, TypeVar

from contracts_model import Event, Finding
from contracts_model.court import Kind
from contracts_model.storage import mask_of

State = TypeVar("State")


class Marks(NamedTuple):
    """The steps whose states are saved. A majority has confirmed each, unless it is the first or the present."""

    settled: int = 0
    candidate: int = 0


class Dispute(NamedTuple):
    """An open dispute over a gradient."""

    step: int
    suspect: int


class Rollbacks:
    """The rollbacks of one job.

    Parameters
    ----------
    settling_steps : int
        K; with 0, nothing is ever saved or undone.
    has_checkers : bool
        Whether every ban rolls back.

    Attributes
    ----------
    targets : dict
        By each step that begins with a rollback, the step whose state it restores.
    """

    def __init__(self, settling_steps: int = 0, has_checkers: bool = False) -> None:
        self._has_checkers = has_checkers
        self.settling_steps = settling_steps
        self.targets: dict[int, int] = {}
        self._marks: dict[int, Marks] = {}
        self._counted_from = 0
        self._confirmed = {0}
        self._included: dict[int, int] = {}
        """By step, the bit mask of the contributors whose gradients are included."""
        self._disputes: dict[int, Dispute] = {}
        self._adjourned: dict[int, list[int]] = {}
        """By peer, its disputes that were adjourned."""
        self._first_adjourned_in: dict[int, int] = {}
        self._banned: set[int] = set()
        self._convicts: set[int] = set()
        self._steps_with_bans: set[int] = set()
        """With checkers, the steps during which a peer was banned."""

    # ---- what follows

    def marks(self, step: int) -> Marks:
        """Return which states are saved during a step that has opened."""
        return self._marks.get(step, Marks())

    def carry(self, step: int, updated: State, saved: Mapping[int, State]) -> tuple[State, dict[int, State]]:
        """Return the current and the saved states of a step, given those with which the step before ended."""
        known = {**saved, step: updated}
        return known[self.targets.get(step, step)], {mark: known[mark] for mark in self.marks(step)}

    def undone(self, until: int) -> set[int]:
        """Return the steps that are undone when step `until` begins."""
        return {step for at, target in self.targets.items() if at <= until for step in range(target, at)}

    def has_one_between(self, earlier: int, later: int) -> bool:
        """Return whether a rollback lies between two steps; error-feedback residuals restart there."""
        return any(earlier < at <= later for at in self.targets)

    @property
    def culprits(self) -> set[int]:
        """The peers convicted of an invalid gradient, and those whose dispute over one is adjourned."""
        return self._convicts | {peer for peer, cases in self._adjourned.items() if self._disputes.keys() & cases}

    def is_late(self, until: int) -> bool:
        """Return whether the state of step `until` holds unsettled gradients that a rollback would still undo."""
        settled = self.marks(until).settled
        if any(step >= until for step in self._steps_with_bans):
            return bool(self._surviving(settled, until))
        return self._has_contributed(self.culprits, settled, until)

    def _surviving(self, first: int, until: int) -> set[int]:
        return set(range(first, until)) - self.undone(until)

    def _has_contributed(self, peers: set[int], first: int, until: int) -> bool:
        mask = mask_of(peers)
        return any(mask & self._included.get(step, 0) for step in self._surviving(first, until))

    # ---- events

    def record(self, event: Event) -> None:
        """Take the chain's next event."""
        fields = event.fields
        match event.name:
            case "StateAgreed":
                self._confirmed.add(fields["step"])
            case "Counted":
                self._included[fields["step"]] = int.from_bytes(fields["counted"], "little")
            case "Accused" if fields["kind"] == Kind.GRADIENT:
                self._disputes[fields["case"]] = Dispute(fields["step"], fields["suspect"])
            case "Adjourned" if fields["case"] in self._disputes:
                suspect = self._disputes[fields["case"]].suspect
                self._adjourned.setdefault(suspect, []).append(fields["case"])
                self._first_adjourned_in.setdefault(suspect, max(self._marks, default=0))
            case "Closed" if fields["case"] in self._disputes:
                dispute = self._disputes.pop(fields["case"])
                if fields["finding"] == Finding.GUILTY:
                    self._convicts.add(dispute.suspect)
            case "Banned":
                self._banned.add(fields["peer"])
                if self._has_checkers and self._marks:
                    self._steps_with_bans.add(max(self._marks))
            case "Attested" if fields["finding"] == Finding.GUILTY and fields["suspect"] in self._banned:
                # No dispute opens against a banned peer, so it could escape by provoking another ban first.
                self._convicts.add(fields["suspect"])
            case "StepOpened" if self.settling_steps:
                self._marks[fields["step"]] = self._open(fields["step"]) if fields["step"] else Marks()

    def _open(self, step: int) -> Marks:
        """Return the marks of a step that opens, and note whether it begins with a rollback."""
        settled, candidate = self.marks(step - 1)
        # An adjournment costs no stake. So only a peer's first counts, and only until its suspension has begun:
        # a pause recalls suspended peers.
        withholding = {
            peer
            for peer, cases in self._adjourned.items()
            if cases[0] in self._disputes and step <= self._first_adjourned_in[peer] + 2
        }
        if step - 1 in self._steps_with_bans or self._has_contributed(
            self._convicts | withholding, settled, step
        ):
            self.targets[step] = settled
            marks = Marks(settled, settled)
        elif candidate not in self._confirmed:  # a peer that syncs could not verify it
            marks = Marks(settled, step)
        elif self._has_survived(step):
            marks = Marks(candidate, step)
        else:
            return Marks(settled, candidate)
        self._counted_from = step
        return marks

    def _has_survived(self, step: int) -> bool:
        """Return whether the candidate's K steps are over, and so are all disputes that could undo it."""
        due = self._counted_from + self.settling_steps
        if step < due:
            return False
        undone = self.undone(step)
        suspects = {one.suspect for one in self._disputes.values() if one.step < due and one.step not in undone}
        return not self._has_contributed(suspects, self.marks(step - 1).settled, step)
