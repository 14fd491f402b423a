"""All-reduce under ``network.routing: overlay``: relays add up the partitions that pass them.

The shortest paths to a partition's aggregator form a tree. Each peer waits for its children's sums, adds its own
partition, and sends one sum on. So it uploads each partition once, as in ring all-reduce, on any graph. A
ring is the special case of :mod:`~simdfl.protocols.ring`.

A message has the size of a sum, but holds its terms. The aggregate is therefore that of direct routing, bit for
bit, and a quantised sum is not rounded again at each hop.
"""

from collections import defaultdict
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from functools import partial

from simdfl.network import Message, Traffic
from simdfl.peers.behaviour import overrides
from simdfl.protocols.baseline import BaselinePeer
from simdfl.support.memo import Memo

TOPIC = "PARTIAL SUM"
PATIENCE = 0.75
"""The largest share of the deadline for which a relay waits."""
KEPT_STEPS = 4
"""A peer that lags by more steps than these finds its trees anew."""


class Trees:
    """For each aggregator, where each peer sends its sum; all peers use the paths that the first one finds."""

    def __init__(self, peers: Sequence[BaselinePeer]) -> None:
        self._peers = peers
        self._network = peers[0].network
        self._parents = Memo(KEPT_STEPS * len(peers))

    def parents(self, step: int, owner: int) -> list[int]:
        """Return each peer's next adder on the way to `owner`."""

        def next_adder(peer: int) -> int:
            return next((hop for hop in self.way(peer, owner) if self.relays(step, hop)), owner)

        return self._parents.get((step, owner), lambda: list(map(next_adder, range(len(self._peers)))))

    def way(self, peer: int, owner: int) -> list[int]:
        """Return the peers between these two."""
        return self._network.path(peer, owner)[1:-1]

    def relays(self, step: int, peer: int) -> bool:
        """Return whether a peer is there to add. One that attacks relaying is left to the network's routing."""
        behaviour = self._peers[peer].behaviour
        if peer in self._network.transport.may_refuse and getattr(behaviour, "is_attacking", lambda _: True)(
            step
        ):
            return False
        has_crashed = overrides(behaviour, "has_crashed") and self._peers[peer].has_crashed(step)
        return not (has_crashed or self._network.is_down(peer))

    def patience(self, step: int, owner: int, peer: int) -> float:
        """Return the share of the deadline for which a relay waits for missing terms; later ones travel alone.

        Those nearer to the aggregator wait longer, so that one timeout does not cause the next.
        """
        parents = self.parents(step, owner)
        hops = 0
        while peer != owner:
            peer = parents[peer]
            hops += 1
        return PATIENCE * (1 - hops / len(parents) / 2)


@dataclass
class _Sum:
    awaited: set[int]
    terms: list[Message] = field(default_factory=list)


class Adder:
    """One peer's work as a relay; it goes on while the peer computes."""

    def __init__(self, peer: BaselinePeer, trees: Trees) -> None:
        self._peer = peer
        self._trees = trees
        self._open: dict[tuple[int, int], _Sum] = {}
        """By step and aggregator."""
        self._last_opened: dict[int, int] = defaultdict(lambda: -1)
        peer.inbox.listen(TOPIC, lambda step, sender, message: self._add(step, sender, *message.content))

    def scatter(self, parts: Message, owners: Collection[int]) -> None:
        """Add the own partitions for these `owners` to what passes."""
        for owner in range(self._peer.job.n_peers):
            self._add(parts.step, parts.sender, owner, [parts] if owner in owners else [])

    def _add(self, step: int, sender: int, owner: int, terms: list[Message]) -> None:
        peer = self._peer
        if owner == peer.index:
            for term in terms:
                peer.inbox.deliver(term.topic, step, term.sender, term)
            return
        if step > self._last_opened[owner]:
            self._last_opened[owner] = step
            children = (child for child, to in enumerate(self._trees.parents(step, owner)) if to == peer.index)
            self._open[step, owner] = _Sum({peer.index, *children})
            patience_s = self._trees.patience(step, owner, peer.index) * peer.job.wait_s
            peer.env.at(peer.env.now + patience_s, partial(self._close, step, owner))
        if (total := self._open.get((step, owner))) is None:
            self._send(step, owner, terms)
            return
        total.terms += terms
        total.awaited.discard(sender)
        if not total.awaited:
            self._close(step, owner)

    def _close(self, step: int, owner: int) -> None:
        if (total := self._open.pop((step, owner), None)) is not None:
            self._send(step, owner, total.terms)

    def _send(self, step: int, owner: int, terms: list[Message]) -> None:
        peer = self._peer
        if terms:
            size_bytes = peer.job.training.sum_bytes(len(terms), parts=peer.job.n_peers)
            message = Message(TOPIC, step, peer.index, (owner, terms), size_bytes, Traffic.GRADIENT)
            peer.network.send(message, self._trees.parents(step, owner)[peer.index])
