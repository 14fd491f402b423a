"""Portable arithmetic on a device whose division is inexact: it is corrected, or the device is refused."""

import zlib
from types import SimpleNamespace

import jax
import jax.numpy as jnp
import numpy as np
import pytest

from simdfl.commands import doctor
from simdfl.errors import UserError
from simdfl.learning.portable import basic, known_results
from simdfl.learning.portable.form import VARIABLE, Form
from spec import operations
from tests.support.audited_run import audit, publish
from tests.support.nodes import run

PORTABLE = {"protocol.arithmetic.name": "portable", "beacon.group": "ideal"}


@pytest.mark.parametrize("ulps", [0, 40, 198, 4096])
@pytest.mark.parametrize("direction", [-1, 1])
def test_quotients_are_exact_with_the_reciprocal_of_any_tpu(monkeypatch, ulps, direction):
    """JAX documents 198 units in the last place for TPU v2 to v5e, and 40 for v5p."""

    def divide(a, b):
        return a * basic.from_bits(basic.bits(jnp.divide(1.0, b)) + direction * ulps)

    a, b = np.random.default_rng(0).uniform(1, 2, (2, 50_000)).astype(np.float32)
    edges = np.float32([1, 1 + 2**-23, 1.5, 2 - 2**-23])
    a, b = np.append(a, np.repeat(edges, 4)), np.append(b, np.tile(edges, 4))
    monkeypatch.setattr(type(jnp.zeros(())), "__truediv__", divide)
    assert ulps == 0 or (jnp.asarray(a) / jnp.asarray(b) != np.divide(a, b)).all()
    np.testing.assert_array_equal(basic._corrected_quotient(jnp.asarray(a), jnp.asarray(b)), a / b)


def test_the_known_results_are_those_of_the_specification():
    a, b = known_results.operands()
    results = {
        "elementwise products": operations.add(operations.mul(a, b), a),
        "quotients": operations.div(a, b),
        "square roots": operations.sqrt(abs(a)),
        "sums": operations.total(a, 1),
        "matrix products": operations.product(a, b[:10].T),
    }
    assert {name: zlib.crc32(result.tobytes()) for name, result in results.items()} == known_results.CHECKSUMS


@pytest.mark.extended
@pytest.mark.parametrize("form", Form)
def test_every_form_gives_the_known_results(form):
    assert known_results.fault(form) == ""


@pytest.fixture
def wrong_quotient(monkeypatch):
    """Return a function after which the device takes a TPU's form, and is off by the last bit of one quotient."""
    portable = known_results.portable

    def spoiled(function, form):
        results = [np.array(result) for result in portable(function, form)(*known_results.operands())]
        results[1].view(np.int32)[50, 7] ^= 1
        return lambda *_: results

    def begin():
        monkeypatch.setenv(VARIABLE, "int8")
        monkeypatch.setattr(known_results, "portable", spoiled)
        known_results.fault.cache_clear()

    yield begin
    known_results.fault.cache_clear()


@pytest.mark.extended
@pytest.mark.parametrize("protocol", ["verified", "all_reduce"])
def test_a_portable_run_stops_with_the_cause_and_an_ordinary_one_goes_on(wrong_quotient, protocol):
    wrong_quotient()
    assert run(protocol).params is not None
    with pytest.raises(UserError, match="for quotients, so"):
        run(protocol, PORTABLE)


@pytest.mark.extended
def test_an_audit_blames_its_own_device_and_not_the_run(wrong_quotient, tmp_path):
    folder = publish(tmp_path / "run", run("verified", PORTABLE))
    wrong_quotient()
    report = audit(folder, 2)
    assert report.verdict == "not derived"
    assert "for quotients, so" in str(report)


@pytest.mark.extended
def test_the_doctor_names_the_wrong_operation(wrong_quotient, monkeypatch):
    monkeypatch.setattr(doctor, "MODELS", {})
    assert doctor.examine(lambda _: None)
    wrong_quotient()
    lines = []
    assert not doctor.examine(lines.append)
    assert "for quotients, so" in lines[-1]
    monkeypatch.setenv(VARIABLE, "int4")
    assert not doctor.examine(lines.append)
    assert VARIABLE in lines[-1]


def test_a_cpu_compiles_nothing_for_the_check(monkeypatch):
    monkeypatch.setattr(known_results, "fault", lambda form: "sums")
    known_results.require_known_results()
    monkeypatch.setattr(jax, "default_backend", lambda: "tpu")
    monkeypatch.setattr(jax, "local_devices", lambda: [SimpleNamespace(device_kind="TPU v5 lite")])
    with pytest.raises(UserError, match="sums"):
        known_results.require_known_results()
