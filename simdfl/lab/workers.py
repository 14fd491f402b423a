"""Warm processes that compute runs, each one at a time, and tell the lines of its replay as they come.

They run at a lower priority, so that the lecturer's slides stay smooth, and within a limit of memory. A run that
takes too long is ended with its process; one more process than are needed stands by, as a new one takes seconds.
"""

import asyncio
import os
import signal
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from multiprocessing import Pipe
from multiprocessing.connection import Connection
from typing import Any

import psutil

from simdfl.errors import UserError
from simdfl.execution.workers import start_process
from simdfl.lab.queue import Tell, line
from simdfl.lab.settings import Settings, Turn
from simdfl.support.machine import usable_cores

LONGEST_CPU_S = 20
"""Processor time that a run may take."""
LONGEST_S = 60.0
"""Time that it may take on a machine that has much else to do."""
START_S = 120.0
"""Time that a process may take until it is warm, on a machine that has much else to do."""
RETRY_S = 1.0
WATCH_S = 0.1
"""How often the size of a busy process is read: only Linux enforces a limit of memory itself."""
NICENESS = 5
MOST_WORKERS = 4
MOST_BYTES = 2 * 2**30
"""Memory of a process at most."""
LEAST_FREE_BYTES = 2 * 2**30
"""Memory that the lab counts on even if less is available: a slow run is better than none."""
OVER = b""
"""Stands for the end of a run between the processes."""

WARM_UP = (
    Settings(steps=3, liars=1, send="hidden"),
    Settings(steps=12, liars=3, defence="check", turns=(Turn(peer=1, step=2, becomes="keeps"),)),
)
"""Between them they compile what the lab computes with."""


def default_workers() -> int:
    """Return how many runs go on at a time: one core fewer than there are, but at least one."""
    return max(1, min(MOST_WORKERS, usable_cores() - 1))


def free_bytes() -> int:
    """Return how much memory is available, including the page cache that the system would give up."""
    return max(int(psutil.virtual_memory().available), LEAST_FREE_BYTES)


class Process:
    """One process, from here.

    Parameters
    ----------
    most_bytes : int
        Memory that it may take.
    """

    def __init__(self, most_bytes: int) -> None:
        self._pipe, theirs = Pipe()
        self._process = start_process(live, theirs, most_bytes)
        self._most_bytes = most_bytes
        self._warm_bytes = 0
        theirs.close()

    def receive(self) -> bytes:
        """Return the next thing that it tells.

        Raises
        ------
        EOFError
            If the process has ended.
        """
        return self._pipe.recv_bytes()

    def compute(self, settings: Settings, tell: Tell) -> None:
        """Compute a run; raise MemoryError if the process has grown beyond its limit since it was warm."""
        self._warm_bytes = self._warm_bytes or self._resident_bytes()
        self._pipe.send(settings)
        while self._resident_bytes() - self._warm_bytes <= self._most_bytes:
            if self._pipe.poll(WATCH_S):
                if (told := self.receive()) == OVER:
                    return
                tell(told)
        raise MemoryError

    def _resident_bytes(self) -> int:
        return int(psutil.Process(self._process.pid).memory_info().rss)

    def is_alive(self) -> bool:
        """Return whether it can still compute."""
        return self._process.is_alive()

    def end(self) -> None:
        """End it, whatever it does."""
        self._process.kill()
        self._process.join()
        self._pipe.close()


