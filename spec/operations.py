"""The portable operations in NumPy: the slow, readable twin of ``simdfl/learning/portable/``.

Operands are float32 arrays, or constants, which are rounded to float32. A program applies :func:`flush` to its
inputs and outputs.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from math import factorial, pi
from typing import Any

import numpy as np
from numpy.lib.stride_tricks import sliding_window_view

F = np.float32
quiet = np.errstate(all="ignore")
LN2 = 0.6931471805599453
EXP = [1 / factorial(n) for n in range(8)]
HALF_PI = (1.5703125, 4.825592041015625e-4, 1.2665987014770508e-6, 9.920935796805404e-10)
# Press et al., "Numerical Recipes", second edition, section 6.2.
ERFC = (
    *(-1.26551223, 1.00002368, 0.37409196, 0.09678418, -0.18628806),
    *(0.27886807, -1.13520398, 1.48851587, -0.82215223, 0.17087277),
)
# Giles, "Approximating the erfinv function", GPU Computing Gems, 2011.
ERF_INV_CENTRE = (
    *(1.50140941, 0.246640727, -0.00417768164, -0.00125372503, 0.00021858087),
    *(-4.39150654e-06, -3.5233877e-06, 3.43273939e-07, 2.81022636e-08),
)
ERF_INV_TAIL = (
    *(2.83297682, 1.00167406, 0.00943887047, -0.0076224613, 0.00573950773),
    *(-0.00367342844, 0.00134934322, 0.000100950558, -0.000200214257),
)


def choose(condition: Any, then: Any, otherwise: Any) -> np.ndarray:
    """Return one of two values for each entry."""
    return np.where(condition, F(then), F(otherwise))


# ---- basic operations


def flush(x: Any) -> np.ndarray:
    """Return x, but +0 below a magnitude of 2^-103, and one pattern of bits for NaN."""
    return choose(np.isnan(x), np.nan, choose(abs(F(x)) < 2.0**-103, 0, x))


@quiet
def add(a: Any, b: Any) -> np.ndarray:
    """Return a + b."""
    return np.asarray(F(a) + F(b))


def sub(a: Any, b: Any) -> np.ndarray:
    """Return a - b."""
    return add(a, -F(b))


@quiet
def mul(a: Any, b: Any) -> np.ndarray:
    """Return a b, flushed."""
    return flush(F(a) * F(b))


@quiet
def div(a: Any, b: Any) -> np.ndarray:
    """Return a / b, flushed; a divisor of zero is +0."""
    return flush(F(a) / add(b, 0))


@quiet
def sqrt(x: Any) -> np.ndarray:
    """Return the square root."""
    return np.asarray(np.sqrt(F(x)))


def bfloat16(x: np.ndarray) -> np.ndarray:
    """Return x rounded to 8 significant bits, ties to even."""
    mantissa, exponent = np.frexp(x)
    return _scaled(np.rint(mantissa * 256), exponent - 8)


# ---- sums and products


@quiet
def _scaled(x: np.ndarray, exponent: Any) -> np.ndarray:
    """Return x rounded to float32 and multiplied by 2^exponent, flushed."""
    return flush(F(np.ldexp(x.astype(F).astype(float), exponent)))


def _integers(x: np.ndarray, bits: int, axis: Any = None) -> tuple[np.ndarray, Any, Any]:
    """Return x in a unit for each line along the axis, that unit's exponent, and whether the line is finite."""
    keeps = axis is not None
    is_finite = np.isfinite(x).all(axis, keepdims=keeps)
    x = choose(is_finite, x, 0)
    exponent = np.frexp(abs(x).max(axis, keepdims=keeps, initial=2.0**-103))[1] - bits
    y, dither = np.ldexp(x, -exponent), x.view(np.int32).astype(np.int16) / F(2**16)
    return np.rint(choose(abs(y) < 8, y + dither, y)).astype(np.int64), exponent, is_finite


def _sums(linear: Callable[[np.ndarray], np.ndarray], x: np.ndarray, axis: Any = None) -> np.ndarray:
    terms, exponent, is_finite = _integers(x, 22, axis)
    return choose(is_finite, _scaled(linear(terms), exponent), np.nan)


def total(x: np.ndarray, axis: int | tuple[int, ...]) -> np.ndarray:
    """Return the sums along one or more axes."""
    if np.prod(np.take(x.shape, axis)) == 1:
        return x.squeeze(axis)
    return _sums(lambda terms: terms.sum(axis, keepdims=True), x, axis).squeeze(axis)


def cumsum(x: np.ndarray, axis: int) -> np.ndarray:
    """Return the cumulative sums along an axis."""
    return _sums(lambda terms: terms.cumsum(axis), x, axis)


def window_sum(x: np.ndarray, size: int) -> np.ndarray:
    """Return the sums of all windows along the last axis."""
    return _sums(lambda terms: sliding_window_view(terms, size, -1).sum(-1), x)


def scatter_add(base: np.ndarray, places: np.ndarray, x: np.ndarray) -> np.ndarray:
    """Return base with the rows of x added at their places."""
    return add(base, _sums(lambda terms: (np.arange(len(base))[:, None] == places) @ terms, x))


