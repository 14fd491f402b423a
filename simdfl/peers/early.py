"""A buffer for messages that arrive before the block that they refer to.

A peer checks messages against its own view of the chain, and a sender may be a block ahead of it. So every frame
names its sender's newest block, and the receiver holds it until it has that block too. This needs no knowledge of
topics, and a message is examined only once.

Each source has its own quota. A Byzantine peer that names a far future block fills only that.
"""

from collections import Counter
from collections.abc import Callable
from typing import NamedTuple

MOST_MESSAGES = 1024
"""Default number of messages that are held for one source."""
MOST_BYTES = 1 << 26
"""Default size of them. One message is held whatever its size: the transport bounds that."""


class _Held(NamedTuple):
    source: int
    block: int
    size_bytes: int
    take: Callable[[], object]


class EarlyMessages:
    """One peer's messages that wait for a block.

    Parameters
    ----------
    most_messages, most_bytes : int
        The quota of each source. A message beyond it is dropped, and counted in ``dropped``.

    Examples
    --------
    >>> early = EarlyMessages()
    >>> early.offer(source=3, block=1, size_bytes=100, take=lambda: print("taken"))
    >>> early.advance(1)
    taken
    """

    def __init__(self, most_messages: int = MOST_MESSAGES, most_bytes: int = MOST_BYTES) -> None:
        self._most_messages, self._most_bytes = most_messages, most_bytes
        self.head = 0
        """The newest block that the peer has."""
        self.delayed = self.dropped = 0
        self._held: list[_Held] = []
        self._messages: Counter[int] = Counter()
        self._bytes: Counter[int] = Counter()

    def __len__(self) -> int:
        return len(self._held)

    def offer(self, source: int, block: int, size_bytes: int, take: Callable[[], object]) -> None:
        """Call ``take()`` for a message from `source` as soon as the peer has `block`: at once, if it has."""
        count = self._messages[source]
        if block <= self.head:
            take()
        elif count >= self._most_messages or (count and self._bytes[source] + size_bytes > self._most_bytes):
            self.dropped += 1
        else:
            self._held.append(_Held(source, block, size_bytes, take))
            self._messages[source] += 1
            self._bytes[source] += size_bytes
            self.delayed += 1

    def advance(self, head: int) -> None:
        """Take the messages that waited for blocks up to `head`, in the order of their arrival."""
        self.head = max(self.head, head)
        due = [held for held in self._held if held.block <= self.head]
        self._held = [held for held in self._held if held.block > self.head]
        for held in due:
            self._messages[held.source] -= 1
            self._bytes[held.source] -= held.size_bytes
            held.take()
