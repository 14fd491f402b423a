"""What replaces each JAX primitive in portable arithmetic.

A rule takes the basic operations, the primitive's operands with floats widened to float32, and its parameters by
name. Products and primitives that contain a program are the interpreter's own.
"""

import math
from collections.abc import Callable
from functools import partial
from typing import Any

import jax.numpy as jnp
import numpy as np
from jax import Array, lax

from simdfl.learning.portable import elementary, sums
from simdfl.learning.portable.basic import Ops, maximum, minimum
from simdfl.learning.portable.products import unfold
from simdfl.learning.portable.sums import add_up, leading_bit

Rule = Callable[..., Any]

EXACT = frozenset(
    """
    abs argmax argmin broadcast_in_dim ceil concatenate copy copy_p dynamic_slice dynamic_update_slice eq floor
    gather ge gt is_finite le lt name ne neg optimization_barrier pad reshape rev round select_n sign slice split
    squeeze stack stop_gradient tile transpose unstack debug_callback debug_print
    """.split()  # noqa: SIM905
)
"""Primitives that move, compare or select numbers of any type, and round nothing."""
EXACT_ON_INTEGERS = frozenset(
    """
    add add_any and bitcast_convert_type clamp clz convert_element_type cummax cummin cumprod cumsum div
    dot_general integer_pow iota le_to lt_to max min mul not or population_count psum random_bits random_clone
    random_fold_in random_seed random_split random_unwrap random_wrap reduce_and reduce_max reduce_min reduce_or
    reduce_prod reduce_sum reduce_window_max reduce_window_min reduce_window_sum reduce_xor rem scatter_add
    scatter_max scatter_min scatter_mul shift_left shift_right_arithmetic shift_right_logical square sub
    threefry2x32 top_k xor unvmap_all unvmap_any unvmap_max
    """.split()  # noqa: SIM905
)
"""Primitives that need no rule where no operand or result is a float."""
ELEMENTARY = (
    *("exp", "log", "expm1", "log1p", "logistic", "tanh", "rsqrt"),
    *("sin", "cos", "erf", "erfc", "erf_inv", "nextafter"),
)
ORDERED = frozenset({"scatter", "sort"})
"""Primitives that need their rule for any type: a device may choose among equal indices or keys."""


def _elementwise(function: Callable[..., Array]) -> Rule:
    return lambda ops, *operands, **_: function(ops, *operands)


def _extreme(reduce_max: Callable[..., Array], sign: int, *operands: Array) -> Array:
    """Return maxima, or with a negative sign minima, that are NaN where a term is: vector code may drop it."""
    has_nan = reduce_max(*(jnp.isnan(x).astype(np.float32) for x in operands)) > 0
    largest = reduce_max(*(x if sign > 0 else -x for x in operands))
    return jnp.where(has_nan, np.nan, largest if sign > 0 else -largest)


def _reduce_max(sign: int, ops: Ops, x: Array, *, axes: tuple[int, ...], **_: Any) -> Array:
    return _extreme(partial(lax.reduce_max, axes=axes), sign, x)


def _cummax(sign: int, ops: Ops, x: Array, **params: Any) -> Array:
    return _extreme(partial(lax.cummax_p.bind, **params), sign, x)


def _window_max(sign: int, ops: Ops, x: Array, **params: Any) -> Array:
    return _extreme(partial(lax.reduce_window_max_p.bind, **params), sign, x)


def _scatter_max(sign: int, ops: Ops, base: Array, at: Array, x: Array, **params: Any) -> Array:
    return _extreme(lambda old, new: _scattering(lax.scatter_max, old, at, new, params), sign, base, x)


def _window_sum(ops: Ops, x: Array, **params: Any) -> Array:
    terms = math.prod(params["window_dimensions"])
    return add_up(ops, partial(lax.reduce_window_sum_p.bind, **params), x, leading_bit(x), terms)


