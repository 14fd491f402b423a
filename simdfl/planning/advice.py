"""The choice among the unbeaten designs, and the table and sentences that explain it."""

import math
from collections.abc import Callable, Iterator, Sequence
from functools import cached_property

from simdfl.planning.designs import OF_LEVEL, Job
from simdfl.planning.estimates import HOUR_S, Estimate
from simdfl.planning.goal import Goal
from simdfl.results.sheet import Sheet
from simdfl.results.text.guarantee import GAPS
from simdfl.scenario.conflicts import needs_evidence
from simdfl.support.formatting import (
    fine_percent,
    format_duration,
    listed,
    number,
    percent,
)
from simdfl.units import format_wei

USUAL_GAIN_ETH = 1.0
"""Stakes are shown for this gain unless one is stated. They grow in proportion to it."""
WORTH_TELLING = 0.05
"""The share of the hours that a less safe design must save to be named as an alternative."""
RECOMMENDED = "*"

Limits = dict[str, Callable[[Estimate], bool]]
"""Tests that a design must pass, by what they demand."""


class Advice:
    """What the planner makes of a job's unbeaten designs.

    Attributes
    ----------
    verified : list of Estimate
        Those that run, the safest first.
    trusted : Estimate or None
        The best design without verification.
    """

    def __init__(self, job: Job, goal: Goal, front: Sequence[Estimate]) -> None:
        self.job, self.goal = job, goal
        running = [one for one in front if not one.failure]
        self.verified = [one for one in running if not one.design.is_trusted]
        self.trusted = next((one for one in running if one.design.is_trusted), None)
        self._failures = [one for one in front if one.failure and not one.design.is_trusted]

    # ---- the choice

    @cached_property
    def recommended(self) -> Estimate | None:
        """The design with the fewest expected hours among those that keep all limits."""
        return self._fastest(_keeping(self._on_safety | self._on_price, self.verified))

    @property
    def shown(self) -> list[Estimate]:
        """The rows of the table."""
        return [*self.verified, *([self.trusted] if self.trusted else [])]

    def hours(self, one: Estimate) -> float:
        """Return a design's hours under the assumed stalling."""
        return self.goal.expected(*one.hours)

    def cost(self, one: Estimate) -> float:
        """Return its cost in the same case."""
        return self.goal.expected(*one.cost(self.job, self.goal))

    def stake_eth(self, one: Estimate) -> float:
        """Return the stake that deters cheating in a design; infinite if none does."""
        return self.job.stake_eth(one.odds, self._gain_eth)

    @property
    def _gain_eth(self) -> float:
        return USUAL_GAIN_ETH if self.goal.gain_eth is None else self.goal.gain_eth

    @cached_property
    def _on_safety(self) -> Limits:
        goal, limits = self.goal, Limits()
        if self.verified and not goal.accepts_risk:
            safest = self.verified[0]
            certain = "keeps every invalid gradient out of the model"
            demand = "is as safe as this job can be" if safest.odds.escape else certain
            limits[demand] = lambda one: one.risk == safest.risk
        if (escape := goal.escape) is not None:
            demand = f"lets at most {fine_percent(escape)} of invalid gradients escape"
            limits[demand] = lambda one: one.odds.escape <= escape
        if (gain_eth := goal.gain_eth) is not None:
            stake = format_wei(self.job.scenario.contracts.deposit_wei)
            demand = f"makes cheating for {gain_eth:g} ETH a loss at the stake of {stake} (contracts.deposit_wei)"
            limits[demand] = lambda one: self.job.deters(one.odds, gain_eth)
        return limits

    @cached_property
    def _on_price(self) -> Limits:
        goal, limits = self.goal, Limits()
        if (hours := goal.hours) is not None:
            limits[f"ends within {hours:g} h"] = lambda one: self.hours(one) <= hours
        if (budget := goal.budget) is not None:
            limits[f"costs at most {number(budget)}"] = lambda one: self.cost(one) <= budget
        if any(math.isinf(self.hours(one)) for one in self.verified):
            limits["ends under attack"] = lambda one: math.isfinite(self.hours(one))
        return limits

    def _fastest(self, designs: Sequence[Estimate]) -> Estimate | None:
        return min(designs, key=lambda one: one.handicap * self.hours(one), default=None)

    # ---- the table

    @property
    def about(self) -> str:
        """The job in a few words."""
        steps = self.job.scenario.protocol.steps
        return f"{self.job.peers} peers, of which {self.job.byzantine} may be Byzantine; {steps:,} rounds"

    @property
    def sheet(self) -> Sheet:
        """The unbeaten designs, and the best trusted one."""
        money = "cost" if self.goal.has_prices else "fees, ETH"
        headings = ("design", "calm round, s", "stalled round, s", "hours", money, "escapes", "stake, ETH")
        legend = f"{RECOMMENDED} Recommended. " if self.recommended else ""
        note = (
            f"{legend}The hours are the whole job's{self._assuming}. An invalid gradient escapes with this "
            f"probability, and the stake makes one that is worth {self._gain_eth:g} ETH a loss."
        )
        numeric = (False, *[True] * (len(headings) - 1))
        return Sheet("designs", "Unbeaten designs", headings, list(map(self._cells, self.shown)), numeric, note)

    def _cells(self, one: Estimate) -> tuple[str, ...]:
        mark = f" {RECOMMENDED}" if one is self.recommended else ""
        stake_eth = self.stake_eth(one)
        return (
            one.design.name + mark,
            _amount(one.round_s),
            "–" if one.design.is_trusted else _amount(one.stalled_round_s),
            _amount(self.hours(one)),
            _amount(self.cost(one) if self.goal.has_prices else one.fees_eth),
            fine_percent(one.odds.escape),
            "–" if math.isinf(stake_eth) else number(stake_eth) if stake_eth else "any",
        )

    # ---- the sentences

    @property
    def sentences(self) -> list[str]:
        """The recommendation with its reasons, or what stands in its way."""
        if not self.verified:
            first = self._failures[0]
            return [f"No design runs. With {first.design.name}: {first.failure.rstrip('.')}."]
        chosen = self.recommended
        return [*(self._reasons(chosen) if chosen else self._obstacles()), *self._limits_of_trials()]

    def _reasons(self, chosen: Estimate) -> Iterator[str]:
        design, steps = chosen.design, self.job.scenario.protocol.steps
        yield f"Use {design.name}. It is the fastest design that {listed(self._on_safety | self._on_price)}."
        yield f"It {self._price(chosen)}{self._assuming}. {self._bottleneck(chosen)}"
        if design.rounds != steps:
            yield f"It has {design.rounds:,} rounds in place of {steps:,}, as overlap slows learning."
        if chosen.attack:
            slowdown = chosen.stalled_round_s / chosen.round_s
            yield f"The slowest attack found, {chosen.attack}, makes a round {_amount(slowdown)} times as long."
        if self.trusted:
            ratio = chosen.hours[0] / self.trusted.hours[0]
            yield f"Without attackers, it takes {ratio:.2f} times as long as the best trusted design."
        if chosen.odds.escape and not self.goal.accepts_risk:
            yield self._why_unsafe(chosen)
        enough_h = (1 - WORTH_TELLING) * self.hours(chosen)
        yield from self._alternative([one for one in self.verified if self.hours(one) < enough_h])

    def _obstacles(self) -> Iterator[str]:
        """Name the limits that no design keeps, and what comes nearest."""
        safe = _keeping(self._on_safety, self.verified)
        if (nearest := self._fastest(safe)) is None:
            safest = self.verified[0]
            stake_eth = self.stake_eth(safest)
            stake = "" if math.isinf(stake_eth) else f", and needs a stake of {number(stake_eth)} ETH"
            yield f"No design {listed(self._on_safety)}."
            yield f"The safest is {safest.design.name}{stake}. {self._why_unsafe(safest)}"
            return
        missed = listed(demand for demand, test in self._on_price.items() if not test(nearest))
        yield f"No design that {listed(self._on_safety)} also {missed}{self._assuming}."
        yield f"The nearest, {nearest.design.name}, {self._price(nearest)}. {self._bottleneck(nearest)}"
        yield from self._alternative(_keeping(self._on_price, self.verified))
        if self.trusted and not _keeping(self._on_price, [self.trusted]):
            yield f"Even the best trusted design {self._price(self.trusted)}."

    def _alternative(self, faster: Sequence[Estimate]) -> Iterator[str]:
        """Name the safest of some faster designs."""
        for one in faster[:1]:
            risk = fine_percent(one.odds.escape)
            yield f"If {risk} of invalid gradients may escape, {one.design.name} {self._price(one)}."

    def _why_unsafe(self, safest: Estimate) -> str:
        """Return why invalid gradients escape even the safest design, and what would help."""
        why = f", as {GAPS[safest.gap]}" if safest.gap in GAPS else ""
        said = f"It lets {fine_percent(safest.odds.escape)} of invalid gradients escape{why}."
        if needs_evidence(self.job.scenario):
            return f"{said} Checkers would be safer, but need public data and equal bits on all devices."
        stated = [key for name in (*OF_LEVEL, "rollback_steps") if self.job.states(key := f"protocol.{name}")]
        return f"{said} Leave {listed(stated)} out, so that the planner may choose." if stated else said

    @property
    def _assuming(self) -> str:
        return f" if attackers stall {100 * self.goal.stalling:g} % of the rounds" if self.goal.stalling else ""

    def _price(self, one: Estimate) -> str:
        cost = f" and costs {number(self.cost(one))}" if self.goal.has_prices else ""
        return f"takes {_duration(HOUR_S * self.hours(one))}{cost}"

    def _bottleneck(self, one: Estimate) -> str:
        what, seconds = max(one.parts_s.items(), key=lambda part: part[1])
        return f"{what} takes {percent(min(1, seconds / one.round_s), 0)} of its round."

    def _limits_of_trials(self) -> Iterator[str]:
        design = (self.recommended or self.verified[0]).design
        scenario = self.job.scenario
        added = {"compression": design.lossiness, "overlap": design.overlap and not scenario.protocol.overlap}
        concessions = [name for name, is_added in added.items() if is_added]
        if concessions and scenario.learning.nominal_parameters:
            yield f"The small stand-in cannot tell what {listed(concessions)} will cost your model in quality."
        elif concessions:
            yield f"Run this scenario beside your own to see what {listed(concessions)} will cost in quality."
        is_passing = any(group.start_step or group.stop_step for group in scenario.faults)
        if is_passing or scenario.turns or scenario.membership or scenario.network.schedule:
            yield "The plan is for the job's first rounds, without the faults and changes that come or go later."


def _keeping(limits: Limits, designs: Sequence[Estimate]) -> list[Estimate]:
    return [one for one in designs if all(test(one) for test in limits.values())]


def _duration(seconds: float) -> str:
    return "for ever" if math.isinf(seconds) else format_duration(seconds)


def _amount(value: float) -> str:
    return "∞" if math.isinf(value) else number(value)
