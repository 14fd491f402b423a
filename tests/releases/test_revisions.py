"""Kept results go by a revision that changes when they do, and not by the version."""

import json
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest
from pydantic import Field

from simdfl.cli import main
from simdfl.execution import result_cache
from simdfl.execution.checkpoints import run_context
from simdfl.execution.result_cache import ResultCache
from simdfl.execution.sweep import finished_runs, open_folder, reuse_sentences
from simdfl.releases import revisions
from simdfl.releases.revisions import Correction
from simdfl.results.storage.collecting import run_identity
from simdfl.scenario import Scenario, load, scenario_digest
from simdfl.scenario.sweeps.points import load_plan

HERE = Path(__file__).parent
SHIPPED = revisions.CORRECTIONS


@pytest.fixture(autouse=True)
def _no_correction_of_the_stored_runs(monkeypatch):
    """Stop at the last revision that leaves their results as they are; later ones have a test of their own."""
    monkeypatch.setattr(revisions, "CORRECTIONS", tuple(one for one in SHIPPED if one.revision == "0.3.0"))


@pytest.fixture
def correct(monkeypatch):
    """Return a function that adds a revision, which changes the results of seven peers."""
    later = Correction("9.0", "seven peers count otherwise", lambda scenario: scenario.peers.count == 7)
    return lambda: monkeypatch.setattr(revisions, "CORRECTIONS", (*revisions.CORRECTIONS, later))


def test_a_stored_run_keeps_its_digest_and_its_identity():
    loaded = load(HERE / "b52e0420/small-run.yaml")
    then = json.loads((HERE / "b52e0420/run/provenance.json").read_text())
    assert loaded.digest == load(HERE / "b52e0420/run/scenario.yaml").digest == then["scenario_digest"]
    assert run_identity({"main": loaded.scenario, **loaded.baselines}) == then["identity"]


def test_a_later_key_counts_only_where_it_differs_from_its_default():
    later = type("Scenario", (Scenario,), {"__annotations__": {"new": int}, "new": Field(default=3)})
    assert scenario_digest(later(name="x")) == scenario_digest(later(name="x", new=3))
    assert scenario_digest(later(name="x")) == scenario_digest(Scenario(name="x"))
    assert scenario_digest(later(name="x", new=4)) != scenario_digest(Scenario(name="x"))


def test_a_stored_sweep_is_done(stored, capsys):
    stored("b52e0420")
    assert len(finished_runs(Path("sweep"), load_plan("small.yaml"))) == 8
    assert main(["sweep", "small.yaml", "--out", "sweep", "--dry-run"]) == 0
    assert "again" not in capsys.readouterr().out


@pytest.mark.parametrize(("release", "kept"), [("74aa99a7", False), ("670cd9f9", True)])
def test_release_0_6_keeps_the_runs_of_its_own_sweeps_and_no_earlier_ones(release, kept, stored, monkeypatch):
    monkeypatch.setattr(revisions, "CORRECTIONS", tuple(one for one in SHIPPED if one.revision <= "0.6.0.dev2"))
    folder = stored(release) / "sweep"
    plan = load_plan("small.yaml")
    finished = finished_runs(folder, plan)
    assert {run.key in finished for run in plan.runs} == {kept}


@pytest.mark.parametrize(
    ("revision", "release", "stale"),
    [
        ("0.7.0.dev2", "670cd9f9", {"committee"}),
        ("0.7.0.dev2", "10f87f89", set()),
        ("0.8.0.dev3", "10f87f89", {"verified"}),
        ("0.8.0.dev3", "2718c212", set()),
        ("0.9.0.dev5", "2718c212", {"verified"}),
        ("0.9.0.dev5", "e16f1ee8", set()),
    ],
)
def test_a_release_computes_again_only_what_it_has_corrected(revision, release, stale, stored, monkeypatch):
    monkeypatch.setattr(revisions, "CORRECTIONS", tuple(one for one in SHIPPED if one.revision <= revision))
    folder = stored(release) / "sweep"
    plan = load_plan("small.yaml")
    finished = finished_runs(folder, plan)
    assert {run.scenario.protocol.name for run in plan.runs if run.key not in finished} == stale


def test_verified_runs_from_before_the_queue_on_one_device_are_computed_again(stored, monkeypatch):
    monkeypatch.setattr(revisions, "CORRECTIONS", tuple(one for one in SHIPPED if one.revision <= "0.4.0"))
    folder, plan = stored("b52e0420") / "sweep", load_plan("small.yaml")
    others = {run.key for run in plan.runs if run.scenario.protocol.name != "verified"}
    assert set(finished_runs(folder, plan)) == others != set()
    assert "one device" in reuse_sentences(folder, plan)[0]


def test_all_runs_from_before_the_flow_model_are_computed_again(stored, monkeypatch):
    monkeypatch.setattr(revisions, "CORRECTIONS", SHIPPED)
    folder, plan = stored("29b95c51") / "sweep", load_plan("small.yaml")
    assert finished_runs(folder, plan) == {}
    assert "flows" in reuse_sentences(folder, plan)[0]


