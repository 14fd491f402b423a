"""SimPy's environment with absolute-time scheduling, and an engine that runs between its events.

SimPy schedules by delay, and ``now + (t - now)`` need not equal ``t`` in floating point: two events meant for
one instant would then run in the wrong order. :meth:`Environment.at` puts an event at ``t`` itself.

A network has many times more to do than its actors. It is an *engine*: it keeps its own queue, has a turn
whenever that is due before the next event, and moves the clock itself. So SimPy sees only what actors do.
"""

from collections.abc import Callable
from functools import partial
from heapq import heappush
from math import inf
from typing import Any

import simpy
from simpy.events import NORMAL, Event, ProcessGenerator

DEADLINE = 2
"""Priority of deadlines: after everything else that happens at the same instant."""
ENGINE = 1.5
"""Priority of an engine: what happens at an instant may make it act, and what it delivers is in time."""
Place = tuple[float, int, int]
"""Time, priority and serial number of an event, by which the queue is ordered."""
_UNSET: Place = (inf, DEADLINE, 0)


def _raise_at_once(ended: Event) -> None:
    """Raise Ctrl-C, and an error that SimPy would lose: it passes on copies, which it makes from their args."""
    error = ended.value
    if ended.ok or not isinstance(error, BaseException):
        return
    if isinstance(error, KeyboardInterrupt) or not _is_made_of_args(error):
        raise error


def _is_made_of_args(error: BaseException) -> bool:
    try:
        type(error)(*error.args)
    except Exception:  # whatever its constructor does; JAX's errors take a tracer
        return False
    return True


class Environment(simpy.Environment):
    """A SimPy environment that can also schedule at an absolute time, and drives an engine."""

    def __init__(self, initial_time: float = 0) -> None:
        super().__init__(initial_time)
        self.engine: Callable[[], object] = lambda: None
        """Does what is due now or before the next event, and sets ``engine_s`` anew."""
        self.engine_s = inf
        """When the engine has something to do."""

    def step(self) -> None:
        """Run the next event, after the engine if that has something to do before."""
        while self.engine_s < inf and (not self._queue or (self.engine_s, ENGINE) < self._queue[0]):
            self.move_to(self.engine_s)
            self.engine()
        super().step()

    def process(self, generator: ProcessGenerator) -> simpy.Process:
        """Start a process. Ctrl-C in it ends the run, before any error of others that meet its half-done work."""
        process = simpy.Process(self, generator)
        process.callbacks.append(_raise_at_once)
        return process

    def move_to(self, time_s: float) -> None:
        """Move the clock: for an engine, which knows that no event comes before `time_s`."""
        if time_s > self._now:
            self._now = time_s

    def at(self, time_s: float, callback: Callable[[], object], priority: int = NORMAL) -> Event:
        """Run `callback` at `time_s`.

        Parameters
        ----------
        time_s : float
            Absolute simulated time, not in the past.
        callback : callable
            Called without arguments.
        priority : int
            Events of one instant run in ascending priority.

        Returns
        -------
        Event
            Its callbacks can be cleared to cancel it.

        Raises
        ------
        ValueError
            If `time_s` lies in the past.
        """
        event = self._bare_event(time_s, priority)
        event.callbacks.append(lambda _event: callback())  # type: ignore[arg-type]
        return event

    def until_time(self, time_s: float) -> Event:
        """Return an event that happens at `time_s` exactly; for ``yield`` in an actor."""
        return self._bare_event(time_s, NORMAL)

    def _bare_event(self, time_s: float, priority: int) -> Event:
        if time_s < self.now:
            raise ValueError(f"cannot schedule at {time_s}, it is {self.now}")
        return self._place((time_s, priority, next(self._eid)))

    def _place(self, place: Place) -> Event:
        event = Event(self)
        event._ok = True
        event._value = None
        heappush(self._queue, (*place, event))  # type: ignore[misc]
        return event

    def sleep(self, duration_s: float) -> Any:
        """Return an event that happens after `duration_s`."""
        return self.timeout(duration_s)


class Timer:
    """Runs a callback at a time that may move, in the order that :meth:`Environment.at` would give it.

    Postponing it adds no event to the queue: the one that is there passes it on.

    >>> env = Environment()
    >>> timer = Timer(env, lambda: print(env.now))
    >>> for time_s in (3, 1, 2):
    ...     timer.set(time_s)
    >>> env.run()
    2
    """

    def __init__(self, env: Environment, callback: Callable[[], object]) -> None:
        self._env, self._callback = env, callback
        self._due = self._queued = _UNSET
        """The places in the queue where it belongs, and where its event is."""

    def set(self, time_s: float) -> None:
        """Run the callback once, at `time_s` in place of any time that was set before."""
        self._due = time_s, NORMAL, next(self._env._eid)
        if self._due < self._queued:
            self._queue()

    def _queue(self) -> None:
        self._queued = self._due
        self._env._place(self._due).callbacks.append(partial(self._ring, self._due))

    def _ring(self, place: Place, event: Event) -> None:
        if place == self._due:
            self._due = self._queued = _UNSET
            self._callback()
        elif place == self._queued:
            self._queue()
