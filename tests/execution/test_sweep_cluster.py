"""Dask workers get the user's modules and files, and a cluster that is lost ends the sweep with a message."""

from __future__ import annotations

import os
import sys
import threading
import time
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace

import pytest

import simdfl
from simdfl.errors import UserError
from simdfl.execution import cluster, jobs
from simdfl.execution.shipping import Installed, gather
from simdfl.plugins.own_code import import_named, loaded_sources

MODEL = """
from simdfl.learning.models import mlp

def model(input_shape, n_classes, file):
    from shipped_sizes import WIDTH
    return mlp(input_shape, n_classes, hidden=(WIDTH, int(open(file).read())))
"""
SMALL = {"protocol.name": "all_reduce", "protocol.steps": 2, "peers.count": 4}


def job(name):
    return SimpleNamespace(model_dump=lambda: {"adversaries": [{"name": name}]})


def test_named_modules_are_gathered_with_what_they_import(tmp_path, monkeypatch):
    files = {
        "mine/__init__.py": "",
        "mine/attacks.py": "import numpy, json\nfrom . import more\ndef late():\n    import helper\n",
        "mine/more.py": "",
        "helper.py": "from deeper import x",
        "deeper.py": "x = (",
        "unrelated.py": "",
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)
    monkeypatch.setenv("SIMDFL_WORKING_FOLDER", str(tmp_path))
    found = gather([job("mine.attacks:Attack"), job("optax:lion"), job("sign_flip"), job("adversaries:Nothing")])
    assert set(found) == set(files) - {"unrelated.py"}


def test_a_worker_always_runs_the_modules_that_it_was_sent_last():
    installed, path = Installed(), [*sys.path]
    try:
        for value in (1, 2):
            modules = {
                "sent.py": b"def get():\n import sent_too\n return sent_too.X",
                "sent_too.py": b"X = %d" % value,
            }
            installed.replace(modules)
            assert import_named("sent").get() == value
            assert "sent_too.py" in loaded_sources()
    finally:
        installed.replace({})
    assert not {"sent.py", "sent_too.py"} & loaded_sources().keys()
    assert sys.path == path


def test_a_worker_that_has_the_same_files_uses_them_in_place(tmp_path, monkeypatch):
    (tmp_path / "in_place.py").write_bytes(b"")
    monkeypatch.syspath_prepend(tmp_path)
    installed = Installed()
    installed.replace({"in_place.py": b""})
    assert import_named("in_place").__file__ == str(tmp_path / "in_place.py")
    installed.replace({})


