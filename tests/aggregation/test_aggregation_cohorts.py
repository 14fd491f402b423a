"""Aggregating a cohort's rows alone, in memory that is used again, gives what a row for every peer does."""

from __future__ import annotations

from types import SimpleNamespace

import numpy as np
import pytest

from simdfl.aggregation import ContextRule, Outcome, RuleContext, RuleSession, make_rule
from simdfl.aggregation.buffer import RowBuffer
from simdfl.aggregation.preaggregation import MIXED_COLUMNS, NearestNeighbourMixing
from simdfl.aggregation.rules import RULES
from simdfl.aggregation.sorting import TILE, mean_of_middle


class ByRow(ContextRule):
    def in_context(self, x, weights, context):
        return Outcome(np.arange(len(x)) @ x)


def by_peer(rows, context):
    return (np.array(context.peers) * context.samples) @ rows / 100


@pytest.mark.parametrize("first", [None, "nnm"])
@pytest.mark.parametrize("name", [*RULES, ByRow, by_peer])
def test_a_cohort_gives_the_aggregate_of_all_rows(name, first):
    then = SimpleNamespace(name=name, params={}, then=None) if first else None
    rule, rng = make_rule(first or name, {}, 12, 1, then), np.random.default_rng(0)
    full, compact = (RuleSession(rule, lambda step: bytes(32), samples=np.arange(1, 31)) for _ in range(2))
    compact.stack = RowBuffer().stack
    for step in range(4):
        cohort = sorted(rng.permutation(30)[:12].tolist())
        root, *sent = 1 + rng.standard_normal((13, 20), np.float32)
        rows = dict(zip(cohort[step % 2 :], sent))
        expected = full.aggregate(step, rows, 30, root)
        np.testing.assert_allclose(compact.aggregate(step, rows, 30, root, cohort), expected, 1e-4, 1e-4)


def test_memory_is_used_again_unless_somebody_holds_a_view():
    buffer, ones = RowBuffer(), [np.ones(5, np.float32)] * 3
    address = buffer.stack(ones).ctypes.data
    kept = buffer.stack(ones)[0][:2]
    assert kept.ctypes.data == address
    assert not buffer.stack([0 * row for row in ones]).any()
    assert kept.all()


@pytest.mark.parametrize(("m", "trimmed"), [(1, 0), (6, 2), (13, 3), (20, 0), (21, 10)])
def test_a_trimmed_mean_by_tiles_has_the_bits_of_numpy(m, trimmed):
    rows = np.random.default_rng(m).standard_cauchy((m, TILE + 1)).astype(np.float32)
    expected = np.sort(rows, axis=0)[trimmed : m - trimmed].mean(axis=0, dtype=np.float64)
    assert mean_of_middle(rows, trimmed).tobytes() == expected.astype(np.float32).tobytes()


def test_mixing_by_tiles_gives_the_means_of_the_nearest_rows():
    rows = np.random.default_rng(0).standard_normal((5, 2 * MIXED_COLUMNS + 1), np.float32)
    rows.flags.writeable = False
    expected = [rows[np.argsort(np.linalg.norm(rows - row, axis=1))[:3]].mean(axis=0) for row in rows]
    np.testing.assert_allclose(NearestNeighbourMixing(2).prepare(rows, RuleContext()), expected, atol=1e-6)
