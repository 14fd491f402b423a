"""The check that each optimiser has a learning rate which it can use in its role."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any

from simdfl.notices import Notice
from simdfl.plugins.registry import is_own
from simdfl.scenario.schema import Scenario

OUTER, LOCAL = "learning.optimiser", "learning.local_steps.optimiser"
ADAPTIVE = re.compile(r"adam|adagrad|adabelief|adan|amsgrad|lamb$|yogi|rmsprop|lion", re.IGNORECASE)
"""Optimisers that move each weight by about their rate, whatever the size of the gradient."""
ADAM_RATE, SGD_RATE = 0.001, 0.05
"""The default of Adam in torch and in its paper, and the rate from which on one was chosen for SGD."""
ADAPTIVE_SERVER_RATE, MOST_ADAPTIVE_SERVER_RATE = 0.01, 0.1
"""Flower's defaults for FedYogi and for FedAdam."""
LEAST_SERVER_RATE = 0.3
"""Of an outer optimiser that is not adaptive; FedAvg has 1, and DiLoCo is run with 0.4 to 0.7."""


def optimisers_of(scenario: Scenario) -> dict[str, Any]:
    """Return the sections of a scenario's optimisers by key, the one that sees gradients first."""
    rounds = scenario.learning.local_steps
    return ({LOCAL: rounds.optimiser} if rounds else {}) | {OUTER: scenario.learning.optimiser}


def unusable_rates(scenario: Scenario) -> Iterator[Notice]:
    """Yield a notice for each rate that does not suit its optimiser, with one that does."""
    for key, optimiser in optimisers_of(scenario).items():
        rate, rate_key = _peak_rate(optimiser), f"{key}.learning_rate"
        applies_rounds = key == OUTER and scenario.learning.local_steps is not None
        is_default = "learning_rate" not in optimiser.model_fields_set
        stated = f"{rate_key} is {rate:g}{' by default' * is_default}"
        if ADAPTIVE.search(optimiser.name):
            usual = ADAPTIVE_SERVER_RATE if applies_rounds else ADAM_RATE
            if rate > MOST_ADAPTIVE_SERVER_RATE if applies_rounds else rate >= SGD_RATE:
                sentence = f"{stated}, and {optimiser.name} moves each weight about that far; {usual:g} is usual."
                yield Notice(sentence, "unusable_rate", rate_key)
        elif applies_rounds and 0 < rate < LEAST_SERVER_RATE and (is_default or not is_own(optimiser.name)):
            sentence = (
                f"{stated}, which shrinks each round's update: with local steps, {OUTER} is the outer "
                f"optimiser, and peers train with {LOCAL}. FedAvg is {OUTER}: {{name: sgd, learning_rate: 1}}."
            )
            if is_default:
                yield Notice(sentence, "default_outer_rate", rate_key)
            else:
                yield Notice(sentence, "unusable_rate", rate_key)


def _peak_rate(optimiser: Any) -> float:
    """Return an optimiser's highest rate; 0 if a user's code sets the rates."""
    schedule = optimiser.schedule
    if is_own(schedule.name):
        return 0.0
    factors = schedule.params.get("factors")
    are_numbers = isinstance(factors, list) and all(isinstance(factor, int | float) for factor in factors)
    return float(optimiser.learning_rate * (max(factors, default=1) if are_numbers else 1))