def _bilinear(function: Callable[..., np.ndarray], a: np.ndarray, b: np.ndarray, terms: int) -> np.ndarray:
    bits = min(18, (53 - (terms - 1).bit_length()) // 2)
    (p, e, is_a_finite), (q, f, is_b_finite) = _integers(a, bits), _integers(b, bits)
    return choose(is_a_finite & is_b_finite, _scaled(function(p, q), e + f), np.nan)


def product(a: np.ndarray, b: np.ndarray) -> np.ndarray:
    """Return the matrix product."""
    return _bilinear(np.matmul, a, b, a.shape[-1])


def convolution(x: np.ndarray, kernel: np.ndarray) -> np.ndarray:
    """Convolve x : (n, height, width, in) with a kernel (rows, columns, in, out) of odd sides, padding with 0."""

    def convolve(p: np.ndarray, q: np.ndarray) -> np.ndarray:
        padded = np.pad(p, [(0, 0), *((side // 2, side // 2) for side in q.shape[:2]), (0, 0)])
        return np.asarray(np.einsum("nhwirc,rcio->nhwo", sliding_window_view(padded, q.shape[:2], (1, 2)), q))  # type: ignore[call-overload]

    return _bilinear(convolve, x, kernel, kernel[..., 0].size)


# ---- elementary functions


def polynomial(x: np.ndarray, coefficients: Sequence[float]) -> np.ndarray:
    """Evaluate by Horner's rule; the constant term comes first."""
    result = np.asarray(F(coefficients[-1]))
    for coefficient in coefficients[-2::-1]:
        result = add(mul(result, x), coefficient)
    return result


@quiet
def exp(x: np.ndarray) -> np.ndarray:
    """Return e^x."""
    k = np.rint(mul(x, 1 / LN2))
    r = add(sub(x, mul(k, 0.693359375)), mul(k, 0.693359375 - LN2))
    value = _scaled(polynomial(r, EXP[:7]), np.nan_to_num(k).clip(-200, 200).astype(int))
    return choose(x < -72, 0, choose(x > F(88.72283), np.inf, value))


def log(x: np.ndarray) -> np.ndarray:
    """Return the natural logarithm."""
    m, k = np.frexp(x)
    m, k = choose(m < F(0.70710677), 2 * m, m), k - (m < F(0.70710677))
    s = div(sub(m, 1), add(m, 1))
    value = add(mul(k, LN2), mul(s, polynomial(mul(s, s), [2 / n for n in (1, 3, 5, 7, 9)])))
    return choose(x == 0, -np.inf, choose(x < 0, np.nan, choose(x == np.inf, x, value)))


def expm1(x: np.ndarray) -> np.ndarray:
    """Return e^x - 1."""
    return choose(abs(x) < F(0.35), mul(x, polynomial(x, EXP[1:])), sub(exp(x), 1))


def log1p(x: np.ndarray) -> np.ndarray:
    """Return ln(1 + x)."""
    u = add(x, 1)
    return choose((u == 1) | (u == np.inf), x, mul(log(u), div(x, sub(u, 1))))


def logistic(x: np.ndarray) -> np.ndarray:
    """Return 1 / (1 + e^-x)."""
    return div(1, add(exp(-x), 1))


def tanh(x: np.ndarray) -> np.ndarray:
    """Return the hyperbolic tangent."""
    t = expm1(mul(2, x.clip(-10, 10)))
    return div(t, add(t, 2))


def rsqrt(x: np.ndarray) -> np.ndarray:
    """Return 1 / sqrt(x)."""
    return div(1, sqrt(x))


@quiet
def sin(x: np.ndarray, quarters: int = 0) -> np.ndarray:
    """Return sin(x + quarters pi / 2)."""
    k, r = np.rint(mul(x, 2 / pi)), x
    for part in HALF_PI:
        r = sub(r, mul(k, part))
    even = polynomial(mul(r, r), [(-1) ** n / factorial(2 * n) for n in range(6)])
    odd = mul(r, polynomial(mul(r, r), [(-1) ** n / factorial(2 * n + 1) for n in range(5)]))
    value = choose((k + quarters) % 2 == 1, even, odd)
    return choose(abs(x) < 2**22, choose((k + quarters) % 4 >= 2, -value, value), np.nan)


def cos(x: np.ndarray) -> np.ndarray:
    """Return the cosine."""
    return sin(x, 1)


def erfc(x: np.ndarray) -> np.ndarray:
    """Return 1 - erf x."""
    t = div(1, add(mul(abs(x), 0.5), 1))
    tail = mul(t, exp(sub(polynomial(t, ERFC), mul(x, x))))
    return choose(x < 0, sub(2, tail), tail)


def erf(x: np.ndarray) -> np.ndarray:
    """Return the error function."""
    series = [1.1283791670955126 * (-1) ** n / (factorial(n) * (2 * n + 1)) for n in range(11)]
    return choose(abs(x) < 1, mul(x, polynomial(mul(x, x), series)), mul(np.sign(x), sub(1, erfc(abs(x)))))


def erf_inv(x: np.ndarray) -> np.ndarray:
    """Return the inverse of the error function."""
    w = -log(mul(sub(1, x), add(1, x)))
    factor = choose(w < 5, polynomial(sub(w, 2.5), ERF_INV_CENTRE), polynomial(sub(sqrt(w), 3), ERF_INV_TAIL))
    return mul(x, choose(abs(x) == 1, np.inf, factor))


def integer_pow(x: np.ndarray, y: int) -> np.ndarray:
    """Return x^y by squaring."""
    if y < 0:
        return div(1, integer_pow(x, -y))
    if y < 2:
        return x if y else np.ones_like(x)
    half = integer_pow(x, y // 2)
    return mul(mul(half, half), x) if y % 2 else mul(half, half)


@quiet
def power(x: np.ndarray, y: np.ndarray) -> np.ndarray:
    """Return x^y; a negative x needs an integer y."""
    magnitude = choose(abs(x) == 1, 1, exp(mul(y, log(abs(x)))))
    signed = choose(np.floor(y) == y, choose(y % 2 == 1, -magnitude, magnitude), np.nan)
    return choose(y == 0, 1, choose(x < 0, signed, magnitude))
