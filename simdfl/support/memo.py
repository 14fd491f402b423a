"""Verify once, charge everyone: a bounded memory of pure results.

A public proof is checked for real once per distinct bytes and the verdict shared; each peer's simulated clock
pays for its own check. The key must therefore hold *everything* the result depends on.
"""

from collections import OrderedDict, deque
from collections.abc import Callable, Hashable
from typing import Any

_UNKNOWN = object()


class Memo:
    """Least-recently-used results of pure functions."""

    def __init__(self, capacity: int) -> None:
        self._capacity = capacity
        self._results: OrderedDict[Hashable, Any] = OrderedDict()
        self.computed = 0
        self.served = 0

    def get[T](self, key: Hashable, compute: Callable[[], T]) -> T:
        """Return the result stored under `key`, computing it at most once while it is remembered.

        >>> memo = Memo(2)
        >>> [memo.get("a", lambda: 1), memo.get("a", lambda: 2), memo.computed]
        [1, 1, 1]
        """
        result: T = self._results.get(key, _UNKNOWN)
        if result is not _UNKNOWN:
            self._results.move_to_end(key)
            self.served += 1
            return result
        result = compute()
        self.computed += 1
        self.put(key, result)
        return result

    def put(self, key: Hashable, result: object) -> None:
        """Remember a result that is known without computing it."""
        self._results[key] = result
        if len(self._results) > self._capacity:
            self._results.popitem(last=False)


class Shared:
    """Results of pure functions of what peers hold; those who hold the same share them.

    What they hold is compared, not hashed: two lists of the same thousand messages are equal within microseconds.

    Parameters
    ----------
    capacity : int
        How many results are kept, the latest ones.
    """

    def __init__(self, capacity: int) -> None:
        self._results: deque[tuple[Any, Any]] = deque(maxlen=capacity)

    def get[T](self, held: Any, compute: Callable[[], T]) -> T:
        """Return what was computed for an equal `held`, which nobody may change later, or compute it.

        >>> shared = Shared(1)
        >>> [shared.get([1, 2], lambda: "a"), shared.get([1, 2], lambda: "b"), shared.get([], lambda: "c")]
        ['a', 'a', 'c']
        """
        for known, result in self._results:
            if known == held:
                return result
        result = compute()
        self._results.appendleft((held, result))
        return result
