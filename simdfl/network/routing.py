"""``network.routing: overlay``: peers connect only to their neighbours, which store and forward whole messages.

A message for one peer is pushed along the shortest path. A bulk message for several spreads by announce and
pull, so each peer downloads it once. When a link fails, the peers that hold the message find another way at once,
and a download goes on where it stopped. Without a way, the message waits.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable
from functools import partial
from math import inf

import networkx as nx

from simdfl.kernel import Environment
from simdfl.network.gossip import ID_BYTES
from simdfl.network.message import Message, Traffic
from simdfl.network.paths import Paths
from simdfl.network.tcp import SHORT_BYTES
from simdfl.network.transport import LASTS_S, Hop, Transport


class Router:
    """Carries direct messages over the links of an overlay."""

    def __init__(self, env: Environment, overlay: nx.Graph, transport: Transport) -> None:
        self.env, self.overlay, self.transport = env, overlay, transport
        self.paths = Paths(overlay, transport)
        self._open: dict[Delivery, None] = {}
        self._spreading: dict[Message, Spread] = {}
        self._swept_s = 0.0
        transport.on_change = self._reroute

    def share(self, message: Message, is_broadcast: bool = False) -> None:
        """Let a message spread if it is bulk: several peers are going to get the same content."""
        if message.size_bytes > SHORT_BYTES and message not in self._spreading:
            self._spreading[message] = Spread(self, message, is_broadcast)

    def send(self, message: Message, source: int, targets: Iterable[int]) -> None:
        """Bring a message to peers; each gets a copy of its own, unless it is shared."""
        spread = self._spreading.get(message)
        for some in ([target] for target in targets) if spread is None else [list(targets)]:
            delivery = spread or Parcel(self, message)
            self._open[delivery] = None
            delivery.add(source, some)
        if self.env.now > self._swept_s + LASTS_S:
            self._sweep()

    def retire(self, peer: int) -> None:
        """Let a peer relay no more."""
        self.paths.retired.add(peer)
        self._reroute()

    def close(self, delivery: Delivery) -> None:
        """Forget a message that nobody waits for."""
        self._open.pop(delivery, None)
        if self._spreading.get(delivery.message) is delivery:
            del self._spreading[delivery.message]

    def _reroute(self) -> None:
        self.paths.forget()
        for delivery in list(self._open):
            delivery.reroute()

    def _sweep(self) -> None:
        """Free the messages that only wait for peers that are long gone, or were shared and never sent."""
        self._swept_s = self.env.now
        for delivery in [*self._open, *self._spreading.values()]:
            if self.env.now > delivery.made_s + LASTS_S:
                delivery.expire()


class Delivery(ABC):
    """One message on its way from the peers that hold it to those that it is for."""

    def __init__(self, router: Router, message: Message) -> None:
        self.router, self.message, self.made_s = router, message, router.env.now
        self.holders: dict[int, bool] = {}
        """The peers that have all of it, and whether each is a sender rather than a relay."""
        self.wanted: dict[int, float | None] = {}
        """The targets that lack it, and when it is given up for one that is offline."""
        self.downloads: dict[int, tuple[int, Message]] = {}
        """By peer, from whom it is getting the message, and in which frame."""
        self._lacks_bytes: dict[int, int] = {}

    def add(self, source: int, targets: list[int]) -> None:
        """Take another sender and more targets; one that has relayed the message has it at once."""
        self.holders[source], env = True, self.router.env
        new = [target for target in targets if target not in self.wanted]
        for target in new:
            if target in self.holders:
                env.at(env.now, partial(self.router.transport.deliver, target, self.message))
            else:
                self.wanted[target] = None
        self.expire()
        self.seek([target for target in new if target in self.wanted])

    @abstractmethod
    def seek(self, targets: list[int]) -> None:
        """Start whatever brings the message nearer to these targets."""

    @abstractmethod
    def pass_on(self, peer: int) -> None:
        """Go on from a peer that has just got the message."""

    def serves(self, peer: int) -> bool:
        """Return whether a holder gives the message to others."""
        return self.holders[peer] or peer not in self.router.paths.retired

    def path_to(self, target: int) -> list[int]:
        """Return the shortest path from any holder."""
        return self.router.paths.shortest([peer for peer in self.holders if self.serves(peer)], target)

    def reserve(self, holder: int, peer: int) -> Message:
        """Note that a peer gets what it lacks from this holder; return the frame that carries it."""
        size_bytes = self._lacks_bytes.get(peer, self.message.payload_bytes + len(self.message.signature))
        frame = self.frame(partial(self._arrive, peer), size_bytes, self.message.traffic)
        self.downloads[peer] = holder, frame
        return frame

    def frame(self, arrive: Callable[[], object], payload_bytes: int, traffic: Traffic) -> Message:
        """Return a frame about this message, which calls `arrive` at the end of its link."""
        message = self.message
        return Message(message.topic, message.step, message.sender, Hop(arrive), payload_bytes, traffic)

    def _arrive(self, peer: int) -> None:
        self.downloads.pop(peer, None)
        self.holders.setdefault(peer, False)
        if peer in self.wanted:
            del self.wanted[peer]
            self.router.transport.deliver(peer, self.message)
        if self.wanted:
            self.pass_on(peer)
        else:
            self.router.close(self)

    def reroute(self) -> None:
        """Give up the downloads whose links have failed, and look for other ways."""
        for peer, (holder, frame) in list(self.downloads.items()):
            if not (self.router.paths.is_up(holder, peer) and self.serves(holder)):
                del self.downloads[peer]
                if lacks_bytes := self.router.transport.cancel(frame, holder, peer):
                    self._lacks_bytes[peer] = lacks_bytes
        self.expire()
        self.seek(list(self.wanted))

    def expire(self) -> None:
        """Give up the targets that have been offline for longer than a direct connection would wait."""
        transport, now_s = self.router.transport, self.router.env.now
        for target, until_s in list(self.wanted.items()):
            if until_s is not None and until_s < now_s:
                del self.wanted[target]
            elif target not in transport.down:
                self.wanted[target] = None
            elif until_s is None:
                ways = (transport.links.alone_bytes_per_s(peer, target) for peer in self.router.overlay[target])
                self.wanted[target] = now_s + self.message.size_bytes / min(ways, default=inf) + transport.lasts_s
        if not self.wanted:
            self.router.close(self)


class Parcel(Delivery):
    """A message for one peer: one hop at a time, from the holder nearest to it."""

    def seek(self, targets: list[int]) -> None:
        """Push the message one hop further, unless it is on its way."""
        if targets and not self.downloads and (path := self.path_to(targets[0])):
            self.router.transport.frame(self.reserve(path[0], path[1]), path[0], path[1])

    def pass_on(self, peer: int) -> None:
        """Make the next hop."""
        self.seek(list(self.wanted))


class Spread(Delivery):
    """A message for several peers: holders announce it, and a neighbour pulls it from the first that does.

    Only the targets take part, and the peers on the shortest paths to them. Relays may refuse a broadcast.
    """

    def __init__(self, router: Router, message: Message, is_broadcast: bool) -> None:
        super().__init__(router, message)
        self._may_refuse = router.transport.may_refuse if is_broadcast else frozenset()
        self._members: set[int] = set()

    def seek(self, targets: list[int]) -> None:
        """Let the peers on the way to these targets take part, and announce the message to those that wait."""
        needed = {peer for target in targets for peer in self.path_to(target)}
        self._members |= needed
        for holder in self.holders if needed else ():
            self._announce(holder, needed - self.downloads.keys())

    def pass_on(self, peer: int) -> None:
        """Announce the message to the neighbours that lack it."""
        self._announce(peer, self._members)

    def _announce(self, holder: int, among: set[int]) -> None:
        relays = self.router.transport.relays if holder in self._may_refuse and not self.holders[holder] else None
        for peer in sorted(among.intersection(self.router.overlay[holder])):
            if self._can_give(holder, peer) and (relays is None or relays(holder, peer, self.message)):
                self._tell(holder, peer, partial(self._pull, holder, peer))

    def _can_give(self, holder: int, peer: int) -> bool:
        return peer not in self.holders and self.serves(holder) and self.router.paths.is_up(holder, peer)

    def _pull(self, holder: int, peer: int) -> None:
        if self.wanted and peer not in self.downloads and self._can_give(holder, peer):
            self._tell(peer, holder, partial(self._give, holder, peer, self.reserve(holder, peer)))

    def _give(self, holder: int, peer: int, frame: Message) -> None:
        if self.downloads.get(peer) == (holder, frame):
            self.router.transport.frame(frame, holder, peer)

    def _tell(self, peer: int, neighbour: int, arrive: Callable[[], object]) -> None:
        self.router.transport.frame(self.frame(arrive, ID_BYTES, Traffic.CONTROL), peer, neighbour)
