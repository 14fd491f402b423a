"""Latencies and bandwidths that a user's graph gives its links, and what follows for peers without a link."""

from math import inf

import networkx as nx
import numpy as np

LATENCY, BANDWIDTH = "latency_s", "bandwidth_bps"
"""Attributes of an overlay's links, as :mod:`topologies.overlays` writes them."""


class Routes:
    """The values between any two peers of an overlay whose links have ``latency_s`` or ``bandwidth_bps``.

    Neighbours have those of their link. A message between other peers takes the route of least latency, or of
    fewest links if some link has no latency. It has the sum of the latencies, if all are known, and
    shares each link on the way with other messages.

    Parameters
    ----------
    overlay : nx.Graph
        Its attribute ``arcs``, a directed graph, may give each direction its own values.
    with_latency : bool
        False: only bandwidths count.
    """

    def __init__(self, overlay: nx.Graph, with_latency: bool = True) -> None:
        self._graph: nx.DiGraph = nx.DiGraph(overlay)
        for a, b, values in overlay.graph.get("arcs", nx.DiGraph()).edges(data=True):
            self._graph.edges[a, b].update(values)
        links = [values for _, _, values in self._graph.edges(data=True)]
        for values in () if with_latency else links:
            values.pop(LATENCY, None)
        self.narrowest_bps: float = min((values.get(BANDWIDTH, inf) for values in links), default=inf)
        self._weight = LATENCY if all(LATENCY in values for values in links) else "links"
        self._from: dict[int, np.ndarray] = {}
        self._previous: dict[int, np.ndarray] = {}
        self.bandwidths_bps: dict[tuple[int, int], float] = nx.get_edge_attributes(self._graph, BANDWIDTH)
        """By direction of each link that has one."""
        self.has_latencies = self._weight == LATENCY

    def between(self, source: int, target: int) -> tuple[float | None, float]:
        """Return the one-way latency in seconds, or None where the graph has none, and the bits per second.

        >>> line = nx.path_graph(3)
        >>> nx.set_edge_attributes(line, 0.25, LATENCY)
        >>> Routes(line).between(0, 2)
        (0.5, inf)
        """
        if source == target or source not in self._graph or target not in self._graph:
            return None, inf
        if self._graph.has_edge(source, target):
            values = self._graph.edges[source, target]
            return values.get(LATENCY), values.get(BANDWIDTH, inf)
        if source not in self._from:
            self._from[source] = self._routes_from(source)
        latency_s, bps = self._from[source][target].tolist()
        return None if latency_s == inf else latency_s, bps

    def hops(self, source: int, target: int) -> list[tuple[int, int]]:
        """Return the links from one peer to another, in order; none if either is outside the graph.

        >>> Routes(nx.path_graph(3)).hops(0, 2)
        [(0, 1), (1, 2)]
        """
        if source == target or source not in self._graph or target not in self._graph:
            return []
        if self._graph.has_edge(source, target):
            return [(source, target)]
        self.between(source, target)  # finds the routes from there
        hops = []
        while (previous := self._previous[source].item(target)) >= 0:
            hops.append((previous, target))
            target = previous
        return hops[::-1]

    def _routes_from(self, source: int) -> np.ndarray:
        """Return latency and bandwidth (n, 2) of the route to every peer; infinity stands for unknown."""
        before, reached = nx.dijkstra_predecessor_and_distance(self._graph, source, weight=self._weight)
        found = np.full((len(self._graph), 2), inf)
        found[source, 0] = 0.0
        self._previous[source] = np.full(len(self._graph), -1, np.int32)
        for peer in list(reached)[1:]:  # nearest first
            previous = self._previous[source][peer] = before[peer][0]
            link = self._graph.edges[previous, peer]
            found[peer] = (
                found[previous, 0] + link.get(LATENCY, inf),
                min(found[previous, 1], link.get(BANDWIDTH, inf)),
            )
        return found

    def access_bps(self) -> tuple[np.ndarray, np.ndarray]:
        """Return the sum of the bandwidths (n,) of each peer's links, outward and inward; NaN if one has none."""
        up_bps, down_bps = np.zeros(len(self._graph)), np.zeros(len(self._graph))
        for a, b, bps in self._graph.edges(data=BANDWIDTH, default=np.nan):
            up_bps[a] += bps
            down_bps[b] += bps
        return up_bps, down_bps
