"""A sweep's settings mean what the user wrote: values stay apart, and any name serves for a factor."""

from functools import partial

import networkx as nx
import numpy as np
import optax
import pytest

from simdfl.errors import UserError
from simdfl.execution.sweep import failure
from simdfl.results.sweeps.sweep_tables import collect_sweep
from simdfl.scenario.from_python import plan_given
from simdfl.scenario.sweeps.points import load_plan

SCHEDULE = "learning.optimiser.schedule"
GOSSIP = {"protocol": {"name": "gossip_sgd"}, "peers": {"count": 4}}
X, Y = np.eye(8), np.arange(8) % 2


def planned(base=GOSSIP, **keys):
    return plan_given(base, {"name": "x"} | keys)


def runs_of(plan):
    return collect_sweep(plan, dict.fromkeys(plan.jobs, failure("none", "not run"))).runs


def decay(factor, first=0.5):
    def rate(step):
        return first * factor**step

    return rate


def halving(step, every=10):
    return 0.5 ** (step // every)


@pytest.mark.parametrize(
    ("key", "values", "labels"),
    [
        (SCHEDULE, [decay(0.3), decay(1.0)], ["rate(factor=0.3)", "rate(factor=1)"]),
        (SCHEDULE, [decay(0.3), decay(0.3 + 1e-12)], ["rate #1", "rate #2"]),
        (SCHEDULE, [lambda step: 0.1, "cosine", lambda step: 0.2], ["lambda #1", "cosine", "lambda #2"]),
        (SCHEDULE, [partial(halving, every=n) for n in (2, 4)], ["halving(every=2)", "halving(every=4)"]),
        ("topology", [nx.cycle_graph(4), nx.path_graph(4)], ["Graph #1", "Graph #2"]),
        ("learning.dataset", [(X, Y), (2 * X, Y)], ["dataset #1", "dataset #2"]),
    ],
)
def test_objects_without_a_name_of_their_own_get_labels(key, values, labels):
    assert list(runs_of(planned(grid={key: values}))[key]) == labels
    conditions = runs_of(planned(one_at_a_time={key: values}))["condition"]
    assert list(conditions) == ["base", *(f"{key} {label}" for label in labels)]


def test_optimisers_are_told_apart_by_what_their_functions_hold():
    first, second = runs_of(planned(grid={"learning.optimiser": [optax.sgd(0.1), optax.sgd(0.25)]}))[
        "learning.optimiser"
    ]
    assert "0.1" in first
    assert "0.25" in second


def test_a_function_with_a_name_of_its_own_keeps_it():
    assert f"{__name__}:halving" in runs_of(planned(grid={SCHEDULE: [halving, "cosine"]}))[SCHEDULE][0]


def test_a_label_quotes_nothing_of_data():
    key = "learning.dataset.params.secret"
    plan = planned(GOSSIP | {"learning": {"dataset": halving}}, grid={key: [decay(7), decay(8)]})
    assert list(runs_of(plan)[key]) == ["rate #1", "rate #2"]


def test_a_number_and_its_text_stay_apart():
    key = "learning.model.params.mode"
    assert runs_of(planned(set={"learning.model": halving}, grid={key: [1, "1", None, "null"]}))[key].is_unique


def test_conditions_that_read_alike_stay_apart():
    assert runs_of(planned(one_at_a_time={"a b": {"c": {}}, "a": {"b c": {"peers.count": 6}}}))[
        "condition"
    ].is_unique


def test_functions_of_one_name_are_no_fixed_setting():
    fixed = runs_of(planned(grid={SCHEDULE: [decay(0.3), decay(1.0)]})).attrs["setup"]["fixed"]
    assert not any("decay" in value for value in fixed.values())
    assert fixed["peers.count"] == "4"


@pytest.mark.parametrize("name", ["latency", "topology", "dataset", "partition", "params", "grid", "file"])
def test_any_name_serves_for_a_factor_or_a_level(name):
    levels = {"slow": {"network.latency_ms": 300}, name: {"learning.model": halving}}
    for axis in ("one_at_a_time", "variants"):
        *_, slow, named = planned(**{axis: {name: levels}}).runs
        assert slow.scenario.network.latency_ms == 300
        assert named.scenario.learning.model.name.target is halving


def test_zip_is_written_like_grid(tmp_path):
    block = {"peers.count": [4, 6], "learning.batch_size": [30, 20]}
    assert planned(zip=block).digest == planned(zip=[block]).digest
    (tmp_path / "s.yaml").write_text(
        "name: x\nbase: quick\nzip:\n  peers.count: [4]\n  learning.batch_size: [-1]\n"
    )
    with pytest.raises(UserError, match=r"s\.yaml:5 "):
        load_plan(tmp_path / "s.yaml")
