"""A peer's estimate of when the downloads that it has admitted are through."""


class Backlog:
    """Downloads add up on the downlink, but their connections run side by side.

    Each counts at the rates of the moment at which it was admitted. A sender that stalls cannot prolong the
    estimate, and so cannot keep the peer from asking others.

    >>> backlog = Backlog()
    >>> for _ in range(3):
    ...     backlog.add(0.0, link_s=1.0, connection_s=5.0)
    >>> backlog.through_at_s(0.0)
    5.0
    """

    def __init__(self) -> None:
        self._link_s = self._connections_s = 0.0

    def add(self, now_s: float, link_s: float, connection_s: float) -> None:
        """Count a download that needs these times on the downlink and on its connection."""
        self._link_s = max(now_s, self._link_s) + link_s
        self._connections_s = max(self._connections_s, now_s + connection_s)

    def through_at_s(self, now_s: float) -> float:
        """Return when all downloads should have ended."""
        return max(now_s, self._link_s, self._connections_s)
