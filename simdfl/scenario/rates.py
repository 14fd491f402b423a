"""A checked scenario's optimisers, and whether each has a learning rate which it can use in its role."""

from collections.abc import Iterator
from math import inf
from typing import Any, NamedTuple

from simdfl.notices import Notice
from simdfl.plugins.registry import is_own
from simdfl.scenario.applicability import overlaps
from simdfl.scenario.resolve.optimisers import ADAPTIVE, LEAST_SERVER_RATE, default_rate
from simdfl.scenario.schema import Scenario
from simdfl.scenario.sections import LocalOptimiserConfig, OptimiserConfig

OUTER, LOCAL = "learning.optimiser", "learning.local_steps.optimiser"


SGD_RATE = 0.05
"""The rate from which on one was chosen for SGD, and not for an adaptive optimiser."""
MOST_ADAPTIVE_SERVER_RATE = 0.1
"""Flower's default for FedAdam."""


class Overlapped(NamedTuple):
    """What overlap means for a kind of outer optimiser.

    Parameters
    ----------
    share : float
        Of its usual default rate, what it gets with overlap.
    most_rate : float
        Above it, the forecast oscillates ever more if each round reaches the minimum of a quadratic loss.
    rounds : float
        How many times the steps it then needs for the same loss, as ``benchmarks.overlap`` measures it.
    """

    share: float
    most_rate: float
    rounds: float


ON_GRADIENTS = Overlapped(share=1.0, most_rate=inf, rounds=1.1)
ADAPTIVE_SERVER = Overlapped(share=0.5, most_rate=inf, rounds=2.0)
HEAVY_BALL = Overlapped(share=1.0, most_rate=0.5, rounds=1.4)
AVERAGING = Overlapped(share=0.5, most_rate=0.61, rounds=2.0)
NESTEROV = Overlapped(share=0.25, most_rate=0.3, rounds=2.0)


def _overlapped(scenario: Scenario) -> Overlapped:
    """Return the row of a scenario's outer optimiser; an unknown one counts as plain averaging."""
    outer = scenario.learning.optimiser
    name = outer.name.rpartition(":")[2].lower()
    if scenario.learning.local_steps is None:
        return ON_GRADIENTS
    if ADAPTIVE.search(name) or name.startswith("fed") or "adadelta" in name or "muon" in name:
        return ADAPTIVE_SERVER
    if "momentum" in name or outer.params.get("momentum"):
        return NESTEROV if outer.params.get("nesterov") else HEAVY_BALL
    return AVERAGING


def _share(scenario: Scenario, key: str) -> float:
    """Return the share of its usual default rate that the optimiser at a key gets."""
    return _overlapped(scenario).share if key == OUTER and overlaps(scenario) else 1.0


def with_outer_rate(scenario: Scenario) -> Scenario:
    """Return a validated scenario whose outer optimiser has its default rate, if none is written out yet."""
    learning = scenario.learning
    if "learning_rate" in learning.optimiser.model_fields_set or learning.local_steps is None:
        return scenario
    return scenario.with_value("learning.optimiser.learning_rate", _default_in(scenario, OUTER))


def rounds_factor(scenario: Scenario) -> float:
    """Return about how many times the steps a job needs for the loss that it reaches without overlap.

    It is measured at the default rates, and infinite if a stated rate is too high for overlap.
    """
    if not overlaps(scenario):
        return 1.0
    kind = _overlapped(scenario)
    return inf if _peak_rate(scenario.learning.optimiser) > kind.most_rate else kind.rounds


def has_default_rate(scenario: Scenario, key: str) -> bool:
    """Return whether the optimiser at a key has the rate that it gets if none is stated."""
    return bool(optimisers_of(scenario)[key].learning_rate == _default_in(scenario, key))


def only_averages(scenario: Scenario) -> bool:
    """Return whether the outer optimiser applies rounds' updates as they are, which is its default."""
    learning = scenario.learning
    return learning.local_steps is not None and learning.optimiser == OptimiserConfig(name="sgd", learning_rate=1)


def _default_in(scenario: Scenario, key: str) -> float:
    return _share(scenario, key) * default_rate(scenario.model_dump(include={"learning"}), tuple(key.split(".")))


def optimisers_of(scenario: Scenario) -> dict[str, OptimiserConfig | LocalOptimiserConfig]:
    """Return the sections of a scenario's optimisers by key, the one that sees gradients first."""
    rounds = scenario.learning.local_steps
    if rounds is None:
        return {OUTER: scenario.learning.optimiser}
    return {LOCAL: rounds.optimiser, OUTER: scenario.learning.optimiser}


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
        elif key == OUTER and rounds_factor(scenario) == inf:
            is_unusable = True
            why = (
                f"and with protocol.overlap, training can diverge above {_overlapped(scenario).most_rate:g}; "
                f"leave it out, and it becomes {_default_in(scenario, key):g}."
            )
        else:
            least = _share(scenario, key) * LEAST_SERVER_RATE
            is_unusable = applies_rounds and 0 < rate < least and not is_own(optimiser.name)
            why = (
                f"which shrinks each round's update: with local steps, {OUTER} is the outer optimiser, and peers "
                f"train with {LOCAL}. FedAvg is {OUTER}: {{name: sgd, learning_rate: 1}}."
            )
        if is_unusable:
            yield Notice(f"{rate_key} is {rate:g}, {why}", "unusable_rate", rate_key)


def _peak_rate(optimiser: OptimiserConfig | LocalOptimiserConfig) -> float:
    """Return an optimiser's highest rate; 0 if a user's code sets the rates."""
    schedule = optimiser.schedule
    if is_own(schedule.name):
        return 0.0
    factors = schedule.params.get("factors")
    if isinstance(factors, list) and all(isinstance(factor, int | float) for factor in factors):
        return float(optimiser.learning_rate * max(factors, default=1))
    return optimiser.learning_rate
