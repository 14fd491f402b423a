"""The unverified twin keeps training and conditions, drops attackers, and is the same wherever it can be."""

from __future__ import annotations

import pytest

from simdfl.scenario import Scenario, load, scenario_digest
from simdfl.scenario.twin import is_own_twin, twin_among, twin_digest, unverified_twin, wants_twin


def scenario(**sections):
    return Scenario(name="x", **sections)


@pytest.mark.parametrize(
    "sections",
    [
        {"adversaries": [{"name": "sign_flip", "count": 2}]},
        {"turns": [{"peer": 1, "step": 1, "becomes": "sign_flip"}, {"peer": 2, "step": 1, "becomes": "leave"}]},
        {"protocol": {"validators": 3, "canary_permille": 100, "anchoring": {"policy": "epoch"}}},
        {"protocol": {"name": "parameter_server", "rule": {"name": "krum"}}, "network": {"server": {}}},
        {"chain": {"source": {"name": "slots"}, "demand": {"load": 2}}, "beacon": {"group": "ideal"}},
        {"contracts": {"contribution": {"percent": 10}, "commit_s": 500}},
        {"topology": {"name": "watts_strogatz", "params": {"degree": 4}}},
        {"learning": {"worker_momentum": 0.9}},  # which the verified protocol ignores
        {"output": {"perfetto": True}},
    ],
    ids=str,
)
def test_what_plain_all_reduce_does_not_feel_leaves_the_twin_as_it_is(sections):
    assert twin_digest(scenario(**sections)) == scenario_digest(scenario(protocol={"name": "all_reduce"}))


@pytest.mark.parametrize(
    "sections",
    [
        {"seed": 2},
        {"network": {"loss": 0.1}},
        {"faults": [{"name": "straggler", "count": 2}]},
        {"turns": [{"peer": 1, "step": 1, "becomes": "crash"}]},
        {"learning": {"local_steps": {"count": 4, "stretches": 2}}},
        {"contracts": {"reveal_s": 500}},
    ],
    ids=str,
)
def test_training_and_conditions_stay(sections):
    twin = unverified_twin(scenario(**sections))
    assert scenario_digest(twin) != twin_digest(scenario())
    assert is_own_twin(twin)
    assert unverified_twin(twin) == twin == Scenario.model_validate(twin.model_dump())


def test_only_a_baseline_without_attack_and_with_the_same_training_is_the_twin():
    loaded = load("byzantine_30pct")
    assert twin_among(loaded.scenario, loaded.baselines) == "unverified"
    other = load("byzantine_30pct", ["baselines.unverified.learning.batch_size=8"])
    assert twin_among(other.scenario, other.baselines) is None


@pytest.mark.parametrize(
    ("sections", "unasked"),
    [
        ({}, True),
        ({"protocol": {"name": "btard"}}, True),
        ({"protocol": {"name": "gossip_sgd"}}, False),
        ({"peers": {"count": 1000}}, False),
        ({"learning": {"model": {"name": "resnet18"}}}, False),
    ],
)
def test_unasked_it_runs_for_small_jobs_that_verify(sections, unasked):
    assert [wants_twin(scenario(**sections), choice) for choice in (None, True, False)] == [unasked, True, False]


def test_all_reduce_does_not_inherit_the_parameters_of_another_protocol():
    scenario = Scenario(name="x", protocol={"name": "secure_aggregation", "params": {"bucket_size": 4}})
    assert unverified_twin(scenario).protocol.params == {}


@pytest.mark.parametrize(
    ("protocol", "compression", "period"),
    [
        ({"steps": 9}, "top_k", 8),
        ({"steps": 8}, "top_k", 0),
        ({"replay_steps": 4}, "int8", 0),
        ({"name": "parameter_server", "replay_steps": 4}, "top_k", 0),
    ],
)
def test_the_twin_restarts_its_state_only_where_the_scenario_does_within_its_steps(protocol, compression, period):
    twin = unverified_twin(scenario(protocol=protocol, learning={"compression": {"name": compression}}))
    assert twin.protocol.replay_steps == period
