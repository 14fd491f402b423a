"""How long the phases of a job take, and how long its liars can make them."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass

from contracts_model import Event, Phase, Terms, Withheld
from contracts_model.formats import read_mask
from contracts_model.terms import LATE_FACTOR
from tests.freeplay.campaign import Violation

ACTS = ("Committed", "Attested")
WATCHED = (Phase.COMMIT, Phase.RECOVER)
"""A liar may draw out one of each in a window. For secrets it can always use all of the time."""


@dataclass
class Stretch:
    """A phase of a step: when it began, when it was to end at the latest, and when peers acted in it."""

    phase: int
    round: int
    began_s: int
    deadline_s: int
    acts_s: list[int]


class Pace:
    """Looks at the time that the repeated phases of one job take.

    The honest time of a phase is that of its first 2b + 1 peers: most of them are honest.
    """

    def __init__(self, terms: Terms, liars: Collection[int]) -> None:
        self.terms, self.liars, self.n_liars = terms, set(liars), len(liars)
        self.now: Stretch | None = None
        self.newest: tuple[int, int] | None = None
        """The phase and the round that began last."""
        self.long: dict[int, list[int]] = {phase: [] for phase in WATCHED}
        """By phase, the rounds in which it took too long."""
        self.rests: dict[int, int] = {}
        """By peer, until which step it was sent to rest."""
        self.contributors: tuple[int, ...] = ()
        """Of the step whose gradients are being checked."""

    def see(self, event: Event, time_s: int) -> None:
        """Take note of an event, and of the time of its block.

        Raises
        ------
        Violation
            If liars draw out more phases than they may.
        """
        if event.name in ACTS and self.now is not None:
            self.now.acts_s.append(time_s)
        if event.name == "Attested" and self.terms.shows:
            suspect = event.fields["suspect"]
            # A suspect on probation can keep its validator waiting, and neither rests for it. So can a liar that
            # has just begun a rest, but only once: it makes no more gradients.
            is_resting_liar = suspect in self.liars and self.rests.get(suspect, 0) > event.fields["step"]
            if suspect not in self.contributors or is_resting_liar:
                self.now = None
        if event.name == "Rests":
            self.rests |= dict.fromkeys(read_mask(event.fields["peers"]), event.fields["until"])
        if event.name == "Locked":
            at_work, output = read_mask(event.fields["at_work"]), event.fields["output"]
            self.contributors = tuple(read_mask(event.fields["contributors"]))
            if any(self.rests.get(peer, 0) > output for peer in at_work):
                # Too many rested, so all were called back: liars can be late again.
                self.long, self.now = {phase: [] for phase in WATCHED}, None
        if event.name != "Phase" or self.terms.withheld == Withheld.SKIP:
            return  # there, a liar may be silent in every step
        phase, round, deadline_s = (event.fields[name] for name in ("phase", "round", "deadline"))
        before, self.newest = self.newest, (phase, round)
        if self.newest == before:  # its deadline has moved, which can happen more than once
            if deadline_s > time_s:
                self.now = None  # it waits for the dealings of the next epoch, and that is nobody's fault
            return
        if self.now is not None and self._is_long(self.now, time_s):
            long = self.long[self.now.phase]
            long.append(self.now.round)
            recent = sum(other + self.terms.window > self.now.round for other in long)
            if recent > self.n_liars:
                what = f"{self.n_liars} liars draw out {Phase(self.now.phase).name} too often"
                raise Violation("L3", what, f"in rounds {long}")
        self.now = Stretch(phase, round, time_s, deadline_s, []) if phase in WATCHED else None

    def _is_long(self, stretch: Stretch, end_s: int) -> bool:
        first = 2 * self.terms.byzantine + 1
        honest_s = stretch.acts_s[first - 1] - stretch.began_s if len(stretch.acts_s) >= first else 0
        allowed_s = stretch.deadline_s - stretch.began_s
        return end_s - stretch.began_s > max(allowed_s / 2, LATE_FACTOR * honest_s)
