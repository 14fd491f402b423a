"""simdfl leaves its caller's objects, modules and memory alone, and the manual lists what its import sets."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import numpy as np
import pytest

from simdfl.errors import UserError
from simdfl.plugins.registry import find
from simdfl.protocols.fedbuff import FedBuff
from simdfl.scenario.from_python import load_given
from simdfl.simulation import build
from tests.execution.sweeping import ROOT, environment

VECTOR_BYTES = 4 * 650  # logistic regression on the digits


@pytest.fixture(autouse=True)
def _in_own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def python(*words, env=None):
    return subprocess.run(
        [sys.executable, *words], env=env or environment(), capture_output=True, text=True, check=False
    )


@pytest.mark.extended
def test_using_the_library_freezes_no_object():
    script = "import gc; n = gc.get_freeze_count(); from simdfl import simulate; print(gc.get_freeze_count() - n)"
    assert int(python("-c", script).stdout) <= 0


@pytest.mark.extended
def test_the_manual_names_every_variable_that_the_import_sets(tmp_path):
    script = "import os; before = set(os.environ); import simdfl; print(*set(os.environ) - before)"
    names = python("-c", script, env={"PYTHONPATH": str(ROOT), "HOME": str(tmp_path)}).stdout.split()
    assert "NPROC" in names
    assert [name for name in names if name not in (ROOT / "docs/reference/footprint.md").read_text()] == []


@pytest.mark.extended
@pytest.mark.parametrize("name", ["topologies.py", "adversaries.py", "contracts_model.py"])
def test_a_module_that_hides_a_package_of_simdfl_is_named(name):
    Path(name).touch()
    done = python("-m", "simdfl.run", "quick")
    assert (done.returncode, done.stderr.count("\n"), name in done.stderr) == (2, 1, True)
    for script in (
        "import simdfl; simdfl.simulate('quick')",
        f"import {Path(name).stem}, simdfl.simulation",
    ):
        last = python("-c", script).stderr.splitlines()[-1]
        assert ("UserError" in last, name in last) == (True, True)


@pytest.mark.extended
def test_a_namesake_stays_the_users_until_simdfl_needs_its_package():
    Path("adversaries.py").write_text("MINE = 7")
    Path("topologies.py").touch()
    script = """
import simdfl.scenario, adversaries
print(simdfl.scenario.load("quick").scenario.name, adversaries.MINE)
import simdfl.network.device_tables
"""
    done = python("-c", script)
    assert done.stdout.split() == ["quick", "7"]
    assert "topologies.py: has the name" in done.stderr


def test_a_scenario_never_gets_the_shipped_object_in_place_of_the_users_namesake(tmp_path, monkeypatch):
    monkeypatch.setenv("SIMDFL_WORKING_FOLDER", str(tmp_path))
    Path("adversaries").mkdir()  # a folder without code hides nothing
    Path("topologies.py").touch()
    assert find("x", "adversaries:ADVERSARIES", {}, ready=object)
    assert find("x", "topologies.regions:load_latency", {}, ready=object)
    with pytest.raises(UserError, match=r"topologies\.py"):
        find("x", "topologies:TOPOLOGIES", {}, ready=object)


@pytest.mark.extended
def test_the_figures_find_their_scenarios_from_any_folder():
    from benchmarks.figures import defences, defences_cifar10

    assert defences.SCENARIO.is_file()
    assert defences_cifar10.SCENARIO.is_file()


def sampled(protocol, changes=None):
    settings = {"protocol": {"name": protocol, "steps": 10, "participation": 0.1}, "peers.count": 40}
    return build(load_given(settings | {"learning.model": "logistic"}, changes or {}, None, ()).scenario)


@pytest.mark.extended
@pytest.mark.parametrize(
    ("protocol", "changes", "vectors"),
    [
        ("scaffold", {}, 2 * 40),
        ("scaffold", {"protocol.steps": 2}, 2 * 8),
        ("fedbuff", {}, 4),
        ("fedbuff", {"learning.worker_momentum": 0.9}, 40),
        ("gossip_sgd", {"learning.worker_momentum": 0.9, "protocol.participation": 1}, 2 * 40),
    ],
)
def test_the_memory_limit_counts_the_vectors_of_each_client_that_is_reached(
    protocol, changes, vectors, monkeypatch
):
    monkeypatch.setattr("simdfl.limits.memory_bytes", lambda: vectors * VECTOR_BYTES)
    assert sampled(protocol, changes).run().completed
    monkeypatch.setattr("simdfl.limits.memory_bytes", lambda: vectors * VECTOR_BYTES - 1)
    with pytest.raises(UserError, match="the limit is"):
        sampled(protocol, changes)


class Remembering(FedBuff):
    shared = np.zeros(10_000)

    def run(self):
        while True:
            x = (yield from self.next_message("model")).content
            self.memory = {"own": [x + 1], "shared": self.shared}  # with its copy of x, two vectors
            self.send(self.server, "update", (yield from self.local_update(x)))


@pytest.mark.extended
def test_the_vectors_that_a_users_client_keeps_are_measured_without_those_that_it_shares(monkeypatch):
    monkeypatch.setattr("simdfl.limits.memory_bytes", lambda: 80 * VECTOR_BYTES)
    assert sampled(Remembering).run().completed
    monkeypatch.setattr("simdfl.limits.memory_bytes", lambda: 79 * VECTOR_BYTES)
    with pytest.raises(UserError, match="the limit is"):
        sampled(Remembering).run()
