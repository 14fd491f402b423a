"""The one loop by which a peer gets data that it lacks: ask, wait, and ask again."""

from collections.abc import Callable, Iterator, Sequence
from math import inf
from typing import Any

from simdfl.kernel.actor import Life
from simdfl.peers.ports import Clock


def backoff(first_s: float, most_s: float = inf) -> Iterator[float]:
    """Yield pauses that double; from the second one on, none exceeds `most_s`.

    >>> pauses = backoff(1.0, most_s=5.0)
    >>> [next(pauses) for _ in range(5)]
    [1.0, 2.0, 4.0, 5.0, 5.0]
    """
    while True:
        yield first_s
        first_s = min(2.0 * first_s, most_s)


def fetch[T](
    clock: Clock,
    missing: Callable[[], Sequence[T]],
    ask: Callable[[Sequence[T]], float | None],
    arrival: Callable[[Sequence[T], float], Any],
    gives_up: Callable[[], bool] = lambda: False,
    until_s: float = inf,
) -> Life:
    """Request what is missing until it has arrived; return whether it has.

    Parameters
    ----------
    clock : Clock
        The peer's clock.
    missing : callable
        Returns the items that are still missing.
    ask : callable
        ``ask(items)`` sends the requests of one attempt, and so chooses sources, fan-out and back-off. It returns
        the time of the next attempt, or None if no source is left.
    arrival : callable
        ``arrival(items, time_s)`` returns an event that happens when the items are there, or at that time.
    gives_up : callable
        Tells whether they are no longer of use, or no longer to be had.
    until_s : float
        When to give up in any case.
    """
    while items := missing():
        if gives_up() or clock.now >= until_s or (again_s := ask(items)) is None:
            return False
        yield arrival(items, min(until_s, again_s))
    return True
