"""A Dask cluster that is there already, as an executor like any other."""

from __future__ import annotations

import logging
import time
from collections.abc import Iterator
from concurrent.futures import Executor
from contextlib import contextmanager, suppress
from importlib.metadata import version
from typing import Any

from simdfl import __version__
from simdfl.errors import UserError
from simdfl.execution.shipping import tidy_worker
from simdfl.releases.revisions import revisions
from simdfl.results.sweeps.environments import differences
from simdfl.support.folders import processor_kind

CONNECT_S = 20.0
TIDY_S = 5.0
WITHOUT_WORKERS_S = 30.0
"""How long a cluster may have no worker; Dask restarts a killed one within seconds."""
LIBRARIES = ("jax", "jaxlib", "numpy")
RESUME = "the same command continues, and finished runs are kept"
GONE = f"the Dask scheduler is gone; start it again, then {RESUME}"


class Cluster:
    """A connection to a Dask scheduler.

    Parameters
    ----------
    client : distributed.Client
    """

    def __init__(self, client: Any) -> None:
        from distributed import KilledWorker
        from distributed.scheduler import NoValidWorkerError

        self._client = client
        self.executor: Executor = client.get_executor(pure=False)
        self.endings: tuple[type[Exception], ...] = (KilledWorker, NoValidWorkerError)
        """What a job raises whose workers were killed."""
        self._seen_s = time.monotonic()

    def threads(self) -> int:
        """Return how many jobs the cluster can do at once now; at least 1, so that jobs wait for new workers.

        Raises
        ------
        UserError
            If the scheduler is gone, or has had no worker for :data:`WITHOUT_WORKERS_S`.
        """
        if self._client.status != "running":
            raise UserError(GONE)
        try:
            count = sum(self._client.nthreads(callback_timeout=CONNECT_S).values())
        except (OSError, RuntimeError, AttributeError) as error:  # a client that closes drops its scheduler
            raise UserError(GONE) from error
        if count:
            self._seen_s = time.monotonic()
        elif time.monotonic() - self._seen_s > WITHOUT_WORKERS_S:
            raise UserError(
                f"the Dask cluster has had no worker for {WITHOUT_WORKERS_S:g} s; start one, then {RESUME}"
            )
        return max(1, count)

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
def join(scheduler: str) -> Iterator[Cluster]:
    """Yield a connection to a Dask cluster.

    Raises
    ------
    UserError
        If the scheduler does not answer, has no workers, or these run another simdfl.
    """
    from distributed import Client

    with _quiet_log(), _answering(scheduler):
        client = Client(scheduler, timeout=CONNECT_S)
    with _quiet_log(), client:
        with _answering(scheduler):
            client.wait_for_workers(1, timeout=CONNECT_S)
            found = {str(answer) for answer in client.run(worker_version, on_error="return").values()}
        if found != {worker_version()}:
            raise UserError(
                f"--scheduler {scheduler}: its workers answer {', '.join(sorted(found))} where simdfl "
                f"{worker_version()} is needed; install it there"
            )
        yield Cluster(client)


@contextmanager
def _answering(scheduler: str) -> Iterator[None]:
    try:
        yield
    except (OSError, ValueError) as error:
        raise UserError(
            f"--scheduler {scheduler}: no Dask scheduler with workers answers there; start one with 'dask "
            "scheduler' and 'dask worker', or leave --scheduler out"
        ) from error


@contextmanager
def connect(scheduler: str) -> Iterator[tuple[Executor, int, tuple[type[Exception], ...]]]:
    """Yield an executor on a Dask cluster, the number of its threads, and what it raises for a killed worker."""
    with join(scheduler) as cluster:
        yield cluster.executor, cluster.threads(), cluster.endings


def worker_version() -> str:
    """Return the version of simdfl that a worker runs, and the revision of its results."""
    return f"{__version__} (revision {revisions()[-1]})"


def worker_arithmetic() -> dict[str, str]:
    """Return what the bits of this process's results depend on."""
    from simdfl.learning.engine.lanes import environment

    return environment() | {"processor": processor_kind()}
