"""An interrupt that was held back during imports arrives afterwards, and one that is lost comes again."""

import gc
import signal
import time
from contextlib import suppress

import pytest

from simdfl.support.interrupts import AGAIN_S, held, interruptible


@pytest.fixture
def collecting_with_a_callback():
    """Collect often and call Python code then, as JAX does. Ctrl-C raises, also in a background job."""

    def callback(phase, info):
        pass

    handler, thresholds = signal.signal(signal.SIGINT, signal.default_int_handler), gc.get_threshold()
    gc.set_threshold(100)
    gc.callbacks.append(callback)
    yield
    gc.callbacks.remove(callback)
    gc.set_threshold(*thresholds)
    signal.signal(signal.SIGINT, handler)


def interrupted_import():
    with held(signal.SIGINT):
        made = [[] for _ in range(10_000)]
        signal.raise_signal(signal.SIGINT)
    return made


@pytest.mark.usefixtures("collecting_with_a_callback")
def test_a_held_interrupt_is_not_lost_in_the_overdue_collection():
    with pytest.raises(KeyboardInterrupt):
        interrupted_import()
    assert gc.isenabled()


@pytest.fixture(params=[signal.SIGINT, signal.SIGTERM], ids=["Ctrl-C", "SIGTERM"])
def number(request):
    """A signal that raises, as both do in a command."""
    handler = signal.signal(request.param, signal.default_int_handler)
    yield request.param
    assert signal.signal(request.param, handler) is signal.default_int_handler


def lose_in_a_library(number):
    with suppress(KeyboardInterrupt):  # as NumPy's import does
        signal.raise_signal(number)


def lose_in_the_collector(number):
    gc.callbacks.append(lambda phase, info: phase == "start" and signal.raise_signal(number))
    try:
        gc.collect(0)
    finally:
        gc.callbacks.pop()


@pytest.mark.parametrize("lose", [lose_in_a_library, lose_in_the_collector])
def test_a_lost_interrupt_ends_long_work_that_never_looks_for_it(number, lose, capsys):
    reached = []

    @interruptible()
    def work():
        lose(number)
        time.sleep(60)
        reached.append("the end")

    with pytest.raises(KeyboardInterrupt):
        work()
    assert not reached
    assert not capsys.readouterr().err


def test_an_interrupt_that_is_lost_at_the_end_is_raised_once(number):
    with pytest.raises(KeyboardInterrupt), interruptible():
        lose_in_a_library(number)
    time.sleep(3 * AGAIN_S)  # a second one would arrive here


def test_an_interrupt_on_its_way_out_leaves_the_clean_up_alone(number):
    cleaned = []

    @interruptible()
    def work():
        try:
            signal.raise_signal(number)
        finally:
            time.sleep(3 * AGAIN_S)
            cleaned.append(True)

    with pytest.raises(KeyboardInterrupt):
        work()
    assert cleaned


def test_an_interrupt_that_a_library_keeps_is_raised_by_the_next_check(number):
    kept, reached = [], []

    def work():
        with interruptible() as check:
            check()
            try:
                signal.raise_signal(number)
            except KeyboardInterrupt as interrupt:
                kept.append(interrupt)
            check()
            reached.append("the end")

    with pytest.raises(KeyboardInterrupt):
        work()
    assert kept
    assert not reached
