"""Limits of time and memory for commands that read what a stranger may have written.

A stranger's files can ask for any size, and compiled code can hold up a whole process or end it without a word.
So the command runs in a process of its own, and this one watches it.
"""

import os
import signal
import time
from contextlib import suppress

import psutil

from simdfl.support.machine import ALLOWANCE

UNUSABLE = 2
GIGABYTE = 1e9
LOOKS_EVERY_S = 0.01
LONGEST_ALARM_S = 1e9
GRACE = 1.5
"""If a single step takes too long, the process is ended after this many times the budget."""


def fork_and_watch(what: str, time_s: float, memory_gb: float) -> None:
    """Return in a child of this process, which must have no threads yet; the parent ends when the child does.

    It ends the child if that needs more than it may, and says so in a sentence that begins with `what`.
    """
    child = os.fork()
    if not child:
        ALLOWANCE.memory_bytes = memory_gb * GIGABYTE
        signal.signal(signal.SIGINT, signal.SIG_IGN)  # the parent passes it on
        signal.alarm(int(min(LONGEST_ALARM_S, GRACE * time_s)) + 5)  # if somebody kills the parent
        return
    for interrupt in (signal.SIGINT, signal.SIGTERM):
        signal.signal(interrupt, lambda number, frame: os.kill(child, signal.SIGTERM))
    outcome = _watch(child, time_s, memory_gb)
    if isinstance(outcome, str):
        print(f"\n{what} {outcome}", flush=True)
    os._exit(UNUSABLE if isinstance(outcome, str) else outcome)


def _watch(child: int, time_s: float, memory_gb: float) -> int | str:
    """Wait until a process has ended; return its exit status, or why it has none."""
    process, until_s, reason = psutil.Process(child), time.monotonic() + GRACE * time_s, ""
    while not (ended := os.waitpid(child, os.WNOHANG))[0]:
        with suppress(psutil.NoSuchProcess):
            if process.memory_info().rss > memory_gb * GIGABYTE:
                reason = f"needs more than {memory_gb:g} GB of memory; allow more with --memory"
            elif time.monotonic() > until_s:
                reason = f"needs more than {time_s:g} seconds; allow more with --time"
            if reason:
                process.kill()
        time.sleep(LOOKS_EVERY_S)
    status = os.waitstatus_to_exitcode(ended[1])
    if status >= 0:
        return status
    return reason or f"was ended by signal {-status}: the folder may ask for more than any machine can do"
