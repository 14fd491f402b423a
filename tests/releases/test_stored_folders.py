"""What users stored opens, whole, and is audited to the same verdict."""

import json
from pathlib import Path

import pandas as pd
import pytest

import simdfl
from simdfl.auditing.inspection import Request, inspect
from simdfl.auditing.report import as_record
from simdfl.cli import main
from simdfl.results.report.write import render_run
from simdfl.results.storage.folder_reader import read_folder
from tests.releases.same_bits import require_same_bits

HERE = Path(__file__).parent
RUNS = sorted(path.parent.relative_to(HERE).as_posix() for path in HERE.glob("*/*/provenance.json"))
SWEEPS = sorted(path.parent.relative_to(HERE).as_posix() for path in HERE.glob("*/*/sweep.json"))
AUDITS = sorted(path.relative_to(HERE).as_posix() for path in HERE.glob("*/*.audit-?.json"))
DRAWN = ("42a25db/attacked", "42a25db/sweep")
"""The oldest run and sweep, whose reports are drawn in full."""
FOUND = ("verdict", "head", "channel_head", "run", "weights", "banned", "steps", "gradients", "exceptions")


def plain(column):
    """Return cells as texts; pandas makes integers floats where another run has an empty cell."""
    return [None if pd.isna(cell) else str(cell).removesuffix(".0") for cell in column]


@pytest.mark.parametrize("folder", RUNS)
def test_a_run_opens_with_every_stored_cell(folder):
    run = simdfl.load(HERE / folder)
    for file in (HERE / folder).glob("*.parquet"):
        table = pd.read_parquet(file)
        for name, loaded in {"main": run, **run.baselines}.items():
            for column, cells in table[table["run"] == name].items():
                assert plain(getattr(loaded, file.stem)[column]) == plain(cells), (file.name, column)
    about = json.loads((HERE / folder / "provenance.json").read_text())["runs"]["main"]
    assert run.digest == about["trace_digest"]
    assert run.figures["accuracy"] == about.get("figures", about)["accuracy"]
    assert run.digest in repr(run)


@pytest.mark.parametrize("folder", SWEEPS)
def test_a_sweep_opens_with_every_stored_cell(folder):
    study = simdfl.load(HERE / folder)
    for name in ("runs", "steps"):
        table = pd.read_parquet(HERE / folder / f"{name}.parquet")
        pd.testing.assert_frame_equal(getattr(study, name)[table.columns], table)
    points = pd.read_csv(HERE / folder / "points.csv")
    assert list(study.points["accuracy"]) == pytest.approx(list(points["accuracy"]), rel=1e-5)
    assert set(points) <= set(study.points)
    assert study.runs["assurance_bytes"].iloc[0] == pytest.approx(
        study.runs[["control_bytes", "beacon_bytes", "chain_bytes"]].iloc[0].sum()
    )


def test_the_first_format_gets_the_figures_that_follow_from_its_tables():
    run = simdfl.load(HERE / "42a25db/attacked")
    counted = ("byzantine", "byzantine_removed", "honest_banned", "honest_unseated", "last_ban_step")
    assert [run.figures[name] for name in counted] == [1, 1, 0, 1, 3]
    assert run.figures["loss"] == run.steps["loss"].iloc[-1]
    tables = read_folder(HERE / "42a25db/attacked")
    assert tables.about("main")["setting"]["attacks"] == [{"name": "sign_flip", "peers": 1, "start_step": 0}]
    assert tables.about("gossip")["setting"]["attacks"] == []


def test_a_report_shows_columns_that_are_no_longer_written():
    page = render_run(read_folder(HERE / "42a25db/attacked"), [])
    assert "burned_wei" in page
    assert "jury_capture_probability" in page
    assert "burned_wei" not in render_run(read_folder(HERE / "b52e0420/run"), [])


@pytest.mark.extended
@pytest.mark.parametrize("folder", ["42a25db/attacked", "b52e0420/run", *SWEEPS])
def test_a_report_is_written(folder, tmp_path, request):
    if folder not in DRAWN:
        request.getfixturevalue("blank_pictures")
    assert main(["report", str(HERE / folder), "--out", str(tmp_path / "page.html")]) == 0
    assert list((tmp_path / "page/figures").glob("*.png"))


