"""Float64 sums and elementary functions with the same bits on every machine.

The C library's ``log`` and ``cos`` differ between platforms in their last bits, and NumPy chooses the order of a
sum by version and instruction set. These functions use only the operations that IEEE 754 rounds correctly, one
NumPy call each, so that none is fused. They serve the host side of the ``portable`` arithmetic: data preparation,
initial weights, rotary position embeddings and error feedback.

References
----------
Cody and Waite, "Software manual for the elementary functions", 1980 (argument reduction in two parts).
"""

from collections.abc import Sequence
from math import factorial

import numpy as np
from numpy.typing import ArrayLike

LN2 = 0.6931471805599453
# A leading part of 32 or 33 bits, whose small multiples are exact, and the rest.
LN2_PARTS = (0.6931471803691238, 1.9082149292705877e-10)
HALF_PI_PARTS = (1.5707963267341256, 6.077100506506192e-11)
EXP_RANGE = 700.0
"""Largest magnitude of an argument of :func:`exp`; its results stay normal numbers."""

_LOG = [2 / (2 * k + 1) for k in range(12)]
_EXP = [1 / factorial(k) for k in range(14)]
_SIN = [(-1) ** k / factorial(2 * k + 1) for k in range(9)]
_COS = [(-1) ** k / factorial(2 * k) for k in range(9)]


def total(values: ArrayLike) -> np.ndarray:
    """Return the float64 sum over the last axis, which is not empty, added from left to right.

    >>> float(total([1e16, 1.0, -1e16, 1.0]))
    1.0
    """
    return np.add.accumulate(np.asarray(values, np.float64), axis=-1)[..., -1]


def norm(values: ArrayLike) -> np.ndarray:
    """Return the Euclidean norm over the last axis, by :func:`total`."""
    return np.asarray(np.sqrt(total(np.square(values, dtype=np.float64))))


def mean_and_deviation(values: np.ndarray) -> tuple[float, float]:
    """Return the mean and the population standard deviation of values (n,), by :func:`total`."""
    mean = float(total(values)) / len(values)
    return mean, float(np.sqrt(total(np.square(values - mean)) / len(values)))


def log(x: ArrayLike) -> np.ndarray:
    """Return the natural logarithm of positive finite numbers, with a relative error below 1e-15."""
    mantissa, exponent = np.frexp(np.asarray(x, np.float64))
    is_low = mantissa < 0.75
    mantissa = np.where(is_low, 2 * mantissa, mantissa)
    s = (mantissa - 1) / (mantissa + 1)
    return np.asarray((exponent - is_low) * LN2 + s * _polynomial(s * s, _LOG))


def exp(x: ArrayLike) -> np.ndarray:
    """Return e^x with a relative error below 1e-15; x is clamped to ±700."""
    count, rest = _reduce(np.clip(np.asarray(x, np.float64), -EXP_RANGE, EXP_RANGE), LN2_PARTS)
    return np.asarray(np.ldexp(_polynomial(rest, _EXP), count.astype(np.int32)))


def cos_and_sin(x: ArrayLike) -> tuple[np.ndarray, np.ndarray]:
    """Return cosine and sine, with an absolute error below 1e-15 where the magnitude of x is below 10^6."""
    count, rest = _reduce(np.asarray(x, np.float64), HALF_PI_PARTS)
    cos, sin = _polynomial(rest * rest, _COS), rest * _polynomial(rest * rest, _SIN)
    quadrant = count.astype(np.int64) % 4
    return np.choose(quadrant, [cos, -sin, -cos, sin]), np.choose(quadrant, [sin, cos, -sin, -cos])


def _reduce(x: np.ndarray, period: tuple[float, float]) -> tuple[np.ndarray, np.ndarray]:
    """Return the nearest multiple of a period, as a count, and the remainder."""
    count = np.rint(x / period[0])
    return count, (x - count * period[0]) - count * period[1]


def _polynomial(x: np.ndarray, coefficients: Sequence[float]) -> np.ndarray:
    """Evaluate by Horner's rule; the constant term comes first."""
    result = np.full(np.shape(x), coefficients[-1])
    for coefficient in coefficients[-2::-1]:
        result *= x
        result += coefficient
    return result
