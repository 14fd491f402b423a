"""Serialised downloads: a peer reads competing bulk messages one at a time.

A peer that does not know who holds some data requests it from all, and a voter can await evidence in many
disputes. Downloading all responses at once would saturate its downlink. So it holds them back, as TCP's receive
window allows, and rejects those that it no longer needs when their slot comes. A sender can also drop its
message, or ask for a later slot.
"""

from collections import deque
from collections.abc import Callable
from functools import partial
from math import inf
from typing import Protocol

from simdfl.kernel import Environment
from simdfl.network.message import Message
from simdfl.network.transport import NOTICED_S

Waits = Callable[[Message, int], bool]


class _Network(Protocol):
    """What offers need of the network."""

    resumes_at_s: dict[int, Callable[[Message, int], float]]
    on_rejected: Callable[[Message, int, int], None]

    def expects(self, message: Message, target: int) -> bool: ...
    def begin_to_read(self, message: Message, source: int, target: int) -> None: ...
    def is_down(self, peer: int) -> bool: ...
    def when_back(self, peer: int, action: Callable[[], object]) -> None: ...


class Offers:
    """The bulk messages that are queued for download by one peer.

    Sources are served round-robin, so an attacker gains nothing by offering many. A source that is offline when
    its slot (*turn*) begins can still start in the slot's first half, or before its outage would be detected.
    This grace period keeps short, well-timed link cuts from starving it.

    Parameters
    ----------
    reader : int
        Who reads them.
    waits : callable
        ``waits(message, source)`` tells whether a message has to wait for its turn at all.
    turn_s : callable
        ``turn_s(message)`` tells how long the turn of a message lasts: at least twice as long as it needs.
    """

    def __init__(
        self, env: Environment, network: _Network, reader: int, waits: Waits, turn_s: Callable[[Message], float]
    ) -> None:
        self._env, self._network, self._reader = env, network, reader
        self.waits, self._turn_s = waits, turn_s
        self._waiting: dict[int, deque[Message]] = {}
        """By source, in the order of their turns."""
        self._is_reading = False

    def add(self, message: Message, source: int, has_waited: bool = False) -> None:
        """Let a message wait for its turn, or for another one."""
        self._waiting.setdefault(source, deque()).append(message)
        if not self._is_reading:
            self._read_next(has_waited)

    def _read_next(self, has_waited: bool = True) -> None:
        turn_s = 0.0
        while self._waiting and not turn_s:
            source = next(iter(self._waiting))
            messages = self._waiting.pop(source)
            turn_s = self._give_turn(messages.popleft(), source, has_waited)
            if messages:
                self._waiting[source] = messages
        self._is_reading = turn_s > 0.0
        if self._is_reading:
            self._env.at(self._env.now + turn_s, self._read_next)

    def _give_turn(self, message: Message, source: int, has_waited: bool) -> float:
        """Give a message its turn; return how long that lasts, or 0 if it is not needed or does not come."""
        if not self._network.expects(message, self._reader):
            self._network.on_rejected(message, source, self._reader)
            return 0.0
        turn_s = self._turn_s(message)
        if self._network.is_down(source):
            until_s = self._env.now + max(turn_s / 2, NOTICED_S)
            self._network.when_back(source, partial(self._go_on, message, source, until_s))
            return turn_s
        return turn_s if self._begin(message, source, has_waited) else 0.0

    def _go_on(self, message: Message, source: int, until_s: float) -> None:
        """Read a message whose source is back, or give it another turn if that is too late."""
        if self._env.now > until_s:
            self.add(message, source, has_waited=True)
        elif self._network.expects(message, self._reader):
            self._begin(message, source, has_waited=True)

    def _begin(self, message: Message, source: int, has_waited: bool) -> bool:
        """Begin to read a message if its source sends it now; return whether it does."""
        now_s, resumes_at_s = self._env.now, self._network.resumes_at_s.get(source)
        at_s = resumes_at_s(message, self._reader) if has_waited and resumes_at_s else now_s
        if at_s == now_s:
            self._network.begin_to_read(message, source, self._reader)
        elif at_s < inf:
            self._env.at(at_s, partial(self.add, message, source, has_waited=True))
        return at_s == now_s
