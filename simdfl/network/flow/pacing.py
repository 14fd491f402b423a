"""Rate limits of responses: weighted fair sharing of a fraction of the uplink among response queues.

After sending a response, a queue pauses for that response's transmission time at the queue's share of the uplink.
The shares are recomputed whenever a queue begins or ends a pause.
"""

from collections.abc import Callable
from typing import NamedTuple

from simdfl.kernel import Environment
from simdfl.network.flow.shares import AGAIN_WEIGHT, ANSWERING_SLOWDOWN, SHOWING_SLOWDOWN, SLOWDOWN_WHILE_SHOWING


class Queue(NamedTuple):
    """Key of a response queue."""

    topic: str
    step: int | None = None
    """For evidence, the step that it is about."""
    is_again: bool = False
    """Whether it holds retransmissions and responses to frequent requesters, which may have been offline."""


class Pauses:
    """The pauses of one peer's queues.

    Parameters
    ----------
    go_on : callable
        ``go_on(queue)`` is called when a queue's pause ends.
    """

    def __init__(self, env: Environment, go_on: Callable[[Queue], None]) -> None:
        self._env, self._go_on = env, go_on
        self._left_s: dict[Queue, float] = {}
        """Remaining pause of each queue, in seconds at the full uplink rate."""
        self._counted_s = 0.0
        self._alarms = 0

    def begin(self, queue: Queue, sending_s: float) -> None:
        """Pause a queue after a response that takes `sending_s` at the full uplink rate."""
        self._count_down()
        self._left_s[queue] = sending_s
        self._set_alarm()

    def _speed(self, queue: Queue) -> float:
        """Return a queue's current share of the uplink."""
        shown = [other.step for other in self._left_s if other.step is not None]
        if queue.step is not None:
            return 1.0 / SHOWING_SLOWDOWN / shown.count(queue.step) if queue.step == min(shown) else 0.0
        again = sum(other.is_again for other in self._left_s)
        weight = AGAIN_WEIGHT / again if queue.is_again else 1.0
        weights = len(self._left_s) - len(shown) - again + AGAIN_WEIGHT * bool(again)
        return weight / weights / (SLOWDOWN_WHILE_SHOWING if shown else ANSWERING_SLOWDOWN)

    def _count_down(self) -> None:
        """Credit the elapsed time to the paused queues by their shares; a short response soon frees its own."""
        for queue in self._left_s:
            self._left_s[queue] -= (self._env.now - self._counted_s) * self._speed(queue)
        self._counted_s = self._env.now

    def _set_alarm(self) -> None:
        """Schedule the end of the earliest pause; a new pause cancels this alarm."""
        speeds = {queue: self._speed(queue) for queue in self._left_s}
        ends_in_s = {queue: self._left_s[queue] / speed for queue, speed in speeds.items() if speed}
        alarm = self._alarms = self._alarms + 1

        def ring() -> None:
            if alarm == self._alarms:
                self._count_down()
                del self._left_s[first]
                self._go_on(first)
                if alarm == self._alarms:  # the queue was empty
                    self._set_alarm()

        if ends_in_s:
            first = min(ends_in_s, key=ends_in_s.__getitem__)
            self._env.at(self._env.now + max(0.0, ends_in_s[first]), ring)
