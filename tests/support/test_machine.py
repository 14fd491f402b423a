"""The cores and memory that a process may use."""

import os
from types import SimpleNamespace

import psutil
import pytest

import simdfl
from simdfl.cli import main
from simdfl.support import cgroups, machine
from simdfl.support.machine import usable_cores, using_cores

V1 = "4:memory:/docker/a\n3:cpuset:/\n2:cpu,cpuacct:/docker/a\n"


@pytest.fixture
def container(tmp_path, monkeypatch):
    """Return a function that writes the control groups of a process that sees 16 cores."""
    monkeypatch.setattr(cgroups, "MEMBERSHIP", tmp_path / "membership")
    monkeypatch.setattr(cgroups, "GROUPS", tmp_path)
    monkeypatch.setattr(machine, "_cpu_quota", cgroups.cpu_quota)
    monkeypatch.setattr(os, "sched_getaffinity", lambda process: range(16), raising=False)
    monkeypatch.delenv(machine.CORES, raising=False)

    def write(files):
        for name, text in files.items():
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).write_text(f"{text}\n")

    return write


@pytest.mark.parametrize(
    "files, cores",
    [
        ({}, 16),
        ({"membership": "0::/", "cpu.max": "max 100000"}, 16),
        ({"membership": "0::/", "cpu.max": "250000 100000"}, 3),
        ({"membership": "0::/", "cpu.max": "10000 100000"}, 1),
        ({"membership": "0::/", "cpu.max": "6400000 100000"}, 16),
        ({"membership": "0::/pod/a:b", "pod/cpu.max": "100000 50000", "pod/a:b/cpu.max": "800000 100000"}, 2),
        ({"membership": V1, "cpu/cpu.cfs_quota_us": 400000, "cpu/cpu.cfs_period_us": 100000}, 4),
        ({"membership": V1, "cpu/cpu.cfs_quota_us": -1, "cpu/cpu.cfs_period_us": 100000}, 16),
    ],
)
def test_a_quota_limits_the_cores(container, files, cores):
    container(files)
    assert usable_cores() == cores


@pytest.mark.parametrize(
    "files, watched_bytes, spare_bytes",
    [
        ({"membership": "0::/", "memory.max": "max"}, 9000, 4000),
        ({"membership": "0::/", "memory.max": 2000}, 9000, 900),
        ({"membership": V1, "memory/docker/a/memory.limit_in_bytes": 1000}, 9000, 400),
        ({}, 300, 200),
        ({}, 50, 0),
    ],
)
def test_two_workers_share_the_memory_within_all_limits(
    container, monkeypatch, files, watched_bytes, spare_bytes
):
    container(files)
    monkeypatch.setattr(psutil, "virtual_memory", lambda: SimpleNamespace(available=8000))
    monkeypatch.setattr(machine, "resident_bytes", lambda: 100)
    monkeypatch.setattr(machine, "ALLOWANCE", machine.Allowance(lambda: 2, watched_bytes))
    assert machine.spare_bytes() == spare_bytes


def test_an_argument_overrides_the_variable_for_one_call(monkeypatch):
    monkeypatch.setenv(machine.CORES, "7")
    with using_cores(3), using_cores(None):
        assert usable_cores() == 3
    assert usable_cores() == 7


@pytest.mark.parametrize("cores", [0, -1, 1.5, True, "all"])
def test_an_impossible_number_of_cores_is_refused(cores, monkeypatch, capsys):
    with pytest.raises(simdfl.UserError, match=r"^cores"):
        simdfl.simulate("quick", cores=cores, baselines=False)
    assert main(["run", "quick", f"--cores={cores}"]) == 2
    assert "--cores" in capsys.readouterr().err
    monkeypatch.setenv(machine.CORES, str(cores))
    assert main(["run", "quick"]) == 2
    assert machine.CORES in capsys.readouterr().err


def test_cores_are_refused_beside_a_scheduler(capsys):
    with pytest.raises(simdfl.UserError, match="cores and scheduler"):
        simdfl.vary("quick", cores=2, scheduler="inproc://unused")
    assert main(["sweep", "validators", "--dry-run", "--cores=2", "--scheduler=inproc://unused"]) == 2
    assert "--cores" in capsys.readouterr().err
