"""A change that a value of the scenario works against is noted; one that does what it says is not."""

from __future__ import annotations

from operator import attrgetter
from typing import Any

import numpy as np
import pytest

import simdfl
from simdfl.network.conditions import JITTER_ONE
from simdfl.network.links import Links
from simdfl.rng import Rng
from simdfl.scenario.from_python import given_tree, load_given, plan_given
from simdfl.scenario.load import SHIPPED, finish
from simdfl.scenario.sweeps.points import load_plan
from simdfl.scenario.undercuts import undercuts
from simdfl.simulation import build
from simdfl.simulation.setups.verified.chains import chain_profile

DEMO = "byzantine_30pct"
SCHEDULE = "learning.optimiser.schedule"
KRUM = {
    "protocol": {
        "name": "parameter_server",
        "rule": {"name": "nnm", "then": {"name": "krum", "params": {"f": 2}}},
    },
    "adversaries": [{"name": "sign_flip", "count": 2}],
}


def keys_in_the_way(scenario: Any, changes: dict[str, Any]) -> list[str]:
    tree = given_tree(scenario, changes, None)
    return [one.key for one in undercuts(tree, finish(tree, "scenario", ()).scenario)]


@pytest.mark.parametrize(
    ("scenario", "changes", "key"),
    [
        ("open_training", {"peers.count": 24}, "contracts.assumed_byzantine"),
        (DEMO, {"adversaries.count": 7}, "contracts.assumed_byzantine"),
        (DEMO, {"topology": "ring"}, "network.routing"),
        (DEMO, {"learning.optimiser": "adam"}, "learning.optimiser.learning_rate"),
        (DEMO, {"network.jitter": 10}, "network.jitter"),
        (DEMO, {"protocol.participation": 0.5}, "protocol.participation"),
        ("fedavg", {"learning.optimiser.learning_rate": 0.01}, "learning.local_steps.optimiser"),
        ("assurance", {"learning.nominal_parameters": 10**9}, "learning.nominal_flops"),
        (
            KRUM | {"protocol.rule.then.params": {}, "contracts.assumed_byzantine": 2},
            {"adversaries.count": 3},
            "contracts.assumed_byzantine",
        ),
        (KRUM, {"adversaries.count": 3}, "protocol.rule.then.params.f"),
        (
            {SCHEDULE: {"name": "cosine", "params": {"steps": 80}}},
            {"protocol.steps": 300},
            f"{SCHEDULE}.params.steps",
        ),
        (
            {SCHEDULE: {"name": "milestones", "params": {"at": [5, 80]}}},
            {"protocol.steps": 30},
            f"{SCHEDULE}.params.at",
        ),
    ],
)
def test_an_undercut_change_names_the_key_in_its_way(scenario: Any, changes: dict[str, Any], key: str) -> None:
    assert keys_in_the_way(scenario, changes) == [key]


@pytest.mark.parametrize(
    ("scenario", "changes"),
    [
        (DEMO, {"chain.profile": "optimism"}),  # whose blocks take 2 s too
        (DEMO, {"chain.profile": "ethereum_l1", "chain.block_time_s": 2}),
        (DEMO, {"chain.block_time_s": 12}),
        (DEMO, {"peers.count": 21}),
        (DEMO, {"peers.count": 50, "contracts.assumed_byzantine": 6}),
        (DEMO, {"protocol.steps": 21}),
        (DEMO, {"protocol.name": "all_reduce", "peers.count": 50}),
        (DEMO, {"topology": "ring", "network.routing": "direct"}),
        (DEMO, {"network.jitter": 0}),
        ("cross_silo", {"learning.model": "logistic"}),  # as it was
        ("fedavg", {"learning.optimiser": {"name": "fedadam", "learning_rate": 0.01}}),
        ("gossip_learning", {"topology": "ring"}),
    ],
)
def test_a_change_that_does_what_it_says_gets_no_note(scenario: Any, changes: dict[str, Any]) -> None:
    assert keys_in_the_way(scenario, changes) == []


@pytest.mark.extended
def test_shipped_scenarios_get_no_note() -> None:
    noted = {file.stem: keys_in_the_way(file.stem, {"seed": 2}) for file in SHIPPED.glob("*.yaml")}
    assert len(noted) > 30
    assert not any(noted.values()), noted


