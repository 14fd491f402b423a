"""Live runs that meet trouble: whatever ends, no process is left, and the job survives what it should."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import psutil
import pytest

import simdfl
from simdfl.live.requirements import find_anvil

pytestmark = [pytest.mark.slow, pytest.mark.skipif(find_anvil() is None, reason="needs anvil: make live")]
PATIENCE_S = 600.0
SHORT = ["contracts.deal_s=14", "contracts.commit_s=20", "contracts.reveal_s=12", "contracts.vote_s=10"]


@contextmanager
def live(folder: Path, awaited: str, *changes: str) -> Iterator[tuple[subprocess.Popen, list[psutil.Process]]]:
    """Yield the command once it has said something, with its descendants; none of them may outlive it."""
    words = [sys.executable, "-m", "simdfl", "live", "live_small", "--out", folder]
    words += [f"--set={change}" for change in changes]
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
    with subprocess.Popen(words, start_new_session=True, **pipes) as command:
        try:
            command.said = ""
            while awaited not in command.said:
                command.said += (line := command.stdout.readline())
                assert line, command.stderr.read()
            started = psutil.Process(command.pid).children(recursive=True)
            yield command, started
        finally:
            command.kill()
    for process in started:
        with suppress(psutil.NoSuchProcess):
            for _ in range(600):  # an orphan stays a zombie where nobody reaps it
                if process.status() == psutil.STATUS_ZOMBIE or not psutil.wait_procs([process], 0.1)[1]:
                    break
            assert process.status() == psutil.STATUS_ZOMBIE, process


@pytest.mark.parametrize("how", ["Ctrl-C", "supervisor killed", "anvil killed"])
def test_nothing_is_left_behind_and_all_listen_on_loopback(tmp_path: Path, how: str) -> None:
    with live(tmp_path / "run", "The job begins", "peers.count=4", "protocol.validators=1") as (command, started):
        sockets = [one for process in started for one in process.net_connections() if one.status == "LISTEN"]
        assert [one.laddr.ip for one in sockets] == ["127.0.0.1"] * 5
        [anvil] = [process for process in started if process.name() == "anvil"]
        if how == "Ctrl-C":
            os.killpg(command.pid, signal.SIGINT)
        else:
            (anvil if how == "anvil killed" else command).kill()
        _, complaint = command.communicate(timeout=PATIENCE_S)
        assert command.returncode == {"Ctrl-C": 130, "supervisor killed": -9, "anvil killed": 2}[how]
        assert len(complaint.splitlines()) == (how != "supervisor killed"), complaint
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize("awaited", ["Loading the contracts", "are deployed"])
def test_sigterm_to_the_whole_group_during_the_start_is_an_interrupt(tmp_path: Path, awaited: str) -> None:
    """The peers die of it too, which must not be blamed on a lack of memory."""
    with live(tmp_path / "run", awaited, "peers.count=4", "protocol.validators=1") as (command, _):
        os.killpg(command.pid, signal.SIGTERM)
        assert command.communicate(timeout=PATIENCE_S)[1] == "simdfl: interrupted; nothing was written\n"
        assert command.returncode == 130
    assert not list(tmp_path.iterdir())


def test_a_job_survives_a_killed_peer_and_recovers_a_withheld_secret_on_chain(tmp_path: Path) -> None:
    attack = "adversaries=[{name: withhold_reveal, peers: [0], start_step: 0, stop_step: 1}]"
    changes = *SHORT, attack, "protocol.steps=4", "peers.count=7", "protocol.validators=1"
    with live(tmp_path / "run", "step 2 of", *changes) as (command, _):
        pids = command.said.partition("processes ")[2].partition(".")[0].split(", ")
        os.kill(int(pids[3]), signal.SIGKILL)
        assert command.communicate(timeout=PATIENCE_S)[1] == ""
    run = simdfl.load(tmp_path / "run")
    assert (run.outcome, len(run.steps)) == ("completed", 4)
    recoveries = run.calls.set_index("function").loc["recover"]
    assert recoveries["calls"] > recoveries["failed"]
    assert any("peer 3" in notice for notice in run.notices)
    assert "banned" not in set(run.removals["kind"])
    assert simdfl.audit(tmp_path / "run", level=2, head=run.head).verdict == "clean"


def test_a_peer_that_was_down_catches_up(tmp_path: Path) -> None:
    fault = "faults=[{name: crash, peers: [2], start_step: 1, params: {return_after_s: 32}}]"
    changes = *SHORT, fault, "adversaries=[]", "protocol.steps=11", "beacon.epoch_outputs=6"
    with live(tmp_path / "run", "step 1 of", *changes, "output.trace=full") as (command, _):
        assert command.communicate(timeout=PATIENCE_S)[1] == ""
    run = simdfl.load(tmp_path / "run")
    assert (run.outcome, run.figures["distinct_models"], run.peers["rests"][2]) == ("completed", 1, 1)
    assert "StepFinished step=10 peer=2 " in (tmp_path / "run" / "trace.txt").read_text()
    assert simdfl.audit(tmp_path / "run", level=2, head=run.head).verdict == "clean"


def test_portable_compressed_rounds_with_a_peer_that_sends_another_gradient(tmp_path: Path) -> None:
    learning = "learning.compression.name=float16", "learning.local_steps={count: 2}"
    more = "protocol.arithmetic.name=portable", "network.knowledge=local", "beacon.threshold_percent=null"
    changes = *SHORT, *learning, *more, "adversaries=[{name: wrong_part, peers: [1], stop_step: 1}]"
    with live(tmp_path / "run", "step 1 of", *changes, "protocol.steps=2") as (command, _):
        assert command.communicate(timeout=PATIENCE_S)[1] == ""
    run = simdfl.load(tmp_path / "run")
    assert (run.outcome, len(run.steps), run.figures["distinct_models"]) == ("completed", 2, 1)
    assert all(any(key in notice for notice in run.notices) for key in ("knowledge", "threshold_percent"))
    assert simdfl.audit(tmp_path / "run", level=2, head=run.head).verdict in ("clean", "derived with lies")


def test_a_job_pauses_for_a_peer_that_is_stopped_for_a_minute(tmp_path: Path) -> None:
    changes = *SHORT, "contracts.absence=pause", "adversaries=[]", "peers.count=4", "protocol.validators=1"
    assert stop_for_a_minute(tmp_path / "run", *changes).figures["paused_s"] > 20


def test_a_job_goes_on_without_a_stopped_peer_which_then_works_again(tmp_path: Path) -> None:
    changes = *SHORT, "contracts.absence=pause", "adversaries=[]", "protocol.steps=30"
    assert stop_for_a_minute(tmp_path / "run", *changes).peers["rests"][2]


def stop_for_a_minute(folder: Path, *changes: str):
    with live(folder, "step 2 of", *changes) as (command, _):
        pid = int(command.said.partition("processes ")[2].split(", ")[2])
        os.kill(pid, signal.SIGSTOP)
        try:
            time.sleep(60)
        finally:
            os.kill(pid, signal.SIGCONT)
        assert command.communicate(timeout=PATIENCE_S)[1] == ""
    run = simdfl.load(folder)
    assert (run.outcome, run.figures["skipped_steps"], len(run.removals)) == ("completed", 0, 0)
    assert run.gradients.query("peer == 2")["step"].max() >= len(run.steps) - 4
    assert simdfl.audit(folder, level=2, head=run.head).verdict == "clean"
    return run
