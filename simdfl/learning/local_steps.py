"""Rounds of local steps: a peer makes H optimiser steps on its own, and what they add up to is its update.

An update is x - y, the public weights less those that the peer arrives at. So it points the way a gradient
does, and all that is done to gradients can be done to it.

Anybody must be able to make these steps again and arrive at the same bits. So the optimisers here consist of
single float32 operations in a stated order, each rounded on its own, as numpy computes them; and their moments
begin at zero in every round, but where nobody checks. :func:`rescaled_adamw` makes up for that; its one sum has
the device's order, like those in a gradient.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import cache, partial
from typing import Any, NamedTuple

import jax
import jax.numpy as jnp
import optax
from jax import Array

from simdfl.learning.optimisers import Optimiser, fraction
from simdfl.learning.portable.compiling import Program
from simdfl.plugins.registry import bind, check_made, find


@dataclass(frozen=True)
class LocalSteps:
    """So many steps a round, each on a batch of its own, with this optimiser.

    ``keeps_moments`` says whether a round begins with the moments of the one before: only where nobody has to
    repeat it. A round may consist of several ``stretches`` of `count` steps, which are asked for one by one.
    """

    count: int
    optimiser: Optimiser
    keeps_moments: bool = False
    stretches: int = 1


def times(one: Any, other: Any) -> Any:
    """Multiply, and round the product.

    A compiler fuses a product with the sum that takes it, unless something stands between them; then the sum has
    other last bits than its two operations. A product that is not finite counts as zero.
    """
    product = one * other
    return jnp.where(jnp.isfinite(product), product, 0.0)


@cache
def sgd(learning_rate: float) -> optax.GradientTransformation:
    """Return plain stochastic gradient descent: ``y = y + (-rate) g``."""

    def update(gradient: Array, state: None, params: Array | None = None) -> tuple[Array, None]:
        return times(-learning_rate, gradient), None

    return optax.GradientTransformation(lambda params: None, update)


@cache
def momentum(learning_rate: float, *, beta: float = 0.9) -> optax.GradientTransformation:
    """Return heavy-ball momentum: ``m = beta m + g; y = y + (-rate) m``."""
    fraction("beta", beta)

    def update(gradient: Array, moment: Array, params: Array | None = None) -> tuple[Array, Array]:
        moment = times(beta, moment) + gradient
        return times(-learning_rate, moment), moment

    return optax.GradientTransformation(jnp.zeros_like, update)


class Moments(NamedTuple):
    """Running means of gradients and of their squares, each (d,), and what is left of their beginning at zero."""

    mean: Array
    square: Array
    mean_left: Array
    square_left: Array


@cache
def adamw(
    learning_rate: float, *, b1: float = 0.9, b2: float = 0.95, eps: float = 1e-8, weight_decay: float = 0.0
) -> optax.GradientTransformation:
    """Return Adam with decoupled weight decay.

    ``m = b1 m + (1 - b1) g; v = b2 v + (1 - b2) (g g); p = p b1; q = q b2``, then
    ``y = y + (-rate) (m (1 / (1 - p)) / (sqrt(v (1 / (1 - q))) + eps) + decay y)``.

    References
    ----------
    Loshchilov and Hutter, "Decoupled weight decay regularization", ICLR 2019, algorithm 2.
    """
    fraction("b1", b1)
    fraction("b2", b2)

    def init(params: Array) -> Moments:
        one = jnp.ones((), jnp.float32)
        return Moments(jnp.zeros_like(params), jnp.zeros_like(params), one, one)

    def update(gradient: Array, state: Moments, params: Array) -> tuple[Array, Moments]:
        mean = times(b1, state.mean) + times(1.0 - b1, gradient)
        square = times(b2, state.square) + times(1.0 - b2, times(gradient, gradient))
        state = Moments(mean, square, times(state.mean_left, b1), times(state.square_left, b2))
        # A division by one number for all entries would be compiled into this product anyway.
        mean = times(mean, 1.0 / (1.0 - state.mean_left))
        square = times(square, 1.0 / (1.0 - state.square_left))
        direction = mean / (jnp.sqrt(square) + eps)
        return times(-learning_rate, direction + times(weight_decay, params)), state

    return optax.GradientTransformation(init, update)


SHARED_SQUARE = 0.1
"""Share of the second moment's mean that is added to each of its entries. A few batches say little about a single
entry, and without it, rare features take full steps along their small everyday gradients."""


class RoundSums(NamedTuple):
    """Moments, the sum of the first ones, and the direction so far, each (d,); then two counters."""

    mean: Array
    square: Array
    total: Array
    direction: Array
    square_left: Array
    steps_left: Array


@cache
def rescaled_adamw(
    learning_rate: float,
    count: int,
    *,
    b1: float = 0.9,
    b2: float = 0.95,
    eps: float = 1e-8,
    weight_decay: float = 0.0,
) -> optax.GradientTransformation:
    """Return AdamW for `count` steps from zero moments, in the form of dual averaging.

    Each step rescales the whole displacement by the newest second moment, so the poor first estimates leave no
    trace. The last step applies what is left of the momentum, so every gradient has the same weight.

    ``m = b1 m + (1 - b1) g; v = b2 v + (1 - b2) (g g); q = q b2; s = s + c m``, where c is 1, and
    ``1 / (1 - b1)`` in the last step. Then ``u = v (1 / (1 - q)); E = s / (sqrt(u + (0.1 / d) sum(u)) + eps)``,
    and ``y = y + (-rate) ((E - the previous E) + decay y)``.
    """
    fraction("b1", b1)
    fraction("b2", b2)

    def init(params: Array) -> RoundSums:
        vectors = [jnp.zeros_like(params) for _ in range(4)]
        return RoundSums._make([*vectors, jnp.ones((), jnp.float32), jnp.asarray(count, jnp.int32)])

    def update(gradient: Array, state: RoundSums, params: Array) -> tuple[Array, RoundSums]:
        mean = times(b1, state.mean) + times(1.0 - b1, gradient)
        square = times(b2, state.square) + times(1.0 - b2, times(gradient, gradient))
        square_left = times(state.square_left, b2)
        total = state.total + jnp.where(state.steps_left == 1, times(1.0 / (1.0 - b1), mean), mean)
        unbiased = times(square, 1.0 / (1.0 - square_left))
        shared = times(SHARED_SQUARE / unbiased.size, jnp.sum(unbiased))
        direction = total / (jnp.sqrt(unbiased + shared) + eps)
        change = times(-learning_rate, (direction - state.direction) + times(weight_decay, params))
        return change, RoundSums(mean, square, total, direction, square_left, state.steps_left - 1)

    return optax.GradientTransformation(init, update)


LOCAL_OPTIMISERS: dict[str, Callable[..., optax.GradientTransformation]] = {
    "sgd": sgd,
    "momentum": momentum,
    "adamw": adamw,
}


def make_local_steps(
    section: Any, *, keeps_moments: bool = False, by_stretches: bool = False, is_interpreted: bool = False
) -> LocalSteps | None:
    """Return what the settings ``learning.local_steps`` ask for; None is one gradient.

    Rounds go `by_stretches` where devices differ and somebody checks; ``keeps_moments`` is for where nobody does.
    With `is_interpreted`, the optimiser computes in portable arithmetic.
    """
    if section is None:
        return None
    where, chosen = "learning.local_steps.optimiser", section.optimiser
    factory: Any = find(f"{where}.name", chosen.name, LOCAL_OPTIMISERS)
    stretches = section.stretches if by_stretches else 1
    given = {"learning_rate": chosen.learning_rate}
    if section.moments == "rescaled" and factory is adamw and not keeps_moments:
        factory, given = rescaled_adamw, given | {"count": section.count // stretches}
    rule = bind(f"{where}.params", factory, chosen.params, given)
    check_made(where, chosen.name, rule, optax.GradientTransformation, "an optax transformation")
    optimiser = Optimiser(str(chosen.name), rule, is_interpreted=is_interpreted)
    return LocalSteps(section.count // stretches, optimiser, keeps_moments, stretches)


@partial(jax.jit, static_argnames="optimiser")
def begin_steps(optimiser: Optimiser, params: Array) -> Any:
    """Return the optimiser's first state for every lane; params : (K, d)."""
    return jax.vmap(optimiser.rule.init)(params)


@partial(jax.jit, static_argnames="optimiser", donate_argnames=("params", "states"))
def make_step(optimiser: Optimiser, params: Array, states: Any, gradients: Array) -> tuple[Array, Any]:
    """Make one step in every lane; params, gradients : (K, d)."""
    return jax.vmap(partial(_step, optimiser))(params, states, gradients)


@Program
def begin_portable_steps(interpret: Any, optimiser: Optimiser, params: Array) -> Any:
    """Return what :func:`begin_steps` does, in portable arithmetic."""
    return jax.vmap(interpret(optimiser.rule.init))(params)


@Program
def make_portable_step(interpret: Any, optimiser: Optimiser, *lanes: Any) -> tuple[Array, Any]:
    """Return what :func:`make_step` does, in portable arithmetic."""
    return jax.vmap(interpret(partial(_step, optimiser)))(*lanes)


def _step(optimiser: Optimiser, params: Array, state: Any, gradient: Array) -> tuple[Array, Any]:
    change, state = optimiser.rule.update(gradient, state, params)
    return params + change, state
