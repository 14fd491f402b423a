"""The learning rates that suit an optimiser in each of its roles: the default, and the check of a stated one."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from simdfl.notices import Notice
from simdfl.plugins.registry import is_own
from simdfl.scenario.keys import default_at
from simdfl.scenario.schema import Scenario
from simdfl.scenario.sections import OptimiserConfig
from simdfl.support.trees import value_at

OUTER, LOCAL = "learning.optimiser", "learning.local_steps.optimiser"


class Rates(NamedTuple):
    """An optimiser's default rates: as the outer one on gradients or on rounds' updates, and as the local one."""

    on_gradients: float
    on_updates: float
    local: float


ADAM_FAMILY = "adam|adabelief|adan|amsgrad|lamb$|yogi|rmsprop"
RATES = {
    "sgd": Rates(0.1, 1.0, 0.1),
    "momentum": Rates(0.1, 0.3, 0.05),
    "^fed|adagrad": Rates(0.03, 0.03, 0.03),
    ADAM_FAMILY: Rates(0.001, 0.01, 0.001),
    "lion": Rates(0.0003, 0.003, 0.0003),
    "adadelta": Rates(1.0, 1.0, 1.0),
    "muon": Rates(0.02, 0.02, 0.02),
    "": Rates(0.1, 1.0, 0.001),
}
"""By the first pattern that a name has, be it a shipped optimiser's, optax's or a user's own."""
SMALL_MODELS, SMALL_ADAM_RATE = ("logistic", "mlp", "cnn"), 0.01
"""Adam's usual rate is for wide and deep networks. In these small ones, each weight must move further."""
NESTEROV_SERVER_RATE = 0.7
"""DiLoCo's."""
ADAPTIVE = re.compile(f"{ADAM_FAMILY}|adagrad|lion", re.IGNORECASE)
"""Optimisers that move each weight by about their rate, whatever the size of the gradient."""
SGD_RATE = 0.05
"""The rate from which on one was chosen for SGD, and not for an adaptive optimiser."""
MOST_ADAPTIVE_SERVER_RATE = 0.1
"""Flower's default for FedAdam."""
LEAST_SERVER_RATE = 0.3
"""Of an outer optimiser that is not adaptive; FedAvg has 1, and DiLoCo is run with 0.4 to 0.7."""


def default_rate(settings: Mapping[str, Any], key: str) -> float:
    """Return the rate that the optimiser at a key gets if a scenario's plain settings state none.

    >>> sgd = {"optimiser": {"name": "sgd"}}
    >>> [default_rate({"learning": sgd | {"local_steps": rounds}}, OUTER) for rounds in (None, {"count": 5})]
    [0.1, 1.0]
    """

    def setting(key: str) -> Any:
        path = tuple(key.split("."))
        return value_at(settings, path) or default_at(path)

    name = str(setting(f"{key}.name")).rpartition(":")[2].lower()
    family = next(pattern for pattern in RATES if re.search(pattern, name))
    if key == OUTER and value_at(settings, ("learning", "local_steps")) is not None:
        params = value_at(settings, ("learning", "optimiser", "params"))
        if family == "momentum" or (family == "sgd" and value_at(params, ["momentum"])):
            return NESTEROV_SERVER_RATE if value_at(params, ["nesterov"]) else RATES["momentum"].on_updates
        return RATES[family].on_updates
    if family == ADAM_FAMILY and setting("learning.model.name") in SMALL_MODELS:
        return SMALL_ADAM_RATE
    return RATES[family].local if key == LOCAL else RATES[family].on_gradients


def has_default_rate(scenario: Scenario, key: str) -> bool:
    """Return whether the optimiser at a key has the rate that it gets if none is stated."""
    return bool(optimisers_of(scenario)[key].learning_rate == _default_in(scenario, key))


def only_averages(scenario: Scenario) -> bool:
    """Return whether the outer optimiser applies rounds' updates as they are, which is its default."""
    learning = scenario.learning
    return learning.local_steps is not None and learning.optimiser == OptimiserConfig(name="sgd", learning_rate=1)


def _default_in(scenario: Scenario, key: str) -> float:
    return default_rate(scenario.model_dump(include={"learning"}), key)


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
