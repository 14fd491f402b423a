"""Threads: how many start, what they inherit, and how they end."""

import os
import signal
import threading
import time
from importlib import import_module

import jax
import jax.numpy as jnp
import pytest

import simdfl
from simdfl.learning.engine import threads
from simdfl.learning.engine.threads import CALL_FLOPS, START_FLOPS, Threads
from simdfl.learning.portable import compiling
from simdfl.notices import collecting, notify
from simdfl.support import machine

LARGE = 100 * START_FLOPS
PATIENCE_S = 10


@pytest.fixture(autouse=True)
def _five_cores(monkeypatch):
    monkeypatch.setattr(machine, "own_cores", lambda: 5)
    monkeypatch.setattr(machine, "resident_bytes", lambda: 1000e6)
    monkeypatch.setattr(machine, "peak_bytes", lambda: 1100e6)
    monkeypatch.setattr(machine, "spare_bytes", lambda: 1e12)


def together(compute, count=2):
    """Return the results of a call in each of `count` threads at once."""
    barrier = threading.Barrier(count, timeout=PATIENCE_S)

    def meet(item):
        if item == count:  # it is computed alone, to measure its memory
            return None
        barrier.wait()
        return compute()

    return Threads(LARGE).map(meet, range(count + 1))[:count]


def threads_used(team, items=8):
    started = []
    start = threading.Thread.start
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(threading.Thread, "start", lambda thread: started.append(start(thread)))
        assert team.map(str, range(items)) == list(map(str, range(items)))
    return 1 + len(started)


def test_each_thread_has_a_device_that_the_caller_does_not_see():
    before = jax.devices(), jax.config.values, dict(os.environ)
    assert len(set(together(lambda: (threads.local(jnp.ones(2)) + 1).device, 5))) == 5
    assert (jax.devices(), jax.config.values, dict(os.environ)) == before
    assert (jnp.ones(2) + 1).device == jax.devices()[0]


@pytest.mark.parametrize("device", [None, 0], ids=["uncommitted", "committed"])
def test_threads_share_the_memory_of_an_array(device):
    array = jax.device_put(jnp.ones(2**16), None if device is None else jax.devices()[device])
    assert set(together(lambda: threads.local(array).unsafe_buffer_pointer())) == {array.unsafe_buffer_pointer()}
    assert len(set(together(lambda: threads.local(array).device))) == 2


@pytest.mark.extended
def test_threads_share_the_rounded_matrices_of_a_portable_model(monkeypatch):
    matrix = jnp.arange(4096.0).reshape(64, 64) % 5
    square = compiling.Program(lambda interpret, x: interpret(jnp.matmul)(x, x), freezes_first=True)
    square(matrix)
    monkeypatch.delattr(compiling, "_round")
    assert together(lambda: square(threads.local(matrix)).tolist()) == [(matrix @ matrix).tolist()] * 2


@pytest.mark.parametrize("calls, expected", [(0.9, 1), (2.5, 3), (100, 5)])
def test_short_calls_get_few_threads(calls, expected):
    assert threads_used(Threads(calls * CALL_FLOPS, LARGE)) == expected


def test_steps_of_a_few_milliseconds_never_get_a_thread():
    team = Threads(3 * CALL_FLOPS)
    assert {threads_used(team, 2) for _ in range(200)} == {1}


def test_many_shapes_get_few_threads():
    assert [threads_used(Threads(LARGE, shapes=shapes)) for shapes in (64, 1000)] == [3, 1]


def test_threads_join_as_the_work_adds_up():
    team = Threads(START_FLOPS / 10)
    assert [threads_used(team, items) for items in (0, 1, 8, 8, 8)] == [1, 1, 1, 2, 3]


@pytest.mark.parametrize("spare_bytes, expected", [(0, 1), (199e6, 1), (400e6, 3)])
def test_further_threads_fill_half_of_the_spare_memory_at_most(monkeypatch, spare_bytes, expected):
    monkeypatch.setattr(machine, "spare_bytes", lambda: spare_bytes)
    assert threads_used(Threads(LARGE)) == expected


@pytest.mark.parametrize(
    "owner, name, value",
    [
        (simdfl, "JAX_SETTINGS_HOLD", False),
        (jax, "local_device_count", lambda: 2),
        (jax, "default_backend", lambda: "gpu"),
    ],
)
def test_no_thread_starts_where_it_could_give_other_bits(monkeypatch, owner, name, value):
    monkeypatch.setattr(owner, name, value)
    assert threads_used(Threads(LARGE)) == 1


def test_one_thread_does_all_if_jaxlib_makes_no_device(monkeypatch):
    team = Threads(LARGE)
    monkeypatch.delattr(import_module("jaxlib.xla_client"), "make_cpu_client")
    monkeypatch.setattr(threads, "further_device", threads.further_device.__wrapped__)
    assert threads_used(team) == 1


def test_one_thread_does_all_if_the_system_allows_no_more(monkeypatch):
    def refuse(thread):
        raise RuntimeError("can't start new thread")

    monkeypatch.setattr(threading.Thread, "start", refuse)
    assert threads_used(Threads(LARGE)) == 1


def test_a_callers_jax_context_holds_for_every_item():
    def kind(item):
        time.sleep(0.002)  # lets other threads take items
        return jax.dtypes.canonicalize_dtype(float).name

    with jax.enable_x64(True):
        assert set(Threads(LARGE).map(kind, range(8))) == {"float64"}


def test_the_caller_collects_the_notices_of_all_threads():
    with collecting() as notices:
        together(lambda: notify(f"Thread {threading.get_ident()} has run.", "unused_parameter"))
    assert len(notices) == 2


def work_until_cancelled(ends):
    until_s = time.monotonic() + PATIENCE_S
    try:
        while time.monotonic() < until_s:
            time.sleep(0.001)
            threads.stop_if_cancelled()
    except Exception:
        ends.append("cancelled")
        raise


@pytest.mark.parametrize("in_caller", [False, True])
def test_an_error_stops_the_other_thread_and_reaches_the_caller(in_caller):
    ends = []

    def compute():
        if (threads.own_device() is None) == in_caller:
            raise ZeroDivisionError
        work_until_cancelled(ends)

    with pytest.raises(ZeroDivisionError):
        together(compute)
    assert ends == ["cancelled"]
    threads.stop_if_cancelled()  # later work is not affected


def test_an_interrupt_stops_a_thread_that_the_caller_waits_for():
    ends = []

    def compute():
        if threads.own_device() is not None:
            time.sleep(0.02)
            signal.pthread_kill(threading.main_thread().ident, signal.SIGINT)
            work_until_cancelled(ends)

    with pytest.raises(KeyboardInterrupt):
        together(compute)
    assert ends == ["cancelled"]