@pytest.mark.slow
def test_workers_get_modules_and_files_and_follow_their_changes(dask, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("SIMDFL_WORKING_FOLDER", str(tmp_path))
    (tmp_path / "shipped_model.py").write_text(MODEL)
    (tmp_path / "width.txt").write_text("5")
    model = {"name": "shipped_model:model", "params": {"file": "width.txt"}}
    changes, losses = SMALL | {"learning.model": model}, []
    warning = cluster.Cluster.warning

    def hide_the_file(self):  # the worker shares this disk
        (tmp_path / "width.txt").rename(tmp_path / "hidden")
        return warning(self)

    monkeypatch.setattr(cluster.Cluster, "warning", hide_the_file)
    for width in (3, 17):
        (tmp_path / "shipped_sizes.py").write_text(f"WIDTH = {width}")
        runs = simdfl.vary("quick", changes=changes, scheduler=dask.address).runs
        assert runs["reason"].tolist() == [""]
        (tmp_path / "hidden").rename(tmp_path / "width.txt")
        losses.append(runs["loss"][0])
    assert losses[0] != losses[1]


@pytest.mark.slow
@pytest.mark.parametrize("lost, told", [("worker", "no worker"), ("scheduler", "gone")])
def test_a_lost_cluster_ends_the_sweep(dask, monkeypatch, lost, told):
    monkeypatch.setattr(cluster, "WITHOUT_WORKERS_S", 1.0)
    warning = cluster.Cluster.warning

    def lose_it_soon(self):
        found = warning(self)
        threading.Timer(1.0, getattr(dask, lost).kill).start()
        return found

    monkeypatch.setattr(cluster.Cluster, "warning", lose_it_soon)
    started_s = time.monotonic()
    with pytest.raises(UserError, match=told):
        simdfl.vary("quick", changes=SMALL | {"protocol.steps": 100_000}, scheduler=dask.address)
    assert time.monotonic() - started_s < 120


@pytest.mark.slow
def test_a_cluster_runs_conditions_with_their_twins(dask):
    changes = {"protocol.steps": 2, "peers.count": 4}
    conditions = {"link": {"slow": {"network.uplink_mbps": 0.1}}}
    runs = simdfl.vary("quick", changes=changes, one_at_a_time=conditions, scheduler=dask.address).runs
    assert list(runs["condition"]) == ["base", "link slow"]
    assert (runs["step_ratio"] > 1).all()


def test_the_end_of_a_sweep_removes_its_modules_once_no_job_uses_them():
    installed = Installed()
    with installed.using({"sent.py": b""}):
        file = Path(import_named("sent").__file__)
        installed.release()
        assert file.exists()
    assert not file.exists()


@contextmanager
def local_cluster(folder, **options):
    from distributed import LocalCluster

    loopback = {"host": "127.0.0.1", "dashboard_address": None, "worker_dashboard_address": "127.0.0.1:0"}
    usual = {"n_workers": 1, "threads_per_worker": 1, "memory_limit": 0, "silence_logs": 50}
    with LocalCluster(local_directory=str(folder), **loopback, **usual | options) as made:
        yield made


def square(job):
    """Return a number's square; a negative one ends its process once the next job has reached the worker."""
    from distributed import get_worker

    for _ in range(100 if job < 0 else 0):
        time.sleep(0.02)
        if len(get_worker().state.tasks) > 1:
            break
    return {"square": job * job} if job >= 0 else os._exit(9)


def squares(scheduler, *numbers):
    found = jobs.run_jobs(
        square, {str(one): one for one in numbers}, title="t", scheduler=scheduler, lost=lambda job: {}
    )
    return [result.get("square") for result in found.values()]


@pytest.mark.extended
def test_a_client_or_a_cluster_serves_and_stays_open(tmp_path):
    from distributed import Client, default_client

    with local_cluster(tmp_path, processes=False, protocol="tcp") as made, Client(made) as client:
        for scheduler in (client, made, made.scheduler_address):
            assert squares(scheduler, 2, 3) == [4, 9]
            assert default_client() is client
            assert client.submit(abs, -1, pure=False).result() == 1


class Managed:
    """A cluster that a service scales, as dask-gateway's: the object has the address, and does not adapt."""

    asynchronous, security, status = False, None, "running"

    def __init__(self, inner):
        self.loop, self.scheduler_address = inner.loop, inner.scheduler_address

    def __await__(self):
        yield from ()
        return self

    def adapt(self, minimum=None, maximum=None):
        """The service scales it."""


@pytest.mark.slow
@pytest.mark.parametrize("as_client", [False, True])
def test_a_cluster_that_a_service_scales_may_replace_all_its_workers(tmp_path, monkeypatch, capsys, as_client):
    from distributed import Client

    monkeypatch.setattr(cluster, "QUIET_S", 0.1)
    monkeypatch.setattr(cluster, "WITHOUT_WORKERS_S", 0.1)
    monkeypatch.setattr(jobs, "LOOK_EVERY_S", 0.1)
    with local_cluster(tmp_path, processes=False, protocol="tcp") as made, Client(Managed(made)) as client:

        def replace_the_worker(self):
            made.scale(0)
            while client.nthreads():
                time.sleep(0.05)
            threading.Timer(1.5, made.scale, [1]).start()
            return ""

        monkeypatch.setattr(cluster.Cluster, "warning", replace_the_worker)
        assert squares(client if as_client else client.cluster, 2, 3) == [4, 9]
    assert capsys.readouterr().err.count(cluster.WAITING) == 1


def test_anything_else_is_no_scheduler():
    with pytest.raises(UserError, match=r"^scheduler: .*Client"):
        squares(8786, 2)


@pytest.mark.slow
def test_an_adaptive_cluster_is_waited_for_aloud(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(cluster, "QUIET_S", 0.1)
    monkeypatch.setattr(cluster, "WITHOUT_WORKERS_S", 0.1)
    with local_cluster(tmp_path, n_workers=0) as made:
        made.adapt(minimum=0, maximum=1)
        assert squares(made.scheduler_address, 2, 3) == [4, 9]
    assert capsys.readouterr().err.count(cluster.WAITING) == 1


@pytest.mark.slow
def test_a_job_that_kills_its_worker_fails_alone(tmp_path):
    import dask

    patient = {"distributed.scheduler.allowed-failures": 0, "distributed.deploy.lost-worker-timeout": "300s"}
    with dask.config.set(patient), local_cluster(tmp_path) as made:
        assert squares(made, -1, 2, 3) == [None, 4, 9]


@pytest.mark.slow
def test_paused_workers_are_named_and_end_the_sweep(tmp_path, monkeypatch, capsys):
    from distributed import Client, Status

    monkeypatch.setattr(cluster, "QUIET_S", 0.1)
    monkeypatch.setattr(cluster, "WITHOUT_WORKERS_S", 0.5)
    with local_cluster(tmp_path, processes=False, protocol="tcp") as made, Client(made) as client:
        client.run(lambda dask_worker: setattr(dask_worker, "status", Status.paused))
        with pytest.raises(UserError, match="paused for lack of memory"):
            squares(client, 2)
    assert capsys.readouterr().err.count(cluster.PAUSED) == 1


def test_a_busy_cluster_with_a_paused_worker_goes_on(monkeypatch):
    monkeypatch.setattr(cluster, "WITHOUT_WORKERS_S", -1.0)
    workers = {
        "paused": {"status": "paused", "nthreads": 4, "metrics": {}},
        "busy": {"status": "running", "nthreads": 2, "metrics": {"task_counts": {"executing": 1}}},
    }
    client = SimpleNamespace(status="running", cluster=None, scheduler_info=lambda **_: {"workers": workers})
    client.get_executor = client.nthreads = lambda **_: None
    said = []
    assert cluster.Cluster(client, said.append).threads() == 2
    assert said == [cluster.PAUSED]
