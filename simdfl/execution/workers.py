"""Warm worker processes: each is forked from a server that has imported everything and computed nothing.

The libraries are imported once for all workers. The server must not start JAX: a process that is forked while
JAX's threads run hangs, so no module that :mod:`simdfl.execution.preloaded` imports may compute anything.
"""

import multiprocessing
import os
import signal
import sys
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import Future, ProcessPoolExecutor
from contextlib import contextmanager
from multiprocessing import connection, forkserver, resource_tracker
from multiprocessing.process import BaseProcess
from types import ModuleType
from typing import Any

from simdfl.support.accelerators import has_one_owner, usable_gpus
from simdfl.support.interrupts import held
from simdfl.support.machine import ALLOWANCE, CORES, usable_cores
from simdfl.support.shadowing import check_siblings

PRELOADED = "simdfl.execution.preloaded"
MEMORY_SHARES = ("XLA_CLIENT_MEM_FRACTION", "XLA_PYTHON_CLIENT_MEM_FRACTION")
"""The name of a process's share of a GPU, and its deprecated one; JAX loses the GPU if both are set."""


@contextmanager
def _without_main() -> Iterator[None]:
    """Keep processes that are started here from running the user's main module.

    A script without ``if __name__ == "__main__"`` would start itself again in every worker. Nothing is missed:
    what was defined in the main module travels by value.
    """
    with held(signal.SIGINT):
        main = sys.modules["__main__"]
        sys.modules["__main__"] = ModuleType("__main__")
        try:
            yield
        finally:
            sys.modules["__main__"] = main


class _Pool(ProcessPoolExecutor):
    """A pool whose processes never run the user's main module, and divide the cores among those with a job."""

    def __init__(self, count: int, context: Any, settings: tuple[Any, ...]) -> None:
        self._unfinished = context.RawValue("i", 0)
        self._counting = threading.Lock()
        super().__init__(count, context, _begin, (self._unfinished, *settings))

    def submit(self, function: Callable[..., Any], /, *arguments: Any, **options: Any) -> Future[Any]:
        """Submit a call, which may start a process."""
        self._count(1)
        with _without_main():
            future = super().submit(function, *arguments, **options)
        future.add_done_callback(lambda _: self._count(-1))
        return future

    def _count(self, change: int) -> None:
        with self._counting:
            self._unfinished.value += change


def start_process(function: Callable[..., object], *arguments: Any) -> BaseProcess:
    """Return a new warm process that calls a function on one core; it ends with this one at the latest."""
    start_server()
    process = multiprocessing.get_context("forkserver").Process(
        target=_live, args=(os.environ | {CORES: "1"}, function, arguments), daemon=True
    )
    with _without_main():
        process.start()
    return process


def _live(environment: Mapping[str, str], function: Callable[..., object], arguments: Any) -> None:
    _take_over(environment)
    function(*arguments)


@contextmanager
def warm_workers(
    count: int, start: Callable[..., object] | None = None, *arguments: Any
) -> Iterator[ProcessPoolExecutor]:
    """Yield a pool of processes; whatever ends the block early ends them too.

    Parameters
    ----------
    count : int
        Processes at most.
    start : callable, optional
        Called with `arguments` in every new process.
    """
    context = multiprocessing.get_context("forkserver")
    start_server()
    numbers = context.SimpleQueue()
    for number in range(count):
        numbers.put(number)
    settings = (os.environ | {CORES: str(usable_cores())}, numbers, count, usable_gpus(), start, arguments)
    pool = _Pool(count, context, settings)
    try:
        yield pool
    except BaseException:
        for process in list((pool._processes or {}).values()):
            process.terminate()
        raise
    finally:
        pool.shutdown(wait=True, cancel_futures=True)


def start_server() -> None:
    """Start the server that workers are forked from, unless it runs; it finds modules where this process does."""
    check_siblings()
    forkserver.set_forkserver_preload([PRELOADED])
    ours = {"PYTHONPATH": os.pathsep.join(path for path in sys.path if path), "PYTHONSAFEPATH": "1"}
    before = {name: os.environ.get(name) for name in ours}
    os.environ.update(ours)
    try:
        # A terminal sends Ctrl-C to all processes. Only the main process shall hear it, and a blocked signal
        # stays blocked in the processes that a process starts.
        resource_tracker.ensure_running()  # else the server would start it, and that unblocks the signal
        with held(signal.SIGINT):
            forkserver.ensure_running()
    finally:
        for name, value in before.items():
            if value is None:
                del os.environ[name]
            else:
                os.environ[name] = value


def _begin(
    unfinished: Any,
    environment: Mapping[str, str],
    numbers: Any,
    count: int,
    gpus: Sequence[str],
    start: Callable[..., object] | None,
    arguments: Any,
) -> None:
    """Prepare a new worker: the main process's environment, cores, a GPU, and an end with the main process."""
    _take_over(environment)
    ALLOWANCE.sharers = lambda: max(1, min(count, unfinished.value))
    if not numbers.empty():
        os.environ.update(worker_environment(numbers.get(), count, gpus))
    if start is not None:
        start(*arguments)


def _take_over(environment: Mapping[str, str]) -> None:
    """Take the main process's environment, and end when it does."""
    os.environ.clear()
    os.environ.update(environment)
    threading.Thread(target=_end_with_parent, daemon=True).start()


def _end_with_parent() -> None:
    """Wait for the end of the main process, however it came; nobody would read a result any more."""
    parent = multiprocessing.parent_process()
    assert parent is not None
    connection.wait([parent.sentinel])
    os._exit(1)


def default_count() -> int:
    """Return the default number of workers: one for a TPU, one for each GPU, or else one for each core."""
    return 1 if has_one_owner() else len(usable_gpus()) or usable_cores()


def worker_environment(worker: int, n_workers: int, gpus: Sequence[str]) -> dict[str, str]:
    """Return the environment of one worker: a GPU of its own where there are enough, else its share of one.

    A share that the user has set stays.

    >>> worker_environment(1, 2, ["0", "1"])
    {'CUDA_VISIBLE_DEVICES': '1'}
    >>> worker_environment(2, 3, ["0", "1"])["XLA_CLIENT_MEM_FRACTION"]
    '0.45'
    >>> worker_environment(0, 2, [])
    {}
    """
    if not gpus:
        return {}
    assigned = {"CUDA_VISIBLE_DEVICES": gpus[worker % len(gpus)]}
    sharing = -(-n_workers // len(gpus))
    if sharing > 1 and not any(name in os.environ for name in MEMORY_SHARES):
        assigned[MEMORY_SHARES[0]] = f"{0.9 / sharing:.3g}"
    return assigned
