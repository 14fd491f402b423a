"""While libraries are imported: Ctrl-C waits, and nothing looks for garbage.

Importing numerical libraries runs code that catches whatever is raised, or that cannot be left in the middle; an
interrupt there was forgotten, and the run went on. Processes that are started inherit what their parent holds
back: one that shall end by SIGTERM must not be started while that is held.
"""

import gc
import signal
import sys
from collections.abc import Iterator
from contextlib import contextmanager

_owns_process = False


def own_process() -> None:
    """Declare that this process is a command or a worker of simdfl, so that no caller's objects live in it."""
    global _owns_process
    _owns_process = True


@contextmanager
def held(*signals: signal.Signals) -> Iterator[None]:
    """Hold signals back; what has come meanwhile arrives at the end.

    Imports make hardly any garbage, and looking for it takes a sixth of their time. What they make stays until
    the end, so in simdfl's :func:`own_process` it is not looked through later either.
    """
    known = len(sys.modules)
    mask = signal.pthread_sigmask(signal.SIG_BLOCK, signals)
    collects = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if _owns_process and len(sys.modules) > known:
            gc.freeze()
        try:  # a collection is overdue, and JAX's callback in it would swallow what the signal raises
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)
        finally:
            if collects:
                gc.enable()
