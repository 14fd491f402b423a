"""Sums of many points of BLS12-381 G1 at once, compiled by numba to machine code that is kept on disk.

A point is a row of twelve words: x and y, six words of 64 bits each, the lowest first, in Montgomery's form,
which is 2^384 times the number modulo the field's prime. A row of zeros stands for the neutral element, which has
no coordinates; no other point of the group has x = 0.

References
----------
P. L. Montgomery, "Modular multiplication without trial division", Mathematics of Computation 44, 1985; "Speeding
the Pollard and elliptic curve methods of factorization", Mathematics of Computation 48, 1987 (one inversion for
many numbers).
"""

from collections.abc import Sequence
from functools import reduce
from typing import Any

import numpy as np
from llvmlite import ir
from numba import njit, types
from numba.extending import intrinsic

from simdfl.crypto.groups.base import SCALAR_BYTES
from simdfl.support.numba_cache import cached_if_possible

PRIME = 0x1A0111EA397FE69A4B1BA7B6434BACD764774B84F38512BF6730D2A0F6B0F6241EABFFFEB153FFFFB9FEFFFFFFFFAAAB
WORDS = 6
FORM = 1 << 64 * WORDS
type Number = Any
"""Six words, together less than twice the prime; as arguments of compiled functions they are registers."""


def _words(number: int) -> Number:
    return tuple(np.uint64(number >> 64 * k & (1 << 64) - 1) for k in range(WORDS))


INVERTING = _words(PRIME - 2)
"""The exponent that inverts a number, by Fermat's little theorem."""
ONE, PLAIN_ONE, NOTHING = _words(FORM % PRIME), _words(1), _words(0)
UNIT = np.uint64(1)
DIGITS, DIGIT_BITS = 20, 13
"""How scalars are cut. Longer digits save few additions, and their table outgrows the processor's caches."""

# ---- arithmetic: LLVM knows whole numbers of any length, Python calls them by `builder`

WORD, LONG = ir.IntType(64), ir.IntType(64 * (WORDS + 1))
NUMBER = types.UniTuple(types.uint64, WORDS)


def _join(builder: Any, number: Any) -> Any:
    words = [builder.zext(builder.extract_value(number, k), LONG) for k in range(WORDS)]
    return reduce(builder.or_, [builder.shl(word, LONG(64 * k)) for k, word in enumerate(words)])


def _cut(context: Any, builder: Any, number: Any) -> Any:
    words = [builder.trunc(builder.lshr(number, LONG(64 * k)), WORD) for k in range(WORDS)]
    return context.make_tuple(builder, NUMBER, words)


def _subtract(context, a, b):  # type: ignore[no-untyped-def]

    def write(context, builder, signature, arguments):  # type: ignore[no-untyped-def]
        a, b = (_join(builder, argument) for argument in arguments)
        missing = builder.select(builder.icmp_unsigned("<", a, b), LONG(2 * PRIME), LONG(0))
        return _cut(context, builder, builder.add(builder.sub(a, b), missing))

    return NUMBER(NUMBER, NUMBER), write


def _multiply(context, a, b):  # type: ignore[no-untyped-def]

    def write(context, builder, signature, arguments):  # type: ignore[no-untyped-def]
        a, total = _join(builder, arguments[0]), LONG(0)
        for k in range(WORDS):
            word = builder.zext(builder.extract_value(arguments[1], k), LONG)
            total = builder.add(total, builder.mul(a, word))
            # That multiple of the prime is added which makes the lowest word zero; then it is dropped.
            times = builder.mul(builder.trunc(total, WORD), WORD(-pow(PRIME, -1, 1 << 64) % (1 << 64)))
            total = builder.add(total, builder.mul(LONG(PRIME), builder.zext(times, LONG)))
            total = builder.lshr(total, LONG(64))
        return _cut(context, builder, total)

    return NUMBER(NUMBER, NUMBER), write


subtract: Any = intrinsic(_subtract)
"""From a and b to a - b."""
multiply: Any = intrinsic(_multiply)
"""From a and b to a b / 2^384: the product in Montgomery's form."""


@cached_if_possible
@njit
def invert(a: Number) -> Number:
    """Return 1 / a."""
    result = ONE
    for k in range(WORDS - 1, -1, -1):
        for bit in range(63, -1, -1):
            result = multiply(result, result)
            if INVERTING[k] >> np.uint64(bit) & UNIT:
                result = multiply(result, a)
    return result


@cached_if_possible
@njit
def load(points: np.ndarray, k: int, at: int) -> Number:
    """Return the number that begins at a word of point k."""
    return (
        points[k, at],
        points[k, at + 1],
        points[k, at + 2],
        points[k, at + 3],
        points[k, at + 4],
        points[k, at + 5],
    )


