"""Local optimisers and rounds: a peer makes H local steps, and sends their sum as its update.

An update is the pseudo-gradient x - y, the global weights less the peer's final local ones. It is aggregated,
compressed and attacked like a gradient.

A validator must reproduce these steps bit for bit. So the optimisers here consist of single float32 operations in
a specified order, each rounded separately as in NumPy, and verified protocols reset their moments in every round.
:func:`rescaled_adamw` compensates for the reset; its one sum has the device's order, like those in a gradient.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import cache, partial
from typing import Any, NamedTuple

import jax
import jax.numpy as jnp
import numpy as np
import optax
from jax import Array

from simdfl.errors import UserError
from simdfl.learning.engine.handles import Slot
from simdfl.learning.model import Model
from simdfl.learning.optimisation.optimisers import (
    Optimiser,
    find_optimiser,
    fraction,
    is_plain_sgd,
    make_transformation,
)
from simdfl.learning.optimisation.schedules import Schedule, make_schedule, rate_at
from simdfl.learning.portable.compiling import Program
from simdfl.plugins.registry import bind
from simdfl.releases.old_modules import moved_from

__getattr__ = moved_from(__name__)


class Terms(NamedTuple):
    """What is fixed for one round and enters each of its steps; None leaves a term out.

    The optimiser sees ``g + mu (y - anchor)``. Its step plus `correction`, which has the learning rate in it, is
    multiplied by `rate_factor`. Momentum would amplify a correction that went through the optimiser.

    References
    ----------
    Li et al., "Federated optimization in heterogeneous networks", MLSys 2020 (the proximal term).
    """

    mu: Any = None
    anchor: Any = None
    correction: Any = None
    rate_factor: Any = None

    def anchored(self, begun: Array) -> Terms:
        """Return these terms for a round from the weights `begun`."""
        placed: Terms = jax.tree.map(jnp.asarray, self)  # copied to the device once, and not in each step
        return placed if self.mu is None else placed._replace(anchor=begun)


NO_TERMS = Terms()


@dataclass(frozen=True)
class LocalSteps:
    """A round of `count` local steps with one optimiser, each on a batch of its own.

    With ``keeps_moments``, which only unverified protocols allow, a round continues from the previous moments. A
    round may consist of several segments (``stretches``) of `count` steps, which are requested one by one. With
    ``by_epochs``, `count` is the number of passes over a peer's samples. ``proximal`` is FedProx's mu. The
    optimiser has the rate ``learning_rate``, unless a ``schedule`` maps the round's number to one.
    """

    count: int
    optimiser: Optimiser
    keeps_moments: bool = False
    stretches: int = 1
    by_epochs: bool = False
    proximal: float = 0.0
    learning_rate: float = 1.0
    schedule: Schedule | None = None

    def rate(self, step: int) -> float:
        """Return the learning rate of all local steps in a round."""
        if self.schedule is None:
            return self.learning_rate
        rate = rate_at(self.schedule, step, self.optimiser.is_interpreted)
        if not 0 <= rate < np.inf:
            raise UserError(
                f"learning.local_steps.optimiser.schedule: gives {rate:g} in round {step}; return a finite rate "
                "of at least 0"
            )
        return rate

    def rate_factor(self, step: int) -> np.float32 | None:
        """Return what the optimiser's steps are multiplied by in a round; None without a schedule."""
        return None if self.schedule is None else np.float32(self.rate(step) / self.learning_rate)

    def terms(self, slot: Slot) -> Terms:
        """Return the terms of a slot's round, without the anchor."""
        correction = None if slot.correction is None else np.float32(-self.learning_rate) * slot.correction
        return Terms(np.float32(self.proximal) if self.proximal else None, None, correction, slot.rate_factor)


def times(one: Any, other: Any) -> Any:
    """Multiply, and round the product.

    A compiler fuses a product with the sum that takes it, unless something stands between them; then the sum has
    other last bits than its two operations. A product that is not finite counts as zero.
    """
    product = one * other
    return jnp.where(jnp.isfinite(product), product, 0.0)


@cache
def sgd(
    learning_rate: float, *, momentum: float = 0.0, nesterov: bool = False, weight_decay: float = 0.0
) -> optax.GradientTransformation:
    """Return stochastic gradient descent: plain, ``y = y + (-rate) g``, or with the parameters of PyTorch's."""
    if not is_plain_sgd(momentum, nesterov, weight_decay):
        return _with_l2(_heavy_ball(learning_rate, momentum, nesterov), weight_decay)

    def update(gradient: Array, state: None, params: Array | None = None) -> tuple[Array, None]:
        return times(-learning_rate, gradient), None

    return optax.GradientTransformation(lambda params: None, update)


@cache
def momentum(
    learning_rate: float, *, beta: float = 0.9, nesterov: bool = False, decay: float = 0.0
) -> optax.GradientTransformation:
    """Return heavy-ball momentum: ``g = g + decay y; m = beta m + g; y = y + (-rate) m``.

    Nesterov's steps along ``beta m + g`` in place of m.
    """
    return _with_l2(_heavy_ball(learning_rate, fraction("beta", beta), nesterov), fraction("decay", decay))


