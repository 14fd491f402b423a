"""A student's file in a process of its own, with a budget of time and memory.

This contains accidents and tells whose they are. It is no sandbox: the process has the user's rights.
"""

import json
import math
import os
import pickle
import selectors
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Collection, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import numpy as np
import psutil

from simdfl.errors import SimdflError, on_one_line
from simdfl.support.watchdog import GIGABYTE

ENTRANT = Path(__file__).with_name("entrant.py")
START_S = 120.0
"""Time for Python and NumPy to start, which is not the student's."""
LOOKS_EVERY_S = 0.02
WALL_FACTOR = 10
"""A file that waits uses no processor time, so its wall time is limited too, to this multiple of its budget."""
ONE_THREAD = dict.fromkeys(("OMP_NUM_THREADS", "OPENBLAS_NUM_THREADS", "MKL_NUM_THREADS"), "1")
"""Idle BLAS threads spin, which would be charged to the student."""


class Forfeit(SimdflError):
    """A file has failed; the message says how."""


@dataclass(frozen=True)
class Budget:
    """What a file may use in one game: processor time for loading and all calls, and resident memory."""

    time_s: float = 10.0
    memory_gb: float = 1.0


@contextmanager
def playing(file: Path, budget: Budget) -> Iterator[Player]:
    """Yield a file's process, in an empty working folder; it ends with the block, and so do its children."""
    with ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory(ignore_cleanup_errors=True))
        (theirs_in, questions), (answers, theirs_out) = os.pipe(), os.pipe()
        for end in (questions, answers):
            stack.callback(os.close, end)
        try:
            process = subprocess.Popen(
                [sys.executable, "-B", "-P", ENTRANT, file.absolute(), str(theirs_in), str(theirs_out)],
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                pass_fds=(theirs_in, theirs_out),
                cwd=folder,
                env=os.environ | ONE_THREAD,
                process_group=0,
            )
        finally:
            os.close(theirs_in)
            os.close(theirs_out)
        stack.callback(process.wait)
        stack.callback(process.kill)
        stack.callback(_signal, process.pid, signal.SIGKILL)
        yield Player(process.pid, questions, answers, budget)


def _signal(group: int, number: int) -> None:
    with suppress(ProcessLookupError, PermissionError):  # macOS refuses a group of zombies
        os.killpg(group, number)


class Player:
    """The referee's side of a file's process, which is stopped between calls and so cannot slow its opponent.

    Attributes
    ----------
    failure : str
        Why it has forfeited, if it has.
    """

    def __init__(self, pid: int, questions: int, answers: int, budget: Budget) -> None:
        self._process, self._questions, self._answers = psutil.Process(pid), questions, answers
        self._budget, self._left_s, self._until_s = budget, WALL_FACTOR * budget.time_s, math.inf
        self._start_cpu_s = math.inf  # nothing is charged before Python has started
        self._unsent, self._received = b"", b""
        self.failure = ""
        os.set_blocking(questions, False)

    def load(self) -> list[str]:
        """Run the file; return which of the contest's functions it defines.

        Raises
        ------
        Forfeit
            If it fails.
        """
        self._until_s = time.monotonic() + START_S
        self._line()
        self._start_cpu_s, _ = self._usage(with_children=False)
        with self._turn():
            return list(self._line()["functions"])

    def call(self, function: str, arguments: tuple[Any, ...], shapes: Collection[tuple[int, ...]]) -> np.ndarray:
        """Return what a function of the file returns, as float32.

        Raises
        ------
        Forfeit
            If it fails, or returns none of `shapes`.
        """
        self._unsent = pickle.dumps((function, arguments))
        with self._turn():
            shape = tuple(self._line()["shape"])
            if shape not in shapes:
                raise self._forfeit(f"{function} returned shape {shape}, not {' or '.join(map(str, shapes))}")
            size_bytes = 4 * math.prod(shape)
            while len(self._received) < size_bytes:
                self._wait()
            values, self._received = self._received[:size_bytes], self._received[size_bytes:]
            return np.frombuffer(values, dtype=np.float32).reshape(shape).copy()

    @contextmanager
    def _turn(self) -> Iterator[None]:
        """Let the process run, on its own clock."""
        self._until_s = time.monotonic() + self._left_s
        _signal(self._process.pid, signal.SIGCONT)
        try:
            yield
            self._check(with_children=False)
        except ValueError, KeyError, TypeError:
            raise self._forfeit("wrote to the referee's pipe") from None
        finally:
            _signal(self._process.pid, signal.SIGSTOP)
            self._left_s = self._until_s - time.monotonic()

    def _line(self) -> dict[str, Any]:
        while b"\n" not in self._received:
            self._wait()
        line, _, self._received = self._received.partition(b"\n")
        said: dict[str, Any] = json.loads(line)
        if "failure" in said:
            raise self._forfeit(str(said["failure"]))
        return said

    def _wait(self) -> None:
        """Send and receive what the pipes take within a moment, and check the budget."""
        with selectors.PollSelector() as selector:
            selector.register(self._answers, selectors.EVENT_READ)
            if self._unsent:
                selector.register(self._questions, selectors.EVENT_WRITE)
            ready = [key.fd for key, _ in selector.select(LOOKS_EVERY_S)]
        if self._answers in ready:
            if not (received := os.read(self._answers, 2**16)):
                raise self._forfeit("its process ended")
            self._received += received
        elif ready:
            with suppress(BrokenPipeError, BlockingIOError):
                self._unsent = self._unsent[os.write(self._questions, self._unsent) :]
        self._check(with_children=not ready)

    def _usage(self, with_children: bool) -> tuple[float, int]:
        """Return processor seconds and resident bytes; finding live children takes a scan of all processes."""
        cpu_s, used_bytes = 0.0, 0
        with suppress(psutil.Error):
            for process in [self._process, *(self._process.children(recursive=True) if with_children else ())]:
                cpu_s += sum(process.cpu_times()[:4])  # user and system, with those of ended children
                used_bytes += process.memory_info().rss
        return cpu_s, used_bytes

    def _check(self, with_children: bool) -> None:
        """Enforce the budget."""
        cpu_s, used_bytes = self._usage(with_children)
        if used_bytes > self._budget.memory_gb * GIGABYTE:
            raise self._forfeit(f"used more than {self._budget.memory_gb:g} GB of memory")
        if cpu_s - self._start_cpu_s > self._budget.time_s:
            raise self._forfeit(f"used more than {self._budget.time_s:g} s of processor time")
        if time.monotonic() > self._until_s:
            raise self._forfeit(f"took more than {WALL_FACTOR * self._budget.time_s:g} s of wall time")

    def _forfeit(self, reason: str) -> Forfeit:
        self.failure = on_one_line(reason)
        return Forfeit(self.failure)
