"""On a device whose sums come in another order each time, no honest peer is banned."""

from __future__ import annotations

from itertools import count

import jax
import numpy as np
import pytest

from simdfl.commands import doctor
from simdfl.errors import UserError
from simdfl.learning.engine import determinism_check, kernels
from simdfl.learning.engine.gradients import GradientEngine
from simdfl.protocols.verified import job
from tests.support.audited_run import audit, publish
from tests.support.small_runs import attack, build_small

pytestmark = pytest.mark.extended


@pytest.fixture
def unsteady(monkeypatch):
    """Return a function after which every gradient has other last bits; none is remembered for long."""
    calls, begin = count(1), GradientEngine.__init__
    monkeypatch.setattr(job, "REMEMBERED_STEPS", 0.2)
    monkeypatch.setattr(GradientEngine, "__init__", lambda *given, **more: begin(*given, **more, memo_bytes=1))

    def moved(kernel):
        def compute(*arguments):
            losses, gradients = kernel(*arguments)
            gradients = np.array(gradients)
            gradients.view(np.uint32)[:, -1] += next(calls)
            return losses, gradients

        return compute

    def start():
        for name in ("shared_gradients", "own_gradients"):
            monkeypatch.setattr(kernels, name, moved(getattr(kernels, name)))

    return start


@pytest.mark.parametrize(
    "changes",
    [
        ("protocol.name=verified",),
        ("protocol.name=btard",),
        ("learning.local_steps={count: 2, optimiser: adamw, moments: reset}",),
    ],
)
def test_checkers_and_validators_see_the_first_bits(unsteady, changes):
    unsteady()
    world = build_small(*changes, "protocol.steps=4")
    result = world.run()
    assert (result.outcome, result.removals) == ("completed", [])
    assert determinism_check.NOTICE in world.notices


def test_byzantine_peers_are_still_banned_and_the_audit_blames_the_device(unsteady, tmp_path):
    unsteady()
    world = build_small(attack("sign_flip", 2), "contracts.assumed_byzantine=2")
    result = world.run()
    assert result.removals
    assert not {removal["peer"] for removal in result.removals} & world.honest
    outcome = audit(publish(tmp_path / "run", result), 2)
    assert outcome.verdict == "other arithmetic"
    assert "does not repeat" in repr(outcome)


def test_a_device_that_passed_the_test_and_then_wavers_ends_the_run(unsteady):
    world = build_small("protocol.steps=4")
    assert determinism_check.NOTICE not in world.notices
    unsteady()
    with pytest.raises(UserError, match="different bits"):
        world.run()
    assert world.observer.removals == []


def test_a_gradient_that_the_file_has_overwritten_is_not_given_out(monkeypatch):
    monkeypatch.setattr(determinism_check, "MOST_BYTES", 2 * 4 * 5000)
    kept, rows = (
        determinism_check.FirstBits(keeps_gradients=True),
        np.arange(4 * 5000, dtype=np.float32).reshape(4, -1),
    )
    for key in range(3):
        kept.settle(key, rows[key])
    assert all(np.array_equal(kept.settle(key, rows[3]), rows[key]) for key in (1, 2))
    with pytest.raises(UserError):
        kept.settle(0, rows[3])


@pytest.mark.parametrize("place", [0, 1020, 1021, 4083, 4084, 4999])
def test_the_checksum_sees_the_last_bit_anywhere(place):
    gradient = np.linspace(-1, 1, 5000, dtype=np.float32)
    other = gradient.copy()
    other.view(np.uint32)[place] ^= 1
    assert determinism_check.checksum(gradient) != determinism_check.checksum(other)


@pytest.mark.parametrize("is_steady", [True, False])
def test_the_doctor_tells_whether_gradients_repeat(unsteady, monkeypatch, is_steady):
    monkeypatch.setattr(doctor, "MODELS", {"logistic": (8, 8, 1)})
    monkeypatch.setattr(jax, "clear_caches", lambda: None)  # other tests would compile everything again
    if not is_steady:
        unsteady()
    lines = []
    assert doctor.examine(lines.append) == is_steady
    assert any(line.split() == ["device", "CPU"] for line in lines)
