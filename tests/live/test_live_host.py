"""The measurement of the default host runs on the real transport, and its fit recovers a known profile."""

import asyncio

import pytest

pytest.importorskip("msgspec")

from benchmarks.live_host import exchanges_s, fit
from simdfl.live.scope import check_scenario
from simdfl.scenario import load


@pytest.mark.extended
def test_gradients_of_every_size_arrive():
    assert list(asyncio.run(asyncio.wait_for(exchanges_s((1000, 2_000_000), 2), 600))) == [1000, 2_000_000]


def test_a_live_run_accepts_the_ideal_hosts_of_a_stored_scenario():
    """They only set its default deadlines."""
    scenario = load("live_small", ["network.host=ideal"]).scenario
    check_scenario(scenario)
    assert scenario.network.host.name == "ideal"


def test_the_fit_recovers_a_rate_and_a_fixed_time():
    profile = fit({size: 0.5 + size / 1e6 for size in (0, 10**6, 10**8)})
    assert (profile.rate_bps, profile.exchange_s) == pytest.approx((8e6, 0.5))
