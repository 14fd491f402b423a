"""Worker processes divide the cores, and a caller's JAX stays as it is."""

import os
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from multiprocessing import Pipe
from pathlib import Path
from types import SimpleNamespace

import pytest

from simdfl.execution import cluster, jobs
from simdfl.execution.workers import start_process, warm_workers
from simdfl.support.machine import own_cores, using_cores

JAX_FIRST = """
import jax
jax.config.update("jax_num_cpu_devices", 3)
jax.numpy.ones(3) + 1
"""
RUN = """
import simdfl, hashlib, jax, numpy as np, sys
from simdfl.learning.engine import threads
before = jax.devices()
images = np.random.default_rng(0).random((200, 28, 28, 1), np.float32), np.arange(200) % 4
learning = {"model": "lenet", "dataset": images * 2, "batch_size": 64}
scenario = {"protocol": {"name": "parameter_server", "steps": 2}, "peers.count": 8, "learning": learning}
run = simdfl.simulate(scenario, cores=int(sys.argv[1]))
assert jax.devices() == before and (jax.numpy.ones(3) + 1).device == before[0]
weights = b"".join(piece.tobytes() for piece in run.weights.values())
print(hashlib.sha256(weights).hexdigest(), threads.further_device.cache_info().currsize)
"""


def tell_cores(pipe):
    while pipe.recv():
        pipe.send(own_cores())


def ask(pipe):
    pipe.send(True)
    assert pipe.poll(60)
    return pipe.recv()


@pytest.mark.extended
def test_workers_divide_the_cores_and_the_last_one_gets_all():
    ours, theirs = zip(*(Pipe() for _ in range(3)))
    with using_cores(6), warm_workers(2) as pool:
        for pipe in theirs:
            pool.submit(tell_cores, pipe)
        assert [ask(ours[0]), ask(ours[1])] == [3, 3]
        ours[0].send(False)
        assert ask(ours[2]) == 3
        ours[1].send(False)
        until_s = time.monotonic() + 10
        while ask(ours[2]) == 3 and time.monotonic() < until_s:
            time.sleep(0.01)
        assert ask(ours[2]) == 6
        ours[2].send(False)


@pytest.mark.extended
def test_a_process_of_the_lab_or_of_a_live_run_has_one_core(monkeypatch):
    monkeypatch.setenv("SIMDFL_CORES", "6")
    ours, theirs = Pipe()
    process = start_process(tell_cores, theirs)
    cores = ask(ours)
    ours.send(False)
    process.join()
    assert cores == 1


def test_a_job_on_a_cluster_has_one_core(monkeypatch):
    monkeypatch.setenv("SIMDFL_CORES", "64")
    with ThreadPoolExecutor(1) as pool:
        joined = SimpleNamespace(
            executor=pool, threads=lambda: 1, endings=(), warning=str, tidy=str, note_progress=str
        )
        monkeypatch.setattr(cluster, "join", lambda address, say: nullcontext(joined))
        done = jobs.run_jobs(lambda job: {"cores": own_cores()}, {"a": 1}, title="runs", scheduler="imitated")
    assert done == {"a": {"cores": 1}}


@pytest.mark.extended
def test_an_audits_limit_bounds_the_memory_for_its_threads():
    script = "from simdfl.support import machine, watchdog; watchdog.fork_and_watch('', 60, 0.2); "
    command = [sys.executable, "-c", script + "print(machine.spare_bytes())"]
    assert 0.1e9 < float(subprocess.check_output(command, cwd=Path(__file__).parents[2])) < 0.2e9


@pytest.mark.slow
def test_a_caller_that_has_started_jax_keeps_its_devices_and_gets_the_same_bits():
    variables = os.environ | {"PYTHONPATH": str(Path(__file__).parents[2])}
    del variables["NPROC"]

    def told(script, cores):
        return subprocess.check_output([sys.executable, "-c", script, cores], env=variables, text=True).split()

    digest, _ = told(RUN, "1")
    assert told(RUN, "2") == [digest, "1"]
    assert told(JAX_FIRST + RUN, "2") == [digest, "0"]
