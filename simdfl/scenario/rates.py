"""A checked scenario's optimisers, and whether each has a learning rate which it can use in its role."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from simdfl.notices import Notice
from simdfl.plugins.registry import is_own
from simdfl.scenario.resolve.optimisers import ADAPTIVE, LEAST_SERVER_RATE, default_rate
from simdfl.scenario.schema import Scenario
from simdfl.scenario.sections import OptimiserConfig

OUTER, LOCAL = "learning.optimiser", "learning.local_steps.optimiser"


SGD_RATE = 0.05
"""The rate from which on one was chosen for SGD, and not for an adaptive optimiser."""
MOST_ADAPTIVE_SERVER_RATE = 0.1
"""Flower's default for FedAdam."""


def has_default_rate(scenario: Scenario, key: str) -> bool:
    """Return whether the optimiser at a key has the rate that it gets if none is stated."""
    return bool(optimisers_of(scenario)[key].learning_rate == _default_in(scenario, key))


def only_averages(scenario: Scenario) -> bool:
    """Return whether the outer optimiser applies rounds' updates as they are, which is its default."""
    learning = scenario.learning
    return learning.local_steps is not None and learning.optimiser == OptimiserConfig(name="sgd", learning_rate=1)


def _default_in(scenario: Scenario, key: str) -> float:
    return default_rate(scenario.model_dump(include={"learning"}), tuple(key.split(".")))


def optimisers_of(scenario: Scenario) -> dict[str, Any]:
    """Return the sections of a scenario's optimisers by key, the one that sees gradients first."""
    rounds = scenario.learning.local_steps
    return ({LOCAL: rounds.optimiser} if rounds else {}) | {OUTER: scenario.learning.optimiser}


def optimisers_unlike(baseline: Scenario, scenario: Scenario) -> dict[str, Any]:
    """Return all settings of a baseline's optimisers by key, unless its scenario has the same optimisers."""
    own = optimisers_of(baseline)
    if own == optimisers_of(scenario):
        return {}
    return {f"{key}.{field}": value for key, one in own.items() for field, value in one.model_dump().items()}


def unusable_rates(scenario: Scenario) -> Iterator[Notice]:
    """Yield a notice for each stated rate that does not suit its optimiser, with one that does."""
    for key, optimiser in optimisers_of(scenario).items():
        rate, rate_key = _peak_rate(optimiser), f"{key}.learning_rate"
        applies_rounds = key == OUTER and scenario.learning.local_steps is not None
        if ADAPTIVE.search(optimiser.name.rpartition(":")[2]):
            is_unusable = rate > MOST_ADAPTIVE_SERVER_RATE if applies_rounds else rate >= SGD_RATE
            usual = _default_in(scenario, key)
            why = f"and {optimiser.name} moves each weight about that far; {usual:g} is usual."
        else:
            is_unusable = applies_rounds and 0 < rate < LEAST_SERVER_RATE and not is_own(optimiser.name)
            why = (
                f"which shrinks each round's update: with local steps, {OUTER} is the outer optimiser, and peers "
                f"train with {LOCAL}. FedAvg is {OUTER}: {{name: sgd, learning_rate: 1}}."
            )
        if is_unusable:
            yield Notice(f"{rate_key} is {rate:g}, {why}", "unusable_rate", rate_key)


def _peak_rate(optimiser: Any) -> float:
    """Return an optimiser's highest rate; 0 if a user's code sets the rates."""
    schedule = optimiser.schedule
    if is_own(schedule.name):
        return 0.0
    factors = schedule.params.get("factors")
    are_numbers = isinstance(factors, list) and all(isinstance(factor, int | float) for factor in factors)
    return float(optimiser.learning_rate * (max(factors, default=1) if are_numbers else 1))
