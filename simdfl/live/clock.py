"""The wall clock: it runs the peers' generators as the simulator's clock does, each event when it is due."""

import asyncio
import time
from collections import defaultdict
from collections.abc import Callable
from math import inf
from typing import NoReturn

from simpy.events import Event

from simdfl.kernel import Environment


class WallClock(Environment):
    """An environment whose time is the machine's monotonic clock, which all its processes share.

    ``now`` is the time at which the running event was due. It lags behind :meth:`wall_s` while a peer computes.

    Attributes
    ----------
    zero_s : float
        The value of :func:`time.monotonic` at time 0.
    worked_s : dict of str to float
        Measured duration of each kind of work.
    """

    def __init__(self) -> None:
        super().__init__()
        self.zero_s = time.monotonic()
        self.worked_s: dict[str, float] = defaultdict(float)
        self._work: str | None = None
        self._woken = asyncio.Event()

    def wall_s(self) -> float:
        """Return the real time since time 0."""
        return time.monotonic() - self.zero_s

    def soon(self, callback: Callable[[], object], after_s: float = 0.0) -> None:
        """Run `callback` as an event, `after_s` from the real present; this is how input reaches a peer."""
        self.at(max(self.now, self.wall_s() + after_s), callback)
        self._woken.set()

    def work(self, kind: str) -> Event:
        """Return an event that happens at once: work takes the time that it really does, not the modelled one.

        A peer announces work before doing it, so what runs until its next wait is booked under `kind`.
        """
        event = self.timeout(0.0)
        event.callbacks.append(lambda _: setattr(self, "_work", kind))
        return event

    def step(self) -> None:
        """Run the next event, and book the work that it does."""
        began_s, self._work = time.monotonic(), None
        super().step()
        if self._work is not None:
            self.worked_s[self._work] += time.monotonic() - began_s

    async def drive(self) -> NoReturn:
        """Run all events when they are due, and let the sockets be served between them."""
        loop = asyncio.get_running_loop()
        while True:
            while self.peek() <= self.wall_s():
                self.step()
                await asyncio.sleep(0)
            self._woken.clear()
            alarm = None if self.peek() == inf else loop.call_at(self.zero_s + self.peek(), self._woken.set)
            await self._woken.wait()
            if alarm is not None:
                alarm.cancel()
