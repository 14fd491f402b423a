"""The operating system that simdfl runs on, and the cores that it may use there."""

from __future__ import annotations

import os
import signal

from simdfl.errors import UserError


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
    """Return the number of cores that this process may run on; Slurm and containers allow only some."""
    if hasattr(os, "sched_getaffinity"):
        return len(os.sched_getaffinity(0))
    return os.cpu_count() or 1
