"""Kept results go by a revision that changes when they do, and not by the version."""

import json
import shutil
from pathlib import Path

import pytest

import simdfl
from simdfl.cli import main
from simdfl.execution import checkpoints, result_cache
from simdfl.execution.result_cache import ResultCache
from simdfl.execution.sweep import MARKER, check_folder, finished_runs, open_folder, reuse_sentences
from simdfl.results.storage import collecting
from simdfl.scenario import load
from simdfl.scenario.sweeps.points import load_plan

RELEASES = Path(__file__).parents[1] / "releases"


@pytest.fixture
def stored(tmp_path, monkeypatch):
    """Return a function that makes a copy of a release's folder the working folder."""

    def enter(release):
        monkeypatch.chdir(shutil.copytree(RELEASES / release, tmp_path / release))
        return Path()

    return enter


@pytest.mark.parametrize(
    ("release", "name", "file"),
    [
        ("b52e0420", "sweep", "small.yaml"),
        ("b52e0420", "graph-sweep", "graph.yaml"),
        ("e16f1ee8", "sweep", "small.yaml"),
    ],
)
def test_a_sweep_of_another_revision_is_computed_again_and_keeps_its_tables(release, name, file, stored):
    folder, plan = stored(release) / name, load_plan(file)
    runs = simdfl.load(folder).runs
    check_folder(folder, plan)
    assert finished_runs(folder, plan) == {}
    assert "another revision" in reuse_sentences(folder, plan)[0]
    open_folder(folder, plan).close()
    (folder / "runs.parquet").write_bytes(b"of the new revision")
    open_folder(folder, plan).close()
    assert simdfl.load(folder / f"before-{simdfl.REVISION}").runs.equals(runs)
    assert reuse_sentences(folder, plan) == []


def test_an_interrupted_sweep_of_another_revision_keeps_all_that_it_had_finished(stored):
    folder = stored("e16f1ee8") / "sweep"
    (folder / "unfinished").mkdir()
    for name in ("runs.parquet", "steps.parquet", "points.csv"):
        (folder / name).rename(folder / "unfinished" / name)
    before = {path.relative_to(folder): path.read_bytes() for path in folder.rglob("*.*")}
    open_folder(folder, load_plan("small.yaml")).close()
    assert {path: (folder / f"before-{simdfl.REVISION}" / path).read_bytes() for path in before} == before


def test_within_a_revision_a_namesake_of_the_same_size_is_another_sweep(stored):
    folder = stored("b52e0420") / "new"
    open_folder(folder, load_plan("small.yaml")).close()
    Path("small.yaml").write_text(Path("small.yaml").read_text().replace("[1, 2]", "[3, 4]"))
    with pytest.raises(simdfl.UserError, match="another sweep"):
        check_folder(folder, load_plan("small.yaml"))


def test_a_revision_moves_checkpoints_and_the_identity_of_runs(monkeypatch):
    def bound():
        scenario = load("quick").scenario
        return {checkpoints.run_context(scenario), collecting.run_identity({"main": scenario})}

    before = bound()
    for module in (checkpoints, collecting):
        monkeypatch.setattr(module, "REVISION", "9.0")
    assert not bound() & before


def test_kept_results_are_stale_in_another_revision(monkeypatch):
    with ResultCache() as results:
        results.keep("old", {}, {})
        monkeypatch.setattr(result_cache, "REVISION", "9.0")
        results.keep("new", {}, {})
        assert list(results.find(["old", "new"])) == ["new"]


def test_a_sweep_of_a_later_format_is_left_alone(stored):
    marker = stored("e16f1ee8") / "sweep" / MARKER
    marker.write_text(json.dumps(json.loads(marker.read_text()) | {"format": "simdfl.sweep.v99"}))
    with pytest.raises(simdfl.UserError, match="format"):
        check_folder(marker.parent, load_plan("small.yaml"))


def test_an_edit_of_simdfl_itself_keeps_results_and_is_mentioned(stored, monkeypatch):
    folder, plan = stored("b52e0420") / "new", load_plan("small.yaml")
    with open_folder(folder, plan) as results:
        results.keep(plan.runs[0].key, {"outcome": "completed"}, {"simdfl": "before the edit"})
    monkeypatch.setattr(result_cache, "checkout_digest", lambda: "before the edit")
    assert reuse_sentences(folder, plan) == []
    monkeypatch.setattr(result_cache, "checkout_digest", lambda: "after it")
    assert len(finished_runs(folder, plan)) == len(reuse_sentences(folder, plan)) == 1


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
    ("release", "seeds", "why"), [("42a25db", "[1, 2]", "format"), ("b52e0420", "[1]", "seeds")]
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
