"""What a run says of its device, and what an audit makes of that."""

from __future__ import annotations

from types import SimpleNamespace

import jax
import pytest

import simdfl
from simdfl.learning.engine import backend
from simdfl.learning.engine.lanes import environment
from tests.support.audited_run import audit, declare, publish
from tests.support.small_runs import run_small


@pytest.fixture(autouse=True)
def usual_precision():
    yield
    jax.config.update("jax_default_matmul_precision", None)


def test_a_cpu_declares_what_it_always_has():
    assert list(environment()) == [
        "backend",
        "device",
        "machine",
        "threads",
        "xla_flags",
        "jax",
        "jaxlib",
        "numpy",
    ]


def test_an_accelerator_is_named_and_declares_its_version(monkeypatch):
    device = SimpleNamespace(
        device_kind="NVIDIA H100",
        client=SimpleNamespace(platform_version="PJRT\ncuda 13000"),
        memory_stats=lambda: {"bytes_limit": 60 * 2**30},
    )
    monkeypatch.setattr(jax, "default_backend", lambda: "gpu")
    monkeypatch.setattr(jax, "devices", lambda: [device] * 2)
    monkeypatch.setattr(jax, "local_devices", lambda: [device] * 2)
    assert environment()["platform_version"] == "PJRT cuda 13000"
    assert environment()["piece_bytes"] == str(16 * 2**30)
    assert backend.device_name() == "2 × NVIDIA H100 (GPU)"


def test_the_summary_names_the_device(tmp_path):
    run = simdfl.simulate("quick", {"protocol.steps": 1, "protocol.name": "all_reduce"})
    assert simdfl.load(run.save(tmp_path)).figures["device"] == "CPU"
    assert "CPU" in (tmp_path / "summary.txt").read_text()


@pytest.mark.parametrize("of_run, of_auditor", [("tensorfloat32", None), (None, "tensorfloat32")])
def test_an_audit_takes_the_precision_of_the_run(tmp_path, of_run, of_auditor):
    jax.config.update("jax_default_matmul_precision", of_run)
    _, result = run_small("protocol.steps=2")
    assert result.manifest["arithmetic"].get("matmul_precision") == of_run
    jax.config.update("jax_default_matmul_precision", of_auditor)
    assert audit(publish(tmp_path / "run", result), 2).verdict == "clean"


@pytest.mark.parametrize("entry", [{"platform_version": "cuda 12090"}, {"matmul_precision": ["nonsense"]}])
def test_other_declared_arithmetic_is_not_derived(tmp_path, monkeypatch, entry):
    declare(monkeypatch, lambda manifest: manifest["arithmetic"].update(entry))
    _, result = run_small("protocol.steps=2")
    assert audit(publish(tmp_path / "run", result), 2).verdict == "other arithmetic"
