"""Sums without an order: the terms are rounded to a common unit, added exactly, and the total is rounded once.

The unit is 2^(e - 22), where 2^e is the least power of two above every magnitude, and at least 2^-102. So a sum
of n terms is off by at most n 2^-22 of its largest term, plus the last rounding. A term that is infinite or NaN
makes all sums NaN that share its unit.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import NamedTuple

import jax.numpy as jnp
import numpy as np
from jax import Array, lax

from simdfl.errors import UserError
from simdfl.learning.portable.basic import FRACTION_BITS, Ops, bits, operation, power_of_two, to_integer
from simdfl.learning.portable.form import Form

TERM_BITS = 22
LEAST_EXPONENT, NOT_FINITE = -102, 129
"""The exponent e of numbers that are all zero, and of those among which one is infinite or NaN."""
MOST_TERMS = 2**28
LOW_BITS = 24
"""Without float64, a total is held in two int32: these low bits, and the rest."""

Linear = Callable[[Array], Array]


class Rounded(NamedTuple):
    """Numbers as integers (held in any type) below 2^width, and the exponent e of their unit 2^(e - width)."""

    integers: Array
    exponent: Array


def length_bits(terms: int) -> int:
    """Return ceil(log2 terms), the bits by which a sum of that many terms can outgrow them.

    Raises
    ------
    UserError
        If the sum is too long to be exact.
    """
    if terms > MOST_TERMS:
        raise UserError(
            f"protocol.arithmetic.name: portable arithmetic adds at most 2^28 terms in one sum, got {terms}; "
            "use a smaller batch, or exact"
        )
    return max(terms - 1, 0).bit_length()


def top_exponent(x: Array, axes: Sequence[int] | None = None) -> Array:
    """Return e, with 2^e above all magnitudes along the axes, which are kept; of all of x, a scalar."""
    magnitudes = jnp.where(jnp.isnan(x), np.inf, lax.abs(x))
    largest = jnp.max(magnitudes, axes, keepdims=axes is not None, initial=2.0 ** (LEAST_EXPONENT - 1))
    return (bits(largest) >> FRACTION_BITS) - 126


def in_units(x: Array, exponent: Array, width: int) -> Array:
    """Return x in units of 2^(exponent - width), not yet rounded."""
    return x * power_of_two(width - exponent)


def digits(integers: Array, width: int, digit_bits: int) -> list[Array]:
    """Split int32 of magnitude at most 2^width into digits of magnitude at most 2^digit_bits, lowest first."""
    *lower, top = range(0, width, digit_bits)
    return [*((integers >> shift) & (2**digit_bits - 1) for shift in lower), integers >> top]


def join(parts: Iterable[tuple[Array, int]]) -> Array:
    """Return the sum of part 2^shift over pairs of an int32 and its shift, rounded once to float32.

    The sum's magnitude must be at most 2^53; what overflows on the way cancels.
    """
    high = low = jnp.zeros((), np.int32)
    for part, shift in parts:
        kept = max(LOW_BITS - shift, 0)
        low = low + ((part & (2**kept - 1)) << min(shift, LOW_BITS))
        high = high + ((part >> kept) << max(shift - LOW_BITS, 0)) + (low >> LOW_BITS)
        low = low & (2**LOW_BITS - 1)
    short = high.astype(np.float32) * 2.0**LOW_BITS + low.astype(np.float32)
    # Where `high` alone must be rounded, `low` only breaks ties: one sticky bit stands in for it.
    long = (2 * high + (low != 0).astype(np.int32)).astype(np.float32) * 2.0 ** (LOW_BITS - 1)
    return jnp.where(jnp.abs(high) <= 2**LOW_BITS, short, long)


def add_up(ops: Ops, linear: Linear, x: Array, exponent: Array, terms: int, room: int = 31) -> Array:
    """Return the sums that a linear map takes of x.

    Parameters
    ----------
    linear : callable
        Adds entries of an array like x, of int32 or float64; each of its results is a sum of some of them.
    exponent : int32
        From :func:`top_exponent`; it must broadcast against x and against the results.
    terms : int
        The most terms of one sum.
    room : int
        `linear` adds int32 exactly below 2^room. With less than 31, it is never given float64.
    """
    scaled, digit_bits = in_units(x, exponent, TERM_BITS), room - length_bits(terms) - 1
    if digit_bits >= TERM_BITS:
        total = linear(to_integer(scaled)).astype(np.float32)
    elif ops.form is Form.INT8 or room < 31:
        parts = digits(to_integer(scaled), TERM_BITS, digit_bits)
        total = join((linear(part), place * digit_bits) for place, part in enumerate(parts))
    else:
        total = linear(jnp.rint(scaled).astype(np.float64)).astype(np.float32)
    return ops.mul(total, jnp.where(exponent == NOT_FINITE, np.nan, power_of_two(exponent - TERM_BITS)))


@partial(operation, static_argnames="axes")
def reduce_sum(ops: Ops, x: Array, axes: tuple[int, ...]) -> Array:
    """Return the sums along axes, each with a unit of its own; a sum of one term is that term."""
    terms = math.prod(x.shape[axis] for axis in axes)
    if terms == 1:
        return jnp.squeeze(x, axes)
    linear = partial(jnp.sum, axis=axes, keepdims=True, promote_integers=False)
    return jnp.squeeze(add_up(ops, linear, x, top_exponent(x, axes), terms), axes)


@partial(operation, static_argnames=("axis", "reverse"))
def cumsum(ops: Ops, x: Array, axis: int, reverse: bool) -> Array:
    """Return the cumulative sums along an axis, with one unit for each line."""
    linear = partial(lax.cumsum, axis=axis, reverse=reverse)
    return add_up(ops, linear, x, top_exponent(x, (axis,)), x.shape[axis])
