"""Whole runs from the command line: results, replacement, aborts, interrupts, one's own adversary."""

from __future__ import annotations

import os
import signal
import sys
import time
from collections.abc import Callable
from pathlib import Path
from subprocess import Popen

import pandas as pd
import psutil
import pytest
from command_line import QUICK, TIMEOUT_S, complaints_in, is_group_alive, run_cli, started

from simdfl import cli
from simdfl.scenario import load

MINE = """
import numpy as np
from simdfl.peers.behaviour import Byzantine, Turn


class Silence(Byzantine):
    '''Sends a gradient of zeros.'''

    def __init__(self, *, factor: float = 0.0, **base) -> None:
        super().__init__(**base)
        self.factor = factor

    def gradient(self, turn: Turn) -> np.ndarray:
        print("SILENCE IS ASKED")
        return turn.own_gradient() * np.float32(self.factor)
"""
BASELINES = """
baselines:
  twin: {protocol.name: all_reduce}
"""


Run = Callable[..., tuple[int, str, str]]

MANY_STEPS = ("--set", "protocol.steps=500000", "--set", "protocol.name=all_reduce")
"""A run without an end, which soon tells of its progress."""


@pytest.fixture(scope="module")
def quick_text() -> str:
    return Path(QUICK).read_text()


@pytest.fixture
def run_here(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Run:
    """Return what runs a command in this process and an empty folder; it gives status, output and complaints."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [*sys.path])
    monkeypatch.setenv("COLUMNS", "80")

    def run(*arguments: str) -> tuple[int, str, str]:
        status = cli.main(["run", *arguments])
        return status, *capsys.readouterr()

    return run


def read_files(folder: Path) -> dict[str, bytes]:
    return {path.name: path.read_bytes() for path in folder.iterdir() if path.is_file()}


def test_the_same_run_again_writes_the_same_files_and_touches_no_others(
    tmp_path: Path, quick_text: str, run_here: Run
) -> None:
    (tmp_path / "x.yaml").write_text(quick_text + BASELINES)
    status, told, complaints = run_here("x.yaml")
    assert (status, complaints) == (0, "")
    assert "quick: 5 steps, 6 peers, all honest, seed 1" in told
    assert len(told.splitlines()) <= 30
    assert "Everything is in runs/quick-1" in told.splitlines()
    folder = tmp_path / "runs" / "quick-1"
    before = read_files(folder)
    (folder / "report").mkdir()
    (folder / "report" / "notes.txt").write_text("my own")
    status, details, _ = run_here("x.yaml", "--details")
    assert (status, "Cost of a step" in details, "Cost of a step" in told) == (0, True, False)
    assert (folder / "report" / "notes.txt").read_text() == "my own"
    after = read_files(folder)
    assert before.keys() == after.keys()
    assert [name for name in before if before[name] != after[name]] in ([], ["provenance.json"])
    assert [path.name for path in (tmp_path / "runs").iterdir()] == ["quick-1"]
    assert set(pd.read_parquet(folder / "steps.parquet")["run"]) == {"main", "twin"}


def test_runs_that_differ_get_folders_that_differ(tmp_path: Path, run_here: Run) -> None:
    changes: list[list[str]] = [[], ["--set", "network.loss=0.1"], ["--set", "network.loss=0.2"]]
    for change in [*changes, changes[1]]:
        assert run_here(QUICK, "--set", "protocol.steps=1", *change)[0] == 0
    folders = sorted((tmp_path / "runs").iterdir())
    losses = [load(folder / "scenario.yaml").scenario.network.loss for folder in folders]
    assert folders[0].name == "quick-1"
    assert sorted(losses) == [0.0, 0.1, 0.2]
    before = read_files(folders[0])
    status, _, complaints = run_here(QUICK, "--out", str(folders[0]))
    assert (status, "holds another run" in complaints) == (2, True)
    assert read_files(folders[0]) == before


def test_no_baselines_runs_the_scenario_alone(tmp_path: Path, quick_text: str, run_here: Run) -> None:
    (tmp_path / "x.yaml").write_text(quick_text + BASELINES)
    assert run_here("x.yaml", "--no-baselines", "--out", "out", "--set", "protocol.steps=1")[0] == 0
    assert set(pd.read_parquet(tmp_path / "out" / "steps.parquet")["run"]) == {"main"}


def test_an_aborted_job_ends_with_one_and_its_results(tmp_path: Path, run_here: Run) -> None:
    """One peer loses its seat, and the liars that may be left could be half of the contributors: a result."""
    changes = ["contracts.assumed_byzantine=2", "adversaries=[{name: withhold_reveal, count: 1, start_step: 2}]"]
    changes += ["protocol={verification: sampled, validators: 1}"]
    options = [word for change in changes for word in ("--set", change)]
    status, told, complaints = run_here(QUICK, "--out", "out", *options)
    assert (status, complaints) == (1, "")
    assert "The run aborted after " in " ".join(told.split())
    assert "aborted: " in (tmp_path / "out" / "summary.txt").read_text()
    steps = pd.read_parquet(tmp_path / "out" / "steps.parquet")
    assert 1 <= len(steps) < 5
    assert not pd.read_parquet(tmp_path / "out" / "removals.parquet").empty


def test_ones_own_adversary_from_the_working_folder(tmp_path: Path) -> None:
    (tmp_path / "mine.py").write_text(MINE)
    group = "adversaries=[{name: 'mine:Silence', count: 1, params: {factor: 0.5}}]"
    done = run_cli(QUICK, "--out", "out", "--set", group, "--set", "protocol.steps=2", cwd=tmp_path)
    assert (done.returncode, done.stderr) == (0, "")
    assert "1 of them Byzantine" in done.stdout
    assert "SILENCE IS ASKED" in done.stdout


def test_no_file_of_the_working_folder_runs_unless_a_scenario_names_one(tmp_path: Path) -> None:
    """JAX looks for ``zstandard``, also where it is not installed."""
    for module in ("zstandard", "rich", "adversaries"):
        (tmp_path / f"{module}.py").write_text("raise SystemExit('a stranger has spoken')")
    liar = "adversaries=[{name: 'adversaries.gradient:SignFlip', count: 1}]"
    done = run_cli(QUICK, "--set", liar, "--set", "protocol.steps=1", cwd=tmp_path)
    assert (done.returncode, done.stderr) == (0, "")


@pytest.mark.slow
def test_odd_folder_names_are_printed_as_they_are(tmp_path: Path) -> None:
    done = run_cli(QUICK, "--out", "[/bold] ü", "--set", "protocol.steps=1", cwd=tmp_path)
    assert (done.returncode, done.stderr) == (0, "")
    assert "Everything is in [/bold] ü" in done.stdout.splitlines()
    assert (tmp_path / "[/bold] ü" / "provenance.json").exists()


def wait_for_progress(process: Popen[str]) -> None:
    assert process.stderr is not None
    line = process.stderr.readline()
    while line.startswith("twin: step"):
        line = process.stderr.readline()
    assert line.startswith("main: step")


def wait_for_silence(group: int) -> None:
    """Wait until no process of a group is left."""
    end = time.monotonic() + 20.0
    while is_group_alive(group):
        assert time.monotonic() < end, "processes are left behind"
        time.sleep(0.05)


@pytest.mark.parametrize(
    "number, to_group",
    [
        pytest.param(signal.SIGINT, False, marks=pytest.mark.slow),
        (signal.SIGINT, True),
        pytest.param(signal.SIGTERM, False, marks=pytest.mark.slow),
    ],
    ids=["interrupt", "interrupt of the group, as a terminal sends it", "termination"],
)
def test_an_interrupted_run_leaves_nothing(
    tmp_path: Path, quick_text: str, number: signal.Signals, to_group: bool
) -> None:
    (tmp_path / "x.yaml").write_text(quick_text + BASELINES)
    with started("x.yaml", "--out", "out", *MANY_STEPS, cwd=tmp_path) as process:
        wait_for_progress(process)
        (os.killpg if to_group else os.kill)(process.pid, number)
        _, complaint = process.communicate(timeout=TIMEOUT_S)
        assert process.returncode == 130
        assert complaints_in(complaint) == "simdfl: interrupted; nothing was written\n"
        wait_for_silence(process.pid)
    assert [path.name for path in tmp_path.iterdir()] == ["x.yaml"]


@pytest.mark.slow
@pytest.mark.parametrize("after_s", [0.9, 1.3, 2.0])
def test_an_interrupt_while_processes_start_is_quiet_too(tmp_path: Path, after_s: float) -> None:
    """While libraries are imported it would be forgotten."""
    with started(QUICK, "--out", "out", *MANY_STEPS, cwd=tmp_path) as process:
        time.sleep(after_s)
        os.killpg(process.pid, signal.SIGINT)
        _, complaint = process.communicate(timeout=TIMEOUT_S)
        assert (process.returncode, complaints_in(complaint)) == (
            130,
            "simdfl: interrupted; nothing was written\n",
        )
        wait_for_silence(process.pid)
    assert list(tmp_path.iterdir()) == []


def test_a_killed_run_leaves_no_process(tmp_path: Path) -> None:
    with started(QUICK, "--out", "out", *MANY_STEPS, cwd=tmp_path) as process:
        wait_for_progress(process)
        process.kill()
        process.wait(timeout=TIMEOUT_S)
        wait_for_silence(process.pid)
    assert list(tmp_path.iterdir()) == []


@pytest.mark.slow
def test_a_run_ended_by_the_system_is_a_sentence(tmp_path: Path, quick_text: str) -> None:
    """As the kernel does when memory runs out: one worker is killed."""
    (tmp_path / "x.yaml").write_text(quick_text + BASELINES)
    with started("x.yaml", "--out", "out", *MANY_STEPS, cwd=tmp_path) as process:
        wait_for_progress(process)
        for worker in workers_of(process.pid):
            os.kill(worker, signal.SIGKILL)
        _, complaint = process.communicate(timeout=TIMEOUT_S)
        assert process.returncode == 2
        complaint = complaints_in(complaint)
        assert complaint.startswith("simdfl: a run was ended by the system, most often for lack of memory; use")
        assert complaint.count("\n") == 1
    assert [path.name for path in tmp_path.iterdir()] == ["x.yaml"]


def workers_of(parent: int) -> list[int]:
    """Return the worker processes: forked from a server, which is a child of the main process."""
    family = psutil.Process(parent).children(recursive=True)
    return [process.pid for process in family if process.ppid() != parent]
