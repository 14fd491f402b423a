"""How long a peer pauses between its answers, so that they take only a part of its line.

Answers wait in queues. When one has left, its queue pauses for as long as that answer takes on the queue's part
of the line. This part changes whenever another queue begins or ends a pause.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from simdfl.kernel import Environment

ANSWERING_SLOWDOWN = 3
"""Gradients, weights and dealings that others lack leave so many times more slowly than the line allows."""
SHOWING_SLOWDOWN = 2
"""What a peer shows for the first time is faster, as nobody else has that."""
SLOWDOWN_WHILE_SHOWING = 10
"""All other answers are slower then."""
AGAIN_WEIGHT = 0.25
"""All answers that are sent again get this part of the time that each other queue gets."""


class Queue(NamedTuple):
    """Where answers on one topic wait."""

    topic: str
    step: int | None = None
    """About which they show something."""
    is_again: bool = False
    """Whether their askers have been sent them before, or ask often: they may have been offline for long."""


class Pauses:
    """The pauses of one peer's queues.

    Parameters
    ----------
    env : Environment
        The clock.
    go_on : callable
        ``go_on(queue)`` is called when the pause of a queue is over.
    """

    def __init__(self, env: Environment, go_on: Callable[[Queue], None]) -> None:
        self._env, self._go_on = env, go_on
        self._left_s: dict[Queue, float] = {}
        """How long each queue would still have to pause if it had the whole line."""
        self._counted_s = 0.0
        self._alarms = 0

    def begin(self, queue: Queue, sending_s: float) -> None:
        """Let a queue pause after an answer that takes so long on the whole line."""
        self._count_down()
        self._left_s[queue] = sending_s
        self._set_alarm()

    def _speed(self, queue: Queue) -> float:
        """Return the part of the line that a queue has now."""
        shown = [other.step for other in self._left_s if other.step is not None]
        if queue.step is not None:
            return 1.0 / SHOWING_SLOWDOWN / shown.count(queue.step) if queue.step == min(shown) else 0.0
        again = sum(other.is_again for other in self._left_s)
        weight = AGAIN_WEIGHT / again if queue.is_again else 1.0
        weights = len(self._left_s) - len(shown) - again + AGAIN_WEIGHT * bool(again)
        return weight / weights / (SLOWDOWN_WHILE_SHOWING if shown else ANSWERING_SLOWDOWN)

    def _count_down(self) -> None:
        """Share the time that has passed among the queues that pause: a short answer soon takes none of it."""
        for queue in self._left_s:
            self._left_s[queue] -= (self._env.now - self._counted_s) * self._speed(queue)
        self._counted_s = self._env.now

    def _set_alarm(self) -> None:
        """Go on with the queue whose pause ends first, unless another pause begins before that."""
        speeds = {queue: self._speed(queue) for queue in self._left_s}
        ends_in_s = {queue: self._left_s[queue] / speed for queue, speed in speeds.items() if speed}
        alarm = self._alarms = self._alarms + 1

        def ring() -> None:
            if alarm == self._alarms:
                self._count_down()
                del self._left_s[first]
                self._go_on(first)
                if alarm == self._alarms:  # it had nothing more to send
                    self._set_alarm()

        if ends_in_s:
            first = min(ends_in_s, key=ends_in_s.__getitem__)
            self._env.at(self._env.now + max(0.0, ends_in_s[first]), ring)
