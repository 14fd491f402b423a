"""The stopping condition that all servers share: a run ends when no honest client is left."""

from collections.abc import Callable, Iterable
from typing import Protocol


class Client(Protocol):
    """What the condition reads of a client."""

    index: int
    gone_s: float | None

    def has_crashed(self, step: int) -> bool:
        """Return whether the client falls silent before `step`."""


class HonestClients:
    """The clients that may still be honest and alive; none returns, so a query takes amortised constant time."""

    def __init__(self, clients: Iterable[Client], is_honest: Callable[[int], bool]) -> None:
        self._candidates, self._is_honest = list(clients), is_honest

    def any_left(self, step: int, now_s: float) -> bool:
        """Return whether some honest client has neither crashed before `step` nor left by `now_s`."""
        while self._candidates:
            client = self._candidates[-1]
            is_gone = client.gone_s is not None and client.gone_s <= now_s
            if self._is_honest(client.index) and not (is_gone or client.has_crashed(step)):
                return True
            self._candidates.pop()
        return False
