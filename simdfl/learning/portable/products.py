"""Matrix products and convolutions as exact sums of products of integers.

Each operand is rounded to 18 bits, with one unit for the whole array. So the backward pass finds the operands of
the forward pass already rounded, and frozen weights are rounded once. A result of K terms is off by at most K
2^-16 max|a| max|b| to first order, plus its own rounding. Beyond 2^17 terms the operands get fewer bits, so that
every total stays within 2^53. An operand with an infinity or NaN makes the whole result NaN.
"""

import math
from collections.abc import Callable, Sequence
from functools import partial
from itertools import product
from typing import Any

import jax.numpy as jnp
import numpy as np
from jax import Array, lax

from simdfl.learning.portable.basic import Ops, operation, to_integer
from simdfl.learning.portable.form import Form
from simdfl.learning.portable.sums import Rounded, digits, in_units, join, leading_bit, length_bits, unit_of

OPERAND_BITS = 18
DIGIT_BITS = 6
"""Digits of a magnitude up to 2^6 fit into int8 with their sign."""


def operand_bits(terms: int) -> int:
    """Return the bits of each operand in a product whose results have that many terms.

    >>> operand_bits(2**17), operand_bits(2**17 + 1)
    (18, 17)
    """
    return min(OPERAND_BITS, (53 - length_bits(terms)) // 2)


@partial(operation, static_argnames="width")
def round_operand(ops: Ops, x: Array, width: int = OPERAND_BITS) -> Rounded:
    """Round an operand to `width` bits; the integers are float64, or int32 in the form without it."""
    leading = leading_bit(x)
    scaled = in_units(x, leading, width)
    integers = to_integer(scaled) if ops.form is Form.INT8 else jnp.rint(scaled).astype(np.float64)
    return Rounded(integers, unit_of(leading, width))


def _multiply(ops: Ops, bilinear: Callable[[Array, Array], Array], a: Rounded, b: Rounded, terms: int) -> Array:
    """Return a bilinear map of two operands, which it is given as float64 or as int8."""
    width = operand_bits(terms)
    if ops.form is Form.INT8:
        size = min(DIGIT_BITS, (30 - length_bits(terms)) // 2)
        left, right = ([part.astype(np.int8) for part in digits(x.integers, width, size)] for x in (a, b))
        pairs = product(enumerate(left), enumerate(right))
        total = join((bilinear(p, q), (i + j) * size) for (i, p), (j, q) in pairs)
    else:
        total = bilinear(a.integers, b.integers).astype(np.float32)
    # With the smaller unit first, nothing overflows on the way.
    is_smaller = a.unit < b.unit
    return ops.mul(
        total * jnp.where(is_smaller, a.unit, b.unit) + ops.zero, jnp.where(is_smaller, b.unit, a.unit)
    )


def _dot(a: Array, b: Array, dimension_numbers: Any) -> Array:
    wide = np.int32 if a.dtype == np.int8 else np.float64
    return lax.dot_general(a, b, dimension_numbers, lax.Precision.HIGHEST, preferred_element_type=wide)


def dot_terms(shape: Sequence[int], dimension_numbers: Any) -> int:
    """Return the terms of each result of a ``dot_general`` whose first operand has this shape."""
    return math.prod(shape[axis] for axis in dimension_numbers[0][0])


@partial(operation, static_argnames="dimension_numbers")
def dot_general(ops: Ops, a: Rounded, b: Rounded, dimension_numbers: Any) -> Array:
    """Return ``lax.dot_general`` of operands that are rounded to the :func:`operand_bits` of this product."""
    terms = dot_terms(a.integers.shape, dimension_numbers)
    return _multiply(ops, partial(_dot, dimension_numbers=dimension_numbers), a, b, terms)


def convolution_terms(shape: Sequence[int], dimension_numbers: lax.ConvDimensionNumbers) -> int:
    """Return the terms of each result of a convolution whose kernel has this shape, padding included."""
    return math.prod(shape[axis] for axis in dimension_numbers.rhs_spec[1:])


def convolution(ops: Ops, a: Rounded, b: Rounded, **params: Any) -> Array:
    """Return ``lax.conv_general_dilated`` of rounded operands; `params` are its arguments by name."""
    terms = convolution_terms(b.integers.shape, params["dimension_numbers"])
    convolve = lax.conv_general_dilated if ops.form is Form.CPU else _convolve_by_patches
    return _multiply(ops, partial(convolve, **params), a, b, terms)


def _convolve_by_patches(
    x: Array,
    kernel: Array,
    *,
    window_strides: Sequence[int],
    padding: Sequence[tuple[int, int]],
    lhs_dilation: Sequence[int],
    rhs_dilation: Sequence[int],
    dimension_numbers: lax.ConvDimensionNumbers,
    feature_group_count: int,
    batch_group_count: int,
) -> Array:
    """Return a convolution as one matrix product with the input's patches (im2col)."""
    x, kernel = x.transpose(dimension_numbers.lhs_spec), kernel.transpose(dimension_numbers.rhs_spec)
    edges = [(low, high, dilation - 1) for (low, high), dilation in zip(padding, lhs_dilation)]
    x = lax.pad(x, np.zeros((), x.dtype), [(0, 0, 0), (0, 0, 0), *edges])
    window = kernel.shape[2:]
    for place in reversed(range(len(window))):
        x = unfold(x, 2 + place, window[place], window_strides[place], rhs_dilation[place])
    # x is now (batch, features, position, offset, position, offset, …); the groups become its first axis.
    if batch_group_count > 1:
        x = x.reshape(batch_group_count, -1, *x.shape[1:])
    else:
        x = jnp.moveaxis(x.reshape(len(x), feature_group_count, -1, *x.shape[2:]), 1, 0)
    kernel = kernel.reshape(len(x), -1, *kernel.shape[1:])
    contracted = (tuple(range(2, x.ndim, 2)), tuple(range(2, kernel.ndim)))
    out = jnp.moveaxis(_dot(x, kernel, (contracted, ((0,), (0,)))), (0, -1), (1, 2))
    out = out.reshape(len(out), -1, *out.shape[3:])
    return out.transpose(tuple(np.argsort(dimension_numbers.out_spec)))


def unfold(x: Array, axis: int, size: int, stride: int, dilation: int) -> Array:
    """Replace an axis by two: the position of a window, and the offset within it."""
    count = (x.shape[axis] - (size - 1) * dilation - 1) // stride + 1

    def every(start: int, number: int, step: int) -> Array:
        return lax.slice_in_dim(x, start, start + (number - 1) * step + 1, step, axis)

    if size <= count:
        return jnp.stack([every(offset * dilation, count, stride) for offset in range(size)], axis + 1)
    return jnp.stack([every(position * stride, size, dilation) for position in range(count)], axis)