@pytest.mark.slow
@pytest.mark.parametrize("name", sorted(file.stem for file in (SHIPPED / "sweeps").glob("*.yaml")))
def test_shipped_sweeps_get_no_note(name: str) -> None:
    assert load_plan(name).notes == ()


@pytest.mark.parametrize(
    ("scenario", "changes", "cure"),
    [
        (DEMO, {"adversaries.count": 7}, "raise that to 7"),
        (DEMO, {"protocol.rule": "krum"}, "protocol.name: parameter_server"),
    ],
)
def test_a_note_ends_with_its_cure(scenario: str, changes: dict[str, Any], cure: str) -> None:
    tree = given_tree(scenario, changes, None)
    [undercut] = undercuts(tree, finish(tree, "scenario", ()).scenario)
    assert undercut.sentence.endswith(f"{cure}.")


def test_a_sweep_notes_each_pinned_key_once() -> None:
    plan = plan_given("assurance", {"name": "x", "grid": {"learning.nominal_parameters": [10**8, 10**9]}})
    [note] = plan.notes
    assert "learning.nominal_flops" in note


@pytest.mark.parametrize(
    ("scenario", "changes", "key", "value"),
    [
        (DEMO, {"chain.profile": "ethereum_l1"}, "chain.block_time_s", None),
        (DEMO, {"chain.profile": "ethereum_l1", "chain.block_time_s": 3}, "chain.block_time_s", 3),
        (DEMO, {"chain.block_time_s": 3, "chain.profile": "ethereum_l1"}, "chain.block_time_s", 3),
        ("home_dsl", {"network.bandwidth": "gervais2016"}, "network.uplink_mbps", None),
        ("home_dsl", {"network.bandwidth": "gervais2016"}, "network.downlink_mbps", None),
        ({"network.latency_ms": 5}, {"network.latency": "bitcoin2019"}, "network.latency_ms", None),
        ({"network.jitter_ms": 5}, {"network.jitter": 0.5}, "network.jitter_ms", None),
        ({"chain.block_time_s": 3, "chain.profile": "ethereum_l1"}, {}, "chain.block_time_s", 3),
        (
            {SCHEDULE: {"name": "cosine", "params": {"steps": 100}}},
            {"protocol.steps": 9},
            f"{SCHEDULE}.params",
            {},
        ),
    ],
)
def test_a_change_wins_over_the_values_that_would_override_it(scenario, changes, key, value) -> None:
    assert attrgetter(key)(load_given(scenario, changes, None, ()).scenario) == value


def test_a_sweep_and_a_baseline_get_the_block_time_of_their_profile() -> None:
    grid = {"chain.profile": ["app_chain", "ethereum_l1"]}

    def blocks_s(**more: Any) -> list[float]:
        plan = plan_given(DEMO, {"name": "x", "grid": grid, **more})
        return [chain_profile(run.scenario).block_time_s for run in plan.runs]

    assert blocks_s() == [2, 12]
    assert blocks_s(set={"chain.block_time_s": 5}) == [5, 5]
    given = {"chain.block_time_s": 3, "baselines": {"slow": {"chain.profile": "ethereum_l1"}}}
    assert chain_profile(load_given(given, {}, None, None).baselines["slow"]).block_time_s == 12


@pytest.mark.extended
def test_python_prints_the_note_once_and_keeps_it_with_the_run(capsys: Any) -> None:
    small = {"peers": 4, "protocol": {"name": "all_reduce", "steps": 1}, "learning.nominal_parameters": 10**6}
    for _ in range(2):
        run = simdfl.simulate(small, {"learning.model": "logistic"})
    assert capsys.readouterr().err.count("note: The scenario states learning.nominal_parameters") == 1
    assert [one.key for one in run.notices if one.code == "pinned_value"] == ["learning.nominal_parameters"]


@pytest.mark.extended
def test_jitter_in_milliseconds_is_exceeded_by_one_message_in_ten() -> None:
    conditions = build(load_given("quick", {"network.jitter_ms": 10}, None, ()).scenario).network.conditions
    links = Links(conditions, Rng(1))
    draws = np.array(links.jitter) / JITTER_ONE
    for source, target in [(0, 1), (2, 5), (3, 4)]:
        delays_ms = links.between(source, target)[1] * draws / 1e6
        assert np.mean(delays_ms > 10) == pytest.approx(0.1, abs=0.02)
