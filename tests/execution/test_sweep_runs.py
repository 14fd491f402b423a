"""Whole sweeps in processes: tables, failures, killed workers, kill -9 and resumption, an existing scheduler."""

from __future__ import annotations

import os
import signal
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import psutil
import pytest

import simdfl
from simdfl.execution.cluster import WAITING
from simdfl.execution.sweep import Done, finished_runs
from simdfl.scenario.sweeps.points import load_plan
from tests.execution.sweeping import (
    BASE,
    ENDLESS,
    TIMEOUT_S,
    TINY,
    command,
    complaints_in,
    run_sweep,
    started,
    tables,
)

DEADLY = '''
import os
import signal

from simdfl.peers.behaviour import Byzantine


class Deadly(Byzantine):
    """Ends the process that simulates it."""

    def gradient(self, turn):
        os.kill(os.getpid(), signal.SIGKILL)
'''
MIXED = f"""name: mixed
{BASE}set: {{protocol.steps: 2, protocol.name: all_reduce}}
grid:
  adversaries: [[], [{{name: "deadly:Deadly", count: 1}}], [{{name: sign_flp, count: 1}}]]
"""


@pytest.fixture(scope="module")
def whole(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """An uninterrupted sweep on two processes."""
    folder = tmp_path_factory.mktemp("whole")
    (folder / "s.yaml").write_text(TINY)
    done = run_sweep("s.yaml", "--out", "out", "--workers", "2", cwd=folder)
    assert (done.returncode, done.stderr) == (0, "")
    assert "tiny: 3 runs, 0 of them done." in done.stdout
    return folder / "out"


def test_a_sweep_gives_tidy_tables_with_provenance(whole: Path) -> None:
    found = simdfl.load(whole)
    runs = found.runs
    assert runs["peers.count"].tolist() == [4, 5, 6]
    assert runs["outcome"].tolist() == ["completed"] * 3
    assert runs["gradients_per_step"].tolist() == [4.0, 5.0, 6.0]
    assert runs.attrs["sweep"] == "tiny"
    assert set(runs.attrs["columns"]) == set(runs.columns)
    assert len(found.steps) == 6


def wait_for(condition, what: str) -> None:
    end = time.monotonic() + TIMEOUT_S
    while not condition():
        assert time.monotonic() < end, what
        time.sleep(0.05)


def kept(folder: Path) -> dict[str, Done]:
    """Return the finished runs of the sweep in `folder`, whose file lies next to it."""
    return finished_runs(folder, load_plan(folder.parent / "s.yaml"))


def test_killed_at_any_time_it_goes_on_to_the_same_bytes(whole: Path, tmp_path: Path) -> None:
    (tmp_path / "s.yaml").write_text(TINY)
    words = command("s.yaml", "--out", "out", "--workers", "1")
    with started(*words, cwd=tmp_path) as process:
        wait_for(lambda: kept(tmp_path / "out"), "no run was finished")
        process.kill()
        process.wait(TIMEOUT_S)
    before = kept(tmp_path / "out")
    again = run_sweep("s.yaml", "--out", "out", "--workers", "1", cwd=tmp_path)
    assert again.returncode == 0
    after = kept(tmp_path / "out")
    assert 0 < len(before) <= len(after) == 3
    # A run that was made again would have taken another time.
    assert all(after[key]["wall_s"] == run["wall_s"] for key, run in before.items())
    assert tables(tmp_path / "out") == tables(whole)


def test_the_folder_of_another_sweep_is_refused(whole: Path, tmp_path: Path) -> None:
    (tmp_path / "s.yaml").write_text(TINY.replace("[4, 5, 6]", "[4, 5]"))
    before = tables(whole)
    done = run_sweep("s.yaml", "--out", str(whole), cwd=tmp_path)
    assert done.returncode == 2
    assert "holds another sweep" in done.stderr
    assert tables(whole) == before
    occupied = run_sweep("s.yaml", "--out", ".", cwd=tmp_path)
    assert (occupied.returncode, "holds no sweep" in occupied.stderr) == (2, True)


@pytest.mark.slow
def test_failed_runs_are_recorded_and_stop_nothing(tmp_path: Path) -> None:
    (tmp_path / "deadly.py").write_text(DEADLY)
    (tmp_path / "s.yaml").write_text(MIXED)
    done = run_sweep("s.yaml", "--out", "out", "--workers", "2", cwd=tmp_path)
    assert (done.returncode, done.stderr) == (1, "")
    runs = simdfl.load(tmp_path / "out").runs
    assert runs["outcome"].tolist() == ["completed", "failed", "failed"]
    assert "worker process was ended" in runs["reason"][1]
    assert "did you mean 'sign_flip'" in runs["reason"][2]
    assert len(kept(tmp_path / "out")) == 1  # the next start tries the others again


def simulating(parent: int) -> Iterator[psutil.Process]:
    """Yield the workers below `parent`: forked from the server, which is a child of `parent` itself."""
    for child in psutil.Process(parent).children(recursive=True):
        try:
            if child.ppid() != parent and child.num_threads() > 2:
                yield child
        except psutil.Error:
            continue


@pytest.mark.slow
def test_a_worker_killed_once_costs_nothing_but_time(whole: Path, tmp_path: Path) -> None:
    (tmp_path / "s.yaml").write_text(TINY)
    with started(*command("s.yaml", "--out", "out", "--workers", "1"), cwd=tmp_path) as process:
        wait_for(lambda: list(simulating(process.pid)), "no worker runs")
        next(simulating(process.pid)).kill()
        process.communicate(timeout=TIMEOUT_S)
        assert process.returncode == 0
    assert tables(tmp_path / "out") == tables(whole)


@pytest.mark.slow
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_an_interrupt_ends_all_processes_and_none_listens_till_then(tmp_path: Path, number: int) -> None:
    (tmp_path / "s.yaml").write_text(ENDLESS)
    with started(*command("s.yaml", "--out", "out", "--workers", "2"), cwd=tmp_path) as process:
        wait_for(lambda: list(simulating(process.pid)), "no worker runs")
        family = [psutil.Process(process.pid), *psutil.Process(process.pid).children(recursive=True)]
        ports = [port for one in family for port in one.net_connections() if port.status == psutil.CONN_LISTEN]
        assert ports == []
        os.kill(process.pid, number)
        _, complaint = process.communicate(timeout=TIMEOUT_S)
        assert process.returncode == 130
        complaint = complaints_in(complaint)
        assert complaint.startswith("simdfl: interrupted")
        assert complaint.count("\n") == 1
        assert psutil.wait_procs(family, timeout=20.0)[1] == []
    assert kept(tmp_path / "out") == {}


@pytest.mark.slow
def test_an_existing_scheduler_gives_the_same_bytes(whole: Path, tmp_path: Path) -> None:
    (tmp_path / "s.yaml").write_text(TINY)
    dask = (sys.executable, "-m", "dask")
    address = "tcp://127.0.0.1:{port}"
    port = free_port()
    serve = (
        "scheduler",
        "--host",
        "127.0.0.1",
        "--port",
        str(port),
        "--no-dashboard",
        "--dashboard-address",
        "127.0.0.1:0",
    )
    work = ("worker", address.format(port=port), "--nthreads", "1", "--nworkers", "2", "--no-dashboard")
    work += ("--host", "127.0.0.1", "--dashboard-address", "127.0.0.1:0")
    with started(*dask, *serve, cwd=tmp_path), started(*dask, *work, cwd=tmp_path):
        done = run_sweep("s.yaml", "--out", "out", "--scheduler", address.format(port=port), cwd=tmp_path)
    assert (done.returncode, done.stderr.replace(f"{WAITING}\n", "")) == (0, "")
    assert tables(tmp_path / "out") == tables(whole)


def free_port() -> int:
    import socket

    with socket.socket() as listener:
        listener.bind(("127.0.0.1", 0))
        return int(listener.getsockname()[1])
