"""Ratios to the twin: until a target and per step; a target that is not reached gives no number."""

from __future__ import annotations

import json
import math
from types import SimpleNamespace

import pytest

import simdfl
from simdfl.errors import UserError
from simdfl.execution import twin as twins
from simdfl.results.metrics.overhead import TO_TARGET, Target, ratios, reached, usual_target
from simdfl.results.storage.folder_reader import read_folder
from simdfl.results.text.opening_costs import opening_costs

SHORT = {"protocol.steps": 4, "peers.count": 4}


def run_of(losses, step_s=10.0, work_s=2.0, sent=100.0, **more):
    steps = [
        {"step": step, "finished_s": step_s * (step + 1), "loss": loss, "accuracy": loss and 1.0 - loss / 10}
        for step, loss in enumerate(losses)
    ]
    figures = {"step_s": step_s, "gradient_work_s": work_s - 1.0, "extra_work_s": 1.0, "fees_wei": str(10**16)}
    figures |= {"gradient_bytes": sent - 10.0, "assurance_bytes": 10.0}
    return {"outcome": "completed", "figures": figures, "steps": steps} | more


TWIN = run_of([5.0, 3.0, 1.0])


def test_slower_steps_and_more_of_them_multiply():
    found = ratios(run_of([5.0, 4.0, 3.5, 3.0], step_s=15.0, work_s=3.0, sent=800.0), TWIN)
    assert (found["target_loss"], found["target_s"], found["twin_target_s"]) == (3.0, 60.0, 20.0)
    assert [found[name] for name in TO_TARGET] == [3.0, 3.0, 16.0]
    assert [found[name] for name in ("step_ratio", "work_ratio", "bytes_ratio", "twin_step_s")] == [
        1.5,
        1.5,
        8,
        10,
    ]


@pytest.mark.parametrize("losses", [[5.0, 4.0, 3.1], [5.0, 2.0, 9.0], [5.0, 2.0, math.nan]], ids=str)
def test_a_target_that_is_missed_in_the_end_is_unreached(losses):
    found = ratios(run_of(losses), TWIN)
    assert (found["target_reached"], found["target_s"], found["step_ratio"]) == (0.0, None, 1.0)
    assert [found[name] for name in TO_TARGET] == [None] * 3


def test_a_target_counts_from_its_last_crossing_between_evaluations():
    steps = run_of([5.0, 2.0, None, 4.0, None, 2.0])["steps"]
    assert reached(steps, Target("loss", 3.5)) == (4.5, 45.0)
    assert reached(steps, Target("accuracy", 0.65)) == pytest.approx((4.5, 45.0))
    assert reached(steps, Target("loss", 6.0)) == (1.0, 10.0)


def test_there_is_no_ratio_to_a_twin_that_misses_the_target_or_aborts():
    found = ratios(run_of([5.0, 0.1]), TWIN, Target("loss", 0.5))
    assert (found["target_reached"], found["twin_target_s"], found["time_to_target_ratio"]) == (1.0, None, None)
    assert set(ratios(TWIN, TWIN | {"outcome": "aborted"}).values()) == {None}
    assert set(ratios(TWIN | {"outcome": "aborted"}, TWIN).values()) == {None}


@pytest.mark.parametrize("losses", [[5.0, None, 1.0], [1.0, 2.0, 3.0], [5.0, math.inf, 1.0]], ids=str)
def test_a_twin_that_shows_no_progress_gives_no_target(losses):
    assert usual_target(run_of(losses)["steps"]) is None


@pytest.fixture(scope="module")
def alone():
    return simdfl.simulate("quick", SHORT)


@pytest.fixture(scope="module")
def beside():
    return simdfl.simulate("quick", SHORT | {"baselines.plain.protocol.name": "all_reduce"})


@pytest.mark.extended
def test_the_twin_is_no_baseline_and_gives_what_that_baseline_gives(alone, beside):
    assert (alone.baselines, set(alone.steps["run"])) == ({}, {"main"})
    assert beside.overhead == alone.overhead | {"twin": "plain"}
    plain = beside.baselines["plain"]
    assert alone.overhead["step_ratio"] == alone.figures["step_s"] / plain.figures["step_s"] > 1
    assert (alone.overhead["twin_digest"], plain.overhead) == (plain.digest, {})


@pytest.mark.extended
def test_folders_keep_the_ratios_and_older_ones_use_a_baseline(alone, beside, tmp_path):
    for run in (alone, beside):
        folder = run.save(tmp_path / str(len(run.baselines)))
        assert simdfl.load(folder).overhead == run.overhead
        assert "twin" in opening_costs(read_folder(folder)).headings
        stored = json.loads((folder / "provenance.json").read_text())
        del stored["overhead"]
        (folder / "provenance.json").write_text(json.dumps(stored))
        older = simdfl.load(folder)
        assert older.overhead.get("bytes_ratio") == (run.overhead["bytes_ratio"] if run.baselines else None)
        assert ("not measured" in repr(older)) == (not run.baselines)


@pytest.mark.extended
def test_a_given_target_that_is_out_of_reach_is_said_to_be():
    run = simdfl.simulate("quick", SHORT | {"output.target_accuracy": 0.999})
    assert (run.overhead["target_accuracy"], run.overhead["time_to_target_ratio"]) == (0.999, None)
    assert "unreached" in repr(run)


@pytest.mark.extended
@pytest.mark.parametrize("options", [{"twin": False}, {"baselines": False}, {"on_evaluation": lambda row: None}])
def test_it_can_be_left_out(options, alone):
    run = simdfl.simulate("quick", SHORT, **options)
    assert (run.overhead, run.digest) == ({}, alone.digest)


@pytest.mark.extended
def test_a_twin_that_fails_or_is_interrupted_after_a_long_run_costs_no_result(monkeypatch, capsys, alone):
    errors = [KeyboardInterrupt(), KeyboardInterrupt(), MemoryError(), UserError("no memory")]

    def fail(*arguments, **named):
        raise errors.pop()

    monkeypatch.setattr(twins, "running", SimpleNamespace(run_scenarios=fail))
    monkeypatch.setattr(twins, "LONG_S", math.inf)
    assert "no memory" in repr(simdfl.simulate("quick", SHORT))
    assert "MemoryError" in simdfl.simulate("quick", SHORT).overhead["twin_outcome"]
    with pytest.raises(KeyboardInterrupt):
        simdfl.simulate("quick", SHORT)
    monkeypatch.setattr(twins, "LONG_S", 0.0)
    assert simdfl.simulate("quick", SHORT).digest == alone.digest
    assert capsys.readouterr().err.count("--no-twin") == 1


def test_there_is_one_target():
    with pytest.raises(UserError, match="target_accuracy"):
        simdfl.simulate("quick", {"output.target_accuracy": 0.9, "output.target_loss": 0.5})
