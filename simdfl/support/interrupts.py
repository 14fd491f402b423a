"""Ctrl-C and SIGTERM always end the work: they wait while libraries are imported, and return if they are lost.

Importing numerical libraries runs code that catches whatever is raised, or that cannot be left in the middle; an
interrupt there was forgotten, and the run went on. Processes that are started inherit what their parent holds
back: one that shall end by SIGTERM must not be started while that is held.
"""

import gc
import os
import signal
import sys
import threading
import weakref
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

AGAIN_S = 0.05
"""After which a lost interrupt is sent again; what has caught it has returned by then."""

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


class _Insistence:
    """Signal handlers that send their signal again once the exception that they have raised is dropped."""

    def __init__(self) -> None:
        handlers = {number: signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM)}
        self.handlers = {number: handler for number, handler in handlers.items() if callable(handler)}
        self.was_interrupted = False

    def handle(self, number: int, frame: Any) -> None:
        try:
            self.handlers[signal.Signals(number)](number, frame)
        except KeyboardInterrupt as interrupt:
            self.was_interrupted = True
            # An exception has no weak references, but what it holds can. No local name may keep that alive.
            weakref.finalize(vars(interrupt).setdefault("witness", set()), self._send_later, number)
            raise

    def check(self) -> None:
        if self.was_interrupted:
            raise KeyboardInterrupt

    def _send_later(self, number: int) -> None:
        def send() -> None:
            if signal.getsignal(number) == self.handle:
                os.kill(os.getpid(), number)

        if signal.getsignal(number) == self.handle:
            threading.Timer(AGAIN_S, send).start()


@contextmanager
def interruptible() -> Iterator[Callable[[], None]]:
    """Make sure that an interrupt ends the block, although libraries may catch what a signal handler raises.

    Python itself catches it in finalizers and in the garbage collector's callbacks, one of which is JAX's. An
    interrupt that a library keeps is raised again by the function that is yielded, and at the end of the block.
    """
    if threading.current_thread() is not threading.main_thread():
        yield lambda: None
        return
    insistence, previous_hook = _Insistence(), sys.unraisablehook

    def tell_unless_interrupt(caught: Any) -> None:
        if caught.exc_type is not KeyboardInterrupt:
            previous_hook(caught)

    sys.unraisablehook = tell_unless_interrupt
    try:
        for number in insistence.handlers:
            signal.signal(number, insistence.handle)
        yield insistence.check
        insistence.check()
    finally:
        for number, handler in insistence.handlers.items():
            signal.signal(number, handler)
        sys.unraisablehook = previous_hook
