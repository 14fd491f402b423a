"""Replay protection in bounded memory: a sliding window over a sender's sequence numbers, as in IPsec."""

from bisect import bisect_left

WINDOW = 1024
"""Messages of one sender that may overtake an earlier one before that is taken for a replay."""


class ReplayWindow:
    """The highest identifiers seen from one sender; they are byte strings that grow with each message.

    >>> window = ReplayWindow(2)
    >>> [window.is_new(name) for name in (b"2", b"1", b"2", b"4", b"1", b"3")]
    [True, True, False, True, False, True]
    """

    def __init__(self, size: int = WINDOW) -> None:
        self._size = size
        self._seen: list[bytes] = []

    def __len__(self) -> int:
        return len(self._seen)

    def is_new(self, name: bytes) -> bool:
        """Record an identifier; return False if it was seen, or is older than all in a full window."""
        seen, place = self._seen, bisect_left(self._seen, name)
        if seen[place : place + 1] == [name] or (place == 0 and len(seen) == self._size):
            return False
        seen.insert(place, name)
        del seen[: -self._size]
        return True
