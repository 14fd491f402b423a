"""The arithmetic of the partitioned exchange: CenteredClip as a sum of integers that sketches can check.

A *sketch* is a seeded sparse matrix of signs times a vector. It is linear, exact on integers, and keeps lengths
within a few per cent. CenteredClip of the contributors' *first sketches* gives a :class:`Plan`, by which each
gradient becomes a vector of integers, its *term*. A *report* is the sketch of a term under a seed that nobody
knew when the sum was fixed, so a false sum passes :meth:`Plan.accepts` only with a false report.

All functions are pure, and all that a :class:`Header` binds has the same bits on every machine.

Examples
--------
>>> rows = np.float32([[1, 2], [1, 4], [1, 3]])
>>> plan = make_plan([first_sketch(b"beacon", row) for row in rows], radius=10.0)
>>> total = plan.add(rows)
>>> plan.decode(total).tolist()
[1.0, 3.0]
>>> reports = [plan.report(b"fresh", place, row) for place, row in enumerate(rows)]
>>> plan.accepts(b"fresh", total, reports, 10.0), plan.accepts(b"fresh", total + [0, 1], reports, 10.0)
(True, False)
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import cache, cached_property, lru_cache, partial
from math import frexp, fsum, ldexp, sqrt
from typing import Any

import numpy as np

from simdfl.aggregation.same_bits import factors_and_lengths
from simdfl.crypto.hashing import digest, sha256, xof
from simdfl.support.canonical_bytes import canonical_float32
from simdfl.support.numba_cache import cached_if_possible, can_compile
from simdfl.support.side_by_side import side_by_side
from simdfl.units import HASH_BYTES

ROWS = 8
BUCKETS = 256
SKETCH_BYTES = 4 * ROWS * BUCKETS
"""A first sketch, in float32."""
REPORT_BYTES = 8 * ROWS * BUCKETS
"""A report, in int64."""
SLACK = 1.15
"""The largest pull of a report, in radii. Two sketches' lengths differ by 2.2 % (standard deviation)."""
AUDIT_SLACK = 2.0
"""The same on whole vectors, where the sketch's error must never make an accepted sum a violation."""
BITS = 30
"""Of the magnitude of a sum's entries; int32 leaves one more for the sketches' error."""
LARGEST = 2**31 - 1
BLOCK = 1 << 20
"""Entries whose sum is exact in float64. Each block's signs have a stream of their own, for a core to draw."""
PIECE = 1 << 16
"""Entries that are worked on at once, so that their temporary arrays stay in a core's cache."""


@lru_cache(3)
def _matrix(seed: bytes, size: int) -> list[np.ndarray]:
    """Return by block (ROWS, entries) twice the bucket of each entry in each row, plus 1 for a negative sign."""
    blocks = []
    for number, start in enumerate(range(0, size, BLOCK)):
        draws = xof("simdfl/sketch", seed, number.to_bytes(4, "little"), size=2 * ROWS * min(BLOCK, size - start))
        blocks.append(np.frombuffer(draws, "<u2").reshape(ROWS, -1) & (2 * BUCKETS - 1))
    return blocks


def _bincount(places: np.ndarray, weights: np.ndarray, length: int) -> np.ndarray:
    sums = np.zeros(length)
    for entry in range(len(places)):
        sums[places[entry]] += weights[entry]
    return sums


@cache
def _compiled_bincount() -> Any:
    """Return ``np.bincount`` without its casts and checks, which take two thirds of its time, if numba works."""
    if not can_compile():
        return np.bincount
    from numba import njit

    return cached_if_possible(njit(_bincount, nogil=True))


def sketch(seed: bytes, integers: np.ndarray) -> np.ndarray:
    """Return the sketch (ROWS * BUCKETS,) int64 of whole numbers (d,) of up to 33 bits."""
    return _sketch_of(seed, integers, np.asarray)


def _sketch_of(seed: bytes, values: np.ndarray, as_integers: Callable[[np.ndarray], np.ndarray]) -> np.ndarray:
    """Return the sketch of what `as_integers` makes of values (d,), entry by entry."""
    matrix = _matrix(seed, len(values))
    bincount = _compiled_bincount() if len(matrix) > 1 else np.bincount  # loading numba takes a second

    def add_up(number: int) -> np.ndarray:
        block, sums = values[number * BLOCK : (number + 1) * BLOCK], np.zeros((ROWS, 2 * BUCKETS))
        for start in range(0, len(block), PIECE):
            integers = as_integers(block[start : start + PIECE]).astype(np.float64, copy=False)
            sums += [bincount(row, integers, 2 * BUCKETS) for row in matrix[number][:, start : start + PIECE]]
        return sums.astype(np.int64)

    sums = np.sum(side_by_side(add_up, range(len(matrix)), values.nbytes), axis=0)
    return np.ravel(sums[:, 0::2] - sums[:, 1::2])


def first_sketch(output: bytes, values: np.ndarray) -> bytes:
    """Return the sketch of a decoded update (d,) under the beacon output that opened its step."""
    unit = _unit_for(float(max(values.max(), -values.min())))
    in_units = _sketch_of(output, values, lambda piece: np.rint(piece.astype(np.float64) / unit))
    return (in_units * unit).astype("<f4").tobytes()


def is_finite(first: bytes) -> bool:
    """Return whether a first sketch can enter a plan."""
    return bool(np.isfinite(np.frombuffer(first, "<f4")).all())


def _unit_for(magnitude: float) -> float:
    return ldexp(1.0, frexp(magnitude)[1] - BITS)


def as_int32(values: np.ndarray) -> np.ndarray:
    """Return the nearest integers; only a Byzantine peer's values saturate."""
    return np.rint(values.clip(-LARGEST, LARGEST)).astype("<i4")


