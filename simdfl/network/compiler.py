"""Decides when ``network.fidelity: auto`` takes compiled code, and has it compiled. No result depends on that.

Loading machine code takes about a second, and compiling it a quarter of a minute. So a process begins in Python,
and adds up the time that this loses over all its runs:

1. Once it has lost as much as loading takes, it loads the code, if numba's cache has it.
2. Otherwise, if it has a second core, it lets a process of the lowest priority fill that cache.
3. Once it has lost as much as compiling takes, it compiles the code itself.

A lock lets one process compile at a time. The others go on in Python, and load the result, unless a single run
would lose more than compiling takes.
"""

import atexit
import os
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from importlib import import_module
from math import inf
from pathlib import Path

from simdfl.support.machine import own_cores
from simdfl.support.numba_cache import loads_without_compiling, may_be_cached

LOAD_S = 0.6
"""The time lost in Python after which a process looks for machine code. Most runs then have as much ahead."""
LOOK_EVERY_S = 0.5
SMALL_RUN_S = 0.5
"""A run that would lose less keeps its control messages in Python, as the compiled engine has a set-up."""
COPY_S = 2e-5
"""Roughly the real time that the compiled engine saves on one copy of a control message."""
LOCKED = Path(__file__).parent
"""The folder that a process locks while it compiles."""
_HELPER = "import sys; sys.path[:] = sys.argv[2:]; from {} import fill_cache; fill_cache(sys.argv[1])"


class Part:
    """A part of the network that can run as machine code.

    Parameters
    ----------
    name : str
        The function of :mod:`~simdfl.network.warm_up` that calls all its compiled functions.
    package : str
        The package that has these functions.
    compile_s : float
        Roughly how long compiling takes.
    """

    def __init__(self, name: str, package: str, compile_s: float) -> None:
        self.name = name
        self._folder = Path(__file__).parent / package
        self.compile_s = compile_s
        self.is_loaded = False
        self._lost_s = 0.0
        self._looks_at_s = LOAD_S
        self._helper: subprocess.Popen[bytes] | None = None

    def pays(self, lost_s: float) -> bool:
        """Note time that Python loses; return whether to take machine code, which is then loaded."""
        self._lost_s += lost_s
        if not self.is_loaded and self._lost_s >= self._looks_at_s:
            self._looks_at_s = self._lost_s + LOOK_EVERY_S
            try:
                self.is_loaded = self._load(is_urgent=lost_s >= self.compile_s)
            except Exception:  # numba is missing, switched off or failing; its warm-up has touched no run
                self.give_up()
        return self.is_loaded

    def give_up(self) -> None:
        """Never look for machine code again in this process."""
        self._looks_at_s = inf

    def _load(self, is_urgent: bool) -> bool:
        """Load the code, or see to it that it gets compiled; return whether it is loaded now."""
        if self._lost_s >= self.compile_s:
            self.end_helper()  # it has finished, or has had no idle core
            with _turn_to_compile() as has_turn:
                if has_turn or is_urgent:
                    self.warm_up()
                    return True
        if self._helper is not None and self._helper.poll() is None:
            return False
        if may_be_cached(self._folder) and loads_without_compiling(self.warm_up):
            return True
        if self._helper is None and own_cores() > 1:
            self._start_helper()
        return False

    def warm_up(self) -> None:
        """Load the machine code, or compile it."""
        warm_up: Callable[[], None] = getattr(import_module("simdfl.network.warm_up"), self.name)
        warm_up()

    def _start_helper(self) -> None:
        command = [sys.executable, "-P", "-c", _HELPER.format(__name__), self.name, *filter(None, sys.path)]
        with suppress(OSError):  # no further process is allowed
            self._helper = subprocess.Popen(
                command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
            )
            atexit.register(self.end_helper)

    def end_helper(self) -> None:
        """End the process that compiles, if there is one. Numba keeps the functions that it has finished."""
        if self._helper is not None:
            with self._helper:
                self._helper.kill()


FLOWS = Part("flows", "bulk", compile_s=12.0)
CONTROL = Part("control", "compiled", compile_s=30.0)


def stay_in_python() -> None:
    """Let ``auto`` neither load nor compile: for a process with tight limits on each run's time and memory."""
    FLOWS.give_up()
    CONTROL.give_up()


def pays_for_control(copies: float) -> bool:
    """Return whether to take the compiled engine for a run with this many copies of control messages.

    That engine cannot take over within a run, so the forecast counts as lost.
    """
    lost_s = COPY_S * copies
    return lost_s >= SMALL_RUN_S and CONTROL.pays(lost_s)


@contextmanager
def _turn_to_compile(waits: bool = False) -> Iterator[bool]:
    """Yield whether no other process is compiling this installation's code; without locks, none seems to be."""
    import fcntl

    descriptor = None
    has_turn = True
    try:
        descriptor = os.open(LOCKED, os.O_RDONLY)
        fcntl.flock(descriptor, fcntl.LOCK_EX | (0 if waits else fcntl.LOCK_NB))
    except OSError as error:
        has_turn = not isinstance(error, BlockingIOError)
    try:
        yield has_turn
    finally:
        if descriptor is not None:
            os.close(descriptor)


def fill_cache(name: str) -> None:
    """Compile a part with the lowest priority, as the helper process; end at once if standard input does."""

    def end_with_parent() -> None:
        os.read(0, 1)
        os._exit(0)

    threading.Thread(target=end_with_parent, daemon=True).start()
    os.nice(19)
    with _turn_to_compile(waits=True):
        {part.name: part for part in (FLOWS, CONTROL)}[name].warm_up()
