"""The operating system that simdfl runs on, and the cores and memory that it may use there."""

import math
import os
import signal
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from functools import cache
from numbers import Integral

from simdfl.errors import UserError
from simdfl.support import cgroups
from simdfl.support.batch_jobs import JOB_CORES as JOB_CORES
from simdfl.support.batch_jobs import cores_of_job

CORES = "SIMDFL_CORES"
"""The environment variable that stands in for ``--cores``; worker processes get their number through it."""


@dataclass
class Allowance:
    """The part of the machine that this process may take."""

    sharers: Callable[[], int] = lambda: 1
    """Returns how many processes divide the cores and the memory at the moment, this one included."""
    memory_bytes: float = math.inf
    """The memory beyond which a watchdog ends it."""


ALLOWANCE = Allowance()
_chosen_cores: ContextVar[int | None] = ContextVar("cores", default=None)
_cpu_quota = cache(cgroups.cpu_quota)


def check_system() -> None:
    """Refuse a system without the POSIX calls that workers, file locks and audits need.

    Raises
    ------
    UserError
        On Windows.
    """
    if not (hasattr(os, "fork") and hasattr(signal, "pthread_sigmask")):
        raise UserError("this system is not supported; use Linux, a Mac with Apple silicon, or WSL2 on Windows")


def usable_cores() -> int:
    """Return the cores for a command or call: as chosen, or else all :func:`available_cores`.

    Raises
    ------
    UserError
        If ``SIMDFL_CORES`` is no positive whole number.
    """
    if chosen := _chosen_cores.get():
        return chosen
    if named := os.environ.get(CORES, "").strip():
        return _checked(CORES, int(named) if named.isdecimal() else named)
    return available_cores()


def available_cores() -> int:
    """Return the cores that affinity, a CPU quota and a batch system's job allow."""
    visible = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1
    return math.ceil(min(visible, _cpu_quota(), cores_of_job()))


def own_cores() -> int:
    """Return this process's share of the usable cores; it grows when other workers run out of jobs."""
    return max(1, usable_cores() // ALLOWANCE.sharers())


@contextmanager
def using_cores(cores: int | None, name: str = "cores") -> Iterator[None]:
    """Choose the number of usable cores within a block; None leaves it. An error calls the setting `name`."""
    token = _chosen_cores.set(usable_cores() if cores is None else _checked(name, cores))
    try:
        yield
    finally:
        _chosen_cores.reset(token)


def _checked(name: str, cores: object) -> int:
    if isinstance(cores, bool) or not isinstance(cores, Integral) or int(cores) < 1:
        raise UserError(
            f"{name}: got {cores!r}; give a whole number of at least 1, or leave it out for all cores"
        )
    return int(cores)


def resident_bytes() -> int:
    """Return the memory that this process takes now."""
    import psutil

    return int(psutil.Process().memory_info().rss)


def peak_bytes() -> int:
    """Return the most memory that this process has taken."""
    import resource

    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * (1 if sys.platform == "darwin" else 1024)


def spare_bytes() -> float:
    """Return this process's share of the available memory, within the limits of its container and watchdog."""
    import psutil

    sharers = ALLOWANCE.sharers()
    limit_bytes = min(cgroups.memory_limit_bytes() / sharers, ALLOWANCE.memory_bytes)
    return max(0.0, min(psutil.virtual_memory().available / sharers, limit_bytes - resident_bytes()))
