"""A run into an existing folder leaves nothing of the earlier one, and touches nothing else."""

import os
import shutil
from pathlib import Path

import pytest

import simdfl
from simdfl.cli import main
from simdfl.errors import UserError
from simdfl.results.folder import check_target
from simdfl.results.storage.run_files import replace_run, written_files

RELEASES = Path(__file__).parents[2] / "releases"
PAGE = '<!DOCTYPE html>\n<meta name="generator" content="simdfl 0.9.0">'
OWN = {
    "notes.txt": "",
    "mine.parquet": "",
    "leakage-notes.npy": "",
    "index.html": "<!DOCTYPE html>",
    "inputs/mine.csv": "",
    "report/figures/mine.png": "",
    "plots/figures/a.svg": "",
    "plots/figures/a.png": "",
    "plots/figures/a.csv": "",
    "kept/trace.txt": "",
    "kept/report.html": PAGE,
}


def fill(folder, files):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    return folder


def files_in(folder):
    return {path.relative_to(folder).as_posix() for path in folder.rglob("*") if path.is_file()}


@pytest.mark.extended
def test_a_repeated_run_leaves_what_a_first_one_writes(tmp_path, blank_pictures):
    private = {"data": "private", "leakage": {"iterations": 2}}
    scenario = {
        "protocol": {"name": "parameter_server", "steps": 2},
        "peers": {"count": 4},
        "learning": {"model": {"name": "logistic"}, "batch_size": 4, "privacy": private},
    }
    more = {"output.leakage_images": True, "output.trace": "full", "output.perfetto": True}
    folder = simdfl.simulate(scenario, more).save(tmp_path / "run")
    assert main(["report", str(folder)]) == main(["replay", str(folder), "--out", str(folder / "a.html")]) == 0
    assert {"leakage-0.npy", "trace.txt", "perfetto-main.json.gz"} < files_in(folder)
    fill(folder, OWN)
    again = simdfl.simulate(scenario)
    assert files_in(again.save(folder)) == files_in(again.save(tmp_path / "fresh")) | set(OWN)


@pytest.mark.parametrize(
    "run",
    ["resolved/run", "sums_and_rollback", "early_tables/site_names", "b52e0420/anchored", "b52e0420/eventful"],
)
def test_every_file_of_a_stored_run_is_known(run):
    assert {file.as_posix() for file in written_files(RELEASES / run)} == files_in(RELEASES / run) != set()


def test_a_folder_of_an_earlier_revision_is_never_written_into(tmp_path):
    folder = shutil.copytree(RELEASES / "42a25db/run", tmp_path / "run")
    with pytest.raises(UserError, match="holds another run"):
        check_target(folder, "identity")


def test_copies_pages_and_figures_go_with_their_folders(tmp_path):
    earlier = {
        "scenario.yaml": "a: [{b: inputs/sites/a.csv}, notes.txt]",
        "inputs/sites/a.csv": "",
        "x.html": PAGE,
    }
    earlier |= {f"{page}/figures/leak.{end}": "" for page in ("x", "report") for end in ("svg", "png", "csv")}
    earlier |= dict.fromkeys(["leakage-12.npy", "perfetto-unverified twin.json.gz", "lots.jsonl.gz"], "")
    folder = fill(tmp_path / "run", earlier | OWN)
    replace_run(folder, fill(tmp_path / "new", {"scenario.yaml": "new"}))
    assert files_in(folder) == {"scenario.yaml", *OWN}
    assert not (folder / "x").exists()
    assert not (folder / "inputs/sites").exists()


@pytest.mark.parametrize("scenario", ["a: [inputs/a.csv, inputs/../../outside/a.csv]", "[", None])
def test_nothing_outside_the_folder_is_touched(scenario, tmp_path):
    theirs = dict.fromkeys(["a.csv", "b.csv", "figures/a.svg", "figures/a.png", "figures/a.csv"], "theirs")
    outside, folder = fill(tmp_path / "outside", theirs), tmp_path / "run"
    folder.mkdir()
    if scenario is None:
        os.mkfifo(folder / "scenario.yaml")
    else:
        fill(folder, {"scenario.yaml": scenario})
    for name, target in {"inputs": "", "report": "", "trace.txt": "a.csv", "model.npy": "b.csv"}.items():
        (folder / name).symlink_to(outside / target)
    replace_run(folder, fill(tmp_path / "new", {"inputs/b.csv": "new", "model.npy": "new"}))
    assert {name: (outside / name).read_text() for name in files_in(outside)} == theirs
    assert (folder / "inputs/b.csv").read_text() == (folder / "model.npy").read_text() == "new"
    assert not os.path.lexists(folder / "trace.txt")
