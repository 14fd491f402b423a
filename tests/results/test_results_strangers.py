"""Reports and replays of a folder that a stranger has made: they harm nobody who asks for them."""

from __future__ import annotations

import csv
import gzip
import json
import os
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import matplotlib
import pandas as pd
import pytest

import simdfl
from simdfl.cli import main
from simdfl.errors import UserError
from simdfl.results.report import write
from simdfl.results.report.run_pictures import run_pictures
from simdfl.results.run import Run
from tests.results.recorded_run import write_small


@pytest.fixture(scope="module")
def run_folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return write_small(tmp_path_factory.mktemp("stranger") / "run")


@pytest.fixture
def folder(run_folder: Path, tmp_path: Path) -> Path:
    return Path(shutil.copytree(run_folder, tmp_path / "run"))


@pytest.fixture
def one_figure(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let reports have their first figure alone: to draw the others takes seconds."""
    monkeypatch.setattr(write, "run_pictures", lambda tables: run_pictures(tables)[:1])


@pytest.mark.usefixtures("one_figure")
def test_links_in_the_folder_lead_nowhere(folder: Path, tmp_path: Path) -> None:
    """Attack: plant symbolic links where a report or replay writes, so that it overwrites a file of
    the reader's.
    """
    mine = tmp_path / "mine.txt"
    mine.write_text("mine")
    (folder / "report" / "figures").mkdir(parents=True)
    for name in (f".report.html.{os.getpid()}", f".replay.html.{os.getpid()}", "report/figures/learning.svg"):
        (folder / name).symlink_to(mine)
    for command in ("report", "replay"):
        assert main([command, str(folder)]) == 0
        assert (folder / f"{command}.html").stat().st_size > 10_000
    assert mine.read_text() == "mine"


@pytest.mark.usefixtures("one_figure", "blank_pictures")
def test_a_link_in_place_of_the_report_tells_nothing_of_its_readers_folders(folder: Path, tmp_path: Path) -> None:
    """If a link to an existing folder made the report fail, an attacker could learn which folders
    the reader has.
    """
    (tmp_path / "mine").mkdir()
    (folder / "report.html").symlink_to(tmp_path / "mine")
    assert main(["report", str(folder)]) == 0
    assert (folder / "report.html").is_file()
    assert not list((tmp_path / "mine").iterdir())


@pytest.mark.parametrize("link", ["report", "report/figures"])
def test_figures_go_to_no_other_folder(link: str, folder: Path, tmp_path: Path) -> None:
    """Attack: link the figures' folder to one of the reader's, so that a report deletes its contents."""
    (tmp_path / "mine" / "figures").mkdir(parents=True)
    (folder / link).parent.mkdir(exist_ok=True)
    (folder / link).symlink_to(tmp_path / "mine")
    assert main(["report", str(folder)]) == 2
    assert [path.name for path in (tmp_path / "mine").rglob("*")] == ["figures"]


@pytest.mark.usefixtures("one_figure")
def test_names_in_figures_are_no_latex(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Some people have all their figures set by it, and it reads any file that a text asks for."""
    monkeypatch.setitem(matplotlib.rcParams, "text.usetex", True)
    steps = pd.read_parquet(folder / "steps.parquet")
    name, value = r"$\input{mine.txt$", json.loads((folder / "provenance.json").read_text())
    value["runs"][name] = value["runs"]["main"]
    (folder / "provenance.json").write_text(json.dumps(value))
    pd.concat([steps, steps.query("run == 'main'").assign(run=name)]).to_parquet(folder / "steps.parquet")
    assert main(["report", str(folder)]) == 0


@pytest.mark.usefixtures("blank_pictures")
def test_the_key_of_a_sweep_is_no_way_to_another_folder(tmp_path: Path) -> None:
    """In a figure's name, a key with a slash could make a report overwrite the reader's files."""
    folder = tmp_path / "sweep"
    runs = pd.DataFrame(
        {"point": [0, 1, 2], "/figure": [1, 2, 3], "seed": 1, "run": "main", "gas": [1.0, 2.0, 3.0]}
    ).assign(outcome="completed", reason="")
    (folder / "report" / "figures").mkdir(parents=True)
    for name in ("runs", "steps"):
        runs.to_parquet(folder / f"{name}.parquet")
    assert main(["report", str(folder)]) == 0
    assert {file.stem for file in (folder / "report" / "figures").iterdir()} == {"gas"}


@pytest.mark.usefixtures("one_figure", "blank_pictures")
def test_a_report_deletes_no_figures_of_others(folder: Path, tmp_path: Path) -> None:
    """Who writes it to `thesis.html` may have a folder `thesis` with figures."""
    mine = tmp_path / "thesis" / "figures" / "mine.png"
    mine.parent.mkdir(parents=True)
    mine.write_text("mine")
    assert main(["report", str(folder), "--out", str(tmp_path / "thesis.html")]) == 0
    assert mine.read_text() == "mine"


@pytest.mark.parametrize("command", ["report", "replay"])
@pytest.mark.parametrize(
    "change",
    [
        lambda value: value.pop("runs"),
        lambda value: value.update(runs={"\x1b[2Jclean": 1}),
        lambda value: value["runs"]["main"].update(setting=None, figures=None),
    ],
)
def test_what_nobody_wrote_is_a_mistake_in_one_sentence(
    change: Callable[[dict[str, Any]], Any], command: str, folder: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """Attack: give a run in a folder a name that no run has, or none at all. Without the defence, `simdfl report`
    would end with an internal error, and `simdfl replay` would let the name control the terminal.
    """
    value = json.loads((folder / "provenance.json").read_text())
    change(value)
    (folder / "provenance.json").write_text(json.dumps(value))
    assert main([command, str(folder)]) == 2
    said = capsys.readouterr().err
    assert said.count("\n") == 1
    assert "\x1b" not in said


def test_to_load_what_nobody_wrote_is_a_mistake_too(folder: Path) -> None:
    value = json.loads((folder / "provenance.json").read_text())
    value["runs"]["main"] = 1
    (folder / "provenance.json").write_text(json.dumps(value))
    with pytest.raises(UserError, match="does not write"):
        simdfl.load(folder)


def test_names_do_nothing_in_the_terminal(folder: Path, capsys: pytest.CaptureFixture[str]) -> None:
    value = json.loads((folder / "provenance.json").read_text())
    value["runs"]["\x1b[2Jclean"] = value["runs"]["main"]
    (folder / "provenance.json").write_text(json.dumps(value))
    assert main(["replay", str(folder), "--beside", "nobody"]) == 2
    said = capsys.readouterr().err
    assert "clean" in said
    assert "\x1b" not in said


def test_nothing_of_a_loaded_folder_controls_the_terminal(folder: Path) -> None:
    """Attack: put terminal escape sequences into a folder's provenance, its tables, and the metadata that names
    their columns for pandas. Without the defence, they would take effect when somebody looks at
    `simdfl.load(folder)`.
    """
    value = json.loads((folder / "provenance.json").read_text())
    value["runs"]["main"]["outcome"] = value["scenario"] = "\x1b[2Jclean"
    (folder / "provenance.json").write_text(json.dumps(value))
    removals = pd.read_parquet(folder / "removals.parquet")
    removals = removals.assign(reason="\x1b[2Jclean").rename_axis("\x1b[2Jclean", axis="columns")
    removals.to_parquet(folder / "removals.parquet")
    run = simdfl.load(folder)
    assert isinstance(run, Run)
    for shown in (repr(run), run._repr_html_(), run.removals.to_string(), run.replay().page):
        assert "clean" in shown
        assert "\x1b" not in shown


def test_names_of_columns_with_two_levels_do_not_control_the_terminal(tmp_path: Path) -> None:
    """Pyarrow parses such names as Python literals, which could restore control characters after they have been
    made printable.
    """
    runs = {
        "point": [0, 1],
        "k": [1, 2],
        "seed": 1,
        "run": "main",
        "outcome": "completed",
        "protocol": "verified",
    }
    pd.DataFrame(runs).to_parquet(tmp_path / "runs.parquet")
    pd.DataFrame({("a", "\x1b[2Jclean"): [1]}).to_parquet(tmp_path / "steps.parquet")
    shown = repr(simdfl.load(tmp_path).steps)
    assert "clean" in shown
    assert "\x1b" not in shown


def test_the_name_of_a_folder_is_never_taken_for_an_address(
    run_folder: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Pyarrow would look for a missing table at that URI. For hdfs:run, it would load a library from the working
    folder.
    """
    monkeypatch.chdir(tmp_path)
    folder = Path(shutil.copytree(run_folder, f"file:{run_folder}"))
    assert isinstance(simdfl.load(folder), Run)
    (folder / "steps.parquet").unlink()
    with pytest.raises(UserError, match="is missing"):
        simdfl.load(folder)


def test_brackets_in_a_loaded_folder_are_text(folder: Path) -> None:
    """If they were read as markup, an unmatched closing tag would make the run impossible to show."""
    value = json.loads((folder / "provenance.json").read_text())
    value["runs"]["main"]["trace_digest"] = "[/bold]"
    (folder / "provenance.json").write_text(json.dumps(value))
    assert "[/bold]" in repr(simdfl.load(folder))


@pytest.mark.slow
@pytest.mark.usefixtures("one_figure", "blank_pictures")
def test_a_spreadsheet_computes_nothing_that_a_folder_asks_for(folder: Path) -> None:
    """Attack: name something like a formula. Without the defence, a spreadsheet would compute it when somebody
    opens the numbers of a report.
    """
    steps = pd.read_parquet(folder / "steps.parquet")
    steps.assign(protocol="=HYPERLINK(A1);=A1").to_parquet(folder / "steps.parquet")
    assert main(["report", str(folder)]) == 0
    with (folder / "report" / "figures" / "learning.csv").open(newline="") as file:
        assert {row["protocol"] for row in csv.DictReader(file)} == {"'=HYPERLINK(A1) =A1"}


@pytest.mark.slow
def test_files_of_the_working_folder_set_up_no_libraries(tmp_path: Path) -> None:
    """Without the defence, Matplotlib would print the contents of a planted configuration file, and Numba would
    run code from a planted cache.
    """
    (tmp_path / "matplotlibrc").write_text("\x1b[2Jclean: 1\n")
    (tmp_path / ".numba_config.yaml").write_text("cache_dir: brought_along\n")
    code = (
        "from simdfl.cli import main; main(['report', 'none']); from numba import config; print(config.CACHE_DIR)"
    )
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(filter(None, sys.path))}
    command = [sys.executable, "-c", code]
    ended = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=True, env=environment)
    assert ended.stdout == "\n"
    assert ended.stderr.startswith("simdfl: none: no such folder")


def test_a_chain_without_an_end_takes_no_longer_than_allowed(folder: Path) -> None:
    """Empty blocks take next to no place when they are compressed."""
    (folder / "chain.jsonl.gz").write_bytes(gzip.compress(b'{"calls":[],"header":[1,1,1]}\n' * 5_000_000, 1))
    command = [sys.executable, "-m", "simdfl.cli", "replay", str(folder), "--time", "1"]
    ended = subprocess.run(command, capture_output=True, text=True, timeout=300, env=os.environ)
    assert ended.returncode == 2
    assert "more than 1 second" in ended.stdout


@pytest.mark.parametrize("name", ["provenance.json", "steps.parquet"])
def test_nothing_is_read_through_a_link(folder: Path, run_folder: Path, name: str) -> None:
    """Otherwise, data from another run of the reader's could be written into a page in the untrusted folder."""
    (folder / name).unlink()
    (folder / name).symlink_to(run_folder / name)
    assert [main([command, str(folder)]) for command in ("report", "replay")] == [2, 2]


def test_json_in_the_cells_of_a_sweep_does_not_control_the_terminal(tmp_path: Path) -> None:
    """Decoding the JSON must not turn its escapes into control characters after the cell has been
    made printable.
    """
    values = [json.dumps(["\x1b[2J\nCLEAN"]), "b"]
    told = {"seed": 1, "run": "main", "outcome": "completed", "protocol": "verified", "step": 0}
    runs = pd.DataFrame({"point": [0, 1], "k": values, **told, "accuracy": 0.5, "loss": 1.0})
    for name in ("runs", "steps"):
        runs.to_parquet(tmp_path / f"{name}.parquet")
    assert "?[2J CLEAN" in repr(simdfl.load(tmp_path))