@pytest.mark.parametrize("folder", [folder for folder in RUNS if not folder.startswith("42a25db")])
def test_a_replay_is_written(folder, tmp_path):
    assert main(["replay", str(HERE / folder), "--out", str(tmp_path / "page.html")]) == 0
    assert "ledger" in (tmp_path / "page.html").read_text()


@pytest.mark.parametrize(
    "file", [pytest.param(file, marks=pytest.mark.extended if "-2." in file else ()) for file in AUDITS]
)
def test_an_audit_finds_what_its_own_release_found(file):
    then = json.loads((HERE / file).read_text())
    folder = HERE / file.partition(".")[0]
    now = as_record(inspect(Request(folder, then["level"], coin=then["coin"], head=then["head"])))
    if then["level"]:
        require_same_bits(now)
    elif then["verdict"] == "clean":  # its word for a level that recomputes nothing
        then["verdict"] = "consistent"
    assert {name: now[name] for name in FOUND} == {name: then[name] for name in FOUND}
    assert then.keys() <= now.keys()


@pytest.mark.parametrize("level", [0, 1])
def test_a_clean_certificate_of_a_lower_level_verifies_as_consistent(level, capsys):
    file = HERE / f"f224f92b/level-{level}.certificate.json"
    assert json.loads(file.read_text())["statement"]["verdict"] == "clean"
    assert main(["verify-certificate", str(file), "--folder", str(HERE / "e16f1ee8/run")]) == 0
    said = capsys.readouterr().out
    assert (f"consistent at level {level}" in said, "clean" in said) == (True, False)


def test_a_certificate_is_verified_against_its_folder(stored, capsys):
    stored("b52e0420")
    assert main(["verify-certificate", "run.certificate.json", "--folder", "run"]) == 3
    assert main(["verify-certificate", "run.certificate.json", "--folder", "eventful"]) == 1


@pytest.mark.parametrize(
    ("release", "verdict", "status"),
    [
        ("29b95c51", "derived with lies", 3),
        pytest.param("74aa99a7", "derived with lies", 3, marks=pytest.mark.extended),
        pytest.param("670cd9f9", "clean", 0, marks=pytest.mark.extended),
        pytest.param("10f87f89", "clean", 0, marks=pytest.mark.extended),
        pytest.param("2718c212", "clean", 0, marks=pytest.mark.extended),
        pytest.param("e16f1ee8", "clean", 0, marks=pytest.mark.extended),
        ("resolved", "clean", 0),
        pytest.param("4af9660e", "clean", 0, marks=pytest.mark.extended),
    ],
)
def test_a_portable_run_is_derived_on_any_machine_and_matches_its_certificate(release, verdict, status, stored):
    head = (stored(release) / "head.txt").read_text().strip()
    assert inspect(Request(Path("run"), 2, head=head)).verdict == verdict
    assert main(["verify-certificate", "run.certificate.json", "--folder", "run"]) == status


@pytest.mark.parametrize(
    "words",
    [["audit", "run"], ["replay", "run"], ["replay", "attacked"], ["verify-certificate", "run.certificate.json"]],
)
def test_what_the_first_format_cannot_do_names_the_commit_that_can(words, stored, capsys):
    stored("42a25db")
    assert main(words) == 2
    [line] = "".join(capsys.readouterr()).splitlines()
    assert "42a25db" in line


def test_a_changed_certificate_of_the_first_format_is_not_called_signed(stored, capsys):
    file = stored("42a25db") / "run.certificate.json"
    file.write_text(file.read_text().replace('"level": 2', '"level": 1'))
    assert main(["verify-certificate", str(file)]) == 2
    assert "not signed" in capsys.readouterr().err


def test_a_later_format_is_refused_with_its_cure(stored):
    file = stored("b52e0420") / "run/provenance.json"
    file.write_text(file.read_text().replace("simdfl.run.v2", "simdfl.run.v99"))
    with pytest.raises(simdfl.UserError, match="upgrade"):
        simdfl.load("run")
