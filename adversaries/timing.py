"""Attacks on time and bandwidth: deliberate delay, and flooding."""

from math import inf
from typing import Any, Literal

from adversaries.checks import require, require_count, require_positive
from simdfl.peers.behaviour import Byzantine, Turn


class Delayer(Byzantine):
    """Delay the own gradient on purpose.

    Peers wait until the deadline at most, so the attack costs time, not accuracy. It cannot be proven. The
    verified protocol suspends a peer that is much later than most, or misses a deadline.

    Parameters
    ----------
    delay_s : float or "max"
        Simulated seconds. ``max`` is the longest delay that the others are sure to wait out, and do not punish.
    """

    def __init__(self, *, delay_s: float | Literal["max"] = 5.0, **base: Any) -> None:
        super().__init__(**base)
        if isinstance(delay_s, str):
            require(delay_s == "max", "delayer.delay_s", delay_s, "a number of seconds, or max")
        else:
            require_positive("delayer.delay_s", delay_s)
        self._held_s = inf if isinstance(delay_s, str) else delay_s

    def delay_s(self, turn: Turn) -> float:
        """Return the delay while attacking."""
        return self._held_s if self.is_attacking(turn.step) else 0.0


class Flooding(Byzantine):
    """Bandwidth DoS: send every neighbour a junk message in each step, before the gradients.

    It saturates the neighbours' downlinks, so that honest messages queue behind it. Junk is unsigned, so it is
    neither relayed nor provable.

    Parameters
    ----------
    size_bytes : int
        Size of one message.
    """

    def __init__(self, *, size_bytes: int = 1_000_000, **base: Any) -> None:
        super().__init__(**base)
        require_count("flooding.size_bytes", size_bytes)
        self.size_bytes = size_bytes

    def junk_bytes(self, turn: Turn) -> int:
        """Return the size while attacking."""
        return self.size_bytes if self.is_attacking(turn.step) else 0