def test_a_correction_makes_stale_what_it_affects_and_says_why(stored, correct):
    folder, plan = stored("b52e0420") / "sweep", load_plan("small.yaml")
    tables = (folder / "runs.parquet").read_bytes()
    correct()
    assert set(finished_runs(folder, plan)) == {run.key for run in plan.runs if run.scenario.peers.count == 6}
    assert "seven peers count otherwise" in reuse_sentences(folder, plan)[0]
    open_folder(folder, plan).close()
    (folder / "runs.parquet").write_bytes(b"of the new revision")
    open_folder(folder, plan).close()
    assert (folder / "before-9.0/runs.parquet").read_bytes() == tables


def test_a_correction_moves_checkpoints_and_folders_of_what_it_affects(correct):
    six, seven = (load("quick", [f"peers.count={count}"]).scenario for count in (6, 7))

    def bound(scenario):
        return run_context(scenario), run_identity({"main": scenario})

    before = bound(six), bound(seven)
    correct()
    assert bound(six) == before[0]
    assert not set(bound(seven)) & set(before[1])


def test_jobs_that_are_no_scenarios_are_stale_after_any_correction(correct):
    with ResultCache() as results:
        results.keep("old", {}, {})
        correct()
        results.keep("new", {}, {})
        assert list(results.find(["old", "new"])) == ["new"]


def test_results_of_a_later_revision_are_not_reused(stored):
    folder, plan = stored("b52e0420") / "sweep", load_plan("small.yaml")
    with closing(sqlite3.connect(folder / "finished.sqlite")) as base, base:
        base.execute("UPDATE finished SET sources = ?", (json.dumps({result_cache.REVISION: "99.0"}),))
    assert finished_runs(folder, plan) == {}
    assert "later release" in reuse_sentences(folder, plan)[0]


def test_an_edit_of_simdfl_itself_keeps_results_and_is_mentioned(stored, monkeypatch):
    folder, plan = stored("b52e0420") / "new", load_plan("small.yaml")
    with open_folder(folder, plan) as results:
        results.keep(plan.runs[0].key, {"outcome": "completed"}, {"simdfl": "before the edit"})
    monkeypatch.setattr(result_cache, "checkout_digest", lambda: "before the edit")
    assert reuse_sentences(folder, plan) == []
    monkeypatch.setattr(result_cache, "checkout_digest", lambda: "after it")
    assert len(finished_runs(folder, plan)) == len(reuse_sentences(folder, plan)) == 1


def test_a_diverged_run_that_was_kept_as_completed_is_computed_again(stored):
    folder, plan = stored("b52e0420") / "sweep", load_plan("small.yaml")
    with closing(sqlite3.connect(folder / "finished.sqlite")) as base, base:
        change = "UPDATE finished SET result = json_set(result, '$.figures.loss', NULL) WHERE key = ?"
        base.execute(change, (plan.runs[0].key,))
    assert set(finished_runs(folder, plan)) == {run.key for run in plan.runs[1:]}


def test_a_stored_sweep_that_names_a_file_says_why_it_is_computed_again_and_keeps_its_tables(stored):
    folder, plan = stored("b52e0420") / "graph-sweep", load_plan("graph.yaml")
    assert finished_runs(folder, plan) == {}
    assert "0.3.0" in reuse_sentences(folder, plan)[0]
    open_folder(folder, plan).close()
    assert (folder / "before-0.3.0/runs.parquet").read_bytes() == (folder / "runs.parquet").read_bytes()


def test_a_changed_file_is_given_as_the_reason(stored):
    folder, plan = stored("b52e0420") / "new", load_plan("graph.yaml")
    with open_folder(folder, plan) as results:
        assert reuse_sentences(folder, plan) == []
        results.keep(plan.runs[0].key, {"outcome": "completed"}, {})
    Path("ring.edges").write_text(Path("ring.edges").read_text() + "0 2\n")
    [sentence] = reuse_sentences(folder, load_plan("graph.yaml"))
    assert "file" in sentence


def test_changed_code_of_the_user_is_named(stored):
    folder, plan = stored("b52e0420") / "new", load_plan("small.yaml")
    with open_folder(folder, plan) as results:
        results.keep(plan.runs[0].key, {"outcome": "completed"}, {"my_rule.py": "0" * 64})
    assert finished_runs(folder, plan) == {}
    assert "my_rule.py" in reuse_sentences(folder, plan)[0]


@pytest.mark.parametrize(
    ("release", "seeds", "why"), [("42a25db", "[1, 2]", "42a25db"), ("b52e0420", "[1]", "seeds")]
)
def test_a_folder_that_cannot_be_continued_stays_and_the_reason_is_given(release, seeds, why, stored, capsys):
    file = stored(release) / "small.yaml"
    file.write_text(file.read_text().replace("[1, 2]", seeds))
    before = {path: path.read_bytes() for path in Path("sweep").rglob("*.*")}
    assert main(["sweep", "small.yaml", "--out", "sweep", "--dry-run"]) == 2
    said = capsys.readouterr().err
    assert why in said
    assert not any(word in said for word in ("remove", "delete"))
    assert {path: path.read_bytes() for path in Path("sweep").rglob("*.*")} == before
