"""``network.routing: overlay``: peers connect only to their neighbours, which store and forward whole messages.

A message for one peer is pushed along the shortest path. A bulk message for several spreads by announce and
pull, so each peer downloads it once. When a link fails, the peers that hold the message find another way at once,
and a download goes on where it stopped. Without a way, the message waits.

A Byzantine relay accepts and announces a message like any other, and then stays silent. Peers learn that only by
a timeout, and for this message alone. They also leave a source or a path for one that is much faster.
"""

from abc import ABC, abstractmethod
from collections import defaultdict
from collections.abc import Callable, Iterable
from functools import partial
from itertools import pairwise
from math import inf

import networkx as nx

from simdfl.kernel import Environment
from simdfl.network.clock import to_seconds
from simdfl.network.detours import GAIN, Detours
from simdfl.network.gossip import ID_BYTES
from simdfl.network.message import HEADER_BYTES, Message, Traffic
from simdfl.network.paths import NOBODY, Paths
from simdfl.network.tcp import MINIMUM_TIMEOUT_NS, SHORT_BYTES
from simdfl.network.transport import LASTS_S, Hop, Transport

SILENT_ROUND_TRIPS = 2
"""A relay counts as silent if its first byte has not come after these and TCP's least timeout."""
CHANGE_ROUND_TRIPS = 4
"""The allowance for a request and slow start, when a peer considers another source."""


