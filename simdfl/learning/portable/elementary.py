"""Elementary functions, as fixed sequences of the basic operations.

Constants are rounded to float32. Errors are in ulp, units in the last place of the true result, and hold where
that result is not flushed. Infinities and NaN give what IEEE 754 recommends, except in
:func:`power` of a negative base.
"""

import math
from collections.abc import Sequence
from functools import partial, reduce
from typing import Any

import jax.numpy as jnp
import numpy as np
from jax import Array

from simdfl.learning.portable.basic import (
    FRACTION_BITS,
    SMALLEST,
    Ops,
    bits,
    from_bits,
    operation,
    to_integer,
)

LN2, LOG2_E = 0.6931471805599453, 1.4426950408889634
LN2_HIGH, LN2_LOW = 0.693359375, -2.1219444005469057e-4
"""ln 2 in two parts; the first has nine bits, so that its product with an exponent is exact."""
EXP_RANGE = (-72.0, 88.72283)
"""Below it exp is flushed, above it infinite."""
SQRT_HALF_BITS = 0x3F3504F3
HALF_PI = (1.5703125, 4.825592041015625e-4, 1.2665987014770508e-6, 9.920935796805404e-10)
"""pi / 2 in four parts; the first three have eight bits each."""
LARGEST_ANGLE = 2.0**22

EXPM1 = tuple(1 / math.factorial(n) for n in range(1, 8))
ATANH = tuple(2 / n for n in (1, 3, 5, 7, 9))
SINE = tuple((-1) ** n / math.factorial(2 * n + 1) for n in range(5))
COSINE = tuple((-1) ** n / math.factorial(2 * n) for n in range(6))
ERF = tuple(1.1283791670955126 * (-1) ** n / (math.factorial(n) * (2 * n + 1)) for n in range(11))
"""Taylor series, lowest order first, as all coefficients here."""
ERFC = (
    *(-1.26551223, 1.00002368, 0.37409196, 0.09678418, -0.18628806),
    *(0.27886807, -1.13520398, 1.48851587, -0.82215223, 0.17087277),
)
"""Press et al., "Numerical Recipes", second edition, section 6.2."""
ERF_INV_CENTRE = (
    *(1.50140941, 0.246640727, -0.00417768164, -0.00125372503, 0.00021858087),
    *(-4.39150654e-06, -3.5233877e-06, 3.43273939e-07, 2.81022636e-08),
)
ERF_INV_TAIL = (
    *(2.83297682, 1.00167406, 0.00943887047, -0.0076224613, 0.00573950773),
    *(-0.00367342844, 0.00134934322, 0.000100950558, -0.000200214257),
)
"""Giles, "Approximating the erfinv function", GPU Computing Gems, 2011."""


def polynomial(ops: Ops, x: Array, coefficients: Sequence[Any]) -> Array:
    """Return a polynomial by Horner's rule."""
    highest_first: list[Any] = [np.float32(one) if isinstance(one, float) else one for one in coefficients[::-1]]
    return reduce(lambda total, coefficient: ops.mul_add(total, x, coefficient), highest_first)


@operation
def exp(ops: Ops, x: Array) -> Array:
    """Return e^x within 4 ulp: x = k ln 2 + r, and Taylor's polynomial of degree 6 in r."""
    low, high = EXP_RANGE
    k = jnp.rint(x * LOG2_E)
    r = ops.mul_add(k, -LN2_LOW, x - k * LN2_HIGH)
    scaled = from_bits(bits(polynomial(ops, r, (1.0, *EXPM1[:6]))) + (to_integer(k) << FRACTION_BITS))
    return jnp.where(x <= high, jnp.where((x < low) | (scaled < SMALLEST), ops.zero, scaled), x + np.inf)


@operation
def log(ops: Ops, x: Array) -> Array:
    """Return ln x within 4 ulp: x = 2^k m with m about 1, and ln m = 2 artanh s for s = (m - 1) / (m + 1)."""
    exponent = (bits(x) - SQRT_HALF_BITS) >> FRACTION_BITS
    m, k = from_bits(bits(x) - (exponent << FRACTION_BITS)), exponent.astype(np.float32)
    s = ops.div(m - 1, m + 1)
    result = ops.mul_add(k, LN2, ops.mul(s, polynomial(ops, ops.mul(s, s), ATANH)))
    return jnp.where(x > 0, jnp.where(x == np.inf, x, result), jnp.where(x == 0, -np.inf, x * np.nan))


@operation
def expm1(ops: Ops, x: Array) -> Array:
    """Return e^x - 1 within 16 ulp: by Taylor's polynomial of degree 7 where the magnitude is below 0.35."""
    return jnp.where(jnp.abs(x) < 0.35, ops.mul(x, polynomial(ops, x, EXPM1)), ops.sub(exp(ops, x), 1.0))


@operation
def log1p(ops: Ops, x: Array) -> Array:
    """Return ln(1 + x) within 8 ulp: for u = 1 + x, it is ln u times x / (u - 1)."""
    u = ops.add(x, 1.0)
    return jnp.where((u == 1) | (u == np.inf), x, ops.mul(log(ops, u), ops.div(x, ops.sub(u, 1.0))))


