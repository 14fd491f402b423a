"""Polynomials over the scalars: evaluation, interpolation, the dual code.

Coefficients are listed from the constant upwards. Receivers own the points 1 .. n; secrets sit at 0, -1, ….
"""

from collections.abc import Iterable, Sequence
from functools import lru_cache, reduce
from itertools import pairwise
from math import factorial

import numpy as np

LARGEST_SMALL = 1 << 31
"""Products of two numbers below it fit 64 bits."""
DIGIT_BITS = 16
"""Sums of two million products of such digits are exact in float64."""


def evaluate(coefficients: Sequence[int], x: int, order: int) -> int:
    """Return the polynomial's value at a small `x`, modulo `order`.

    >>> evaluate([1, 2, 3], 2, 97)
    17
    """
    total = 0
    for coefficient in reversed(coefficients):
        total = total * x + coefficient  # x is a receiver's number: reducing once at the end is faster
    return total % order


def evaluate_many(polynomials: Sequence[Sequence[int]], points: Iterable[int], order: int) -> list[list[int]]:
    """Return of each polynomial the values at all `points`; all have equally many coefficients, below `order`.

    This is the product of the coefficients with a Vandermonde matrix, which BLAS computes digit by digit.
    """
    powers = _powers(tuple(points), len(polynomials[0]), order)
    length, count, n_points = powers.shape
    coefficients = _digits(polynomials, order)
    sums = np.zeros((2 * length + 2, len(polynomials), n_points))
    for place, digit in enumerate(powers):
        sums[place : place + length] += (coefficients.reshape(-1, count) @ digit).reshape(length, -1, n_points)
    return _numbers(sums.astype(np.int64), order)


@lru_cache(maxsize=8)
def _powers(points: tuple[int, ...], count: int, order: int) -> np.ndarray:
    """Return the digits of ``x^k`` modulo `order`, for k = 0 .. `count` - 1 and all points x."""
    rows = [[1] * len(points)]
    while len(rows) < count:
        rows.append([power * x % order for power, x in zip(rows[-1], points)])
    return _digits(rows, order)


def _digits(rows: Sequence[Sequence[int]], order: int) -> np.ndarray:
    """Return the digits (length, rows, columns) of numbers below `order` in float64, the lowest first."""
    length = -(-order.bit_length() // DIGIT_BITS)
    raw = b"".join([number.to_bytes(2 * length, "little") for row in rows for number in row])
    return np.frombuffer(raw, "<u2").reshape(len(rows), -1, length).transpose(2, 0, 1).astype(float, order="C")


def _numbers(sums: np.ndarray, order: int) -> list[list[int]]:
    """Return the numbers modulo `order` whose digits (length, rows, columns) still lack their carries."""
    if order <= LARGEST_SMALL:
        small: list[list[int]] = reduce(
            lambda high, low: ((high << DIGIT_BITS) + low) % order, sums[::-1]
        ).tolist()
        return small
    for lower, higher in pairwise(sums):
        higher += lower >> DIGIT_BITS
    digits = sums.transpose(1, 2, 0).astype("<u2", order="C")
    rows = digits.view(f"V{digits.shape[-1] * 2}")[..., 0].tolist()
    return [[int.from_bytes(raw, "little") % order for raw in row] for row in rows]


def lagrange_at(x: int, indices: Sequence[int], order: int) -> list[int]:
    """Return the weights with which the values at `indices` give the value at `x`.

    Raises
    ------
    ValueError
        An index is `x` itself or comes twice, or there is none.

    Examples
    --------
    >>> lagrange_at(0, [1, 2], 97), lagrange_at(-1, [1, 2], 97)
    ([2, 96], [3, 95])
    """
    if not indices or any((i - x) % order == 0 for i in indices) or len(set(indices)) < len(indices):
        raise ValueError(f"interpolation at {x} needs distinct other indices, got {list(indices)}")
    weights = []
    for i in indices:
        numerator = denominator = 1
        for j in indices:
            if j != i:
                numerator = numerator * (j - x) % order
                denominator = denominator * (j - i) % order
        weights.append(numerator * pow(denominator, -1, order) % order)
    return weights


@lru_cache(maxsize=64)
def dual_weights(last: int, order: int) -> tuple[int, ...]:
    """Return w_i = prod_{j != i} (i - j)^-1 for the points i = 0 .. `last`.

    For every polynomial P of degree below `last`, the sum of w_i P(i) vanishes.

    >>> sum(w * i for w, i in zip(dual_weights(3, 97), range(4))) % 97
    0
    """
    weights = []
    for i in range(last + 1):
        product = factorial(i) * factorial(last - i) * (-1) ** (last - i)
        weights.append(pow(product, -1, order))
    return tuple(weights)
