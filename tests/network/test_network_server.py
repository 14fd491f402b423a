"""The server of ``parameter_server`` has its own access link."""

from __future__ import annotations

import pytest

from simdfl.errors import UserError
from simdfl.scenario import Scenario
from simdfl.simulation.assembly.link_conditions import infrastructure_line

SERVER = {"access_latency_ms": 7, "uplink_mbps": 100, "downlink_mbps": 300}


def line(protocol, **network):
    return infrastructure_line(
        Scenario.model_validate({"name": "x", "protocol": {"name": protocol}, "network": network})
    )


def test_the_server_has_the_access_link_that_the_scenario_describes():
    assert line("parameter_server", server=SERVER) == pytest.approx((0.007, 100e6, 300e6))
    assert line("parameter_server") == pytest.approx((0.002, 10e9, 10e9))


def test_server_settings_are_refused_for_a_protocol_without_a_server():
    with pytest.raises(UserError, match=r"network\.server: 'all_reduce' has no server"):
        line("all_reduce", server=SERVER)