@operation
def logistic(ops: Ops, x: Array) -> Array:
    """Return 1 / (1 + e^-x) within 8 ulp."""
    return ops.div(1.0, ops.add(exp(ops, -x), 1.0))


@operation
def tanh(ops: Ops, x: Array) -> Array:
    """Return tanh x within 16 ulp: t / (t + 2) for t = expm1(2 x), with x clipped to ±10."""
    clipped = jnp.where(jnp.abs(x) > 10, 10 * jnp.sign(x), x)
    t = expm1(ops, ops.add(clipped, clipped))
    return ops.div(t, ops.add(t, 2.0))


@operation
def rsqrt(ops: Ops, x: Array) -> Array:
    """Return 1 / sqrt(x) within 2 ulp."""
    return ops.div(1.0, ops.sqrt(x))


@partial(operation, static_argnames="quarters")
def sin(ops: Ops, x: Array, quarters: int = 0) -> Array:
    """Return sin(x + quarters pi / 2) within 2^-22 up to a magnitude of 10^5, and NaN from 2^22 on.

    Between them the error is that of the last bit of x.
    """
    k, r = jnp.rint(ops.mul(x, 2 / math.pi)), x
    for part in HALF_PI:
        r = ops.sub(r, ops.mul(k, part))
    square, quadrant = ops.mul(r, r), to_integer(k) + quarters
    value = jnp.where(quadrant & 1, polynomial(ops, square, COSINE), ops.mul(r, polynomial(ops, square, SINE)))
    return jnp.where(jnp.abs(x) < LARGEST_ANGLE, jnp.where(quadrant & 2, -value, value), np.nan)


def cos(ops: Ops, x: Array) -> Array:
    """Return cos x, with the error of :func:`sin`."""
    return sin(ops, x, quarters=1)


@operation
def erfc(ops: Ops, x: Array) -> Array:
    """Return 1 - erf x within 16 + 2 x² ulp."""
    t = ops.div(1.0, ops.mul_add(jnp.abs(x), 0.5, 1.0))
    tail = ops.mul(t, exp(ops, ops.sub(polynomial(ops, t, ERFC), ops.mul(x, x))))
    return jnp.where(x < 0, ops.sub(2.0, tail), tail)


@operation
def erf(ops: Ops, x: Array) -> Array:
    """Return the error function within 8 ulp: by Taylor's series where the magnitude is below 1."""
    tail = ops.sub(1.0, erfc(ops, jnp.abs(x)))
    centre = ops.mul(x, polynomial(ops, ops.mul(x, x), ERF))
    return jnp.where(jnp.abs(x) < 1, centre, jnp.where(x < 0, -tail, tail))


@operation
def erf_inv(ops: Ops, x: Array) -> Array:
    """Return the inverse of the error function within 16 ulp."""
    w = -log(ops, ops.mul(ops.sub(1.0, x), ops.add(1.0, x)))
    centre = polynomial(ops, ops.sub(w, 2.5), ERF_INV_CENTRE)
    tail = polynomial(ops, ops.sub(ops.sqrt(w), 3.0), ERF_INV_TAIL)
    return ops.mul(x, jnp.where(jnp.abs(x) == 1, np.inf, jnp.where(w < 5, centre, tail)))


def integer_pow(ops: Ops, x: Array, y: int) -> Array:
    """Return x^y by squaring, from the highest bit of y down; for a negative y, one over that."""
    if y == 0:
        return jnp.ones_like(x)
    result = x
    for bit in f"{abs(y):b}"[1:]:
        result = ops.mul(result, result)
        result = ops.mul(result, x) if bit == "1" else result
    return result if y > 0 else ops.div(1.0, result)


@operation
def power(ops: Ops, x: Array, y: Array) -> Array:
    """Return x^y as exp(y ln x), within 4 + 8 abs(y ln x) ulp; a negative x needs an integer y."""
    y = y.astype(np.float32)
    magnitude = jnp.where(jnp.abs(x) == 1, 1.0, exp(ops, ops.mul(y, log(ops, jnp.abs(x)))))
    is_whole, is_even = jnp.floor(y) == y, 2 * jnp.floor(y * 0.5) == y
    signed = jnp.where(is_whole, jnp.where(is_even, magnitude, -magnitude), np.nan)
    return jnp.where(y == 0, 1.0, jnp.where(x < 0, signed, magnitude))


@operation
def nextafter(ops: Ops, x: Array, y: Array) -> Array:
    """Return the neighbour of x towards y, flushed; the neighbours of zero are ±2^-103."""
    step = jnp.where((y > x) == (x > 0), np.int32(1), np.int32(-1))
    moved = jnp.where(x == 0, jnp.sign(y) * SMALLEST, ops.flush(from_bits(bits(x) + step)))
    return jnp.where(jnp.isnan(x) | jnp.isnan(y), np.nan, jnp.where(x == y, y, moved))
