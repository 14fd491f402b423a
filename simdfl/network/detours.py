"""Detours of bulk messages around thin links and slow relays, which a shortest path does not avoid."""

from collections import defaultdict
from itertools import pairwise
from math import fsum

from simdfl.network.clock import NS
from simdfl.network.links import Links
from simdfl.network.paths import Paths

GAIN = 2.0
"""A peer changes its path or its source only if the other is this many times as fast."""


class Detours:
    """Chooses detours, and books them on their links, so that they do not all crowd onto one fast link."""

    def __init__(self, paths: Paths, links: Links) -> None:
        self._paths = paths
        self._links = links
        self._booked_s: dict[int, float] = defaultdict(float)
        """By link, when the detours so far will have passed it."""

    def choose(self, path: list[int], size_bytes: int, shunned: frozenset[int], now_s: float) -> list[int]:
        """Return a much faster way between the ends of a path, or none."""
        links = self._links
        unavoidable_ps = max(links.up_ps[path[0]], links.down_ps[path[-1]])
        if max(links.slowest_ps(*hop) for hop in pairwise(path)) <= GAIN * unavoidable_ps:
            return []
        detour = self._paths.quickest(path[0], path[-1], shunned)
        added = self._links_of(detour) - self._links_of(path)
        waits_s = max([now_s, *(self._booked_s[link] for link in added)]) - now_s
        if GAIN * (waits_s + self._alone_s(detour, size_bytes)) >= self._alone_s(path, size_bytes):
            return []
        for link in added:
            self._booked_s[link] = max(now_s, self._booked_s[link]) + 1e-12 * size_bytes * links.byte_ps[link]
        return detour

    def _links_of(self, path: list[int]) -> set[int]:
        return {link for hop in pairwise(path) for link in self._links.path(*hop)}

    def _alone_s(self, path: list[int], size_bytes: int) -> float:
        """Return how long storing and forwarding takes on an idle network."""
        links = self._links
        return fsum(
            links.between(*hop)[0] / NS + size_bytes / links.alone_bytes_per_s(*hop) for hop in pairwise(path)
        )
