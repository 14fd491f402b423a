"""Factors that vary alone, named variants, shared twins, marked points, and what a report says of them.

Runs are made up here, so that no process starts.
"""

from __future__ import annotations

import math
from dataclasses import replace

import pytest

import simdfl
from benchmarks.figures.breaks import break_rows
from simdfl.errors import UserError
from simdfl.execution import jobs, sweep
from simdfl.execution.result_cache import ResultCache
from simdfl.results.metrics.columns import FIGURES
from simdfl.results.report.sweep_pictures import sweep_pictures
from simdfl.results.study import Study
from simdfl.results.sweeps.conditions import condition_cells, how_broken, loses_honest
from simdfl.results.sweeps.sweep_tables import collect_sweep
from simdfl.results.text.sweep_findings import answers
from simdfl.results.text.sweep_sheets import report_sheets
from simdfl.scenario.from_python import plan_given
from simdfl.scenario.sweeps.points import load_plan
from tests.execution.sweeping import BASE, run_sweep

STUDY = {
    "one_at_a_time": {"network.loss": [0.1, 0.2, 0.3], "link": {"slow": {"network": {"uplink_mbps": 5}}}},
    "variants": {
        "training": {"checked": {}, "plain": {"protocol.name": "all_reduce"}},
        "attack": {"none": {}, "one": {"adversaries": [{"name": "sign_flip", "count": 1}]}},
    },
    "set": {"output.target_loss": 2.0},
    "seeds": 3,
}


def plan_of(**keys):
    return plan_given("quick", {"name": "made_up"} | keys)


def made_up(scenario):
    """Verified is two times slower, six on a slow link, and suffers from loss; all-reduce from attacks."""
    is_checked, loss = scenario.protocol.name == "verified", scenario.network.loss
    step_s = (6.0 if scenario.network.uplink_mbps else 2.0) if is_checked else 1.0
    is_ruined = loss == 0.1 and scenario.seed == 1 if is_checked else scenario.byzantine_count
    steps = [
        {"step": step, "finished_s": step_s * (step + 1), "loss": 3.0 if is_ruined else 3.0 - step}
        for step in range(3)
    ]
    figures = dict.fromkeys(FIGURES, 0) | {"step_s": step_s, "accuracy": 0.5, "fees_wei": "0", "trace_digest": ""}
    figures |= {"attack_steps": None, "fault_steps": None}
    figures["honest_unseated"] = int(is_checked and loss >= 0.2)
    ending = ("aborted", "too few peers") if is_checked and loss == 0.3 else ("completed", "")
    done = {"outcome": ending[0], "reason": ending[1], "figures": figures, "steps": steps}
    return sweep.failure(scenario.protocol.name, "") | done


def tables_of(plan):
    return collect_sweep(plan, {key: made_up(scenario) for key, scenario in plan.jobs.items()})


@pytest.fixture(scope="module")
def study():
    return tables_of(plan_of(**STUDY))


def test_each_condition_changes_one_thing_and_meets_every_variant():
    plan = plan_of(**STUDY | {"seeds": 1})
    found = {
        tuple(run.varied.values()): (run.scenario.network.loss, run.scenario.network.uplink_mbps)
        for run in plan.runs
        if (run.scenario.protocol.name, run.scenario.byzantine_count) == ("all_reduce", 1)
    }
    assert len(plan.runs) == 5 * 2 * 2
    assert found == {
        ("base", "base", "plain", "one"): (0.0, None),
        **{(f"network.loss {loss}", "network.loss", "plain", "one"): (loss, None) for loss in (0.1, 0.2, 0.3)},
        ("link slow", "link", "plain", "one"): (0.0, 5.0),
    }
    assert not plan.twins.extra  # the sweep has them among its runs


@pytest.mark.parametrize(
    ("text", "where"),
    [
        ("one_at_a_time:\n  network.loss: 0.1", r":4 one_at_a_time.network.loss: allowed is a list"),
        ("one_at_a_time:\n  loss:\n    high: 0.1", r":5 one_at_a_time.loss.high: allowed is a name"),
        ("one_at_a_time:\n  loss:\n    high: {network.los: 0.1}", r":5 .*network.los: unknown key"),
        ("one_at_a_time:\n  base:\n    high: {network.loss: 0.1}", r":4 .*another"),
        ("one_at_a_time: {network.loss: [0.1]}\ngrid: {network.loss: [0.2]}", r":4 .*twice"),
        ("variants: {a: {x: {network: {loss: 0.1}}}}\ngrid: {network.loss: [0.2]}", r":4 .*twice"),
        ("variants:\n  a:\n    x: {seed: 2}", r":5 .*seeds"),
        ("variants:\n  a: {}", r":4 variants.a"),
        ("set: {output: {trace: full}}", r":3 .*folder"),
        ("grid:\n  peers.count: [4, 5]\n  protocol.validators: [1, 3]", r":5 .*3 validators"),
    ],
)
def test_a_mistake_names_its_line(text, where, tmp_path):
    (tmp_path / "s.yaml").write_text(f"name: s\n{BASE}{text}\n")
    with pytest.raises(UserError, match=where):
        load_plan(tmp_path / "s.yaml")


