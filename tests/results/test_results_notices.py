"""A notice reaches the summary, the report, the folder, Python and the tables of a sweep."""

from __future__ import annotations

import json

import pytest

import simdfl
from simdfl.execution.sweep import run_one
from simdfl.notices import CODES, SimdflNotice, notify, restorer
from simdfl.results.report.write import render_run, render_sweep
from simdfl.results.run import Finished, Run
from simdfl.results.storage.collecting import collect
from simdfl.results.study import Study
from simdfl.results.sweeps.sweep_tables import collect_sweep, write_sweep
from simdfl.scenario import load
from simdfl.scenario.from_python import load_given, plan_given
from simdfl.scenario.inert_keys import inert_notices
from simdfl.scenario.load import SHIPPED
from simdfl.simulation import build

SMALL = {
    "protocol": {"name": "gossip_sgd", "steps": 2},
    "peers": 4,
    "topology": "ring",
    "learning": {"dataset": {"name": "synthetic", "params": {"n_train": 64, "n_test": 8}}, "model": "logistic"},
}


def test_a_run_shows_and_keeps_its_notices_and_those_that_baselines_add(tmp_path):
    baselines = {"inherits": {"protocol": "all_reduce"}, "own": {"chain.block_time_s": 6}}
    loaded = load_given(SMALL, {"beacon.group": "ideal", "baselines": baselines}, None, None)
    results = {name: build(one).run() for name, one in {"main": loaded.scenario, **loaded.baselines}.items()}
    tables = collect(loaded, results, 0.0)
    run = Run(tables, Finished(loaded, results))
    mine, added = run.notices
    assert "beacon.group" in mine
    assert ("own" in added, "chain.block_time_s" in added, "beacon.group" in added) == (True, True, False)
    assert "topology.name" in " ".join(run.baselines["inherits"].notices)
    assert all("chain.block_time_s" in text for text in (repr(run), render_run(tables, [])))
    stored = simdfl.load(run.save(tmp_path / "run"))
    assert stored.notices == run.notices
    assert [notice.key for notice in stored.notices] == ["beacon.group", "chain.block_time_s"]
    assert {notice.code for notice in stored.baselines["inherits"].notices} == {"inert_key"}


def test_a_sweep_says_that_what_it_varies_has_no_effect(tmp_path):
    sweep = {"name": "x", "grid": {"protocol.arithmetic.device_classes": [2, 4]}, "twins": ["a"]}
    plan = plan_given({**SMALL, "baselines": {"a": {"protocol": "all_reduce"}}}, sweep)
    tables = collect_sweep(plan, {run.key: run_one(run.scenario) for run in plan.runs})
    write_sweep(tmp_path, tables)
    study = Study(tables)
    [notice] = simdfl.load(tmp_path).notices
    assert "2 of 4" in notice
    assert [bool(cell) for cell in study.runs["notices"]] == [True, False, True, False]
    assert all(
        "protocol.arithmetic.device_classes has no" in text
        for text in (notice, repr(study), render_sweep(tables, []))
    )


def test_a_kept_run_has_the_codes_of_its_notices():
    scenario = load_given(SMALL, {"learning.nominal_parameters": 5000}, None, None).scenario
    kept = json.loads(json.dumps(run_one(scenario)))
    assert "cost_profile" in [notice.code for notice in map(restorer(kept[CODES]), kept["notices"])]


def test_code_below_a_run_can_notify_and_elsewhere_warns():
    world = build(load_given(SMALL, {}, None, None).scenario, lambda *news: notify("Said in each step."))
    assert world.run().summary["notices"] == ["Said in each step."]
    with pytest.warns(SimdflNotice):
        notify("Outside.")


@pytest.mark.parametrize("path", sorted(SHIPPED.glob("*.yaml")), ids=lambda path: path.stem)
def test_shipped_scenarios_have_hardly_any_notices(path):
    loaded = load(path)
    added = {notice for one in loaded.baselines.values() for notice in inert_notices(one, loaded.scenario)}
    assert len([*inert_notices(loaded.scenario), *added]) <= 1


@pytest.mark.extended
def test_a_sweeps_summary_leaves_out_keys_that_another_of_its_protocols_uses():
    base = {"protocol.steps": 2, "peers.count": 4, "topology": "ring", "learning.model": "logistic"}
    base |= {"network.jitter": 0, "network.jitter_tail": "pareto"}
    study = simdfl.vary(base, {"protocol.name": ["all_reduce", "gossip_sgd"]}, seeds=1)
    assert "topology.name" in " ".join(study.notices)
    assert "topology.name has" not in str(study)
    assert "network.jitter_tail" in str(study)
