"""A setting without effect neither stops a run nor gets the credit for a result, and the run says what acts."""

import pytest

import simdfl
from simdfl.errors import UserError
from simdfl.scenario import load
from simdfl.simulation import build

SMALL = {"peers.count": 6, "protocol.steps": 2, "learning.model": "logistic", "beacon.group": "ideal"}


@pytest.mark.parametrize(
    ("setting", "idle_in", "used_in"),
    [
        ("contracts.assumed_byzantine=6", "gossip_sgd", "protocol.name=verified"),
        ("topology={name: random_regular, params: {degree: 9}}", "parameter_server", "protocol.name=gossip_sgd"),
        ("topology={name: erdos_renyi, params: {p: 0.0001}}", "all_reduce", "network.routing=overlay"),
    ],
)
def test_an_impossible_setting_stops_only_a_run_that_uses_it(setting, idle_in, used_in):
    changes = [
        *(f"{key}={value}" for key, value in SMALL.items()),
        f"protocol.name={idle_in}",
        setting,
        "baselines={}",
    ]
    world = build(load("quick", changes).scenario)
    assert any(setting.partition("=")[0].split(".")[0] in notice.key for notice in world.notices)
    with pytest.raises(UserError):
        build(load("quick", [*changes, used_in]).scenario)


@pytest.mark.extended
def test_a_baseline_gets_no_credit_for_an_aggregator_that_never_ran():
    baselines = {
        "ignored": {"protocol.rule": "median"},
        "server": {"protocol.rule": "median", "protocol.name": "parameter_server"},
    }
    run = simdfl.simulate({**SMALL, "baselines": baselines}, twin=False)
    opening = " ".join(repr(run).split())
    assert "(ignored, where protocol.rule.name had no effect)" in opening
    assert "(server)" in opening
    [notice] = [notice for notice in run.notices if notice.code == "inert_key"]
    assert "parameter_server" in notice
