"""Learning rate as a function of the step: the shipped schedules by name, and a user's own."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import cache, lru_cache
from itertools import accumulate
from operator import mul
from typing import Any

import jax
import jax.numpy as jnp
import numpy as np
import optax

from simdfl.errors import UserError
from simdfl.learning.portable import updates
from simdfl.learning.portable.compiling import portable
from simdfl.learning.portable.functions import in_place_of
from simdfl.plugins import step_functions, torch_recipes
from simdfl.plugins.registry import bind, check_made, find, is_own
from simdfl.rng import not_portable

Schedule = Callable[[Any], Any]
"""From a step, 0, 1, …, to the learning rate."""


@cache
def constant(initial: float) -> Schedule:
    """Return the same rate for ever."""
    _require(initial >= 0, "initial", initial, "at least 0")
    return optax.constant_schedule(initial)


@cache
def cosine(initial: float, steps: int, final: float = 0.0, warm_up: int = 0) -> Schedule:
    """Return half a cosine from `initial` to `final` over `steps`, then `final`.

    The first `warm_up` of these steps rise as in the schedule of that name, and the cosine takes the rest.

    References
    ----------
    Loshchilov and Hutter, "SGDR", ICLR 2017, equation 5.
    """
    _require(initial > 0, "initial", initial, "positive")
    _require(steps >= 1, "steps", steps, "at least 1")
    _require(0 <= final <= initial, "final", final, "between 0 and the initial rate")
    _require(warm_up < steps, "warm_up", warm_up, f"below the cosine's {steps} steps")
    return _warmed(updates.delayed(updates.cosine(initial, steps - warm_up, final), warm_up), warm_up)


@cache
def step(initial: float, every: int, factor: float = 0.1, warm_up: int = 0) -> Schedule:
    """Return a rate that is multiplied by `factor` after every `every` steps, which include the `warm_up`."""
    _require(initial > 0, "initial", initial, "positive")
    _require(every >= 1, "every", every, "at least 1")
    _require(0 < factor <= 1, "factor", factor, "above 0 and at most 1")
    return _warmed(updates.staircase(initial, every, factor), warm_up)


def milestones(initial: float, at: Sequence[int], factor: float = 0.1, warm_up: int = 0) -> Schedule:
    """Return a rate that is multiplied by `factor` in each of the steps `at`, which count from 0.

    The first `warm_up` steps rise as in the schedule of that name.
    """
    _require(0 < factor <= 1, "factor", factor, "above 0 and at most 1")
    for number in at:
        _require(0 <= number < 2**31, "at", number, "steps from 0 on")
    return _milestones(initial, tuple(sorted(at)), factor, warm_up)


@cache
def _milestones(initial: float, at: tuple[int, ...], factor: float, warm_up: int) -> Schedule:
    rates = accumulate([factor] * len(at), mul, initial=initial)  # unlike a power, the same on every machine
    return _warmed(updates.tabulated(list(rates), (0, *at)), warm_up)


@cache
def warm_up(initial: float, steps: int) -> Schedule:
    """Return a rate that rises in equal parts, from ``initial / steps`` to `initial` in `steps`, and stays."""
    _require(steps >= 1, "steps", steps, "at least 1")
    return updates.warmed(constant(initial), steps)


def table(initial: float, factors: Sequence[float]) -> Schedule:
    """Return `initial` times one of the `factors` for each step of the run, and the last rate after these.

    A scheduler of torch, or a Python function of the step, is stored in this form.
    """
    _require(len(factors) >= 1, "factors", len(factors), "at least 1 number")
    _require(min(factors) >= 0, "factors", min(factors), "at least 0")
    return _table(tuple(initial * factor for factor in factors))


@lru_cache(maxsize=64)
def _table(rates: tuple[float, ...]) -> Schedule:
    return updates.tabulated(rates)


def _warmed(schedule: Schedule, steps: int) -> Schedule:
    _require(steps >= 0, "warm_up", steps, "at least 0")
    return updates.warmed(schedule, steps)


SCHEDULES: dict[str, Callable[..., Schedule]] = {
    "constant": constant,
    "cosine": cosine,
    "step": step,
    "milestones": milestones,
    "warm_up": warm_up,
    "table": table,
}


def make_schedule(rate: float | Mapping[str, Any], where: str = "learning_rate") -> Schedule:
    """Return a schedule from a number, or from a mapping with ``name``, ``initial`` and the other ``params``.

    A schedule in plain Python also needs the run's ``steps`` there, as it is called for each in advance.
    Equal arguments give the same object, so that what is compiled for one serves all.

    >>> make_schedule({"name": "step", "initial": 0.5, "params": {"every": 10}})(10).item()
    0.05000000074505806

    Raises
    ------
    UserError
        If the name or a parameter is unknown, or a value impossible.
    """
    if not isinstance(rate, Mapping):
        return constant(float(rate))
    kind = find(f"{where}.name", rate["name"], SCHEDULES)
    params, steps = rate["params"], rate.get("steps")
    if step_functions.takes_optimiser(kind) and steps is not None:
        scheduler = torch_recipes.built_scheduler(where, kind, params, rate["initial"])
        return _computed_by_python(where, torch_recipes.scheduled_rates(where, scheduler, steps))
    if step_functions.takes_step(kind, params):
        return _traceable(where, step_functions.bound(where, kind, params, rate["initial"]), steps)
    schedule = bind(f"{where}.params", kind, params, {"initial": rate["initial"]})
    check_made(where, rate["name"], schedule, Callable, "a function of the step")
    if kind is table and steps is not None and len(params["factors"]) < steps:
        raise UserError(
            f"{where}.params.factors: has {len(params['factors']):,} numbers, and the run has {steps:,} steps; "
            "give one for each step, or use milestones"
        )
    return _traceable(where, schedule, steps) if is_own(rate["name"]) else schedule


def _traceable(where: str, schedule: Schedule, steps: int | None) -> Schedule:
    """Return a user's schedule if JAX can trace it, and else the table of its rates."""
    with suppress(Exception):  # what is really wrong with it shows again with plain numbers
        jax.eval_shape(lambda count: jnp.asarray(schedule(count), np.float32), np.int32(0))
        return schedule
    if steps is None:
        raise UserError(f"{where}: cannot be traced by JAX; write it with jax.numpy, or give the number of steps")
    return _computed_by_python(where, step_functions.rates_of(where, schedule, steps))


def _computed_by_python(where: str, rates: Sequence[float]) -> Schedule:
    """Return the table of rates that each process computes anew, and that portable arithmetic so refuses."""

    @in_place_of(_table(tuple(rates)))
    def rate(count: Any) -> Any:
        raise not_portable(f"{where} in plain Python", "write it with jax.numpy, give its rates as a table")

    return rate


@lru_cache(maxsize=64)
def rate_at(schedule: Schedule, number: int, is_portable: bool = False) -> float:
    """Return a schedule's rate in the step with this number."""
    return float(_compiled(schedule, is_portable)(np.int32(number)))


@lru_cache(maxsize=16)
def _compiled(schedule: Schedule, is_portable: bool) -> Schedule:
    return portable(schedule) if is_portable else jax.jit(schedule)


def _require(holds: bool, name: str, value: float, allowed: str) -> None:
    if not holds:
        raise UserError(f"{name}: must be {allowed}, got {value}")
