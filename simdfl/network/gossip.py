"""The base of all gossip strategies other than flooding.

A strategy exchanges frames between neighbours. A data frame has its message's size; control frames are small. The
first copy of a message is delivered to the peer's inbox, and relayed after validation. Heartbeats run only while
some message is younger than ``rest_s``, so that an idle network costs nothing and a run can end.
"""

from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Callable
from functools import partial
from math import inf
from typing import Any, NamedTuple

from simdfl.kernel import Environment
from simdfl.network.clock import NEVER_NS, last_ns, to_seconds
from simdfl.network.flow.bucket import Buckets
from simdfl.network.flow.shares import TALK_SHARE
from simdfl.network.links import transmission_ns
from simdfl.network.message import HEADER_BYTES, Message, Traffic
from simdfl.network.transport import LASTS_S, Transport
from simdfl.rng import Rng

MESSAGE = "message"
Validity = Callable[[int, Message], bool]
"""``is_valid(peer, message)`` returns whether a message is genuine.

A forged message lowers its sender's gossipsub score. One that a peer merely declines to relay
(``Network.check_broadcasts``) does not.
"""
ID_BYTES = 20
"""Length of a message ID in an announcement, close to libp2p's default."""


class Offer(NamedTuple):
    """Until when a peer serves requests for a message, and whom it has served."""

    until_s: float
    answered: set[int]


