"""How a peer reads long messages that many others offer it at once: one after the other.

A peer that does not know who has something asks all, and a judge can have many suspects. If it read all their
answers together, they would fill its line. So it lets them wait, as a receiver can with TCP, and hangs up on
those that it needs no more at their turn. Their senders can hang up, too, or ask for another turn.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable

from simdfl.kernel import Environment
from simdfl.network.message import Message

Waits = Callable[[Message, int], bool]


class Offers:
    """The long messages that wait to be read by one peer.

    Their sources take turns, so a liar gains nothing by offering many.

    Parameters
    ----------
    env : Environment
        The clock.
    waits : callable
        ``waits(message, source)`` tells whether a message has to wait for its turn at all.
    read : callable
        ``read(message, source, has_waited)`` begins to read one, and returns the seconds until the next one may
        begin. If the message is not read, that is 0.
    """

    def __init__(self, env: Environment, waits: Waits, read: Callable[[Message, int, bool], float]) -> None:
        self._env, self.waits, self._read = env, waits, read
        self._waiting: dict[int, deque[Message]] = {}
        """By source, in the order of their turns."""
        self._is_reading = False

    def add(self, message: Message, source: int, has_waited: bool = False) -> None:
        """Let a message wait for its turn, or for another one."""
        self._waiting.setdefault(source, deque()).append(message)
        if not self._is_reading:
            self._read_next(has_waited)

    def _read_next(self, has_waited: bool = True) -> None:
        pause_s = 0.0
        while self._waiting and not pause_s:
            source = next(iter(self._waiting))
            messages = self._waiting.pop(source)
            pause_s = self._read(messages.popleft(), source, has_waited)
            if messages:
                self._waiting[source] = messages
        self._is_reading = pause_s > 0.0
        if self._is_reading:
            self._env.at(self._env.now + pause_s, self._read_next)
