"""Warm workers: what their server may do, and what they know of the main process."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest
from command_line import environment

import simdfl
from simdfl.execution import jobs, scenarios
from simdfl.execution.jobs import run_jobs
from simdfl.execution.result_cache import ResultCache
from simdfl.scenario import loads

SERVER = """
import simdfl.execution.preloaded
from pathlib import Path
from typing import Any
from jax._src import xla_bridge
print(len(list(Path("/proc/self/task").iterdir())), xla_bridge.backends_are_initialized())
"""
UNGUARDED = """
print("started")
import simdfl
run = simdfl.simulate("quick", {"protocol.steps": 1, "baselines": {"twin": {"protocol.name": "all_reduce"}}})
print("ended", *run.baselines)
"""


def run_python(program: str, folder: Path) -> str:
    (folder / "script.py").write_text(program)
    done = subprocess.run(
        [sys.executable, "script.py"], cwd=folder, env=environment(), capture_output=True, text=True, check=True
    )
    return done.stdout


def test_the_server_has_one_thread_and_has_not_started_jax(tmp_path: Path) -> None:
    """A process that is forked while threads of JAX run hangs."""
    assert run_python(SERVER, tmp_path) == "1 False\n"


@pytest.mark.slow
def test_a_script_without_a_guard_is_not_started_again_by_workers(tmp_path: Path) -> None:
    assert run_python(UNGUARDED, tmp_path) == "started\nended twin\n"


def test_what_was_imported_before_simdfl_decides_where_a_run_happens(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """NumPy and JAX read their numbers of threads when they are imported, and these change bits."""
    monkeypatch.delenv("NPROC")
    assert run_python("import jax, simdfl; print(simdfl.SETTINGS_HOLD)", tmp_path) == "False\n"
    monkeypatch.delenv("OPENBLAS_NUM_THREADS")
    assert run_python("import simdfl, numpy; print(simdfl.SETTINGS_HOLD)", tmp_path) == "True\n"
    assert run_python("import numpy, simdfl; print(simdfl.SETTINGS_HOLD)", tmp_path) == "False\n"
    monkeypatch.setattr(scenarios, "_run_here", lambda *_: "here")
    monkeypatch.setattr(scenarios, "_run_in_workers", lambda *_: {"main": "in a worker"})
    for hold, place in ((True, "here"), (False, "in a worker")):
        monkeypatch.setattr(simdfl, "SETTINGS_HOLD", hold)
        assert scenarios.run_scenarios({"main": loads("name: x").scenario}) == {"main": place}


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_a_swallowed_interrupt_ends_a_run_or_a_sweep(monkeypatch: pytest.MonkeyPatch, number: int) -> None:
    def swallow(*arguments: Any) -> dict:
        with suppress(KeyboardInterrupt):  # as NumPy's import does
            signal.raise_signal(number)
        return {}

    monkeypatch.setattr(jobs, "is_owned_here", lambda: True)
    monkeypatch.setattr(scenarios, "_run_here", swallow)
    monkeypatch.setattr(scenarios, "_run_in_workers", swallow)
    handler = signal.signal(number, signal.default_int_handler)  # also in the background
    try:
        with pytest.raises(KeyboardInterrupt):
            scenarios.run_scenarios({"main": loads("name: x").scenario})
        with pytest.raises(KeyboardInterrupt):
            jobs.run_jobs(swallow, {"one": 1}, title="runs")
    finally:
        signal.signal(number, handler)


def work(job: int) -> dict[str, Any]:
    if job < 0:
        os._exit(9)
    time.sleep(0.2)  # so that the other worker gets some too
    return {
        "square": job * job,
        "process": os.getpid(),
        "gpu": os.environ.get("CUDA_VISIBLE_DEVICES"),
        "now": os.environ.get("NOW"),
    }


def test_only_the_job_that_ends_its_process_is_lost() -> None:
    jobs = {str(job): job for job in (1, -1, 2, 3, 4)}
    kept = ResultCache()
    found = run_jobs(work, jobs, title="jobs", kept=kept, workers=2, lost=lambda job: {"square": None})
    assert [found[key]["square"] for key in jobs] == [1, None, 4, 9, 16]
    assert set(kept.find(jobs)) == {"1", "2", "3", "4"}


def test_workers_have_the_environment_of_now_and_a_gpu_each(monkeypatch: pytest.MonkeyPatch) -> None:
    run_jobs(
        work, {"0": 0}, title="jobs", workers=1
    )  # from here on a server runs, with the environment of before
    monkeypatch.setenv("CUDA_VISIBLE_DEVICES", "4,7")
    monkeypatch.setattr("simdfl.support.accelerators.may_use_gpus", lambda: True)
    monkeypatch.setenv("NOW", "yes")
    found = run_jobs(work, {str(job): job for job in range(6)}, title="jobs", workers=2)
    assert {result["gpu"] for result in found.values()} == {"4", "7"}
    assert {result["now"] for result in found.values()} == {"yes"}
    assert os.getpid() not in {result["process"] for result in found.values()}
