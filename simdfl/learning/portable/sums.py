"""Sums without an order: the terms are rounded to a common unit, added exactly, and the total is rounded once.

The unit is 2^(e - 22), where 2^e is the least power of two above every magnitude, and at least 2^-102. So a sum
of n terms is off by at most n 2^-21 of its largest term, plus the last rounding. A term that is infinite or NaN
makes all sums NaN that share its unit.
"""

import math
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import NamedTuple

import jax.numpy as jnp
import numpy as np
from jax import Array, lax

from simdfl.errors import UserError
from simdfl.learning.portable.basic import (
    FRACTION_BITS,
    INFINITY_BITS,
    SMALLEST,
    Ops,
    bits,
    from_bits,
    operation,
    to_integer,
)
from simdfl.learning.portable.form import Form

TERM_BITS = 22
DITHERED_UNITS = 8
SMALLEST_BITS = np.float32(SMALLEST).view(np.int32)
MOST_TERMS = 2**28
LOW_BITS = 24
"""Without float64, a total is held in two int32: these low bits, and the rest."""

Linear = Callable[[Array], Array]


class Rounded(NamedTuple):
    """Numbers as integer multiples, held in any type, of a float32 unit."""

    integers: Array
    unit: Array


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


def leading_bit(x: Array, axes: Sequence[int] | None = None) -> Array:
    """Return 2^(e - 1), the leading bit of the largest magnitude, as the bits of a float32.

    It is at least 2^-103, and infinite if a number is not finite. Axes are kept; of all of x it is a scalar.
    """
    return jnp.max(bits(x) & INFINITY_BITS, axes, keepdims=axes is not None, initial=SMALLEST_BITS)


def in_units(x: Array, leading: Array, width: int) -> Array:
    """Return x in units of 2^(e - width), ready to be rounded to the nearest integer.

    Rounding alone would drop the long tail of a softmax. So numbers of less than eight units are dithered, by
    their own low 16 bits as a signed fraction: that is unbiased, and the same wherever a number stands.
    """
    scaled = x * from_bits(np.uint32((253 + width) << FRACTION_BITS).view(np.int32) - leading)
    dither = (bits(x) << 16).astype(np.float32) * 2.0**-32
    return jnp.where(lax.abs(scaled) < DITHERED_UNITS, scaled + dither, scaled)


def unit_of(leading: Array, width: int) -> Array:
    """Return 2^(e - width), or NaN if a number is not finite."""
    return jnp.where(leading == INFINITY_BITS, np.nan, from_bits(leading - ((width - 1) << FRACTION_BITS)))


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


def add_up(ops: Ops, linear: Linear, x: Array, leading: Array, terms: int) -> Array:
    """Return the sums that a linear map takes of x.

    Parameters
    ----------
    linear : callable
        Adds entries of an array like x, of int32 or float64; each of its results is a sum of some of them.
    leading : int32
        From :func:`leading_bit`; it must broadcast against x and against the results.
    terms : int
        The most terms of one sum.
    """
    scaled, digit_bits = in_units(x, leading, TERM_BITS), 30 - length_bits(terms)
    if digit_bits >= TERM_BITS:
        total = linear(to_integer(scaled)).astype(np.float32)
    elif ops.form is Form.INT8:
        parts = digits(to_integer(scaled), TERM_BITS, digit_bits)
        total = join((linear(part), place * digit_bits) for place, part in enumerate(parts))
    else:
        total = linear(jnp.rint(scaled).astype(np.float64)).astype(np.float32)
    return ops.mul(total, unit_of(leading, TERM_BITS))


@partial(operation, static_argnames="axes")
def reduce_sum(ops: Ops, x: Array, axes: tuple[int, ...]) -> Array:
    """Return the sums along axes, each with a unit of its own; a sum of one term is that term."""
    terms = math.prod(x.shape[axis] for axis in axes)
    if terms == 1:
        return jnp.squeeze(x, axes)
    linear = partial(jnp.sum, axis=axes, keepdims=True, promote_integers=False)
    return jnp.squeeze(add_up(ops, linear, x, leading_bit(x, axes), terms), axes)


@partial(operation, static_argnames=("axis", "reverse"))
def cumsum(ops: Ops, x: Array, axis: int, reverse: bool) -> Array:
    """Return the cumulative sums along an axis, with one unit for each line."""
    linear = partial(lax.cumsum, axis=axis, reverse=reverse)
    return add_up(ops, linear, x, leading_bit(x, (axis,)), x.shape[axis])
