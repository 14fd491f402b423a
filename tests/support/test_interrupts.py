"""An interrupt that was held back during imports arrives afterwards."""

import gc
import signal

import pytest

from simdfl.support.interrupts import held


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
