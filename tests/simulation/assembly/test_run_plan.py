"""A run loads its data once, and its plan holds all that data, links and devices add to the scenario."""

import dataclasses
from importlib import import_module

import networkx as nx
import numpy as np
import pandas as pd
import pytest

from simdfl.scenario.from_python import load_given
from simdfl.simulation import build
from simdfl.simulation.setups.baseline import AllReduce

SITES = ["oslo", "bern", "lima", "pune"]


@pytest.fixture
def job():
    """A job whose users stand in another order than its graph's nodes, and whose updates exceed float16."""
    rng = np.random.default_rng(0)
    table = pd.DataFrame(
        {"site": np.repeat(sorted(SITES), 30), "x": rng.normal(size=120), "y": rng.integers(2, size=120)}
    )
    learning = {
        "dataset": {"name": table, "params": {"label": "y"}},
        "partition": {"name": "column", "params": {"column": "site"}},
        "model": "logistic",
        "compression": {"name": "float16", "error_feedback": 0},
        "local_steps": {"count": 1, "optimiser": {"name": "sgd", "learning_rate": 1e6}},
        "nominal_parameters": 10**6,
        "nominal_flops": 1e13,
    }
    graph = nx.complete_graph(len(SITES))
    nx.set_node_attributes(graph, dict(enumerate(SITES)), "label")
    settings = {"learning": learning, "topology": graph, "beacon.group": "ideal"}
    return load_given(settings, {"protocol.steps": 2}, None, ()).scenario


def test_the_data_are_loaded_once_and_the_engine_is_made_once(job, monkeypatch):
    calls = []

    def note_calls(module, name):
        module = import_module(module)
        function = getattr(module, name)

        def noted(*arguments, **keywords):
            calls.append(name)
            return function(*arguments, **keywords)

        monkeypatch.setattr(module, name, noted)

    note_calls("simdfl.simulation.assembly.training", "load_task")
    note_calls("simdfl.scenario.learner", "GradientEngine")
    build(job)
    assert calls == ["load_task", "GradientEngine"]


def test_peers_and_manifest_follow_the_plan(job):
    stated = job.model_dump()
    world = build(job)
    plan, declared, dataset = world.plan, world.manifest["configuration"], world.training.engine.dataset
    assert world.scenario is plan.scenario
    assert plan.given is job
    assert job.model_dump() == stated

    scale = plan.learning.compression.params["scale"]
    assert world.training.packing.compression.scale == scale < 1
    assert declared["learning"]["compression"]["params"]["scale"] == scale

    users = [{dataset.user_names[user] for user in dataset.users[held]} for held in world.training.partition]
    assert users == [{site} for site in SITES]
    assert declared["learning"]["partition"]["params"]["order"] == plan.learning.partition.params["order"]

    assert job.contracts.commit_s is job.contracts.work_s is None
    for key in ("commit_s", "work_s", "least_grace_s"):
        assert getattr(world.job.terms, key) == getattr(plan.contracts, key) == declared["contracts"][key]
    with pytest.raises(dataclasses.FrozenInstanceError):
        plan.contracts = job.contracts


class Patient(AllReduce):
    """A user's setup, which asks for a longer wait, and looks at the deadline that it is given."""

    def needs(self, world):
        return {key: need._replace(ample_s=5000) for key, need in super().needs(world).items()}

    def add_peers(self, world, rng, seats, store):
        world.chosen["reveal_s at add_peers"] = lambda seconds=world.scenario.contracts.reveal_s: seconds
        super().add_peers(world, rng, seats, store)


def test_a_users_setup_gets_the_deadline_that_it_needs():
    scenario = load_given({"protocol.name": Patient, "protocol.steps": 1}, {}, None, ()).scenario
    assert build(scenario).run().settings["reveal_s at add_peers"] == 5000
