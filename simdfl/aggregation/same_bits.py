"""CenteredClip with the same bits on every machine, whatever the order in which it adds.

Peers must agree on the weights to the last bit, and so must whoever checks these years later. But sums of floats
depend on their order, which libraries choose by the processor. So all sums are made in one order here, but for
those over all entries of a row, which take longest. These add whole numbers, which has no errors in any order:
for them, every row is rounded to 16 bits. That moves the result by some millionths of its length.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

import numpy as np

from simdfl.aggregation.clipping import BLOCK, MOST_ITERATIONS
from simdfl.aggregation.span import clip_factors
from simdfl.support.side_by_side import side_by_side

BITS = 15
"""Of the magnitude of a rounded entry. The products of a block's entries then add up exactly in float64."""
WAITING_NUMBERS = 1 << 22
"""Of the blocks' inner products that are computed side by side, and wait to be added in order."""
STANDSTILL = 1e-6
"""The iteration ends when it changes no row's share by more than this part of it."""


def clip_to_same_bits(rows: np.ndarray, tau: float) -> np.ndarray:
    """Return CenteredClip (d,) float32 of rows (n, d) float32."""
    return clip_with_shares(rows, tau)[0]


def clip_with_shares(rows: np.ndarray, tau: float) -> tuple[np.ndarray, np.ndarray]:
    """Return :func:`clip_to_same_bits`, and the rows' coefficients (n,) float64 in it."""
    factors, _ = factors_and_lengths(rows, tau)
    shares = (factors / _add(factors))[:, None]

    def weigh(part: np.ndarray) -> np.ndarray:
        return _add(np.multiply(part, shares, out=part)).astype(np.float32)

    return np.concatenate(list(_by_blocks(weigh, rows))), shares[:, 0]


def factors_and_lengths(rows: np.ndarray, tau: float) -> tuple[np.ndarray, np.ndarray]:
    """Return the clip factors (n,) of rows (n, d) float32 at the fixed point, and the rows' norms (n,)."""
    products = _multiply(rows)
    return _find_factors(products, tau), np.sqrt(np.diagonal(products))


def _by_blocks(compute: Callable[[np.ndarray], np.ndarray], rows: np.ndarray) -> Iterator[np.ndarray]:
    """Yield in order what a function makes of copies of the rows (n, d) in float64, some columns at a time."""
    width = max(64, BLOCK // len(rows))
    blocks = [rows[:, start : start + width] for start in range(0, rows.shape[1], width)]
    at_once = max(1, WAITING_NUMBERS // len(rows) ** 2)
    for first in range(0, len(blocks), at_once):
        some = blocks[first : first + at_once]
        size_bytes = sum(block.nbytes for block in some)
        yield from side_by_side(lambda block: compute(block.astype(np.float64)), some, size_bytes)


def _multiply(rows: np.ndarray) -> np.ndarray:
    """Return the inner products (n, n) of rows, each rounded to 16 bits by a unit of its own."""
    _, exponents = np.frexp(np.maximum(rows.max(axis=1), -rows.min(axis=1)))
    units = np.ldexp(1.0, exponents - BITS)

    def multiply(part: np.ndarray) -> np.ndarray:
        part *= 1.0 / units[:, None]  # exact, as a unit is a power of two
        whole = np.rint(part, out=part)
        return whole @ whole.T

    total = np.zeros((len(rows), len(rows)))
    for products in _by_blocks(multiply, rows):
        total += products
    return total * units * units[:, None]


def _add(rows: np.ndarray) -> np.ndarray:
    """Return the sum of some rows, always in the same order: of both halves, until one is left."""
    while len(rows) > 1:
        half, last = len(rows) // 2, rows[-1]
        is_odd, rows = len(rows) % 2, rows[:half] + rows[half : 2 * half]
        if is_odd:
            rows[0] += last
    return rows[0]


def _find_factors(products: np.ndarray, tau: float) -> np.ndarray:
    """Return the rows' clip factors (n,) at the fixed point, given their inner products (n, n)."""
    squares = np.diagonal(products)
    distances, shares = np.sqrt(squares), np.zeros(len(squares))
    for _ in range(MOST_ITERATIONS):
        pulls = clip_factors(distances, tau)
        before, shares = shares, pulls / _add(pulls)
        if (np.abs(shares - before) <= STANDSTILL * shares).all():
            break
        images = _add(products * shares[:, None])
        distances = np.sqrt(np.maximum(squares - 2.0 * images + _add(images * shares), 0.0))
    return pulls
