"""A user's learning rates as a plain function of the step, which is called once for each step of a run."""

import inspect
import math
from collections.abc import Callable, Hashable, Mapping
from contextlib import suppress
from typing import Any

from simdfl.errors import UserError, on_one_line
from simdfl.notices import Notice
from simdfl.plugins import torch_recipes
from simdfl.plugins.binding import bind_rest, parameters_of
from simdfl.plugins.own_code import explain

RATE_NAMES = ("initial", "learning_rate", "lr")
"""Parameters in which a function of the step gets the scenario's learning rate."""
OPTIMISER_NAMES = ("optimizer", "optimiser", "optim", "opt")


def about_ignored_rate(key: str) -> Notice:
    """Return the notice on a stated learning rate that the schedule does not use."""
    return Notice(
        f"{key} has no effect, as the schedule gives the rates itself; remove it, or use a function of "
        "(step, initial), which gets it.",
        "inert_key",
        key,
    )


def _parameters(function: Any) -> dict[str, inspect.Parameter]:
    """Return the named parameters of a callable; of anything else, none."""
    with suppress(TypeError, ValueError):
        return parameters_of(_hashable(function))
    return {}


def _hashable(function: Any) -> Any:
    return function if isinstance(function, Hashable) or not callable(function) else function.__call__


def takes_optimiser(function: Any) -> bool:
    """Return whether a class or function makes a scheduler of torch, by the name of its first parameter."""
    return next(iter(_parameters(function)), None) in OPTIMISER_NAMES


def takes_step(function: Any, params: Mapping[str, Any]) -> bool:
    """Return whether a schedule is itself the function of the step, and does not make one from ``initial``.

    >>> takes_step(lambda step, initial: initial, {}), takes_step(lambda initial: None, {})
    (True, False)
    """
    first = next(iter(_parameters(function).values()), None)
    if isinstance(function, type) or first is None or first.default is not first.empty:
        return False
    return first.name not in (*RATE_NAMES, *OPTIMISER_NAMES, *params)


def rate_parameter(function: Callable[..., Any]) -> str | None:
    """Return the parameter in which a function of the step takes the learning rate, if it has one."""
    return next((name for name in RATE_NAMES if name in _parameters(function)), None)


def ignores_rate(where: str, function: Any, params: Mapping[str, Any], rate: float) -> bool:
    """Return whether a schedule puts rates of its own in place of this learning rate, as ``OneCycleLR`` does."""
    if takes_optimiser(function):
        scheduler = torch_recipes.built_scheduler(where, function, params, rate)
        return torch_recipes.first_rate(scheduler.optimizer) != rate
    return takes_step(function, params) and not rate_parameter(function)


def bound(where: str, function: Callable[..., Any], params: Mapping[str, Any], initial: float) -> Any:
    """Return a function of the step alone; `where` is the key path of its schedule."""
    name = rate_parameter(function)
    given = {name: initial} if name else {}
    of_step = bind_rest(f"{where}.params", _hashable(function), params, ("step",), later=tuple(given))
    return lambda step: of_step(step, **given)


def rates_of(where: str, function: Callable[[int], Any], steps: int) -> list[float]:
    """Return the rate of each step.

    Raises
    ------
    UserError
        If the function fails, or returns anything but a finite number of at least 0.
    """
    rates = []
    for step in range(steps):
        try:
            answer = function(step)
        except Exception as error:  # whatever the user's function does
            reason = on_one_line(str(explain(error) or f"{type(error).__name__}: {error}"))
            wants_optimiser = "is not an Optimizer" in str(error)  # the words of torch's schedulers
            cure = "name its first parameter optimizer" if wants_optimiser else "let it take every step"
            raise UserError(f"{where}: fails in step {step} ({reason}); {cure}") from error
        is_number = hasattr(answer, "__float__") and not getattr(answer, "shape", ())
        if not (is_number and 0 <= float(answer) < math.inf):
            raise UserError(f"{where}: gives {answer!r:.60} in step {step}; return a finite rate of at least 0")
        rates.append(float(answer))
    return rates
