"""The optimisers of a peer's local steps.

A validator must reproduce these steps bit for bit. So the optimisers here consist of single float32 operations in
a specified order, each rounded separately as in NumPy. Unless a verified job replays their moments, it resets
them in every round. :func:`rescaled_adamw` compensates for that. Its sum, and that of
:func:`clipping`, have the device's order.
"""

from collections.abc import Callable
from functools import cache, lru_cache
from typing import Any, NamedTuple

import jax.numpy as jnp
import optax
from jax import Array

from simdfl.learning.optimisation.optimisers import fraction, is_plain_sgd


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
        return with_l2(_heavy_ball(learning_rate, momentum, nesterov), weight_decay)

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
    return with_l2(_heavy_ball(learning_rate, fraction("beta", beta), nesterov), fraction("decay", decay))


def _heavy_ball(learning_rate: float, beta: float, nesterov: bool) -> optax.GradientTransformation:
    def update(gradient: Array, moment: Array, params: Array | None = None) -> tuple[Array, Array]:
        moment = times(beta, moment) + gradient
        return times(-learning_rate, times(beta, moment) + gradient if nesterov else moment), moment

    return optax.GradientTransformation(jnp.zeros_like, update)


def with_l2(rule: optax.GradientTransformation, decay: float) -> optax.GradientTransformation:
    """Return `rule` along ``g + decay y``."""

    def update(gradient: Array, state: Any, params: Array) -> Any:
        return rule.update(gradient + times(decay, params), state, params)

    return optax.GradientTransformation(rule.init, update) if decay else rule


@lru_cache(maxsize=64)
def clipping(rule: optax.GradientTransformation, norm: float) -> optax.GradientTransformation:
    """Return `rule` along ``g min(1, norm / (sqrt(sum(g g)) + 1e-6))``, as after torch's ``clip_grad_norm_``."""

    def update(gradient: Array, state: Any, params: Array) -> Any:
        length = jnp.sqrt(jnp.sum(times(gradient, gradient)))
        share = jnp.minimum(1.0, norm / (length + 1e-6))
        return rule.update(times(share, gradient), state, params)

    return optax.GradientTransformation(rule.init, update)


class Moments(NamedTuple):
    """Adam's first and second moments, each (d,), and the total weight of the gradients in each.

    That weight is ``1 - b^t``. As a difference of float32 numbers near 1, it would have lost three digits.
    """

    mean: Array
    square: Array
    mean_weight: Array
    square_weight: Array


@cache
def adamw(
    learning_rate: float, *, b1: float = 0.9, b2: float = 0.95, eps: float = 1e-8, weight_decay: float = 0.0
) -> optax.GradientTransformation:
    """Return Adam with decoupled weight decay.

    ``m = b1 m + (1 - b1) g; v = b2 v + (1 - b2) (g g); p = p b1 + (1 - b1); q = q b2 + (1 - b2)``, then
    ``y = y + (-rate) (m (1 / p) / (sqrt(v (1 / q)) + eps) + decay y)``.

    References
    ----------
    Loshchilov and Hutter, "Decoupled weight decay regularization", ICLR 2019, algorithm 2.
    """
    fraction("b1", b1)
    fraction("b2", b2)

    def init(params: Array) -> Moments:
        zero = jnp.zeros((), jnp.float32)
        return Moments(jnp.zeros_like(params), jnp.zeros_like(params), zero, zero)

    def update(gradient: Array, state: Moments, params: Array) -> tuple[Array, Moments]:
        mean = times(b1, state.mean) + times(1.0 - b1, gradient)
        square = times(b2, state.square) + times(1.0 - b2, times(gradient, gradient))
        weights = times(state.mean_weight, b1) + (1.0 - b1), times(state.square_weight, b2) + (1.0 - b2)
        state = Moments(mean, square, *weights)
        # A division by one number for all entries would be compiled into this product anyway.
        mean = times(mean, 1.0 / state.mean_weight)
        square = times(square, 1.0 / state.square_weight)
        direction = mean / (jnp.sqrt(square) + eps)
        return times(-learning_rate, direction + times(weight_decay, params)), state

    return optax.GradientTransformation(init, update)


@cache
def adam(
    learning_rate: float, *, b1: float = 0.9, b2: float = 0.999, eps: float = 1e-8, weight_decay: float = 0.0
) -> optax.GradientTransformation:
    """Return Adam: ``adamw`` without its decay, along ``g + weight_decay y`` as in PyTorch."""
    return with_l2(adamw(learning_rate, b1=b1, b2=b2, eps=eps), fraction("weight_decay", weight_decay))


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
