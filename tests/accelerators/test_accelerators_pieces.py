"""An accelerator takes wide batches in fewer calls than a CPU. The CPU stands in for it here."""

from types import SimpleNamespace

import numpy as np
import pytest

from simdfl.learning.engine import backend, lanes, local_epochs
from simdfl.learning.models import MODELS
from simdfl.learning.privacy import per_sample
from tests.support.audited_run import audit, publish
from tests.support.nodes import run

FULL = {"learning.batch_size": "full", "learning.partition": "iid", "learning.dataset.params.n_train": 2400}
DP = {"learning.privacy": {"data": "private", "dp": {"unit": "sample", "clip": 1.0, "noise_multiplier": 1.0}}}


def imitate_gpu(monkeypatch):
    jax = SimpleNamespace(**vars(backend.jax) | {"default_backend": lambda: "gpu"})
    for module in (local_epochs, per_sample):
        monkeypatch.setattr(module, "jax", jax)
    monkeypatch.setattr(backend, "jax", jax)
    declared = backend.optional_environment()
    monkeypatch.setattr(backend, "jax", lanes.jax)
    monkeypatch.setattr(lanes, "optional_environment", lambda: declared)


@pytest.mark.extended
@pytest.mark.parametrize(
    "changes, module, name",
    [
        (FULL, local_epochs, "piece_gradient"),
        (FULL | DP | {"learning.batch_size": 200}, per_sample, "add_clipped"),
    ],
)
def test_fewer_calls_give_the_same_weights_up_to_rounding(monkeypatch, changes, module, name):
    if "learning.privacy" in changes:
        pytest.importorskip("dp_accounting")
    kernel = getattr(module, name)
    calls = []
    monkeypatch.setattr(module, name, lambda *given: calls.append(1) or kernel(*given))
    on_cpu = run("parameter_server", changes)
    cpu_calls = len(calls)
    calls.clear()
    imitate_gpu(monkeypatch)
    np.testing.assert_allclose(run("parameter_server", changes).params, on_cpu.params, atol=1e-5)
    assert 0 < len(calls) <= cpu_calls / 3


def test_portable_pieces_and_bounds_on_memory_hold_on_every_device(monkeypatch):
    imitate_gpu(monkeypatch)
    small = MODELS["logistic"]((20,), 4)
    large = MODELS["mlp"]((4000,), 4, hidden=[4000])
    assert local_epochs.widest_piece(small.as_portable()) == 128
    assert [per_sample.chunk_width(model, 5000) for model in (small, large)] == [256, 4]


@pytest.mark.extended
@pytest.mark.parametrize("is_declared", [False, True])
def test_an_audit_cuts_batches_as_the_run_did(monkeypatch, tmp_path, is_declared):
    if is_declared:
        imitate_gpu(monkeypatch)
    result = run("verified", FULL, {"beacon.group": "ideal"})
    assert ("piece_samples" in result.manifest["arithmetic"]) == is_declared
    imitate_gpu(monkeypatch)
    assert audit(publish(tmp_path / "run", result), 2).verdict == "clean"