class Workers:
    """All processes.

    Parameters
    ----------
    count : int
        How many runs go on at a time.
    """

    def __init__(self, count: int) -> None:
        self._most_bytes = min(MOST_BYTES, free_bytes() // 2 // (count + 1))
        self._warm: asyncio.Queue[Process] = asyncio.Queue()
        self._threads = ThreadPoolExecutor(2 * count + 2)
        self._all: set[Process] = set()
        self._starting: set[asyncio.Task[None]] = set()
        self._one_at_a_time = asyncio.Lock()
        for _ in range(count + 1):
            self._start()

    def _start(self) -> None:
        task = asyncio.create_task(self._make())
        self._starting.add(task)
        task.add_done_callback(self._starting.discard)

    def _replace(self, process: Process) -> None:
        """End a process, and start another one."""
        self._all.discard(process)
        process.end()
        self._start()

    async def _make(self) -> None:
        """Start a process, and let it take part when it is warm; try again if the system ends it before."""
        loop = asyncio.get_running_loop()
        while True:
            async with self._one_at_a_time:
                process = await loop.run_in_executor(self._threads, Process, self._most_bytes)
            self._all.add(process)
            try:
                await asyncio.wait_for(loop.run_in_executor(self._threads, process.receive), START_S)
            except EOFError, OSError, TimeoutError:
                self._all.discard(process)
                process.end()
                await asyncio.sleep(RETRY_S)
            else:
                self._warm.put_nowait(process)
                return

    async def compute(self, settings: Settings, tell: Tell) -> bool:
        """Compute a run and tell its lines; return whether it came to its end."""
        loop = asyncio.get_running_loop()
        while not (process := await self._warm.get()).is_alive():
            self._replace(process)

        def tell_here(told: bytes) -> None:
            loop.call_soon_threadsafe(tell, told)

        work = loop.run_in_executor(self._threads, process.compute, settings, tell_here)
        try:
            async with asyncio.timeout(LONGEST_S):
                await asyncio.wait([work])  # which leaves it running, to be awaited below
            work.result()
        except asyncio.CancelledError:
            work.cancel()  # the lab is closing, and asyncio would print the error of the ended process
            raise
        except TimeoutError, EOFError, OSError, MemoryError, psutil.Error:
            self._replace(process)
            await asyncio.gather(work, return_exceptions=True)
            tell(line(sorry="This run took too long or too much memory and was ended; try fewer peers or steps."))
            return False
        self._warm.put_nowait(process)
        return True

    def end(self) -> None:
        """End all processes."""
        for task in self._starting:
            task.cancel()
        for process in self._all:
            process.end()
        self._threads.shutdown()


# ---- in the process itself


def live(pipe: Connection, most_bytes: int) -> None:
    """Compute what is asked for, one run after another, until nobody can ask any more."""
    from simdfl.learning.engine.backend import use_cpu
    from simdfl.network.compiler import stay_in_python

    signal.signal(signal.SIGINT, signal.SIG_IGN)
    use_cpu()  # such small runs are faster there, and slides may need the GPU
    stay_in_python()
    for settings in WARM_UP:
        tell_run(settings, lambda told: None)
    os.nice(NICENESS)
    _limit_memory(most_bytes)
    pipe.send_bytes(b"warm")
    while True:
        try:
            settings = pipe.recv()
        except EOFError:
            return
        _limit_time()
        tell_run(settings, pipe.send_bytes)
        pipe.send_bytes(OVER)


def tell_run(settings: Settings, tell: Any) -> bool:
    """Compute a run and tell its lines, or its view as one line; what goes wrong is told too.

    Return whether it ended as foreseen: with a result, or with the reason why its settings are refused.
    """
    from simdfl.lab.backdoor import has_backdoor, stream_backdoor
    from simdfl.lab.digits import has_digits, read_digits
    from simdfl.lab.lessons import find_exercise
    from simdfl.lab.views import compute_view
    from simdfl.lab.what_if import plain_refusal, scenario_to_run
    from simdfl.results.replay.live import stream_run

    try:
        exercise = find_exercise(settings)
        if settings.view != "run":
            tell(line(view=compute_view(settings)))
            return True
        scenario = scenario_to_run(settings)
        ends: list[str] = []

        def tell_or_keep(told: str) -> None:
            if told.startswith('{"end":'):
                ends.append(told)
            else:
                tell(told.encode() + b"\n")

        if has_backdoor(settings):
            result, backdoor = stream_backdoor(settings, scenario, tell_or_keep)
            tell(line(backdoor=backdoor))
        else:
            result = stream_run(scenario, tell_or_keep)
            if has_digits(settings):
                tell(line(digits=read_digits(settings, result)))
        for end in ends:  # a page shows the result as soon as it has this line
            tell(end.encode() + b"\n")
        if exercise is not None:
            tell(line(exercise=exercise.solve(result).told(settings.seed)))
    except UserError as error:
        tell(line(sorry=plain_refusal(error)))
    except MemoryError:
        tell(line(sorry="This run needed too much memory; try fewer peers or steps."))
        return False
    except BrokenPipeError, ConnectionError:
        raise
    except Exception:
        traceback.print_exc()
        tell(line(sorry="The lab made a mistake with this run; its lecturer sees on the terminal which one."))
        return False
    return True


def _limit_time() -> None:
    """Let the system end this process if the run that begins takes too much processor time."""
    with suppress(ImportError, ValueError):
        import resource

        _, hard = resource.getrlimit(resource.RLIMIT_CPU)
        resource.setrlimit(resource.RLIMIT_CPU, (int(time.process_time()) + LONGEST_CPU_S, hard))


def _limit_memory(most_bytes: int) -> None:
    """Bound the memory that this process may write to, from now on, where the system can."""
    with suppress(ImportError, OSError, ValueError):
        import resource

        with open("/proc/self/statm", encoding="ascii") as file:
            data_pages = int(file.read().split()[5])
        most = data_pages * os.sysconf("SC_PAGE_SIZE") + most_bytes
        resource.setrlimit(resource.RLIMIT_DATA, (most, most))
