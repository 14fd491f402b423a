"""Token buckets, counted in seconds of a rate: the arithmetic that all rate limits share."""

from collections.abc import Hashable
from dataclasses import dataclass, field


@dataclass
class Buckets:
    """One bucket for each key. A cost is the time that something takes at the bucket's rate.

    >>> buckets = Buckets()
    >>> [buckets.take("a", now_s=10.0, cost_s=1.0, burst_s=2.0) for _ in range(3)]
    [True, True, False]
    """

    empty_at_s: float = 0.0
    """When an unused bucket held no tokens; minus infinity lets it begin full."""
    used_until_s: dict[Hashable, float] = field(default_factory=dict)
    """By key, until when the charges so far use up the rate."""

    def due_s(self, key: Hashable, now_s: float, cost_s: float = 0.0, burst_s: float = 0.0) -> float:
        """Return when the bucket has the tokens for a cost, if it saves up at most `burst_s`."""
        return max(now_s - burst_s, self.used_until_s.get(key, self.empty_at_s)) + cost_s

    def charge(self, key: Hashable, now_s: float, cost_s: float, burst_s: float = 0.0) -> float:
        """Charge a cost, even beyond the tokens that are there; return when it is paid off."""
        self.used_until_s[key] = due_s = self.due_s(key, now_s, cost_s, burst_s)
        return due_s

    def take(self, key: Hashable, now_s: float, cost_s: float, burst_s: float) -> bool:
        """Charge a cost if the bucket has the tokens now; return whether it had."""
        has_tokens = self.due_s(key, now_s, cost_s, burst_s) <= now_s
        if has_tokens:
            self.charge(key, now_s, cost_s, burst_s)
        return has_tokens
