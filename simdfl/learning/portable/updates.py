"""The shipped optimisers and schedules, with formulas that no version of optax can change.

Where optax has the same, that one computes in ordinary arithmetic and lays out the state in both. Constants are
computed in float64 and then rounded to float32.
"""

import math
from collections.abc import Callable, Sequence
from typing import Any

import jax
import jax.numpy as jnp
import numpy as np
import optax
from jax import Array, lax

from simdfl.learning.portable.functions import in_place_of

Schedule = Callable[[Any], Any]
Step = Callable[..., tuple[Array, ...]]


def cosine(initial: float, steps: int, final: float) -> Schedule:
    """Return the schedule ``final + ((initial - final) / 2) (1 + cos((pi / steps) min(t, steps)))``."""

    @in_place_of(optax.cosine_decay_schedule(initial, steps, alpha=final / initial))
    def rate(count: Any) -> Array:
        angle = (math.pi / steps) * jnp.minimum(jnp.asarray(count, jnp.float32), float(steps))
        return final + ((initial - final) / 2) * (1 + lax.cos(angle))

    return rate


def staircase(initial: float, every: int, factor: float) -> Schedule:
    """Return the schedule ``initial pow(factor, floor(t / every))``."""

    @in_place_of(optax.exponential_decay(initial, every, factor, staircase=True))
    def rate(count: Any) -> Array:
        return initial * lax.pow(factor, lax.floor(jnp.asarray(count, jnp.float32) / float(every)))

    return rate


def tabulated(rates: Sequence[float], begins: Sequence[int] | None = None) -> Schedule:
    """Return the schedule that has each of the `rates` from its step in `begins` on, or else for one step."""
    table = np.asarray(rates, np.float32)
    later = None if begins is None else np.asarray(begins[1:], np.int32)

    def rate(count: Any) -> Array:
        count = jnp.asarray(count, np.int32)
        place = jnp.minimum(count, len(table) - 1) if later is None else jnp.sum(count[..., None] >= later, -1)
        return jnp.asarray(table)[place]

    return rate


def warmed(schedule: Schedule, steps: int) -> Schedule:
    """Return the schedule ``schedule(t) (min(t + 1, steps) / steps)``; without `steps`, the schedule itself."""

    def rate(count: Any) -> Array:
        share = jnp.minimum(jnp.asarray(count, jnp.float32) + 1, float(steps)) / float(steps)
        return share * schedule(count)

    return rate if steps else schedule


def delayed(schedule: Schedule, steps: int) -> Schedule:
    """Return the schedule ``schedule(max(t - steps, 0))``."""
    return (lambda count: schedule(jnp.maximum(count - steps, 0))) if steps else schedule


def _with_step(rule: optax.GradientTransformation, step: Step) -> optax.GradientTransformation:
    """Return a rule whose portable update is ``change, *leaves = step(gradient, params, *leaves)``."""

    @in_place_of(rule.update)
    def update(gradient: Array, state: Any, params: Any = None) -> tuple[Array, Any]:
        leaves, structure = jax.tree.flatten(state)
        change, *leaves = step(gradient, params, *leaves)
        return change, jax.tree.unflatten(structure, leaves)

    return optax.GradientTransformation(rule.init, update)


def sgd(rate: Schedule) -> optax.GradientTransformation:
    """Return the rule whose change is ``(-rate(t)) g``."""
    return _with_step(optax.sgd(rate), lambda g, x, t: (-rate(t) * g, t + 1))


def momentum(rate: Schedule, beta: float, nesterov: bool, decay: float) -> optax.GradientTransformation:
    """Return ``g = g + decay x; m = g + beta m``; the change is ``-rate(t)`` times m, or times ``g + beta m``."""
    rule = optax.sgd(rate, momentum=beta, nesterov=nesterov)

    def step(g: Array, x: Array, m: Array, t: Array) -> tuple[Array, ...]:
        g = g + decay * x if decay else g
        m = g + beta * m
        return -rate(t) * (g + beta * m if nesterov else m), m, t + 1

    return _with_step(optax.chain(optax.add_decayed_weights(decay), rule) if decay else rule, step)


def adam(
    rate: Schedule, b1: float, b2: float, eps: float, l2: float = 0.0, decay: float = 0.0
) -> optax.GradientTransformation:
    """Return ``m = b1 m + (1 - b1) g; v = b2 v + (1 - b2) (g g)``.

    The change is ``(-rate(t)) ((m / (1 - pow(b1, t + 1))) / (sqrt(v / (1 - pow(b2, t + 1))) + eps))``. With `l2`,
    ``g = g + l2 x`` comes first; with `decay`, ``decay x`` is added to the quotient.
    """

    def step(g: Array, x: Array, count: Array, m: Array, v: Array, t: Array) -> tuple[Array, ...]:
        g = g + l2 * x if l2 else g
        m, v, made = b1 * m + (1 - b1) * g, b2 * v + (1 - b2) * (g * g), (count + 1).astype(jnp.float32)
        direction = (m / (1 - lax.pow(b1, made))) / (lax.sqrt(v / (1 - lax.pow(b2, made))) + eps)
        return -rate(t) * (direction + decay * x if decay else direction), count + 1, m, v, t + 1

    rule = optax.adamw(rate, b1, b2, eps, weight_decay=decay) if decay else optax.adam(rate, b1, b2, eps)
    return _with_step(optax.chain(optax.add_decayed_weights(l2), rule) if l2 else rule, step)


def adaptive(
    rate: Schedule, b1: float, tau: float, next_square: Callable[[Array, Array], Array]
) -> optax.GradientTransformation:
    """Return ``m = b1 m + (1 - b1) g; v = next_square(v, g g)``, from ``m = 0`` and ``v = tau tau``.

    The change is ``(-rate(t)) (m / (sqrt(v) + tau))``.
    """

    def init(params: Array) -> tuple[Array, ...]:
        return jnp.zeros_like(params), jnp.full_like(params, tau * tau), jnp.zeros((), jnp.int32)

    def update(g: Array, state: Any, params: Any = None) -> tuple[Array, Any]:
        m, v, t = state
        m = b1 * m + (1 - b1) * g
        v = next_square(v, g * g)
        return -rate(t) * (m / (lax.sqrt(v) + tau)), (m, v, t + 1)

    return optax.GradientTransformation(init, update)
