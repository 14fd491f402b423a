"""A target needs no twin, and what is measured over time is of the models as they were at that time."""

import numpy as np
import pytest

import simdfl
from simdfl.execution.sweep import run_one
from simdfl.results.storage.folder_reader import read_folder
from simdfl.results.study import Study
from simdfl.results.sweeps.sweep_tables import collect_sweep
from simdfl.results.text.headline import finding
from simdfl.scenario.from_python import plan_given

FEDAVG = {
    "protocol": {"name": "parameter_server", "steps": 12},
    "peers": {"count": 4},
    "learning": {"model": "logistic", "evaluate_every": 1},
}
GOSSIP = {
    "protocol": {"name": "async_gossip", "steps": 30},
    "peers": {"count": 8},
    "topology": "complete",
    "learning": {"model": "logistic", "nominal_parameters": 1000, "nominal_flops": 1e9, "evaluate_every": 2},
    "output": {"target_accuracy": 0.6},
}
STRAGGLER = {"faults": [{"name": "straggler", "peers": [7], "params": {"factor": 1000}}]}
FAST_S = 30 * 32 * 1e9 / 5e10
"""Thirty batches of 32 on a laptop."""


def study_of(base, **keys):
    plan = plan_given(base, {"name": "x"} | keys)
    return Study(collect_sweep(plan, {key: run_one(job) for key, job in plan.jobs.items()}))


@pytest.mark.extended
def test_a_stated_target_has_its_time_and_steps_without_a_twin(tmp_path):
    run = simdfl.simulate(FEDAVG, {"output.target_accuracy": 0.5})
    last_miss = run.steps[run.steps["accuracy"] < 0.5].index[-1]
    assert last_miss + 1 < run.figures["target_steps"] <= last_miss + 2
    assert run.steps["finished_s"][last_miss] < run.figures["target_s"] <= run.steps["finished_s"][last_miss + 1]
    run.save(tmp_path / "run")
    assert "Reaching 50 % accuracy" in finding(read_folder(tmp_path / "run"))

    for twin in (False, True):
        runs = study_of(FEDAVG, grid={"output.target_accuracy": [0.5, 0.999]}, unverified_twin=twin).runs
        assert list(runs["target_reached"]) == [1, 0]
        for column in ("target_s", "target_steps"):
            assert runs[column][0] == run.figures[column]
            assert np.isnan(runs[column][1])


def drawn_at(axes, time_s):
    return np.interp(time_s, *(np.array(values, float) for values in axes.figure.axes[0].lines[0].get_data()))


@pytest.mark.extended
def test_a_straggler_does_not_delay_the_curve_of_asynchronous_gossip():
    run = simdfl.simulate(GOSSIP, STRAGGLER)
    least = 100 * run.peers["accuracy"][:7].sum() / 8  # even if the straggler's model were always wrong
    assert least - 3 < drawn_at(run.plot("accuracy", over="time"), FAST_S) < least + 100 / 8
    assert run.figures["target_s"] < FAST_S
    study = study_of(GOSSIP, set=STRAGGLER)
    assert least - 3 < drawn_at(study.plot("accuracy", over="time"), FAST_S) < least + 100 / 8
    assert study.runs["target_s"][0] == run.figures["target_s"]


def test_nor_that_of_synchronous_gossip_that_goes_on_without_it():
    run = simdfl.simulate(GOSSIP, STRAGGLER | {"protocol.name": "gossip_sgd"})
    assert run.figures["target_s"] < run.steps["first_finished_s"].max() < run.steps["finished_s"].max() / 2


@pytest.mark.parametrize("crashed", [None, 0, 7])
def test_the_last_snapshot_is_the_final_result(crashed):
    faults = [] if crashed is None else [{"name": "crash", "peers": [crashed], "start_step": 3}]
    run = simdfl.simulate(GOSSIP, {"faults": faults, "peers.table": {"peer": [7], "speed": [0.001]}})
    taken = run.steps.dropna(subset="snapshot_s")
    assert list(taken["step"]) == list(run.steps.dropna(subset="accuracy")["step"])
    assert taken["snapshot_s"].is_monotonic_increasing
    assert taken["snapshot_accuracy"].iloc[-1] == pytest.approx(run.figures["accuracy"])
    assert (taken["snapshot_s"] <= FAST_S + 0.1).sum() >= 12  # a crashed peer holds no snapshot back


@pytest.mark.parametrize(("changes", "has_drifted"), [({}, False), (STRAGGLER, True)])
def test_only_runs_whose_peers_drift_apart_have_snapshots(changes, has_drifted):
    [run] = plan_given(GOSSIP, {"name": "x", "set": changes}).runs
    result = run_one(run.scenario)
    assert any(row["snapshot_s"] for row in result["steps"]) == has_drifted