class Router:
    """Carries direct messages over the links of an overlay."""

    def __init__(self, env: Environment, overlay: nx.Graph, transport: Transport) -> None:
        self.env, self.overlay, self.transport = env, overlay, transport
        self.paths = Paths(overlay, transport)
        self.detours = Detours(self.paths, transport.links)
        self._open: dict[Delivery, None] = {}
        self._spreading: dict[Message, Spread] = {}
        self._swept_s = 0.0
        transport.on_change = self._reroute

    def share(self, message: Message) -> None:
        """Let a message spread if it is bulk: several peers are going to get the same content."""
        if message.size_bytes > SHORT_BYTES and message not in self._spreading:
            self._spreading[message] = Spread(self, message)

    def is_shared(self, message: Message) -> bool:
        """Return whether a message spreads."""
        return message in self._spreading

    def send(self, message: Message, source: int, targets: Iterable[int]) -> None:
        """Bring a message to peers; each gets a copy of its own, unless it is shared."""
        spread = self._spreading.get(message)
        for some in ([target] for target in targets) if spread is None else [list(targets)]:
            delivery = spread or Parcel(self, message)
            self._open[delivery] = None
            delivery.add(source, some)
        if self.env.now > self._swept_s + LASTS_S:
            self._sweep()

    def round_trip_s(self, peer: int, neighbour: int) -> float:
        """Return the present round trip between two neighbours."""
        between = self.transport.links.between
        return to_seconds(between(peer, neighbour)[0] + between(neighbour, peer)[0])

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
        """Free the messages whose targets are long gone or cut off, or that were shared and never sent."""
        self._swept_s = self.env.now
        for delivery in [*self._open, *self._spreading.values()]:
            if self.env.now > delivery.made_s + LASTS_S:
                delivery.abandon()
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
        self.shunned = NOBODY
        """The relays that have been silent."""
        self._moved_s = self.made_s

    def add(self, source: int, targets: list[int]) -> None:
        """Take another sender and more targets; one that has relayed the message has it at once."""
        self.holders[source], env = True, self.router.env
        self._moved_s = env.now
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
        """Return the shortest path from any holder, around the relays that have been silent."""
        sources = [peer for peer, is_sender in self.holders.items() if is_sender or self._may_relay(peer)]
        return self.router.paths.shortest(sources, target, self.shunned)

    def _may_relay(self, peer: int) -> bool:
        return peer not in self.shunned and peer not in self.router.paths.retired

    def refuses(self, holder: int, peer: int) -> bool:
        """Return whether a Byzantine relay withholds the message from a neighbour."""
        transport = self.router.transport
        if transport.relays is None or holder not in transport.may_refuse or self.holders[holder]:
            return False
        return not transport.relays(holder, peer, self.message)

    def upload(self, holder: int, peer: int, frame: Message) -> None:
        """Let a holder send a reserved frame, or let the wait for it time out."""
        router = self.router
        if self.refuses(holder, peer):
            timeout_s = SILENT_ROUND_TRIPS * router.round_trip_s(holder, peer) + to_seconds(MINIMUM_TIMEOUT_NS)
            router.env.at(router.env.now + timeout_s, partial(self._time_out, holder, peer, frame))
        else:
            router.transport.frame(frame, holder, peer)

    def _time_out(self, holder: int, peer: int, frame: Message) -> None:
        if self.downloads.get(peer) == (holder, frame):
            del self.downloads[peer]
            self.leave_silent(holder, peer)

    def leave_silent(self, holder: int, peer: int) -> None:
        """Find ways around a relay that has sent a neighbour nothing."""
        if holder not in self.shunned:
            self.shunned |= {holder}
            self.seek(list(self.wanted))

    def break_off(self, peer: int) -> None:
        """End a peer's download, and keep the bytes that it has."""
        holder, frame = self.downloads.pop(peer)
        if lacks_bytes := self.router.transport.cancel(frame, holder, peer):
            self._lacks_bytes[peer] = lacks_bytes

    def reserve(self, holder: int, peer: int) -> Message:
        """Note that a peer gets what it lacks from this holder; return the frame that carries it."""
        size_bytes = self._lacks_bytes.get(peer, self.message.size_bytes - HEADER_BYTES)
        frame = self.frame(partial(self._arrive, peer), size_bytes, self.message.traffic)
        self.downloads[peer] = holder, frame
        return frame

    def frame(self, arrive: Callable[[], object], payload_bytes: int, traffic: Traffic) -> Message:
        """Return a frame about this message, which calls `arrive` at the end of its link."""
        message = self.message
        return Message(message.topic, message.step, message.sender, Hop(arrive), payload_bytes, traffic)

    def _arrive(self, peer: int) -> None:
        self.downloads.pop(peer, None)
        self._moved_s = self.router.env.now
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
        self._moved_s = self.router.env.now
        for peer, (holder, _) in list(self.downloads.items()):
            if not (self.router.paths.is_up(holder, peer) and self.serves(holder)):
                self.break_off(peer)
        self.expire()
        self.seek(list(self.wanted))

    def abandon(self) -> None:
        """Give up the online targets that only silent relays lead to, once nothing has moved for a long time."""
        router = self.router
        if not self.shunned or self.downloads or router.env.now <= self._moved_s + LASTS_S:
            return
        others = nx.restricted_view(router.overlay, self.shunned, ())
        reached = {
            peer for layer in nx.bfs_layers(others, list(self.holders.keys() - self.shunned)) for peer in layer
        }
        for target in self.wanted.keys() - reached - router.transport.down:
            del self.wanted[target]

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
    """A message for one peer: one hop at a time, from the holder nearest to it, or along a detour."""

    def __init__(self, router: Router, message: Message) -> None:
        super().__init__(router, message)
        self._detour: dict[int, int] = {}
        """By peer, the next hop."""

    def seek(self, targets: list[int]) -> None:
        """Choose a path and push the message one hop further, unless it is on its way."""
        self._detour = {}
        if not targets or self.downloads or not (path := self.path_to(targets[0])):
            return
        if (size_bytes := self.message.size_bytes) > SHORT_BYTES:
            detour = self.router.detours.choose(path, size_bytes, self.shunned, self.router.env.now)
            self._detour = dict(pairwise(detour))
            path = detour or path
        last = max(place for place, peer in enumerate(path) if peer in self.holders)
        self._push(path[last], path[last + 1])

    def pass_on(self, peer: int) -> None:
        """Make the next hop."""
        if peer in self._detour and not self.downloads:
            self._push(peer, self._detour[peer])
        else:
            self.seek(list(self.wanted))

    def _push(self, holder: int, peer: int) -> None:
        self.upload(holder, peer, self.reserve(holder, peer))


