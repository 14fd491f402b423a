"""A run killed in its middle goes on where it was, and ends as if nothing had happened."""

from __future__ import annotations

import json
import os
import signal
import time
from pathlib import Path
from subprocess import Popen

import pytest
from command_line import QUICK, TIMEOUT_S, complaints_in, run_cli, started

from simdfl.execution.checkpoints import checkpoint_folder

OPTIONS = ("--set", "protocol.steps=9", "--set", "beacon.group=ideal", "--checkpoint-every", "2")
ENOUGH_BYTES = 60_000
TABLES = ("steps", "peers", "removals", "calls", "traffic", "assurance", "topology")


def wait_for_progress(process: Popen[str], store: Path) -> None:
    """Wait until a run has brought something to the disk."""
    deadline = time.monotonic() + TIMEOUT_S
    while not (store.exists() and store.stat().st_size > ENOUGH_BYTES):
        assert process.poll() is None, "the run ended before it could be killed"
        assert time.monotonic() < deadline
        time.sleep(0.01)


def run_folder(folder: Path) -> dict[str, bytes]:
    names = [*(f"{table}.parquet" for table in TABLES), "chain.jsonl.gz", "model.npy"]
    return {name: (folder / name).read_bytes() for name in names}


@pytest.mark.slow
def test_a_killed_run_resumes_to_the_same_digest_and_tables(tmp_path: Path) -> None:
    for name in ("whole", "killed"):
        (tmp_path / name).mkdir()
    whole = run_cli(QUICK, *OPTIONS, cwd=tmp_path / "whole")
    assert (whole.returncode, complaints_in(whole.stderr)) == (0, "")
    progress = checkpoint_folder(tmp_path / "killed" / "runs" / "quick-1")
    with started(QUICK, *OPTIONS, cwd=tmp_path / "killed") as process:
        wait_for_progress(process, progress / "main.store")
        os.killpg(process.pid, signal.SIGKILL)
    assert not (tmp_path / "killed" / "runs" / "quick-1").exists()

    other = run_cli(QUICK, *OPTIONS, "--seed", "2", "--out", "runs/quick-1", "--resume", cwd=tmp_path / "killed")
    assert other.returncode == 2
    assert other.stderr.count("\n") == 1
    assert "holds the progress of another scenario" in other.stderr

    resumed = run_cli(QUICK, *OPTIONS, "--resume", cwd=tmp_path / "killed")
    assert (resumed.returncode, complaints_in(resumed.stderr)) == (0, "")
    folders = [tmp_path / name / "runs" / "quick-1" for name in ("whole", "killed")]
    assert run_folder(folders[0]) == run_folder(folders[1])
    runs = [json.loads((folder / "provenance.json").read_text())["runs"] for folder in folders]
    assert runs[0] == runs[1]
    assert not progress.exists()


def test_a_checkpoint_needs_a_positive_number_of_steps() -> None:
    ended = run_cli(QUICK, "--checkpoint-every", "0")
    assert (ended.returncode, ended.stdout) == (2, "")
    assert ended.stderr == "simdfl: --checkpoint-every 0: must be at least 1 step\n"


def test_progress_that_a_stranger_has_put_beside_a_run_is_not_read(tmp_path: Path) -> None:
    """It could be a symbolic link, through which a run would overwrite a file, or hold results of
    changed code.
    """
    mine = tmp_path / "mine.txt"
    mine.write_text("mine")
    for name in (".quick-1.progress", "quick-1.progress"):
        (tmp_path / "runs" / name).mkdir(parents=True)
        (tmp_path / "runs" / name / "main.store").symlink_to(mine)
    assert not checkpoint_folder(tmp_path / "runs" / "quick-1").is_relative_to(tmp_path)
    ended = run_cli(QUICK, *OPTIONS[:2], "--set", "beacon.group=ideal", "--checkpoint-every", "2", cwd=tmp_path)
    assert (ended.returncode, mine.read_text()) == (0, "mine")
