"""What lessons say of their runs, measured with 30 seeds: pages quote these figures, and tests hold them.

``python -m benchmarks.lesson_ranges`` measures again and shows which sentences are no longer true.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from simdfl.lab.lessons import BACKDOOR
from simdfl.lab.settings import Settings
from simdfl.simulation import RunResult

SEEDS = range(1, 31)
MARGIN_PERCENT = 4
"""Last digits differ between processors, so a few runs may differ. Other draws need a new measurement."""


@dataclass(frozen=True)
class Claim(ABC):
    """A figure of a lesson, and the rules of the runs that it is about."""

    lesson: int
    settings: Settings

    @property
    @abstractmethod
    def said(self) -> str:
        """What stands on the page."""

    @abstractmethod
    def measured(self, runs: Sequence[RunResult]) -> tuple[int, ...]:
        """Return the figures that these runs give."""

    @abstractmethod
    def holds(self, runs: Sequence[RunResult]) -> bool:
        """Return whether these runs, of any of the seeds, agree with it."""


@dataclass(frozen=True)
class Accuracy(Claim):
    """How many percent of the digits the model reads in the end, whatever the seed."""

    least: int
    most: int

    @property
    def said(self) -> str:
        """Both ends."""
        if self.least == self.most:
            return f"{self.most} %"
        return f"{self.least} to {self.most} %"

    def measured(self, runs: Sequence[RunResult]) -> tuple[int, ...]:
        """Return both ends."""
        ends = [round(100 * run.accuracy) for run in runs]
        return min(ends), max(ends)

    def holds(self, runs: Sequence[RunResult]) -> bool:
        """Return whether all lie between them, or nearly so."""
        least, most = self.measured(runs)
        return self.least - MARGIN_PERCENT <= least and most <= self.most + MARGIN_PERCENT


@dataclass(frozen=True)
class Fooled(Accuracy):
    """How many percent of the marked digits the model reads as the liar wants, whatever the seed."""

    def measured(self, runs: Sequence[RunResult]) -> tuple[int, ...]:
        """Return both ends."""
        ends = [round(100 * (run.attack_success or 0.0)) for run in runs]
        return min(ends), max(ends)


@dataclass(frozen=True)
class Out(Claim):
    """How many of all liars in the runs of all seeds were out in the end, for one reason."""

    out: int
    reason: str = "wrong gradient"

    @property
    def said(self) -> str:
        """Out of how many."""
        return f"{self.out} of {self.settings.liars * len(SEEDS)}"

    def measured(self, runs: Sequence[RunResult]) -> tuple[int, ...]:
        """Return their number."""
        return (sum(len(_liars_out(run, self.reason)) for run in runs),)

    def holds(self, runs: Sequence[RunResult]) -> bool:
        """Return whether it is nearly this number; none means none."""
        [out] = self.measured(runs)
        return 100 * abs(out - self.out) <= MARGIN_PERCENT * self.settings.liars * len(SEEDS) * (self.out > 0)


@dataclass(frozen=True)
class FirstOut(Claim):
    """In which steps the first liar was convicted, if one was."""

    first: int
    last: int

    @property
    def said(self) -> str:
        """Both ends."""
        if self.last == self.settings.steps:  # the check that follows the last step
            return f"between step {self.first} and the end"
        return f"between steps {self.first} and {self.last}"

    def measured(self, runs: Sequence[RunResult]) -> tuple[int, ...]:
        """Return both ends."""
        steps = [min(out.values()) for run in runs if (out := _liars_out(run, "wrong gradient"))]
        return min(steps), max(steps)

    def holds(self, runs: Sequence[RunResult]) -> bool:
        """Return whether all lie between them, or nearly so."""
        first, last = self.measured(runs)
        return self.first <= first and last <= self.last + 1


def _liars_out(run: RunResult, reason: str) -> dict[int, int]:
    """Return who is out for this reason, and since which step."""
    return {row["peer"]: row["step"] for row in run.removals if row["byzantine"] and row["reason"] == reason}


LOUD = Settings(liars=2, defence="check")
DICE = Settings(liars=2, defence="check", send="dice", steps=20)
PAID = DICE.model_copy(update={"draw": "paid"})
LAZY = Settings(liars=2, defence="check", send="lazy", steps=24)
CHECKED = BACKDOOR.model_copy(update={"defence": "all"})
UNDONE = BACKDOOR.model_copy(update={"defence": "undo"})

CLAIMS: dict[str, Claim] = {
    "nobody lies": Accuracy(1, Settings(liars=0), 84, 92),
    "one lies": Accuracy(1, Settings(liars=1), 9, 12),
    "one lies, clipped": Accuracy(2, Settings(liars=1, defence="clip"), 75, 87),
    "two lie, clipped": Accuracy(2, Settings(liars=2, defence="clip"), 21, 64),
    "three lie, clipped": Accuracy(2, Settings(liars=3, defence="clip"), 7, 26),
    "two lie loudly and are checked": Out(3, LOUD, 52),
    "the first of two loud liars": FirstOut(3, LOUD, 1, 12),
    "two lie quietly and are checked": Out(3, LOUD.model_copy(update={"send": "hidden"}), 52),
    "secrets are shared": Out(4, DICE, 57),
    "silence is left out": Out(4, DICE.model_copy(update={"draw": "skip"}), 3),
    "silence costs the deposit": Out(4, PAID, 8),
    "silence costs the deposit, and liars pay": Out(4, PAID, 51, "kept its secret"),
    "no planted mistakes": Out(5, LAZY, 0, "did not look"),
    "nobody looks": Accuracy(5, LAZY, 89, 95),
    "half planted mistakes": Out(5, LAZY.model_copy(update={"mistakes": 50}), 39, "did not look"),
    "the twin of a backdoor": Accuracy(7, Settings(liars=0, steps=BACKDOOR.steps), 89, 96),
    "spot checks, accuracy": Accuracy(7, BACKDOOR, 89, 94),
    "spot checks, convictions": Out(7, BACKDOOR, 5),
    "spot checks, backdoor": Fooled(7, BACKDOOR, 100, 100),
    "checkers, accuracy": Accuracy(7, CHECKED, 89, 95),
    "checkers, convictions": Out(7, CHECKED, 30),
    "checkers, backdoor": Fooled(7, CHECKED, 99, 100),
    "rollback, accuracy": Accuracy(7, UNDONE, 88, 95),
    "rollback, convictions": Out(7, UNDONE, 30),
    "rollback, backdoor": Fooled(7, UNDONE, 0, 3),
    "tight clipping, backdoor": Fooled(7, BACKDOOR.model_copy(update={"radius": 3}), 0, 33),
}


def measure(run: Callable[[Settings], RunResult]) -> None:
    """Measure all again, and print what pages say next to what is true."""
    for name, claim in CLAIMS.items():
        runs = [run(claim.settings.model_copy(update={"seed": seed})) for seed in SEEDS]
        verdict = "holds" if claim.holds(runs) else "NO LONGER TRUE"
        print(
            f"lesson {claim.lesson}, {name}: {claim.said}; measured {claim.measured(runs)}: {verdict}", flush=True
        )


if __name__ == "__main__":
    from functools import lru_cache

    from simdfl.simulation import build

    measure(lru_cache(2 * len(SEEDS))(lambda settings: build(settings.scenario()).run()))
