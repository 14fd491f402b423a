"""The bandwidth budget, and the token buckets that enforce rates."""

from math import inf

import numpy as np

import contracts_model.runtime
from simdfl import units
from simdfl.network.flow.bucket import Buckets
from simdfl.network.flow.shares import BUSY, slowdown


def test_the_slowdown_factors_of_the_bandwidth_budget_have_no_rounding_error():
    """Deadlines are rounded from them, so a floating-point error could change a deadline."""
    assert BUSY == {"step": 1.5, "epoch": 2.25}
    assert slowdown() == 1
    assert slowdown(4, 4) == 2


def test_a_token_bucket_limits_each_key_separately_to_its_rate_and_burst():
    times_s, buckets = np.sort(np.random.default_rng(1).uniform(0, 100, 2000)), Buckets(empty_at_s=-inf)
    passed = [now_s for now_s in times_s if buckets.take("flooder", now_s, 0.5, burst_s=3.0)]
    assert 200 <= len(passed) <= (100 + 3) / 0.5
    assert max(np.searchsorted(passed, np.add(passed, 1.0)) - np.arange(len(passed))) <= (1 + 3) / 0.5
    assert buckets.take("other", 100.0, 3.0, burst_s=3.0)


def test_a_token_bucket_starts_empty_unless_it_is_told_otherwise():
    assert not Buckets().take("a", 1.0, 2.0, burst_s=5.0)
    assert Buckets(empty_at_s=-inf).take("a", 1.0, 2.0, burst_s=5.0)


def test_overdrawing_a_token_bucket_delays_the_next_charge():
    buckets = Buckets()
    assert [buckets.charge("a", 10.0, 2.0, burst_s=1.0) for _ in range(2)] == [11.0, 13.0]


def test_contracts_and_simulator_agree_on_the_size_of_a_signature():
    assert contracts_model.runtime.SIGNATURE_BYTES == units.SIGNATURE_BYTES
