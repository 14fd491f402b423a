"""An aggregator with inputs missing equals the same aggregator made for those that are present."""

from types import SimpleNamespace

import numpy as np
import pytest
from scipy.stats import hypergeom

from simdfl.aggregation import (
    GOSSIP_RULES,
    PRE_AGGREGATORS,
    RULES,
    GossipContext,
    RuleSession,
    make_gossip_rule,
    make_rule,
)
from simdfl.aggregation.tolerance import byzantine_in_sample, has_enough_inputs
from simdfl.errors import UserError
from simdfl.rng import Rng

N, B, D = 17, 2, 12
PRESENT = [0, 2, 3, 5, 6, 7, 8, 10, 11, 12, 13, 14, 16]
THEN = SimpleNamespace(name="multi_krum", params={}, then=None)


def rows_of(step):
    rows = Rng(step).stream("rows").normal(1.0, 1.0, (N, D)).astype(np.float32)
    rows[[3, 12]] *= -20
    return rows


def made(name, n):
    return make_rule(name, {}, n, B, THEN if name in PRE_AGGREGATORS else None)


@pytest.mark.parametrize("how", ["not sent", "not finite"])
@pytest.mark.parametrize("name", [*RULES, *PRE_AGGREGATORS])
def test_over_three_steps(name, how):
    samples, root = np.arange(1, N + 1), np.ones(D, np.float32)
    whole = RuleSession(made(name, N), lambda step: bytes([step]) * 32, (8, 4), samples)
    small = RuleSession(made(name, len(PRESENT)), lambda step: bytes([step]) * 32, (8, 4), samples[PRESENT])
    for step in range(3):
        rows = rows_of(step)
        sent = dict.fromkeys(range(N), np.full(D, np.nan, np.float32)) if how == "not finite" else {}
        got = whole.aggregate(step, sent | {peer: rows[peer] for peer in PRESENT}, N, root)
        expected = small.aggregate(step, dict(enumerate(rows[PRESENT])), len(PRESENT), root)
        np.testing.assert_allclose(got, expected, rtol=1e-4, atol=1e-5)


@pytest.mark.parametrize("name", [*GOSSIP_RULES, "multi_krum", "trimmed_mean", "median_of_means"])
def test_in_a_neighbourhood(name):
    own, *others = rows_of(0)[PRESENT]
    given = own, np.array(others), np.full(len(PRESENT), 1 / len(PRESENT)), GossipContext(loss=np.linalg.norm)
    got, expected = (make_gossip_rule(name, {}, k, B)(*given) for k in (N - 1, len(others)))
    np.testing.assert_array_equal(got, expected)


@pytest.mark.parametrize(("params", "present", "averaged"), [({}, 17, 13), ({}, 3, 1), ({"m": 16}, 17, 16)])
def test_only_the_default_m_follows(params, present, averaged):
    assert np.count_nonzero(make_rule("multi_krum", params, 20, 2)(np.eye(present))) == averaged


@pytest.mark.parametrize("name", [*RULES, *PRE_AGGREGATORS])
def test_inputs_are_enough_where_so_many_peers_would_be_accepted(name):
    for n in range(1, N):
        try:
            is_accepted = made(name, n) is not None
        except UserError:
            is_accepted = False
        assert has_enough_inputs(made(name, N), n) == is_accepted


def test_a_stated_m_needs_as_many_honest_inputs():
    rule = make_rule("multi_krum", {"m": 16}, 20, 2)
    assert [has_enough_inputs(rule, n) for n in (17, 18)] == [False, True]


@pytest.mark.parametrize("sizes", [(100, 10, 21), (100, 10, 10), (100_000, 20_000, 100), (10, 4, 9), (9, 0, 3)])
def test_the_default_f_of_a_sample_is_scipys_quantile(sizes):
    assert byzantine_in_sample(*sizes) == hypergeom(*sizes).ppf(0.999)
