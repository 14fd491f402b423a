"""Polynomials over the scalars: evaluation, interpolation, the dual code.

Coefficients are listed from the constant upwards. Receivers own the points 1 .. n; secrets sit at 0, -1, ….
"""

from collections.abc import Iterable, Sequence
from functools import lru_cache
from math import factorial

import numpy as np

LARGEST_SMALL = 1 << 31
"""Products of two numbers below it fit 64 bits."""
HALF = 16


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
    """Return of each polynomial the values at all `points`; all have equally many coefficients."""
    points = tuple(points)
    if order > LARGEST_SMALL:
        return _evaluate_side_by_side(polynomials, points, order)
    coefficients = np.array(polynomials, dtype=np.int64).T
    powers = _powers(points, len(coefficients), order)
    # In halves of 16 bits: so sums of up to 65 000 products fit 64 bits.
    upper, lower = powers @ (coefficients >> HALF) % order, powers @ (coefficients & (1 << HALF) - 1)
    values: list[list[int]] = (((upper << HALF) + lower) % order).T.tolist()
    return values


def _evaluate_side_by_side(
    polynomials: Sequence[Sequence[int]], points: Sequence[int], order: int
) -> list[list[int]]:
    """Evaluate all polynomials in one long number, in which each has room for its value: Python's fastest way."""
    count, farthest = len(polynomials[0]), max(map(abs, points))
    room = (order * max(1, count) * max(1, farthest) ** count).bit_length() // 8 + 1
    rows = [
        int.from_bytes(b"".join([c.to_bytes(room, "little") for c in same]), "little")
        for same in zip(*polynomials, strict=True)
    ]
    values = []
    for x in points:
        if x < 0:
            values.append([evaluate(coefficients, x, order) for coefficients in polynomials])
            continue
        total = 0
        for row in reversed(rows):
            total = total * x + row
        raw = total.to_bytes(room * len(polynomials), "little")
        values.append([int.from_bytes(raw[at : at + room], "little") % order for at in range(0, len(raw), room)])
    return [list(own) for own in zip(*values, strict=True)]


@lru_cache(maxsize=64)
def _powers(points: tuple[int, ...], count: int, order: int) -> np.ndarray:
    """Return ``x^k`` modulo `order` for all points x and k = 0 .. `count` - 1."""
    return np.array([[pow(x, k, order) for k in range(count)] for x in points], dtype=np.int64)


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
