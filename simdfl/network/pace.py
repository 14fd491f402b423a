"""How long bulk messages take on a network's slowest path: an estimate for deadlines and retries."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass
from itertools import permutations
from math import inf

import networkx as nx
import numpy as np

from simdfl.network.conditions import Conditions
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
        TCP's goodput on the longest connection, and the round trip of that.
    relayed : float
        The load of the busiest connection, in units of all that one peer sends; 0 without relays.
    hops : int
        The most connections that a message takes in a row.
    """

    link_bps: float
    crowded_bps: float = inf
    connection_bps: float = inf
    round_trip_s: float = 0.0
    relayed: float = 0.0
    hops: int = 1

    def seconds(self, size_bytes: float, copies: int = 1) -> float:
        """Return how long it takes if every peer sends, or gets, `copies` messages on as many connections.

        >>> pace = Pace(link_bps=80.0, connection_bps=8.0)
        >>> pace.seconds(1), pace.seconds(1, copies=10), pace.seconds(1, copies=20)
        (1.0, 1.0, 2.0)
        """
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
    if pattern == "server":
        round_trip_s = _longest_round_trip_s(conditions, ((peer, n) for peer in range(n)))
    elif connections or conditions.routes is not None:
        round_trip_s = _longest_round_trip_s(conditions, connections or overlay.edges)
    else:
        round_trip_s = _longest_round_trip_s(conditions, permutations(_outermost(conditions, n), 2))
    return Pace(
        kept * conditions.narrowest_bps(n),
        kept * (n - 1) * _least_share_bps(conditions, connections) if connections else inf,
        8.0 * conditions.goodput(round_trip_s, conditions.loss).bytes_per_s,
        round_trip_s,
        max(connections.values()) / (n - 1) if hops > 1 else 0.0,
        hops,
    )


def _longest_round_trip_s(conditions: Conditions, pairs: Iterable[tuple[int, int]]) -> float:
    return max((conditions.one_way_s(a, b) + conditions.one_way_s(b, a) for a, b in pairs), default=0.0)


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
