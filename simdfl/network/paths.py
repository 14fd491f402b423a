"""Shortest paths on the overlay, through the peers that can relay now."""

from collections import Counter
from collections.abc import Collection
from typing import Any

import networkx as nx

from simdfl.network.transport import Transport

Tree = tuple[dict[int, list[int]], dict[int, float]]
"""For each peer that reaches a target: its next hops on shortest paths, and its distance."""
NOBODY: frozenset[int] = frozenset()
TREES_PER_PEER = 8
"""Bounds the cache of trees, as the sets of shunned relays are many."""


class Paths:
    """Paths of the fewest hops or, where the graph gives every link a latency, of the least latency."""

    def __init__(self, overlay: nx.Graph, transport: Transport) -> None:
        self._overlay, self._transport = overlay, transport
        routes = transport.links.conditions.routes
        self._by_latency = routes is not None and routes.has_latencies
        self.retired: set[int] = set()
        """Peers that relay nothing, although their links are up."""
        self._trees: dict[tuple[int, frozenset[int], bool], Tree] = {}

    def forget(self) -> None:
        """Compute paths anew: a peer or a link has changed."""
        self._trees.clear()

    def is_up(self, peer: int, neighbour: int) -> bool:
        """Return whether the link between two neighbours carries messages now."""
        down = self._transport.down
        return not (peer in down or neighbour in down or self._transport.links.is_cut(peer, neighbour))

    def shortest(self, sources: Collection[int], target: int, shunned: frozenset[int] = NOBODY) -> list[int]:
        """Return the peers from the nearest of `sources` to `target`, both included; none if there is no way.

        It passes no `shunned` relay.
        """
        for source in sources:
            if self._overlay.has_edge(source, target) and self.is_up(source, target):
                return [source, target]
        distance = self._tree(target, shunned)[1]
        reaching = [source for source in sources if source in distance]
        path = [min(reaching, key=distance.__getitem__)] if reaching else []
        while path and path[-1] != target:
            path.append(self._next_hop(path[-1], target, shunned))
        return path

    def quickest(self, source: int, target: int, shunned: frozenset[int]) -> list[int]:
        """Return the path on which storing and forwarding a byte takes the least time; none without a way."""
        onward = self._tree(target, shunned, by_bandwidth=True)[0]
        path = [source] if source in onward else []
        while path and path[-1] != target:
            path.append(onward[path[-1]][0])
        return path

    def loads(self) -> tuple[Counter[tuple[int, int]], int]:
        """Return how many of the paths between all peers take each link, and the hops of the longest."""
        loads, most_hops = Counter[tuple[int, int]](), 1
        for target in self._overlay:
            distance, behind, hops = self._tree(target)[1], Counter[int](), Counter[int]()
            for peer in sorted(distance.keys() - {target}, key=distance.__getitem__, reverse=True):
                onward = self._next_hop(peer, target)
                loads[peer, onward] += 1 + behind[peer]
                behind[onward] += 1 + behind[peer]
                hops[onward] = max(hops[onward], 1 + hops[peer])
            most_hops = max(most_hops, hops[target])
        return loads, most_hops

    def _next_hop(self, peer: int, target: int, shunned: frozenset[int] = NOBODY) -> int:
        if self._overlay.has_edge(peer, target) and self.is_up(peer, target):
            return target
        choices = self._tree(target, shunned)[0][peer]
        return choices[(peer + target) % len(choices)]  # equally short paths share the load

    def _tree(self, target: int, shunned: frozenset[int] = NOBODY, by_bandwidth: bool = False) -> Tree:
        def length(nearer: int, further: int, _: Any) -> int | None:
            if not self.is_up(further, nearer) or (
                nearer != target and (nearer in self.retired or nearer in shunned)
            ):
                return None
            if by_bandwidth:
                return 1 + self._transport.links.slowest_ps(further, nearer)
            return 1 + self._transport.links.between(further, nearer)[0] if self._by_latency else 1

        key = (target, shunned, by_bandwidth)
        if key not in self._trees:
            if len(self._trees) > TREES_PER_PEER * len(self._overlay):
                self.forget()
            self._trees[key] = nx.dijkstra_predecessor_and_distance(self._overlay, target, weight=length)
        return self._trees[key]
