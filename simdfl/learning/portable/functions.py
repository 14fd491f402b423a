"""The composite functions of the shipped models, with formulas that no version of JAX or optax can change.

Each is the library's own function in ordinary arithmetic. Only while a portable program is traced, the formula
here takes its place, together with its derivative.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from functools import partial, wraps
from typing import Any

import jax
import jax.numpy as jnp
import optax
from jax import Array, lax

GELU_LINEAR, GELU_CUBIC = 1.5957691216057308, 0.07135481627260025
"""2 sqrt(2 / pi), and 0.044715 times that."""
ROOT_HALF = 0.7071067811865476

_is_fixed = ContextVar("is_fixed", default=False)


@contextmanager
def fixed_formulas() -> Iterator[None]:
    """Return a context in which the functions of :func:`in_place_of` use their own formulas."""
    token = _is_fixed.set(True)
    try:
        yield
    finally:
        _is_fixed.reset(token)


def in_place_of(ordinary: Callable[..., Any]) -> Callable[[Callable[..., Any]], Callable[..., Any]]:
    """Return a decorator: the function is used in portable arithmetic, and `ordinary` everywhere else."""

    def decorate(fixed: Callable[..., Any]) -> Callable[..., Any]:
        @wraps(fixed)
        def either(*arguments: Any, **options: Any) -> Any:
            return (fixed if _is_fixed.get() else ordinary)(*arguments, **options)

        return either

    return decorate


def _with_derivative(function: Callable[..., tuple[Array, Callable[[Array], Array]]]) -> Callable[..., Array]:
    """Return a function that is differentiable in its first argument; `function` gives value and pullback."""

    def both(*arguments: Array) -> tuple[Array, Any]:
        value, pull_back = function(*arguments)
        return value, lambda g: (pull_back(g), *[None] * (len(arguments) - 1))

    @wraps(function)
    def differentiable(*arguments: Array) -> Array:
        return jax.custom_gradient(both)(*arguments)

    return differentiable


@in_place_of(jnp.mean)
def mean(x: Array, axis: Any = None, keepdims: bool = False) -> Array:
    """Return the sum along the axes, divided by the number of its terms; in float32."""
    total = jnp.sum(x.astype(jnp.float32), axis, keepdims=keepdims)
    return (total / float(x.size // total.size)).astype(x.dtype)


@in_place_of(jax.nn.relu)
def relu(x: Array) -> Array:
    """Return x, or zero where it is not positive; the derivative at zero is zero."""
    return jnp.where(x <= 0, 0, x)


@in_place_of(jax.nn.gelu)
@_with_derivative
def gelu(x: Array) -> Any:
    """Return GELU in its tanh form, as x logistic(x (a + b x²))."""
    square = x * x
    gate = lax.logistic(x * (GELU_LINEAR + GELU_CUBIC * square))
    y = x * gate
    return y, lambda g: g * (gate + y * (1 - gate) * (GELU_LINEAR + 3 * GELU_CUBIC * square))


@in_place_of(partial(jax.nn.gelu, approximate=False))
def exact_gelu(x: Array) -> Array:
    """Return x times the normal distribution function of x."""
    return x * (0.5 * lax.erfc(x * -ROOT_HALF))


@in_place_of(jax.nn.silu)
def silu(x: Array) -> Array:
    """Return x logistic(x)."""
    return x * lax.logistic(x)


def _exponentials(x: Array) -> tuple[Array, Array, Array]:
    """Return x less its maximum along the last axis, the exponentials of that, and their sum."""
    shifted = x - jnp.max(x, axis=-1, keepdims=True)
    powers = lax.exp(shifted)
    return shifted, powers, jnp.sum(powers, axis=-1, keepdims=True)


@in_place_of(jax.nn.softmax)
@_with_derivative
def softmax(x: Array) -> Any:
    """Return the softmax along the last axis."""
    _, powers, total = _exponentials(x)
    y = powers / total
    return y, lambda g: y * (g - jnp.sum(g * y, axis=-1, keepdims=True))


def _cross_entropy(logits: Array, labels: Array) -> Array:
    return -jnp.mean(jnp.take_along_axis(jax.nn.log_softmax(logits), labels[..., None], axis=-1))


@in_place_of(_cross_entropy)
@_with_derivative
def mean_cross_entropy(logits: Array, labels: Array) -> Any:
    """Return the mean softmax cross-entropy, nats, of logits (…, classes) and integer labels (…)."""
    count, (shifted, powers, total) = float(labels.size), _exponentials(logits)
    losses = lax.log(total) - jnp.take_along_axis(shifted, labels[..., None], axis=-1)

    def pull_back(g: Array) -> Array:
        is_label = labels[..., None] == jnp.arange(logits.shape[-1])
        return (powers / total - is_label.astype(logits.dtype)) * (g / count)

    return jnp.sum(losses) / count, pull_back


@in_place_of(optax.sigmoid_binary_cross_entropy)
@_with_derivative
def sigmoid_cross_entropy(x: Array, targets: Array) -> Any:
    """Return max(x, 0) - x t + log1p(exp(-abs(x))) for each logit x and its target t."""
    return relu(x) - x * targets + lax.log1p(lax.exp(-lax.abs(x))), lambda g: g * (lax.logistic(x) - targets)
