"""A Dask cluster that is there already, as an executor like any other."""

import logging
import os
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Executor, wait
from contextlib import AbstractContextManager, closing, contextmanager, nullcontext, suppress
from functools import cache
from importlib.metadata import version
from typing import Any

from simdfl import REVISION, __version__
from simdfl.errors import UserError
from simdfl.execution.shipping import tidy_worker
from simdfl.results.sweeps.environments import differences
from simdfl.support.folders import processor_kind

Scheduler = Any
"""A scheduler's address, a ``distributed.Client``, or a cluster such as ``LocalCluster``."""
CONNECT_S = 20.0
TIDY_S = 5.0
WITHOUT_WORKERS_S = 30.0
"""How long a cluster may have no worker; Dask restarts a killed one within seconds."""
QUIET_S = 3.0
"""How long to wait for a worker before saying so."""
DEMANDED_THREADS = 16
"""An adaptive cluster grows only for jobs that wait, so it gets jobs for at least this many threads."""
LIBRARIES = ("jax", "jaxlib", "numpy")
RESUME = "the same command continues, and finished runs are kept"
GONE = f"the Dask scheduler is gone; start it again, then {RESUME}"
WAITING = "Waiting for a Dask worker; unless the cluster starts them on demand, start one with 'dask worker'."
PAUSED = "Dask has paused workers for lack of memory; they take no runs."


class Cluster:
    """A connection to a Dask scheduler.

    Parameters
    ----------
    say : callable
        Is told, once each, why the jobs have to wait.
    """

    def __init__(self, client: Any, say: Callable[[str], None] = print) -> None:
        from distributed import KilledWorker
        from distributed.scheduler import NoValidWorkerError

        self._client = client
        self._say_once = cache(say)
        self.executor: Executor = client.get_executor(pure=False)
        self.endings: tuple[type[Exception], ...] = (KilledWorker, NoValidWorkerError)
        """What a job raises whose workers were killed."""
        self._seen_s = self._moved_s = time.monotonic()
        self._is_on_demand = not self._workers() or hasattr(client.cluster, "adapt")
        """Whether workers may come by themselves. Dask does not tell whether a cluster adapts, only that it can.
        Behind an address, the only sign is that no worker is there."""

    def _workers(self) -> list[dict[str, Any]]:
        """Return what the scheduler knows of each worker."""
        if self._client.status != "running":
            raise UserError(GONE)
        try:
            self._client.nthreads(callback_timeout=CONNECT_S)  # unlike the next call, it fails without an answer
            return list(self._client.scheduler_info(n_workers=-1)["workers"].values())
        except (OSError, RuntimeError, AttributeError) as error:  # a client that closes drops its scheduler
            raise UserError(GONE) from error

    def threads(self) -> int:
        """Return for how many threads to submit jobs now; at least 1, so that jobs wait for new workers.

        Raises
        ------
        UserError
            If the scheduler is gone, or if for :data:`WITHOUT_WORKERS_S` a cluster of fixed size has had no
            worker, or the jobs have waited for paused ones.
        """
        workers, now_s = self._workers(), time.monotonic()
        if workers:
            self._seen_s = now_s
        elif self._is_on_demand and now_s - self._seen_s > QUIET_S:
            self._say_once(WAITING)
        elif not self._is_on_demand and now_s - self._seen_s > WITHOUT_WORKERS_S:
            raise UserError(
                f"the Dask cluster has had no worker for {WITHOUT_WORKERS_S:g} s; start one, then {RESUME}"
            )
        self._watch_paused(workers)
        count: int = sum(one["nthreads"] for one in workers if one["status"] != "paused")
        return max(count, DEMANDED_THREADS if self._is_on_demand else 1)

    def _watch_paused(self, workers: list[dict[str, Any]]) -> None:
        """Say that workers are paused, and give up if nothing runs: they keep the jobs that they were given."""
        is_paused = any(one["status"] == "paused" for one in workers)
        is_busy = any(one["metrics"].get("task_counts", {}).get("executing") for one in workers)
        if is_paused:
            self._say_once(PAUSED)
        if is_busy or not is_paused:
            self.note_progress()
        elif time.monotonic() - self._moved_s > WITHOUT_WORKERS_S:
            raise UserError(
                f"the runs have waited {WITHOUT_WORKERS_S:g} s for Dask workers that are paused for lack of "
                f"memory; start fewer workers or raise their --memory-limit, then {RESUME}"
            )

    def note_progress(self) -> None:
        """Take note that the jobs are not stuck."""
        self._moved_s = time.monotonic()

    def check_versions(self) -> None:
        """Submit a first task, which makes an adaptive cluster start a worker, and refuse another simdfl.

        Raises
        ------
        UserError
            If a worker has another version or none, and as :meth:`threads` does.
        """
        first = self.executor.submit(os.getpid)
        while not wait([first], QUIET_S).done:
            self.threads()
        self._workers()
        found = {str(answer) for answer in self._client.run(worker_version, on_error="return").values()}
        if found - {worker_version()}:
            raise UserError(
                f"--scheduler {self._client.scheduler.address}: its workers answer {', '.join(sorted(found))} "
                f"where simdfl {worker_version()} is needed; install it there"
            )
        self._seen_s = time.monotonic()
        self.note_progress()

    def tidy(self) -> None:
        """Let the workers remove the sweep's modules and bound their caches, if they can still be reached."""
        if self._client.status == "running":
            with suppress(OSError, RuntimeError, AttributeError):
                self._client.run(tidy_worker, on_error="ignore", callback_timeout=TIDY_S)

    def warning(self) -> str:
        """Return how the workers' arithmetic differs among them, or their libraries from those here."""
        answers = self._client.run(worker_arithmetic, on_error="return").values()
        here = {library: version(library) for library in LIBRARIES}
        found = differences([here, *(answer for answer in answers if isinstance(answer, dict))])
        return found and f"The machines differ in {found}, so a run's last digits depend on where it is computed."


