"""Ring all-reduce on an overlay: finding a ring through all peers, and passing aggregates round it.

A ring loads all access links evenly, which trees of shortest paths do not. But it has more hops, and only one
connection for each peer. So it is used where links limit the exchange, and not latency or TCP.
"""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace
from itertools import pairwise, permutations

import networkx as nx

from simdfl.network import Message, Network
from simdfl.protocols.baseline import BaselinePeer
from simdfl.protocols.partial_sums import Trees

TOPIC = "ROUND THE RING"
TRIES_PER_PEER = 200
"""The search for a ring gives up after this many extensions of its path, for each peer."""
SPEEDUPS = (16, 8, 4, 3, 2, 1.5, 1)
"""A ring is as slow as its slowest link, so it is first sought among the links that promise most."""


def find_ring(graph: nx.Graph) -> list[int]:
    """Return a cycle through all nodes, by backtracking with Warnsdorff's rule; none if that finds none soon.

    >>> len(find_ring(nx.wheel_graph(8))), find_ring(nx.star_graph(4))
    (8, [])
    """
    path: dict[int, None] = {}
    choices = [iter([0])]
    for _ in range(TRIES_PER_PEER * len(graph)):
        if (node := next(choices[-1], None)) is None:
            choices.pop()
            if not choices:
                break
            path.popitem()
            continue
        path[node] = None
        if len(path) == len(graph) and graph.has_edge(node, 0):
            return list(path)
        exits = {one: sum(other not in path for other in graph[one]) for one in graph[node] if one not in path}
        choices.append(iter(sorted(exits, key=lambda one: (exits[one], one))))
    return []


def faster_ring(network: Network, part_bytes: int) -> list[int]:
    """Return a ring that is estimated to beat the shortest paths, for partitions of this size; else none."""
    conditions, n = network.conditions, network.n_peers

    def sending_s(source: int, target: int) -> float:
        return part_bytes / network.transport.links.alone_bytes_per_s(source, target)

    def hop_s(source: int, target: int, sharing: int = 1) -> float:
        """Return the time of one hop; in trees, a relay sends in at least two directions at once."""
        uplink_s = sharing * 8 * part_bytes / float(conditions.up_bps[source])
        host_s = conditions.host_profile.seconds(sharing * part_bytes)
        return host_s + max(uplink_s, sending_s(source, target)) + conditions.one_way_s(source, target)

    busy_s: dict[object, float] = defaultdict(float)
    for peer, owner in permutations(range(n), 2):
        hops = list(pairwise(network.path(peer, owner)))
        for source, target in hops[:1]:
            slower_bps = min(conditions.down_bps[target], conditions.up_bps[target])  # the sum returns this way
            busy_s[target] += 8 * part_bytes / slower_bps
            busy_s[source, target] += sending_s(source, target)
        busy_s["longest path"] = max(busy_s["longest path"], sum(hop_s(*hop, sharing=2) for hop in hops))
    trees_s = max(busy_s.values(), default=0.0)
    rounds_s = {(a, b): (n - 1) * max(hop_s(a, b), hop_s(b, a)) for a, b in network.overlay.edges}
    usable = nx.empty_graph(n)
    for speedup in SPEEDUPS:
        usable.add_edges_from(link for link, round_s in rounds_s.items() if speedup * round_s <= trees_s)
        if nx.is_biconnected(usable) and (ring := find_ring(usable)):
            return ring
    return []


class RingTrees(Trees):
    """Each sum travels round a `ring`, from its aggregator's successor on."""

    def __init__(self, peers: Sequence[BaselinePeer], ring: Sequence[int]) -> None:
        super().__init__(peers)
        self._ring = list(ring)

    def after(self, peer: int) -> list[int]:
        """Return all other peers in the order of the ring."""
        place = self._ring.index(peer)
        return self._ring[place + 1 :] + self._ring[:place]

    def way(self, peer: int, owner: int) -> list[int]:
        """Return the peers between these two on the ring."""
        others = self.after(peer)
        return [] if peer == owner else others[: others.index(owner)]


class RingGather:
    """One peer's part in passing aggregates round the ring."""

    def __init__(self, peer: BaselinePeer, trees: RingTrees) -> None:
        self._peer = peer
        self._trees = trees
        peer.inbox.listen(TOPIC, lambda step, sender, message: self._take(*message.content))

    def send_each(self, message: Message, receivers: Sequence[int]) -> None:
        """Send the own aggregate round. Whoever lacks it after half of the deadline gets it by any way."""
        peer = self._peer
        wanted = set(receivers)
        lacking = [
            one
            for one in self._trees.after(peer.index)
            if one in wanted and self._trees.relays(message.step, one)
        ]
        peer.network.send_each(message, sorted(wanted.difference(lacking)))
        self._pass_on(message, lacking)
        peer.env.at(peer.env.now + peer.job.wait_s / 2, lambda: self._bypass(message, lacking))

    def _take(self, message: Message, lacking: list[int]) -> None:
        self._peer.inbox.deliver(message.topic, message.step, message.sender, message)
        del lacking[:1]  # the aggregator shares this list, as if acknowledgements were free
        self._pass_on(message, lacking)

    def _pass_on(self, message: Message, lacking: list[int]) -> None:
        if lacking:
            hop = replace(message, topic=TOPIC, sender=self._peer.index, content=(message, lacking))
            self._peer.network.send(hop, lacking[0])

    def _bypass(self, message: Message, lacking: list[int]) -> None:
        self._peer.network.send_each(message, list(lacking))
        lacking.clear()
