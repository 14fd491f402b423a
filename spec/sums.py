"""Sketches, plans and sums of a partitioned exchange, as the specification has them."""

from __future__ import annotations

from hashlib import shake_128
from math import frexp, fsum, sqrt
from struct import pack

import numpy as np

from spec.encoding import vector
from spec.updates import clip_factors


def sketch(seed: bytes, integers: np.ndarray) -> np.ndarray:
    """Return the 2,048 sums of signed entries."""
    sums = np.zeros((8, 256), np.int64)
    for number, start in enumerate(range(0, len(integers), 2**20)):
        block = integers[start : start + 2**20]
        framed = b"".join(pack("<Q", len(part)) + part for part in (b"simdfl/sketch", seed, pack("<I", number)))
        draws = np.frombuffer(shake_128(framed).digest(16 * len(block)), "<u2").reshape(8, -1)
        for row, drawn in zip(sums, draws, strict=True):
            np.add.at(row, drawn // 2 % 256, np.where(drawn % 2, -block, block))
    return sums.ravel()


def first_sketch(output: bytes, values: np.ndarray) -> bytes:
    """Return the bytes whose hash is the last leaf of a commitment."""
    unit = 2.0 ** (frexp(abs(values).max())[1] - 30)
    return vector((sketch(output, np.rint(values.astype(float) / unit).astype(np.int64)) * unit).astype("<f4"))


def checked_sum(output: bytes, rows: np.ndarray, radius: float) -> np.ndarray:
    """Return the aggregate of valid updates (n, d)."""
    firsts = np.array([np.frombuffer(first_sketch(output, row), "<f4") for row in rows])
    factors, lengths = clip_factors(firsts, radius * sqrt(8))
    unit = 2.0 ** (frexp(fsum(factors * lengths) / fsum(factors) / sqrt(8))[1] - 30)
    terms = np.rint(rows.astype(float) * (factors / fsum(factors) / unit)[:, None]).astype(np.int64)
    return np.asarray(np.clip(terms.sum(axis=0) * unit, -1e9, 1e9), np.float32)