@cached_if_possible
@njit
def store(points: np.ndarray, k: int, at: int, number: Number) -> None:
    """Write a number to point k."""
    for word in range(WORDS):
        points[k, at + word] = number[word]


@cached_if_possible
@njit
def add_each(left: np.ndarray, right: np.ndarray, sums: np.ndarray, products: np.ndarray) -> None:
    """Write the sums (m, 12) of points (m, 12), pair by pair; `products` (m, 6) is room to work in.

    No pair may be equal or opposite, unless one is the neutral element.
    """
    product = ONE
    for k in range(len(left)):
        x, other = load(left, k, 0), load(right, k, 0)
        if x != NOTHING and other != NOTHING:
            store(products, k, 0, product)
            product = multiply(product, subtract(other, x))
    inverse = invert(product)  # of all differences; taking them off one by one gives that of each
    for k in range(len(left) - 1, -1, -1):
        x, y = load(left, k, 0), load(left, k, WORDS)
        other, height = load(right, k, 0), load(right, k, WORDS)
        if x == NOTHING:
            x, y = other, height
        elif other != NOTHING:
            slope = multiply(subtract(height, y), multiply(inverse, load(products, k, 0)))
            inverse = multiply(inverse, subtract(other, x))
            end = subtract(subtract(multiply(slope, slope), x), other)
            x, y = end, subtract(multiply(slope, subtract(x, end)), y)
        store(sums, k, 0, x)
        store(sums, k, WORDS, y)


@cached_if_possible
@njit
def leave_form(points: np.ndarray) -> None:
    """Write the coordinates of points (m, 12) as plain numbers."""
    for k in range(len(points)):
        store(points, k, 0, multiply(load(points, k, 0), PLAIN_ONE))
        store(points, k, WORDS, multiply(load(points, k, WORDS), PLAIN_ONE))


class ManyMultiples:
    """Multiples of a few points, many at once.

    A scalar has 20 digits in base B = 2^13, and the table holds ``B^k j`` times every point for all k < 20 and
    j < B, in 16 MB a point. A multiple is the sum of one entry for each digit. What is added is never equal or
    opposite: it belongs to other digits of one scalar, and together both are less than the order.

    Parameters
    ----------
    powers : list of list of bytes
        For every point its multiples by 1, 2, 4, …, 2^259, each as x and y, the lowest byte first.
    """

    def __init__(self, powers: Sequence[Sequence[bytes]]) -> None:
        raw = b"".join(_enter_form(power) for of_point in powers for power in of_point)
        doubled = np.frombuffer(raw, "<u8").reshape(len(powers), DIGITS, DIGIT_BITS, 2 * WORDS)
        table = np.zeros((len(powers), DIGITS, 1 << DIGIT_BITS, 2 * WORDS), np.uint64)
        for bit in range(DIGIT_BITS):
            smaller, more = table[:, :, : 1 << bit], doubled[:, :, bit : bit + 1]
            table[:, :, 1 << bit : 2 << bit] = _add(smaller, np.broadcast_to(more, smaller.shape))
        self._table = table.reshape(-1, 2 * WORDS)

    def __call__(self, places: Sequence[int], scalars: Sequence[int]) -> list[bytes]:
        """Return ``scalars[k]``, which is below the order and not 0, times the point at ``places[k]``."""
        raw = b"".join([scalar.to_bytes(SCALAR_BYTES + 2, "little") for scalar in scalars])
        octets = np.frombuffer(raw, np.uint8).reshape(len(scalars), -1).T.astype(np.int64)
        first, shift = np.divmod(DIGIT_BITS * np.arange(DIGITS), 8)
        three = octets[first] | octets[first + 1] << 8 | octets[first + 2] << 16
        digits = three >> shift[:, None] & (1 << DIGIT_BITS) - 1
        rows = np.multiply(places, DIGITS) + np.arange(DIGITS)[:, None] << DIGIT_BITS | digits
        points = self._table.take(rows[0], axis=0)  # an index for each dimension would take three times as long
        for row in rows[1:]:
            points = _add(points, self._table.take(row, axis=0))
        leave_form(points)
        return [point.tobytes() for point in points]


def _add(left: np.ndarray, right: np.ndarray) -> np.ndarray:
    """Return the sums of points (…, 12); see :func:`add_each`."""
    a, b = (np.ascontiguousarray(side).reshape(-1, 2 * WORDS) for side in (left, right))
    sums = np.empty_like(a)
    add_each(a, b, sums, np.empty((len(a), WORDS), np.uint64))
    return sums.reshape(left.shape)


def _enter_form(coordinates: bytes) -> bytes:
    """Return the coordinates of a point in Montgomery's form."""
    size = len(coordinates) // 2
    numbers = (int.from_bytes(half, "little") for half in (coordinates[:size], coordinates[size:]))
    return b"".join([(number * FORM % PRIME).to_bytes(size, "little") for number in numbers])
