"""A stated method or condition is refused if no run uses it, and is a fact in a run beside one that does."""

import networkx as nx
import numpy as np
import pytest

import simdfl
from simdfl.errors import UserError
from simdfl.scenario import load, show
from simdfl.scenario.from_python import given_tree, plan_given
from simdfl.scenario.load import SHIPPED, finish
from simdfl.scenario.undercuts import inherited_keys
from simdfl.simulation.idle_settings import refuse_idle
from tests.support.nodes import PlainFedAvg
from tests.support.tiers import TESTS

SMALL = {"peers.count": 4, "protocol.steps": 3, "learning.model": "logistic"}
LATE = [{"name": "sign_flip", "count": 1, "start_step": 3}]
ONE_WAY = nx.cycle_graph(4, nx.DiGraph)
LAZY = (np.eye(4) * 2 + np.roll(np.eye(4), 1, 0) + np.roll(np.eye(4), -1, 0)) / 4
MATRIX = {"name": "mixing_matrix", "params": {"matrix": LAZY.tolist()}}
SLOW_RING = nx.Graph([(a, b, {"latency_ms": 90}) for a, b in nx.cycle_graph(4).edges])
GOSSIP = {"protocol.name": "gossip_sgd"}
SERVER = {"protocol.name": "parameter_server"}
ALL_REDUCE = {"protocol.name": "all_reduce"}

CASES = [
    # what is stated, the beginning of its refusal, and a change under which it acts
    ({"adversaries": LATE}, "adversaries.0.start_step", {"protocol.steps": 4}),
    (
        {"faults": [{"name": "slow_link", "count": 1, "start_step": 9}]},
        "faults.0.start_step",
        {"protocol.steps": 10},
    ),
    ({"membership": [{"leave_step": 3}]}, "membership.0.leave_step", {"protocol.steps": 4}),
    (
        ALL_REDUCE | {"turns": [{"peer": 1, "step": 1, "becomes": "withhold_reveal"}]},
        "turns.0",
        {"protocol.name": "btard", "protocol.validators": 1, "peers.count": 7},
    ),
    (ALL_REDUCE | {"topology": "ring"}, "topology.name", {"network.routing": "overlay"}),
    ({"protocol.name": PlainFedAvg, "learning.initial_spread": 1}, "learning.initial_spread", GOSSIP),
    (ALL_REDUCE | {"protocol.clip_radius": 2}, "protocol.clip_radius", {"protocol.name": "verified"}),
    ({"learning.worker_momentum": 0.9}, "learning.worker_momentum", SERVER),
    (
        {"network.latency": np.full((4, 4), 9.0), "network.latency_ms": 5},
        "network.latency",
        {"network.latency_ms": None},
    ),
    (SERVER | {"network.schedule": [{"at_s": 0, "split": [[0], [1]]}]}, "network.schedule.0.split", GOSSIP),
    (ALL_REDUCE | {"topology": nx.cycle_graph(4)}, "topology", {"network.routing": "overlay"}),
    (SERVER | {"topology": SLOW_RING}, "topology", ALL_REDUCE),
    (GOSSIP | {"topology": SLOW_RING, "network.latency_ms": 5}, "topology", {"network.latency_ms": None}),
    ({"topology": ONE_WAY}, "topology", GOSSIP),
    ({"topology": MATRIX}, "topology", GOSSIP),
    (GOSSIP | {"topology": MATRIX, "protocol.rule": "median"}, "topology", {"protocol.rule": "mean"}),
    ({"protocol.checks": 4}, "protocol.checks", {"peers.count": 5}),
    ({"protocol.rollback_steps": 12}, "protocol.rollback_steps", {"protocol.checks": 0}),
]


def check(scenario, changes=None):
    tree = given_tree(scenario, changes or {}, None)
    loaded = finish(tree, "scenario")
    refuse_idle([loaded.scenario, *loaded.baselines.values()], inherited_keys(tree))


