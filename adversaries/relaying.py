"""Attacks on relaying.

A Byzantine peer drops messages instead of relaying them. Gossip routes around it while honest paths exist.
Under ``network.routing: overlay`` it drops gradients too, which then take another way after a timeout.
"""

from typing import Any

from adversaries.checks import require
from simdfl.peers.behaviour import Byzantine


class SelectiveRelay(Byzantine):
    """Relay the coalition's messages only.

    Gossip routes around it as long as the honest peers are connected without the Byzantine ones. It adds latency
    where the detour is long, and is not attributable. Under ``network.routing: overlay`` it drops gradients too,
    also in ``all_reduce``.
    """

    def relays(self, step: int, origin: int, neighbour: int) -> bool:
        """Relay the messages of colluding peers."""
        return origin in self.coalition.members or not self.is_attacking(step)


class Eclipse(Byzantine):
    """Eclipse attack: relay nothing to or from one victim, except the coalition's messages.

    It isolates the victim if all of its neighbours collude. The chain still reaches it, and so do direct
    messages, except under ``network.routing: overlay``.

    Parameters
    ----------
    victim : int
        The peer to isolate.

    References
    ----------
    Heilman, Kendler, Zohar, Goldberg, "Eclipse attacks on Bitcoin's peer-to-peer network", USENIX Security 2015.
    """

    def __init__(self, *, victim: int = 0, **base: Any) -> None:
        super().__init__(**base)
        require(0 <= victim < self.coalition.n_peers, "eclipse.victim", victim, "the number of a peer")
        self.victim = victim

    def relays(self, step: int, origin: int, neighbour: int) -> bool:
        """Relay what does not concern the victim."""
        concerns = self.victim in (origin, neighbour) and origin not in self.coalition.members
        return not (concerns and self.is_attacking(step))


class SplitRelay(Byzantine):
    """Partition the overlay: relay nothing between the lower and the upper half of the peer indices.

    It splits gossip only if every path between the halves leads through a colluding peer. The chain is
    unaffected, and so are direct messages, except under ``network.routing: overlay``.
    """

    def relays(self, step: int, origin: int, neighbour: int) -> bool:
        """Relay what stays within one half."""
        middle = self.coalition.n_peers // 2
        crosses = (origin < middle) != (neighbour < middle)
        return not (crosses and self.is_attacking(step))