@contextmanager
def _quiet_log() -> Iterator[None]:
    """Silence Dask's log during a block, whose errors are told in one sentence each."""
    logger = logging.getLogger("distributed")
    level = logger.level
    logger.setLevel(logging.CRITICAL)
    try:
        yield
    finally:
        logger.setLevel(level)


@contextmanager
def join(scheduler: Scheduler, say: Callable[[str], None] = print) -> Iterator[Cluster]:
    """Yield a connection to a Dask cluster once it has a worker; `say` is told why it waits.

    Raises
    ------
    UserError
        If the scheduler does not answer, or its workers run another simdfl.
    """
    with _quiet_log(), _client_of(scheduler) as client:
        cluster = Cluster(client, say)
        cluster.check_versions()
        yield cluster


def _client_of(scheduler: Scheduler) -> AbstractContextManager[Any]:
    """Return a client for a ``with`` block; the user's own stays open, and remains Dask's default."""
    from distributed import Client

    if getattr(scheduler, "asynchronous", False):
        raise UserError("scheduler: is asynchronous; give its address instead")
    if isinstance(scheduler, Client):
        return nullcontext(scheduler)
    if not isinstance(scheduler, str) and not hasattr(scheduler, "scheduler_address"):
        raise UserError(
            f"scheduler: is a {type(scheduler).__name__}; give an address, a Dask Client or a cluster"
        )
    try:
        return closing(Client(scheduler, timeout=CONNECT_S, set_as_default=False))
    except (OSError, ValueError, RuntimeError) as error:
        raise UserError(
            f"--scheduler {scheduler}: no Dask scheduler answers there; start one with 'dask scheduler' and "
            "'dask worker', or leave --scheduler out"
        ) from error


def worker_version() -> str:
    """Return the version of simdfl that a worker runs, and the revision of its results."""
    return f"{__version__} (revision {REVISION})"


def worker_arithmetic() -> dict[str, str]:
    """Return what the bits of this process's results depend on."""
    from simdfl.learning.engine.lanes import environment

    return environment() | {"processor": processor_kind()}