@pytest.mark.parametrize(("stated", "key", "cure"), CASES)
def test_a_setting_that_cannot_act_is_refused_unless_another_run_uses_it(stated, key, cure):
    with pytest.raises(UserError, match=f"^{key}.*; [a-z]"):
        check(SMALL | stated)
    check(SMALL | stated, cure)
    check(SMALL | stated | {"baselines": {"other": cure}})


def test_a_baseline_without_attackers_does_not_excuse_an_attack_after_the_end():
    for calm in ({"adversaries": []}, {"adversaries": [{"name": "zero", "count": 0}]}):
        with pytest.raises(UserError, match="start_step is 3"):
            check(SMALL | {"adversaries": LATE, "baselines": {"calm": calm}})


def test_an_attack_may_wait_for_a_repeated_step():
    check(SMALL | {"peers.count": 7, "adversaries": [{"name": "zero", "count": 1}, *LATE]})


def test_a_key_that_tunes_a_missing_part_is_only_a_fact():
    run = simdfl.simulate(SMALL | ALL_REDUCE | {"chain.block_time_s": 12})
    assert [(notice.code, notice.is_warning) for notice in run.notices] == [("inert_key", False)]


def test_a_topology_that_misleads_nobody_is_accepted():
    check(SMALL | ALL_REDUCE | {"topology": "complete"})
    check(SMALL | SERVER | {"topology": "ring"})


def test_a_changed_protocol_inherits_the_keys_of_the_file_but_no_changed_one():
    stated = SMALL | GOSSIP | {"topology": "ring"}
    check(stated, ALL_REDUCE)
    with pytest.raises(UserError, match=r"^topology\.name"):
        check(stated, ALL_REDUCE | {"topology": "star"})


def test_a_sweep_over_protocols_takes_a_key_that_only_some_use():
    def sweep(*protocols):
        grid = {"protocol.name": list(protocols)}
        plan = plan_given(
            SMALL | {"peers.count": 7}, {"name": "x", "set": {"learning.worker_momentum": 0.9}, "grid": grid}
        )
        refuse_idle(plan.settings, plan.inherited)

    sweep("verified", "all_reduce")
    with pytest.raises(UserError, match=r"^learning\.worker_momentum"):
        sweep("verified", "btard")


def test_a_scenario_that_simdfl_has_written_out_runs_again(tmp_path):
    file = tmp_path / "scenario.yaml"
    file.write_text(
        show(load("byzantine_30pct", ["protocol.steps=5", "topology=ring"], protocol="gossip_sgd").scenario)
    )
    check(file, {"baselines": {}})


def test_the_refusal_comes_before_the_run_with_file_and_line(tmp_path):
    file = tmp_path / "late.yaml"
    file.write_text("name: late\nprotocol: {steps: 3}\nadversaries:\n- {name: zero, count: 1, start_step: 3}\n")
    with pytest.raises(UserError, match=r"late\.yaml:4 adversaries\.0\.start_step is 3.*raise protocol\.steps"):
        simdfl.simulate(file)
    with pytest.raises(UserError, match=r"start_step is 3"):
        simdfl.vary(file, {"peers.count": [4, 5]})


@pytest.mark.extended
@pytest.mark.parametrize("name", sorted(file.stem for file in SHIPPED.glob("*.yaml")))
def test_a_shipped_scenario_is_accepted_with_and_without_its_baselines(name):
    check(name)
    check(name, {"baselines": {}})


def test_a_stored_scenario_with_a_gossip_baseline_runs_without_it():
    file = TESTS / "releases/42a25db/attacked/scenario.yaml"
    tree = given_tree(file, {}, None)
    loaded = finish(tree, file)
    refuse_idle([loaded.scenario], inherited_keys(tree))
    orders = {one.protocol.gossip.order for one in loaded.baselines.values() if one.protocol.name == "gossip_sgd"}
    assert orders == {"combine_and_adapt"}