def test_a_combination_that_cannot_run_is_marked_and_the_others_run():
    plan = plan_of(grid={"peers.count": [4, 8], "protocol.validators": [1, 3]}, seeds=[5, 6])
    runs = tables_of(plan).runs
    assert list(runs["point"]) == [0, 0, 1, 1, 2, 2, 3, 3]
    marked = runs[runs["outcome"] == "failed"]
    assert marked[["peers.count", "protocol.validators", "seed"]].to_numpy().tolist() == [[4, 3, 5], [4, 3, 6]]
    assert marked["reason"].str.contains("3 validators").all()
    assert marked["accuracy"].isna().all()


def test_points_share_their_twin_which_has_no_row_and_no_part_in_the_digest():
    plan = plan_of(grid={"chain.block_time_s": [1, 2, 4], "network.loss": [0.0, 0.2]}, seeds=2)
    without = plan.choosing_twin(False)
    assert (len(plan.twins.extra), len(without.twins.extra), plan.digest) == (4, 0, without.digest)
    for run in plan.runs:
        twin = plan.twins.extra[plan.twins.of[run.key]]
        assert (twin.seed, twin.network.loss) == (run.seed, run.scenario.network.loss)
    assert list(tables_of(plan).runs["time_to_target_ratio"]) == [2.0] * 12
    assert tables_of(without).runs["step_ratio"].isna().all()


def test_a_folder_gets_only_its_missing_twins_and_is_read_once(tmp_path, monkeypatch):
    made, reads, entries = [], [], ResultCache.entries
    monkeypatch.setattr(jobs, "is_owned_here", lambda: True)
    monkeypatch.setattr(jobs, "loaded_sources", dict)
    monkeypatch.setattr(
        sweep, "run_one", lambda scenario: made.append(scenario.protocol.name) or made_up(scenario)
    )
    monkeypatch.setattr(ResultCache, "entries", lambda *given: reads.append(1) or entries(*given))
    (tmp_path / "s.yaml").write_text(f"name: s\n{BASE}grid: {{chain.block_time_s: [1, 2]}}\n")
    for options, expected in ((["--no-twin"], ["verified"] * 2), ([], ["all_reduce"]), ([], [])):
        del made[:], reads[:]
        assert run_sweep("s.yaml", *options, cwd=tmp_path).returncode == 0
        assert made == expected
        assert len(reads) <= 1
    assert list(simdfl.load(tmp_path / "sweeps" / "s").runs["step_ratio"]) == [2.0, 2.0]


def test_a_point_has_no_mean_time_if_one_seed_misses_the_target(study):
    points = Study(study).points.set_index(["condition", "variants.training", "variants.attack"])
    partly = points.loc["network.loss 0.1", "checked", "none"]
    assert math.isnan(partly["time_to_target_ratio"])
    assert partly["target_reached"] == pytest.approx(2 / 3)
    [row] = [row for row in report_sheets(study)[0].rows if row[:3] == ("network.loss 0.1", "checked", "none")]
    assert "unreached" in row


@pytest.mark.extended
def test_cells_tell_cost_and_how_training_breaks(study):
    cells = condition_cells(study)
    cells = cells.assign(how=how_broken(cells), loses=loses_honest(cells))
    checked = cells[(cells["subject"] == "checked") & (cells["level"] == "one")]
    assert list(checked["time_to_target_ratio"].fillna(0)) == [2, 0, 2, 0, 6]
    assert list(checked["how"]) == ["", "", "", "aborted", ""]
    assert list(checked["loses"]) == [False, False, True, True, False]
    assert list(checked["reason"]) == ["", "", "", "too few peers", ""]
    [picture] = [one for one in sweep_pictures(study) if one.name == "conditions"]
    texts = [text.get_text() for text in picture.figure.axes[0].texts]
    counts = {"6.00": 2, "2.00 †": 2, "aborted †": 2, "1/3 miss": 2, "unreached": 5, "1.00": 5, "2 s": 5}
    assert {text: texts.count(text) for text in counts} == counts


def test_findings_name_the_dearest_condition_and_those_that_break(study):
    _, completion, *_, overhead = answers(study)
    assert "6 times the twin's (slow) against 2 times (base)" in overhead.remarks[0]
    assert [row[:3] for row in completion.sheet.rows] == [
        ("checked", "aborted", "6 of 30"),
        ("checked", "missed the target", "2 of 30"),
        ("plain", "missed the target", "15 of 30"),
        ("checked", "removed honest peers", "12 of 30"),
    ]
    assert completion.sheet.rows[2][3] == "attack one"


def test_each_failure_has_one_row_with_its_reason(study):
    cells = condition_cells(study)
    rows = break_rows(cells)
    assert list(rows) == ["subject", "condition", "what", "why"]
    assert list(rows["subject"]) == ["checked", "checked", "plain"]
    assert list(rows["condition"]) == ["network.loss 0.2", "network.loss 0.3", "every condition (attack: one)"]
    assert rows["what"][1].startswith("aborts")
    assert rows["why"][1] == "too few peers"
    assert "2 of 3" in break_rows(cells.head(1).assign(unreached=2))["what"][0]
    assert break_rows(cells.head(1)).empty


def test_a_condition_whose_twin_timed_out_has_no_ratio_of_times(study):
    runs = study.runs.assign(twin_timeout_share=0.9 * (study.runs["point"] == 0))
    ratios = condition_cells(replace(study, runs=runs))["time_to_target_ratio"]
    assert ratios.isna().tolist()[:2] == [True, False]
