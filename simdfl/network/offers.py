"""How a peer reads long messages that others offer it at once: one after the other.

A peer that does not know who has something asks all, and a liar can have many things to show its judges. If the
peer read all of these together, they would fill its line. So it lets them wait, as a receiver can with TCP, and
hangs up on those that it needs no more at their turn.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Hashable

from simdfl.kernel import Environment
from simdfl.network.message import Message

QueueOf = Callable[[Message, int], Hashable | None]


class Offers:
    """The long messages of one topic that wait to be read by one peer.

    In each queue their sources take turns, so a liar gains nothing by offering many.

    Parameters
    ----------
    env : Environment
        The clock.
    queue_of : callable
        ``queue_of(message, source)`` names the queue in which one waits, or is None if it need not wait.
    read : callable
        ``read(message, source)`` begins to read one, and returns the seconds until the next one of its queue may
        begin. If the message is not read, that is 0.
    """

    def __init__(self, env: Environment, queue_of: QueueOf, read: Callable[[Message, int], float]) -> None:
        self._env, self._queue_of, self._read = env, queue_of, read
        self._waiting: dict[Hashable, dict[int, deque[Message]]] = {}
        """By queue and source, in the order of their turns. A queue is kept until its last pause is over."""

    def add(self, message: Message, source: int) -> bool:
        """Let a message wait for its turn; return False if it belongs in no queue."""
        queue = self._queue_of(message, source)
        if queue is not None:
            is_free = queue not in self._waiting
            self._waiting.setdefault(queue, {}).setdefault(source, deque()).append(message)
            if is_free:
                self._read_next(queue)
        return queue is not None

    def _read_next(self, queue: Hashable) -> None:
        waiting, pause_s = self._waiting[queue], 0.0
        while waiting and not pause_s:
            source = next(iter(waiting))
            messages = waiting.pop(source)
            pause_s = self._read(messages.popleft(), source)
            if messages:
                waiting[source] = messages
        if pause_s:
            self._env.at(self._env.now + pause_s, lambda: self._read_next(queue))
        else:
            del self._waiting[queue]