class Gossip(ABC):
    """A way to spread messages; one object serves all peers, each with state of its own.

    Attributes
    ----------
    sent : Counter
        Frames sent so far, by kind.
    sends_once : bool
        Whether a peer gives a message to each neighbour once at most, and once more if that one asks for it. The
        sidechain relies on that.
    asked_within_s : float
        Time within which an honest neighbour requests a message. Requests are served for a minute longer.
    """

    sends_once = False
    asked_within_s = 0.0
    beat_s: float | None = None
    rest_s = 5.0

    def attach(
        self, env: Environment, transport: Transport, neighbours: list[list[int]], rng: Rng, validate_s: float
    ) -> None:
        """Serve the peers of a network; `neighbours` are their overlay neighbours, ascending."""
        self.env, self.transport, self.neighbours = env, transport, neighbours
        self.validate_s = validate_s
        self.sent: Counter[str] = Counter()
        self.known: list[set[Message]] = [set() for _ in neighbours]
        self._offered: list[dict[Message, Offer]] = [{} for _ in neighbours]
        """By peer, the messages that it has recently begun to relay, oldest first."""
        self._origins: dict[Message, int] = {}
        """The publisher of each message, or the attacker that injected it at a neighbour."""
        self.is_valid: Validity = lambda peer, message: True
        self._rng = [rng.stream("gossip", peer) for peer in range(len(neighbours))]
        self._active_until_s = 0.0
        self._stopped = set(range(len(neighbours)))
        """Peers whose heartbeat is stopped."""
        self._told = Buckets(empty_at_s=-inf)
        """Token buckets for control frames, by peer and neighbour."""
        transport.on_frame = self._receive_from_neighbour

    # ---- what strategies decide

    @abstractmethod
    def begin(self, peer: int, message: Message) -> None:
        """Send a message that `peer` has made."""

    @abstractmethod
    def pass_on(self, peer: int, source: int, message: Message) -> None:
        """Relay a valid message that is new to `peer`."""

    @abstractmethod
    def hear(self, kind: str, peer: int, source: int, content: Any) -> None:
        """Handle a control frame."""

    def beat(self, peer: int) -> None:  # noqa: B027 - heartbeats are optional
        """Do what is due at each heartbeat."""

    def most_copies(self) -> int:
        """Return the number of copies on the busiest access link, unless the strategy `sends_once`.

        Deadlines of the verified protocol leave time for them. Here it is one for each neighbour.
        """
        return max(map(len, self.neighbours))

    # ---- what strategies use

    def publish(self, message: Message, origin: int) -> None:
        """Spread a message from its origin."""
        self.known[origin].add(message)
        self._origins.setdefault(message, origin)
        self._offer(origin, message)
        self.keep_beating()
        self.begin(origin, message)

    def give(self, peer: int, target: int, message: Message) -> bool:
        """Send a message to a neighbour; return whether it was sent.

        A peer relays nothing while its uplink is congested, and a Byzantine peer may refuse to relay.
        """
        relays = self.transport.relays if peer in self.transport.may_refuse else None
        if peer != self._origins.get(message):
            is_crowded = self.transport.is_crowded(peer, last_ns(self.env.now))
            if is_crowded or (relays is not None and not relays(peer, target, message)):
                return False
        self._send(MESSAGE, peer, target, message, message.size_bytes - HEADER_BYTES, message.traffic)
        return True

    def offers(self, peer: int, message: Message) -> bool:
        """Return whether a peer serves requests for a message: it relays it, and the offer has not expired."""
        offer = self._offered[peer].get(message)
        return offer is not None and self.env.now <= offer.until_s

    def answer(self, peer: int, asker: int, message: Message) -> None:
        """Serve a neighbour's request, once, and only until the offer expires.

        Both limits stop amplification attacks: repeating a request, or requesting hours of messages at once.
        """
        if self.offers(peer, message):
            answered = self._offered[peer][message].answered
            if asker not in answered and self.give(peer, asker, message):
                answered.add(asker)

    def tell(self, kind: str, peer: int, target: int, content: Any, n_ids: int = 1, is_own: bool = False) -> bool:
        """Send a control frame within the neighbour's rate limit; return whether it was sent.

        The limit stops an attacker from saturating the uplink with requests by announcing bogus IDs.
        Announcements of the peer's own new messages (`is_own`) are exempt.
        """
        is_sent = is_own or self._take_part(peer, target, HEADER_BYTES + n_ids * ID_BYTES)
        if is_sent:
            self._send(kind, peer, target, content, n_ids * ID_BYTES, Traffic.CONTROL)
        return is_sent

    def _take_part(self, peer: int, neighbour: int, size_bytes: int) -> bool:
        """Charge a frame to a neighbour's token bucket if that has the tokens; return whether it had.

        Tokens accumulate for at most the peer's queueing limit.
        """
        now_s, kept_ns = self.env.now, self.transport.longest_queue_ns[peer]
        if kept_ns == NEVER_NS:
            return True
        own_s = to_seconds(transmission_ns(size_bytes, self.transport.links.up_ps[peer]))
        cost_s = TALK_SHARE * len(self.neighbours[peer]) * own_s
        return self._told.take((peer, neighbour), now_s, cost_s, to_seconds(kept_ns))

    def _send(self, kind: str, peer: int, target: int, content: Any, size: int, traffic: Traffic) -> None:
        self.sent[kind] += 1
        self.transport.frame(Message("GOSSIP", 0, peer, (kind, content), size, traffic), peer, target)

    def choose(self, peer: int, among: list[int], count: int) -> list[int]:
        """Draw `count` of `among`, all if they are fewer."""
        if count >= len(among):
            return list(among)
        return [among[k] for k in self._rng[peer].choice(len(among), count, replace=False).tolist()]

    def phase_s(self, peer: int) -> float:
        """Draw the phase offset of a peer's heartbeat."""
        return float(self._rng[peer].random()) * (self.beat_s or 0.0)

    # ---- frames and beats

    def _offer(self, peer: int, message: Message) -> None:
        """Start serving requests for a message, and drop expired offers."""
        offered = self._offered[peer]
        while offered and not self.offers(peer, oldest := next(iter(offered))):
            del offered[oldest]
        offered.setdefault(message, Offer(self.env.now + self.asked_within_s + LASTS_S, set()))

    def _receive_from_neighbour(self, source: int, peer: int, frame: Message) -> None:
        """Accept frames only from neighbours: others could join a mesh, and gain a share of the uplink each."""
        if source in self.neighbours[peer]:
            self._receive(source, peer, frame)

    def _receive(self, source: int, peer: int, frame: Message) -> None:
        kind, content = frame.content
        if kind != MESSAGE:
            self.hear(kind, peer, source, content)
        elif content not in self.known[peer]:
            self.known[peer].add(content)
            self._origins.setdefault(content, source)
            self.transport.deliver(peer, content)
            self.env.at(self.env.now + self.validate_s, partial(self._check, peer, source, content))

    def _check(self, peer: int, source: int, message: Message) -> None:
        """Validate a message, and relay it if it is valid."""
        if self.is_valid(peer, message) and self.transport.passes_on(peer, message, self._origins[message]):
            self._offer(peer, message)
            self.pass_on(peer, source, message)

    def keep_beating(self) -> None:
        """Keep heartbeats running until nothing has been published for ``rest_s``."""
        self._active_until_s = self.env.now + self.rest_s
        if self.beat_s is not None:
            for peer in sorted(self._stopped):
                self.env.at(self.env.now + self.phase_s(peer), partial(self._beat, peer))
            self._stopped.clear()

    def _beat(self, peer: int) -> None:
        if self.env.now > self._active_until_s:
            self._stopped.add(peer)
            return
        if peer not in self.transport.down:
            self.beat(peer)
        self.env.at(self.env.now + (self.beat_s or 0.0), partial(self._beat, peer))
