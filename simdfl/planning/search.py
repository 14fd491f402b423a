"""Find the designs that no other beats, and simulate as few as that needs.

More checkers and more bits never make a design faster, and an attack never does. So the trials that are done give
lower bounds for all others. The search runs the next trial of each design that is unbeaten even by these bounds,
until all unbeaten ones have had all their trials.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace

from simdfl.errors import UserError
from simdfl.execution.result_cache import has_failed
from simdfl.execution.sweep import Done
from simdfl.planning.designs import Changes, Design, Job
from simdfl.planning.estimates import CALM, Estimate, estimate, trial_scenario, trials_of
from simdfl.planning.goal import Goal
from simdfl.scenario import Scenario, scenario_digest

Simulate = Callable[[Mapping[str, Scenario]], Mapping[str, Done]]
"""Runs scenarios by their digests, as a sweep does."""


class Search:
    """The candidates of a job, and the trials of each that are done.

    Attributes
    ----------
    candidates : dict
        The changes that make each design.
    """

    def __init__(self, job: Job, goal: Goal, simulate: Simulate) -> None:
        self._job, self._goal, self._simulate = job, goal, simulate
        self.candidates: dict[Design, Changes] = job.designs(goal)
        self._done: dict[Design, dict[str, Done]] = {design: {} for design in self.candidates}
        self._measured: dict[Design, Estimate] = {}

    def front(self) -> list[Estimate]:
        """Return the designs that no other beats, with all their trials, the best trusted one among them.

        Raises
        ------
        UserError
            For a mistake in the job that shows only when a run is assembled.
        """
        fewest_bits = max(design.lossiness for design in self.candidates)
        wave = [design for design in self.candidates if design.lossiness == fewest_bits]
        while wave:
            self.advance(wave)
            front = unbeaten(self.estimates(), self._job, self._goal)
            wave = [one.design for one in front if self._next_trial(one.design)]
        calm = [trials[CALM] for design, trials in self._done.items() if trials and not design.is_trusted]
        if all(map(has_failed, calm)):
            raise UserError(calm[0]["reason"])
        return front

    def advance(self, designs: Iterable[Design]) -> None:
        """Run the next trial of each of these designs that has one left."""
        trials = {design: trial for design in designs if (trial := self._next_trial(design))}
        scenarios = {
            design: trial_scenario(self._job, design, self.candidates[design], trial)
            for design, trial in trials.items()
        }
        digests = {design: scenario_digest(scenario) for design, scenario in scenarios.items()}
        results = self._simulate({digests[design]: scenario for design, scenario in scenarios.items()})
        for design, trial in trials.items():
            self._done[design][trial] = results[digests[design]]
            self._measured[design] = estimate(design, self._done[design])

    def estimates(self) -> list[Estimate]:
        """Return each candidate's figures, or lower bounds on them."""
        measured = {design: self._measured[design] for design in self.candidates if design in self._measured}
        return [self._bounded(design, measured) for design in self.candidates]

    def _next_trial(self, design: Design) -> str | None:
        done = self._done[design]
        if CALM in done and self._measured[design].failure:
            return None
        return next((trial for trial in trials_of(design) if trial not in done), None)

    def _bounded(self, design: Design, measured: Mapping[Design, Estimate]) -> Estimate:
        if not self._next_trial(design):
            return measured[design]
        faster = [one for one in measured.values() if one.design.is_no_slower_than(design) and not one.failure]
        slowest = max(faster, key=lambda one: one.round_s, default=Estimate(design, design.odds))
        calm = measured.get(design) or replace(slowest, design=design, odds=design.odds)
        return replace(
            calm, stalled_round_s=max([calm.stalled_round_s, *(one.stalled_round_s for one in faster)])
        )


def unbeaten(estimates: Iterable[Estimate], job: Job, goal: Goal) -> list[Estimate]:
    """Return the Pareto front by escapes, calm and stalled hours and cost, the safest design first.

    Trusted designs compete only with each other. Of equal designs the first stays.
    """

    def counts(one: Estimate) -> tuple[float, ...]:
        prices = (one.handicap * count for count in (*one.hours, *one.cost(job, goal)))
        return *one.risk, not job.accepts(goal, one.odds), *prices

    def beats(one: Estimate, other: Estimate) -> bool:
        is_rival = one.design.is_trusted == other.design.is_trusted
        return is_rival and all(ours <= theirs for ours, theirs in zip(counts(one), counts(other)))

    front: list[Estimate] = []
    for candidate in sorted(estimates, key=counts):
        if not any(beats(one, candidate) for one in front):
            front.append(candidate)
    return front