def _heavy_ball(learning_rate: float, beta: float, nesterov: bool) -> optax.GradientTransformation:
    def update(gradient: Array, moment: Array, params: Array | None = None) -> tuple[Array, Array]:
        moment = times(beta, moment) + gradient
        return times(-learning_rate, times(beta, moment) + gradient if nesterov else moment), moment

    return optax.GradientTransformation(jnp.zeros_like, update)


def _with_l2(rule: optax.GradientTransformation, decay: float) -> optax.GradientTransformation:
    def update(gradient: Array, state: Any, params: Array) -> Any:
        return rule.update(gradient + times(decay, params), state, params)

    return optax.GradientTransformation(rule.init, update) if decay else rule


class Moments(NamedTuple):
    """Adam's first and second moments, each (d,), and the powers of b1 and b2 for their bias correction."""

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


@cache
def adam(
    learning_rate: float, *, b1: float = 0.9, b2: float = 0.999, eps: float = 1e-8, weight_decay: float = 0.0
) -> optax.GradientTransformation:
    """Return Adam: ``adamw`` without its decay, along ``g + weight_decay y`` as in PyTorch."""
    return _with_l2(adamw(learning_rate, b1=b1, b2=b2, eps=eps), fraction("weight_decay", weight_decay))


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
    "adam": adam,
    "adamw": adamw,
}


def make_local_steps(
    section: Any,
    *,
    keeps_moments: bool = False,
    by_stretches: bool = False,
    is_interpreted: bool = False,
    model: Model | None = None,
    rounds: int = 1,
) -> LocalSteps | None:
    """Return what the settings ``learning.local_steps`` ask for; None is one gradient.

    `by_stretches` splits rounds into segments for tolerant verification; unverified runs may keep moments.
    With `is_interpreted`, the optimiser computes in portable arithmetic. One's own sees the tree of `model`.
    A cosine schedule ends with the `rounds` of the run.
    """
    if section is None:
        return None
    where, chosen = "learning.local_steps.optimiser", section.optimiser
    factory = find_optimiser(where, chosen.name, LOCAL_OPTIMISERS)
    stretches = section.stretches if by_stretches else 1
    epochs = getattr(section, "epochs", None)
    count, rate = epochs or section.count // stretches, chosen.learning_rate
    if section.moments == "rescaled" and factory is adamw and not keeps_moments:
        rule = bind(f"{where}.params", rescaled_adamw, chosen.params, {"learning_rate": rate, "count": count})
    else:
        rates = rate, optax.constant_schedule(rate)
        rule = make_transformation(chosen.name, factory, chosen.params, rates, model, where)
    schedule = None
    if hasattr(chosen, "schedule") and (chosen.schedule.name != "constant" or chosen.schedule.params):
        schedule = make_schedule(chosen.schedule.completed(rate, rounds), f"{where}.schedule")
    optimiser = Optimiser(str(chosen.name), rule, is_interpreted=is_interpreted)
    mu = getattr(section, "proximal", 0.0)
    return LocalSteps(count, optimiser, keeps_moments, stretches, bool(epochs), mu, rate, schedule)


@partial(jax.jit, static_argnames="optimiser", keep_unused=True)  # the weights choose the device
def begin_steps(optimiser: Optimiser, params: Array) -> Any:
    """Return the optimiser's first state for every lane; params : (K, d)."""
    return jax.vmap(optimiser.rule.init)(params)


@partial(jax.jit, static_argnames="optimiser", donate_argnames=("params", "states"))
def make_step(
    optimiser: Optimiser, params: Array, states: Any, gradients: Array, terms: Terms = NO_TERMS
) -> tuple[Array, Any]:
    """Make one step in every lane; params, gradients : (K, d)."""
    return jax.vmap(partial(local_step, optimiser))(params, states, gradients, terms)


@Program
def begin_portable_steps(interpret: Any, optimiser: Optimiser, params: Array) -> Any:
    """Return what :func:`begin_steps` does, in portable arithmetic."""
    return jax.vmap(interpret(optimiser.rule.init))(params)


@Program
def make_portable_step(interpret: Any, optimiser: Optimiser, *lanes: Any) -> tuple[Array, Any]:
    """Return what :func:`make_step` does, in portable arithmetic."""
    return jax.vmap(interpret(partial(local_step, optimiser)))(*lanes)


def local_step(
    optimiser: Optimiser, params: Array, state: Any, gradient: Array, terms: Terms = NO_TERMS
) -> tuple[Array, Any]:
    """Return the weights and the optimiser's state after one step."""
    if terms.mu is not None:
        gradient = gradient + times(terms.mu, params - terms.anchor)
    change, state = optimiser.rule.update(gradient, state, params)
    if terms.correction is not None:
        change = change + terms.correction
    if terms.rate_factor is not None:
        change = times(terms.rate_factor, change)
    return params + change, state
