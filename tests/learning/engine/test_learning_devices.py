"""Several devices: one array of parameters over all of them, and the bits of one."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

import jax
import numpy as np
import pytest

from simdfl.data.dataset import make_synthetic
from simdfl.learning.engine.gradients import GradientEngine
from simdfl.learning.engine.lanes import Lanes, arithmetic_flags, environment
from simdfl.learning.engine.states import OwnStates
from simdfl.learning.models import MODELS
from simdfl.rng import Rng
from tests.learning.engine.many_devices import LIARS

ROOT = Path(__file__).parents[3]
FLAG = "--xla_force_host_platform_device_count=3"


SLOW = pytest.mark.slow


@pytest.mark.skipif(jax.default_backend() != "cpu", reason="forces several devices of the host")
@pytest.mark.parametrize(
    "protocol, model, lanes, liars",
    [
        ("gossip_sgd", "logistic", 2, "[]"),
        pytest.param("gossip_sgd", "mlp", 1, LIARS, marks=SLOW),
        pytest.param("async_gossip", "mlp", 4, LIARS, marks=SLOW),
        pytest.param("verified", "mlp", 4, LIARS, marks=SLOW),
        pytest.param("all_reduce", "logistic", 2, LIARS, marks=SLOW),
    ],
)
def test_three_devices_give_the_bits_of_one(protocol, model, lanes, liars):
    """Three devices of a CPU have three threads, so the one gets as many."""
    script = [
        sys.executable,
        str(Path(__file__).with_name("many_devices.py")),
        protocol,
        model,
        str(lanes),
        liars,
    ]

    def report(**variables):
        variables = os.environ | {"PYTHONPATH": str(ROOT), **variables}
        done = subprocess.run(script, env=variables, capture_output=True, text=True, check=False, timeout=900)
        assert done.returncode == 0, done.stderr
        return json.loads(done.stdout)

    three, one = report(XLA_FLAGS=FLAG), report(NPROC="3")
    assert three.pop("table") == {"devices": 3, "shape": [12, 5], "heights": [4]}
    assert one.pop("table") == {"devices": 1, "shape": [11, 5], "heights": [11]}
    assert three == one
    assert not any("device" in notice for notice in one["notices"])


def test_the_number_of_devices_is_no_flag_of_the_arithmetic(monkeypatch):
    monkeypatch.setenv("XLA_FLAGS", f"--xla_a=1 {FLAG} --xla_b=2")
    assert arithmetic_flags() == "--xla_a=1 --xla_b=2"
    monkeypatch.setenv("XLA_FLAGS", "--xla_a=1  --xla_b=2")
    assert arithmetic_flags() == "--xla_a=1  --xla_b=2"
    monkeypatch.delenv("XLA_FLAGS")
    assert arithmetic_flags() == ""


def test_a_row_is_read_before_it_is_given_away():
    """Eleven peers ask in turn through two rows: each still gets the gradient at its own model."""
    data = make_synthetic(Rng(5).stream("data"), n_train=200, n_test=50, dim=16, n_classes=3)
    model = MODELS["mlp"]((16,), 3, hidden=[12], lanes=4)
    narrow, wide = (GradientEngine(model, data, 7, own_states=True, states=rows) for rows in (2, 50))
    params = [model.init(Rng(1).stream("init", peer)) for peer in range(11)]
    handles = [[engine.request(engine.put(flat), b"seed") for flat in params] for engine in (narrow, wide)]
    for few, many in zip(*handles):
        assert few.value().tobytes() == many.value().tobytes()
    assert wide.stats.flushes == 1 < narrow.stats.flushes


def test_rows_are_used_again_oldest_first():
    states = OwnStates(2, 3, 2, jax.local_devices()[:1])
    assert states.oldest is None
    for name in (b"a", b"b"):
        states.put(name, np.full(3, ord(name), np.float32))
    assert states.oldest == states.use(b"a")
    assert states.oldest == states.use(b"b")
    states.use(b"a")
    states.put(b"c", np.full(3, ord(b"c"), np.float32))
    assert b"b" not in states
    rows = [states.use(name) for name in (b"a", b"c")]
    np.testing.assert_array_equal(np.asarray(states.rows(0, rows))[:, 0], [ord("a"), ord("c")])


@pytest.mark.parametrize("differ", [False, True])
def test_an_engine_uses_one_device_where_a_second_gives_other_bits(differ, monkeypatch):
    monkeypatch.setattr(jax, "local_devices", lambda: jax.devices()[:1] * 2)
    data = make_synthetic(Rng(5).stream("data"), n_train=200, n_test=50, dim=16, n_classes=3)
    engine = GradientEngine(MODELS["mlp"]((16,), 3, hidden=[12], lanes=4), data, 7)
    launch, places = Lanes.launch, []

    def round_otherwise(lanes, model, slots, place):
        losses, gradients = launch(lanes, model, slots, place)
        places.append(place)
        return losses, gradients.at[-1].multiply(1 + 2**-22 * (differ and len(places) == 2))

    monkeypatch.setattr(Lanes, "launch", round_otherwise)
    assert bool(engine.test_devices(Rng(1).stream("test"))) == differ
    state = engine.put(engine.model.init(Rng(1).stream("init")))
    for number in range(8):
        engine.request(state, bytes([number]))
    engine.flush()
    assert places[-2:] == ([0, 0] if differ else [0, 1])


@pytest.mark.skipif(jax.default_backend() != "cpu", reason="counts the threads of the host")
@pytest.mark.parametrize(("variable", "devices"), [("NPROC", 1), ("PJRT_NPROC", 1), ("OTHER", 4)])
def test_a_run_declares_its_threads_however_it_has_got_them(variable, devices, monkeypatch):
    """The number of threads can change a gradient's bits. If it went undeclared, an audit on the same machine
    could blame honest peers.
    """
    monkeypatch.setenv(variable, "4")
    monkeypatch.setattr(jax, "local_device_count", lambda: devices)
    assert environment()["threads"] == "4"