@dataclass(frozen=True)
class Plan:
    """The value of the integer 1, and the clip factor of each contributor by its *place* among them."""

    unit: float
    factors: tuple[float, ...]

    @cached_property
    def content(self) -> bytes:
        """The plan as it is hashed and sent."""
        return np.array([self.unit, *self.factors], "<f8").tobytes()

    @cached_property
    def shares(self) -> np.ndarray:
        """The contributors' weights (c,) in the aggregate."""
        return np.array(self.factors) / fsum(self.factors)

    def term(self, place: int, values: np.ndarray) -> np.ndarray:
        """Return the integers that a contributor's update, or a partition of it, adds to the sum."""
        return as_int32(values.astype(np.float64) * (self.shares[place] / self.unit))

    def add(self, rows: Iterable[np.ndarray]) -> np.ndarray:
        """Return the sum of the terms of all contributors' updates, or of one partition of each."""
        held = list(rows)
        scales, total = (self.shares / self.unit)[:, None], np.empty(len(held[0]), "<i4")
        width = max(1, PIECE // len(held))
        for start in range(0, len(total), width):
            pieces = np.array([row[start : start + width] for row in held])
            total[start : start + width] = as_int32(as_int32(pieces * scales).sum(axis=0, dtype=np.int64))
        return total

    def decode(self, total: np.ndarray) -> np.ndarray:
        """Return the aggregate, in float32 and within the range of an update, that a sum stands for."""
        return np.clip(total * self.unit, -1e9, 1e9).astype(np.float32)

    def report(self, seed: bytes, place: int, values: np.ndarray) -> bytes:
        """Return a contributor's report on its update (d,)."""
        return _sketch_of(seed, values, partial(self.term, place)).astype("<i8").tobytes()

    def accepts(self, seed: bytes, total: np.ndarray, reports: Sequence[bytes], radius: float) -> bool:
        """Return whether the reports add up to the sketch of a sum (d,), and none pulls it too hard."""
        rows = np.stack([np.frombuffer(report, "<i8") for report in reports])
        expected = sketch(seed, total)
        longest = np.linalg.norm(rows - self.shares[:, None] * expected, axis=1).max()
        pull = longest * fsum(self.factors) * self.unit / sqrt(ROWS)
        return np.array_equal(rows.sum(axis=0), expected) and bool(pull <= SLACK * radius)

    def explains(self, aggregate: np.ndarray, valid: Mapping[int, np.ndarray], radius: float) -> bool:
        """Return whether the other contributors can have made this aggregate of the `valid` updates by place.

        The aggregate less the valid terms is the others' joint term, whose pull the check has bounded.
        """
        rest = aggregate.astype(np.float64) * fsum(self.shares[place] for place in valid)
        rounding = 0.0
        for place, values in valid.items():
            term = self.term(place, values) * self.unit
            rest -= term
            rounding += 2.0**-22 * float(np.linalg.norm(term))  # the aggregate is rounded to float32
        allowed = AUDIT_SLACK * radius * (len(self.factors) - len(valid)) / fsum(self.factors)
        return bool(np.linalg.norm(rest) <= allowed + rounding)


def make_plan(firsts: Sequence[bytes], radius: float) -> Plan:
    """Return the plan that follows from the contributors' finite first sketches."""
    rows = np.stack([np.frombuffer(first, "<f4") for first in firsts])
    factors, lengths = factors_and_lengths(rows, radius * sqrt(ROWS))
    longest = fsum(factors * lengths) / fsum(factors) / sqrt(ROWS)  # bounds the sum's norm, and so its entries
    return Plan(_unit_for(longest), tuple(factors.tolist()))


def sketched_clip(output: bytes, rows: Sequence[np.ndarray], radius: float) -> np.ndarray:
    """Return the aggregate (d,) of an exchange of these updates in which nobody cheats."""
    plan = make_plan([first_sketch(output, row) for row in rows], radius)
    return plan.decode(plan.add(rows))


def hash_aggregate(aggregate: np.ndarray) -> bytes:
    """Return the hash by which a header names an aggregate (d,)."""
    return sha256(canonical_float32(aggregate))


@dataclass(frozen=True)
class Header:
    """The record of a checked sum: its plan, the reports' seed, and the hashes of aggregate and reports."""

    plan: Plan
    seed: bytes
    aggregate: bytes
    reports: tuple[bytes, ...]

    @staticmethod
    def size_bytes(contributors: int) -> int:
        """Return the length of a header."""
        return 8 * (1 + contributors) + HASH_BYTES * (2 + contributors)

    @classmethod
    def read(cls, content: bytes, contributors: int) -> Header:
        """Return the header in :meth:`size_bytes` bytes."""
        numbers = np.frombuffer(content, "<f8", 1 + contributors)
        unit, *factors = numbers.tolist()
        starts = range(numbers.nbytes, len(content), HASH_BYTES)
        seed, aggregate, *reports = (content[start : start + HASH_BYTES] for start in starts)
        return cls(Plan(unit, tuple(factors)), seed, aggregate, tuple(reports))

    @cached_property
    def content(self) -> bytes:
        """The header as it is hashed, sent and published."""
        return b"".join([self.plan.content, self.seed, self.aggregate, *self.reports])

    def has_report(self, place: int, values: np.ndarray) -> bool:
        """Return whether a contributor's report was that of this update (d,)."""
        return sha256(self.plan.report(self.seed, place, values)) == self.reports[place]


def name_header(content: bytes) -> bytes:
    """Return the digest of a header that owners endorse on chain."""
    return digest("simdfl/header", content)