class Spread(Delivery):
    """A message for several peers: holders announce it, and a neighbour pulls it from the first that does.

    Only the targets take part, and the peers on the shortest paths to them. A peer compares its source with the
    others whenever its download begins, another one announces, or the network changes. It keeps the source until
    a faster one has answered, so a silent relay cannot lure it away.
    """

    def __init__(self, router: Router, message: Message) -> None:
        super().__init__(router, message)
        self._members: set[int] = set()
        self._offers: dict[int, dict[int, None]] = defaultdict(dict)
        """By peer, the neighbours that have announced the message, in that order."""
        self._silent: set[tuple[int, int]] = set()
        """Each holder that has left a request unanswered, with the peer that made it."""

    def seek(self, targets: list[int]) -> None:
        """Let the peers on the way to these targets take part, and announce the message to those that wait."""
        needed = {peer for target in targets for peer in self.path_to(target) or self._last_resort(target)}
        self._members |= needed
        for holder in self.holders if needed else ():
            self._announce(holder, needed - self.downloads.keys())

    def _last_resort(self, target: int) -> list[int]:
        """Return a path through relays that were silent, perhaps only towards others."""
        return self.router.paths.shortest(list(filter(self.serves, self.holders)), target) if self.shunned else []

    def pass_on(self, peer: int) -> None:
        """Announce the message to the neighbours that lack it."""
        self._offers.pop(peer, None)
        self._announce(peer, self._members)

    def leave_silent(self, holder: int, peer: int) -> None:
        """Also let the peer ask the next neighbour that has announced the message."""
        self._silent.add((holder, peer))
        for other in self._offers[peer]:
            self._pull(other, peer)
        super().leave_silent(holder, peer)

    def reroute(self) -> None:
        """Also leave the sources that have become slow."""
        super().reroute()
        for peer in self.downloads:
            self._ask_faster(self._offers[peer], peer)

    def _announce(self, holder: int, among: set[int]) -> None:
        for peer in sorted(among.intersection(self.router.overlay[holder])):
            if self._can_give(holder, peer):
                self._tell(holder, peer, partial(self._hear, holder, peer))

    def _can_give(self, holder: int, peer: int) -> bool:
        if peer in self.holders or (holder, peer) in self._silent:
            return False
        return self.serves(holder) and self.router.paths.is_up(holder, peer)

    def _hear(self, holder: int, peer: int) -> None:
        self._offers[peer][holder] = None
        if peer in self.downloads:
            self._ask_faster([holder], peer)
        else:
            self._pull(holder, peer)

    def _pull(self, holder: int, peer: int) -> None:
        if self.wanted and peer not in self.downloads and self._can_give(holder, peer):
            self._tell(peer, holder, partial(self._give, holder, peer, self.reserve(holder, peer)))

    def _give(self, holder: int, peer: int, frame: Message) -> None:
        if self.downloads.get(peer) == (holder, frame):
            self.upload(holder, peer, frame)
            self._ask_faster(self._offers[peer], peer)

    def _ask_faster(self, holders: Iterable[int], peer: int) -> None:
        for holder in self._faster(holders, peer):
            self._tell(peer, holder, partial(self._take_over, holder, peer))

    def _take_over(self, holder: int, peer: int) -> None:
        if peer in self.downloads and self._faster([holder], peer) and not self.refuses(holder, peer):
            self.break_off(peer)
            self.router.transport.frame(self.reserve(holder, peer), holder, peer)

    def _faster(self, holders: Iterable[int], peer: int) -> list[int]:
        """Return those of some holders that would bring the rest of a peer's download much sooner."""
        transport = self.router.transport
        source, frame = self.downloads[peer]
        others = [holder for holder in holders if holder != source]
        if not others:
            return []
        left, needs_s = transport.progress(frame, source, peer)

        def is_faster(holder: int) -> bool:
            spare_s = needs_s / GAIN - CHANGE_ROUND_TRIPS * self.router.round_trip_s(holder, peer)
            if spare_s <= 0 or not self._can_give(holder, peer):
                return False
            return transport.forecast_s(left, frame.traffic, holder, peer) < spare_s

        return list(filter(is_faster, others)) if left > SHORT_BYTES else []

    def _tell(self, peer: int, neighbour: int, arrive: Callable[[], object]) -> None:
        self.router.transport.frame(self.frame(arrive, ID_BYTES, Traffic.CONTROL), peer, neighbour)