def _select_and_scatter_add(ops: Ops, x: Array, chooser: Array, **params: Any) -> Array:
    """Return the gradient of max or min pooling: each window's term goes to its first extreme, or first NaN."""
    sides = list(zip(params["window_dimensions"], params["window_strides"]))

    def windows(array: Array, outside: Any) -> Array:
        array = lax.pad(array, outside, [(low, high, 0) for low, high in params["padding"]])
        for axis in reversed(range(x.ndim)):
            array = unfold(array, axis, *sides[axis], 1)
        return array.transpose(*range(0, array.ndim, 2), *range(1, array.ndim, 2)).reshape(*x.shape, -1)

    signed = chooser if params["select_prim"] is lax.ge_p else -chooser
    first = lax.argmax(windows(signed, np.float32(-np.inf)), x.ndim, np.int32)
    places = windows(jnp.arange(chooser.size, dtype=np.int32).reshape(chooser.shape), np.int32(chooser.size))
    chosen = jnp.take_along_axis(places, first[..., None], axis=-1)[..., 0]

    def linear(terms: Array) -> Array:
        return jnp.zeros(chooser.size, terms.dtype).at[chosen].add(terms, mode="drop").reshape(chooser.shape)

    return add_up(ops, linear, x, leading_bit(x), math.prod(-(-side // stride) for side, stride in sides))


def _scattering(scatter: Callable[..., Array], base: Array, at: Array, x: Array, params: dict[str, Any]) -> Array:
    return scatter(base, at, x, params["dimension_numbers"], mode=params["mode"])


def _scatter_add(ops: Ops, base: Array, at: Array, x: Array, **params: Any) -> Array:
    """Return base plus the exact sums of the updates; where the indices are unique, nothing is summed."""

    def linear(terms: Array) -> Array:
        return _scattering(lax.scatter_add, jnp.zeros(base.shape, terms.dtype), at, terms, params)

    if params["unique_indices"]:
        return ops.add(base, linear(x))
    return ops.add(base, add_up(ops, linear, x, leading_bit(x), math.prod(at.shape[:-1])))


def _scatter(ops: Ops, base: Array, at: Array, x: Array, **params: Any) -> Array:
    """Return base with updates written into it; of several for one place, the last in C order stays."""
    if params["unique_indices"] or not x.size:
        return _scattering(lax.scatter, base, at, x, params)
    numbers = jnp.arange(x.size, dtype=np.int32).reshape(x.shape)
    last = _scattering(lax.scatter_max, jnp.full(base.shape, -1, np.int32), at, numbers, params)
    return jnp.where(last < 0, base, x.ravel()[last])


def _cumprod(ops: Ops, x: Array, *, axis: int, reverse: bool) -> Array:
    """Return cumulative products, multiplied one after another."""
    factors = jnp.moveaxis(x, axis, 0)
    first = jnp.ones(factors.shape[1:], np.float32)
    _, products = lax.scan(lambda before, factor: (ops.mul(before, factor),) * 2, first, factors, reverse=reverse)
    return jnp.moveaxis(products, 0, axis)


def _reduce_prod(ops: Ops, x: Array, *, axes: tuple[int, ...], **_: Any) -> Array:
    factors = jnp.moveaxis(x, sorted(axes), range(len(axes)))
    kept = factors.shape[len(axes) :]
    factors = factors.reshape(math.prod(factors.shape[: len(axes)]), *kept)
    return _cumprod(ops, factors, axis=0, reverse=False)[-1] if len(factors) else jnp.ones(kept, np.float32)


def _canonical(ops: Ops, x: Array) -> Array:
    return ops.canonical(x) if x.dtype == np.float32 else x


def _sort(ops: Ops, *operands: Array, dimension: int, num_keys: int, **_: Any) -> Any:
    return lax.sort([_canonical(ops, x) for x in operands], dimension, is_stable=True, num_keys=num_keys)


def _convert(ops: Ops, x: Array, *, new_dtype: Any, **_: Any) -> Array:
    """Convert to float32, from which the interpreter narrows; or to an integer, saturating and with NaN as 0."""
    if jnp.issubdtype(new_dtype, jnp.floating):
        return x.astype(np.float32)
    return jnp.where(jnp.isnan(x) & (new_dtype != np.bool_), 0.0, x).astype(new_dtype)


def _iota(ops: Ops, *, shape: tuple[int, ...], dimension: int, **_: Any) -> Array:
    return lax.broadcasted_iota(np.int32, shape, dimension).astype(np.float32)


_EXTREMES: dict[str, Rule] = {
    "reduce_": _reduce_max,
    "cum": _cummax,
    "reduce_window_": _window_max,
    "scatter_": _scatter_max,
}
RULES: dict[str, Rule] = {
    "add": _elementwise(Ops.add),
    "add_any": _elementwise(Ops.add),
    "sub": _elementwise(Ops.sub),
    "mul": _elementwise(Ops.mul),
    "div": _elementwise(Ops.div),
    "sqrt": _elementwise(Ops.sqrt),
    "square": lambda ops, x: ops.mul(x, x),
    "one_minus_square": lambda ops, x: ops.mul(ops.add(np.float32(1), x), ops.sub(np.float32(1), x)),
    "max": lambda ops, a, b: maximum(a, b),
    "min": lambda ops, a, b: minimum(a, b),
    "clamp": lambda ops, low, x, high: minimum(maximum(x, low), high),
    **{name: _elementwise(getattr(elementary, name)) for name in ELEMENTARY},
    "exp2": lambda ops, x, **_: elementary.exp(ops, ops.mul(x, elementary.LN2)),
    "tan": lambda ops, x, **_: ops.div(elementary.sin(ops, x), elementary.cos(ops, x)),
    "pow": _elementwise(elementary.power),
    "polynomial": lambda ops, x, *coefficients, **_: elementary.polynomial(ops, x, coefficients),
    "integer_pow": elementary.integer_pow,
    "convert_element_type": _convert,
    "iota": _iota,
    "reduce_sum": lambda ops, x, *, axes, **_: sums.reduce_sum(ops, x, tuple(axes)),
    "psum": lambda ops, *xs, axes, **_: [sums.reduce_sum(ops, x, tuple(axes)) for x in xs],
    "cumsum": sums.cumsum,
    "reduce_window_sum": _window_sum,
    "select_and_scatter_add": _select_and_scatter_add,
    "scatter_add": _scatter_add,
    "scatter_sub": lambda ops, base, at, x, **params: _scatter_add(ops, base, at, -x, **params),
    "scatter": _scatter,
    "cumprod": _cumprod,
    "reduce_prod": _reduce_prod,
    "sort": _sort,
    "top_k": lambda ops, x, **params: lax.top_k_p.bind(ops.canonical(x), **params),
    **{f"{prefix}max": partial(rule, 1) for prefix, rule in _EXTREMES.items()},
    **{f"{prefix}min": partial(rule, -1) for prefix, rule in _EXTREMES.items()},
}
