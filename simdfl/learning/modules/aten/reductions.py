"""Rules that combine entries: matrix products, sums, extremes, softmax and layer normalisation."""

import math
from collections.abc import Callable, Sequence
from functools import partial

import jax
import jax.numpy as jnp
from jax import Array, lax

from simdfl.learning.modules.aten.operands import NoRule, Rules, affine
from simdfl.learning.portable import functions

Axes = Sequence[int] | None
"""None, or no axis, stands for all."""


def _reduced(reduce: Callable[..., Array], x: Array, dim: Axes = None, keepdim: bool = False) -> Array:
    return reduce(x, tuple(dim) if dim else None, keepdims=keepdim)


mean = partial(_reduced, functions.mean)


def variance(x: Array, dim: Axes = None, correction: float | None = None, keepdim: bool = False) -> Array:
    """Return the variance; it is the unbiased one unless `correction` says otherwise."""
    centre = mean(x, dim, True)
    terms = x.size // centre.size
    freedom = terms - (1 if correction is None else correction)
    return mean(jnp.square(x - centre), dim, keepdim) * (terms / freedom if freedom > 0 else math.nan)


def standardised(x: Array, axes: Axes, eps: float) -> Array:
    """Return x with mean 0 and variance 1 along the axes."""
    centred = x - mean(x, axes, True)
    return centred * lax.rsqrt(mean(jnp.square(centred), axes, True) + eps)


def _root(x: Array) -> Array:
    """Return the square root, with a gradient of zero at zero, as torch's norms and deviations have."""
    return jnp.where(x == 0, 0, lax.sqrt(jnp.where(x == 0, 1, x)))


def _norm(x: Array, order: float = 2, dim: Axes = None, keepdim: bool = False) -> Array:
    if order not in (1, 2):
        raise NoRule(f"a norm of order {order}")
    total = _reduced(jnp.sum, x * (x if order == 2 else jnp.sign(x)), dim, keepdim)
    return _root(total) if order == 2 else total


def _extreme(find: Callable[..., Array], x: Array, dim: int, keepdim: bool = False) -> tuple[Array, Array]:
    """Return extremes and their indices; of equal ones, the first gets the whole gradient."""
    indices = find(x, dim, keepdims=True)
    values = jnp.take_along_axis(x, indices, dim)
    return (values, indices) if keepdim else (values.squeeze(dim), indices.squeeze(dim))


def _softmax(x: Array, dim: int, _half_to_float: bool = False) -> Array:
    return functions.softmax(x.swapaxes(dim, -1)).swapaxes(dim, -1)


def _safe_softmax(x: Array, dim: int) -> Array:
    """Return attention's softmax, which is zero in a row that is masked as a whole."""
    is_masked = (x == -jnp.inf).all(dim, keepdims=True)
    return jnp.where(is_masked, 0, _softmax(jnp.where(is_masked, 0, x), dim))


def _layer_norm(x: Array, shape: Sequence[int], weight: Array, bias: Array, eps: float) -> tuple[Array]:
    return (affine(standardised(x, range(-len(shape), 0), eps), weight, bias),)


def _addmm(bias: Array, a: Array, b: Array, beta: float = 1, alpha: float = 1) -> Array:
    return a @ b + bias if beta == alpha == 1 else alpha * (a @ b) + beta * bias


RULES: Rules = {
    **dict.fromkeys(("mm", "bmm"), jnp.matmul),
    **dict.fromkeys(("mean", "mean.dim"), mean),
    **dict.fromkeys(("max", "amax"), partial(_reduced, jnp.max)),
    **dict.fromkeys(("min", "amin"), partial(_reduced, jnp.min)),
    "addmm": _addmm,
    "sum.dim_IntList": partial(_reduced, jnp.sum),
    "cumsum": jnp.cumsum,
    "any.dim": lambda x, dim, keepdim=False: x.any(dim, keepdims=keepdim),
    "max.dim": partial(_extreme, jnp.argmax),
    "min.dim": partial(_extreme, jnp.argmin),
    "argmax": lambda x, dim=None, keepdim=False: jnp.argmax(x, dim, keepdims=keepdim),
    "var.correction": variance,
    "std.correction": lambda *arguments, **options: _root(variance(*arguments, **options)),
    "linalg_vector_norm": _norm,
    "_softmax": _softmax,
    "_safe_softmax": _safe_softmax,
    "_log_softmax": lambda x, dim, _half_to_float: jax.nn.log_softmax(x, dim),
    "native_layer_norm": _layer_norm,
}
