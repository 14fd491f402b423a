"""How long bulk messages take on a network's slowest path: an estimate for deadlines and retries."""

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass
from functools import partial
from itertools import combinations, permutations
from math import inf

import networkx as nx
import numpy as np

from simdfl.network.conditions import Conditions
from simdfl.network.hosts import IDEAL, HostProfile
from simdfl.network.paths import Paths


@dataclass(frozen=True)
class Pace:
    """The slowest parts of a network.

    Parameters
    ----------
    link_bps : float
        The goodput of its narrowest link.
    crowded_bps : float
        What is left for one peer's messages when all send, and their paths share links.
    connection_bps, round_trip_s : float
        TCP's goodput on the slowest connection, and the longest round trip.
    relayed : float
        The load of the busiest connection, in units of all that one peer sends; 0 without relays.
    hops : int
        The most connections that a message takes in a row.
    host : HostProfile
        Of the peers.
    slowest_ends : pair of int
        The hosts of the slowest connection.
    """

    link_bps: float
    crowded_bps: float = inf
    connection_bps: float = inf
    round_trip_s: float = 0.0
    relayed: float = 0.0
    hops: int = 1
    host: HostProfile = IDEAL
    slowest_ends: tuple[int, int] = (0, 0)

    def seconds(self, size_bytes: float, copies: int = 1) -> float:
        """Return how long it takes if every peer sends, or gets, `copies` messages on as many connections.

        >>> pace = Pace(link_bps=80.0, connection_bps=8.0)
        >>> pace.seconds(1), pace.seconds(1, copies=10), pace.seconds(1, copies=20)
        (1.0, 1.0, 2.0)
        """
        return self.hosts_s(size_bytes, copies) + self.links_s(size_bytes, copies)

    def hosts_s(self, size_bytes: float, copies: int = 1) -> float:
        """Return the hosts' part of that time; a relay that adds up what passes sends a message of its own."""
        if not copies:
            return 0.0
        return self.host.seconds(copies * size_bytes) + (self.hops - 1) * self.host.seconds(size_bytes)

    def links_s(self, size_bytes: float, copies: int = 1) -> float:
        """Return the links' part of that time."""
        bits = 8.0 * size_bytes if copies else 0.0
        links_s = copies * bits / min(self.link_bps, self.crowded_bps)
        connection_s = max(1.0, copies * self.relayed) * bits / self.connection_bps
        return max(links_s, connection_s) + (self.hops - 1) * bits / min(self.link_bps, self.connection_bps)


def find_pace(conditions: Conditions, overlay: nx.Graph, pattern: str, paths: Paths | None = None) -> Pace:
    """Return the pace of peers that send to ``all``, to their ``neighbours``, or to a ``server``, the last host.

    With `paths`, messages are relayed along these.
    """
    n, kept = len(overlay), 1.0 - conditions.loss
    connections, hops = Counter[tuple[int, int]](), 1
    if pattern == "all" and paths is not None:
        connections, hops = paths.loads()
    elif pattern == "all" and conditions.routes is not None:
        connections.update(permutations(range(n), 2))

    def pairs() -> Iterable[tuple[int, int]]:
        if pattern == "server":
            return ((peer, n) for peer in range(n))
        if connections or conditions.routes is not None:
            return connections or overlay.edges
        return combinations(_outermost(conditions, n), 2)

    farthest = max(pairs(), key=lambda ends: conditions.round_trip_s(*ends), default=(0, 0))
    slowest = farthest if conditions.region_stream_bps is None else _slowest(conditions, pairs())
    return Pace(
        kept * conditions.narrowest_bps(n),
        kept * (n - 1) * _least_share_bps(conditions, connections) if connections else inf,
        _connection_bps(conditions, slowest),
        conditions.round_trip_s(*farthest),
        max(connections.values()) / (n - 1) if hops > 1 else 0.0,
        hops,
        conditions.host_profile,
        slowest,
    )


def _connection_bps(conditions: Conditions, ends: tuple[int, int]) -> float:
    return 8.0 * conditions.goodput(*ends, conditions.round_trip_s(*ends), conditions.loss).bytes_per_s


def _slowest(conditions: Conditions, pairs: Iterable[tuple[int, int]]) -> tuple[int, int]:
    """Return the connection with the least goodput; a measured rate need not be the same in both directions."""
    both_ways = (ends for pair in pairs for ends in permutations(pair, 2))
    return min(both_ways, key=partial(_connection_bps, conditions), default=(0, 0))


def _outermost(conditions: Conditions, n: int) -> list[int]:
    """Return the two peers of each region with the longest access latency; the longest round trip is theirs."""
    order = np.argsort(conditions.access_latency_s[:n], kind="stable")
    regions = conditions.regions[order]
    return [peer for region in np.unique(regions) for peer in order[regions == region][-2:].tolist()]


def _least_share_bps(conditions: Conditions, messages: Counter[tuple[int, int]]) -> float:
    """Return the least bandwidth that any link has for each of its messages, given by connection."""
    sent, received, crossing = Counter[int](), Counter[int](), Counter[tuple[int, int]]()
    for (source, target), count in messages.items():
        sent[source] += count
        received[target] += count
        for hop in conditions.routes.hops(source, target) if conditions.routes else ():
            crossing[hop] += count
    return min(
        *(float(conditions.up_bps[peer]) / count for peer, count in sent.items()),
        *(float(conditions.down_bps[peer]) / count for peer, count in received.items()),
        *(conditions.link_bps(*hop) / count for hop, count in crossing.items()),
    )
