"""libp2p's gossipsub: full messages go to a sparse mesh, and their IDs to a few others at each heartbeat.

Version 1.0 with what decides traffic in 1.1 and 1.2: back-off after PRUNE, flood publish, peer scores with
opportunistic grafting, IDONTWANT. One topic, of which all are members, so there is no fan-out. Links have no
direction here, so no quota of dialled ones is kept; peer exchange is left out, as the overlay is fixed.

References
----------
libp2p specifications, pubsub/gossipsub: gossipsub-v1.0.md, gossipsub-v1.1.md, gossipsub-v1.2.md.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, fields
from heapq import heapify, heappop, heappush
from statistics import median
from typing import Any

from simdfl.errors import UserError, unknown_name
from simdfl.kernel import Environment
from simdfl.network.clock import to_seconds
from simdfl.network.gossip import MESSAGE, Gossip
from simdfl.network.links import Links
from simdfl.network.message import Message
from simdfl.network.peer_scores import PeerScores, ScoreParameters
from simdfl.network.transport import Transport
from simdfl.rng import Rng

IHAVE, IWANT, GRAFT, PRUNE, IDONTWANT = "IHAVE", "IWANT", "GRAFT", "PRUNE", "IDONTWANT"
OPPORTUNISTIC_GRAFTS = 2
WHERE = "network.gossip.params"


@dataclass(frozen=True)
class Parameters:
    """The parameters of :class:`Gossipsub`, by their names in the specification.

    Raises
    ------
    UserError
        If a value is out of bounds or a name unknown.
    """

    d: int = 6
    d_lo: int = 4
    d_hi: int = 12
    d_lazy: int = 6
    d_score: int = 4
    heartbeat_s: float = 1.0
    windows: int = 3
    backoff_s: float = 60.0
    flood_publish: bool = False
    idontwant_bytes: int | None = None
    score: Mapping[str, float] | None = None

    def __post_init__(self) -> None:
        """Refuse degrees out of order."""
        if not (1 <= self.d_lo <= self.d <= self.d_hi and self.d_lazy >= 0 and self.windows >= 1):
            raise UserError(
                f"network.gossip: d_lo={self.d_lo}, d={self.d}, d_hi={self.d_hi} must ascend, d_lazy not be "
                f"negative and windows positive; use the defaults 4, 6, 12, 6, 3"
            )
        if self.d_score < 0:
            raise UserError(f"{WHERE}.d_score: got {self.d_score}; use at least 0")
        if not (self.heartbeat_s > 0 and self.backoff_s >= 0):
            raise UserError("network.gossip: heartbeat_s must be positive, backoff_s not negative; use 1 and 60")

    def scoring(self) -> ScoreParameters | None:
        """Return how neighbours are scored, if they are."""
        if self.score is None:
            return None
        return _bind_score(self.score)


def _bind_score(given: Any) -> ScoreParameters:
    if not isinstance(given, Mapping):
        raise UserError(f"{WHERE}.score: got {given!r}; use a mapping of parameters, {{}} for the defaults")
    known = {field.name for field in fields(ScoreParameters)}
    for name, value in given.items():
        if name not in known:
            raise unknown_name(f"{WHERE}.score", name, known)
        if isinstance(value, bool) or not isinstance(value, int | float):
            raise UserError(f"{WHERE}.score.{name}: got {value!r}; use a number")
    return ScoreParameters(**given)


class Gossipsub(Gossip):
    """libp2p's gossipsub with one topic: relay to a mesh, and announce (IHAVE) to some other neighbours.

    Parameters
    ----------
    d, d_lo, d_hi, d_lazy : int
        Target, lowest and highest degree of the mesh, and the recipients of IHAVE at a heartbeat.
    d_score : int
        How many peers of a pruned mesh stay for their scores, at most d; the others are drawn (v1.1).
    heartbeat_s : float
        Time between heartbeats.
    windows : int
        For how many heartbeats a message is announced (mcache_gossip).
    backoff_s : float
        How long after a PRUNE the link is not grafted again.
    flood_publish : bool
        Whether a publisher sends to all neighbours (v1.1).
    idontwant_bytes : int or None
        The message size from which IDONTWANT is sent (v1.2); None: never.
    score : mapping or None
        Fields of :class:`~simdfl.network.peer_scores.ScoreParameters`; None turns peer scoring off.
    """

    sends_once = True

    def __init__(self, **parameters: Any) -> None:
        self.p = Parameters(**parameters)
        self.score_p = self.p.scoring()
        self.beat_s = self.p.heartbeat_s
        self.rest_s = self.asked_within_s = (self.p.windows + 1) * self.p.heartbeat_s

    def attach(
        self, env: Environment, transport: Transport, neighbours: list[list[int]], rng: Rng, validate_s: float
    ) -> None:
        """Serve the peers of a network and grow their meshes."""
        super().attach(env, transport, neighbours, rng, validate_s)
        n = len(neighbours)
        self.mesh: list[set[int]] = [set() for _ in range(n)]
        self.scores = None if self.score_p is None else [PeerScores(self.score_p) for _ in range(n)]
        self._windows: list[list[list[Message]]] = [[[]] for _ in range(n)]
        self._asked: list[set[Message]] = [set() for _ in range(n)]
        self._unwanted: list[set[tuple[int, Message]]] = [set() for _ in range(n)]
        self._backoff_until_s: dict[tuple[int, int], float] = {}
        self._beats = [0] * n
        phases_s = [self.phase_s(peer) for peer in range(n)]
        self._warm_up: WarmUp | None = WarmUp(transport.links, phases_s, self.p.heartbeat_s)
        self._warm_up.run(self._mend, lambda kind, peer, source: self.hear(kind, peer, source, None))
        self._warm_up = None

    @property
    def _now_s(self) -> float:
        return self.env.now if self._warm_up is None else self._warm_up.now_s

    # ---- scores

    def score(self, peer: int, other: int) -> float:
        """Return the score that `peer` gives `other`; 0 if scoring is off."""
        return 0.0 if self.scores is None else self.scores[peer].score(other, self._now_s)

    def _passes(self, peer: int, other: int, threshold: str) -> bool:
        return self.score_p is None or self.score(peer, other) >= getattr(self.score_p, threshold)

    # ---- the mesh

    def _enter(self, peer: int, other: int) -> None:
        self.mesh[peer].add(other)
        if self.scores is not None:
            self.scores[peer].joins(other, self._now_s)

    def _leave(self, peer: int, other: int) -> None:
        """Drop a neighbour from the mesh, not to be grafted for a while."""
        if other in self.mesh[peer] and self.scores is not None:
            self.scores[peer].leaves(other, self._now_s)
        self.mesh[peer].discard(other)
        self._backoff_until_s[peer, other] = self._now_s + self.p.backoff_s

    def _control(self, kind: str, peer: int, other: int) -> None:
        if self._warm_up is not None:
            self.sent[kind] += 1
            self._warm_up.tell(kind, peer, other)
        else:
            self.tell(kind, peer, other, None)

    def _graft(self, peer: int, among: list[int], count: int) -> None:
        for other in self.choose(peer, among, count):
            self._enter(peer, other)
            self._control(GRAFT, peer, other)

    def _prune(self, peer: int, others: list[int]) -> None:
        for other in others:
            self._leave(peer, other)
            self._control(PRUNE, peer, other)

    def _graftable(self, peer: int) -> list[int]:
        return [
            other
            for other in self.neighbours[peer]
            if other not in self.mesh[peer]
            and self._backoff_until_s.get((peer, other), self._now_s) <= self._now_s
            and self.score(peer, other) >= 0.0
        ]

    def _mend(self, peer: int) -> None:
        """Prune neighbours with negative scores, then graft or prune towards the target degree."""
        mesh = self.mesh[peer]
        if self.scores is not None:
            self._prune(peer, [other for other in sorted(mesh) if self.score(peer, other) < 0.0])
        if len(mesh) < self.p.d_lo:
            self._graft(peer, self._graftable(peer), self.p.d - len(mesh))
        elif len(mesh) > self.p.d_hi:
            self._prune(peer, self._surplus(peer))

    def _surplus(self, peer: int) -> list[int]:
        """Sample the neighbours to prune, sparing those with the best scores."""
        members = sorted(self.mesh[peer])
        if self.scores is not None:
            members.sort(key=lambda other: self.score(peer, other))
            members = sorted(members[: len(members) - min(self.p.d_score, self.p.d)])
        return self.choose(peer, members, len(self.mesh[peer]) - self.p.d)

    def _graft_better(self, peer: int) -> None:
        """Graft opportunistically: if the mesh's median score is low, add neighbours that score above it."""
        mesh, p = self.mesh[peer], self.score_p
        if p is None or not mesh or self._beats[peer] % p.opportunistic_beats:
            return
        middle = median(self.score(peer, other) for other in mesh)
        if middle < p.opportunistic_threshold:
            better = [other for other in self._graftable(peer) if self.score(peer, other) > middle]
            self._graft(peer, better, OPPORTUNISTIC_GRAFTS)

    # ---- messages

    def begin(self, peer: int, message: Message) -> None:
        """Send a message of one's own to the mesh, or to all with flood publish."""
        targets = set(self.neighbours[peer]) if self.p.flood_publish else self.mesh[peer]
        self._windows[peer][0].append(message)
        for other in sorted(targets):
            if self._passes(peer, other, "publish_threshold"):
                self.give(peer, other, message)

    def pass_on(self, peer: int, source: int, message: Message) -> None:
        """Relay a message to the mesh, except to its source and to neighbours that sent IDONTWANT."""
        self._windows[peer][0].append(message)
        for other in sorted(self.mesh[peer]):
            if other not in (source, message.sender) and (other, message) not in self._unwanted[peer]:
                self.give(peer, other, message)

    def _receive(self, source: int, peer: int, frame: Message) -> None:
        if not self._passes(peer, source, "graylist_threshold"):
            return
        kind, content = frame.content
        if kind == MESSAGE:
            is_first = content not in self.known[peer]
            if is_first:
                self._spare(peer, source, content)
            self._judge(peer, source, content, is_first)
        super()._receive(source, peer, frame)

    def _judge(self, peer: int, source: int, message: Message, is_first: bool) -> None:
        """Update the sender's score; every copy of an invalid message is penalised."""
        if self.scores is None:
            return
        if self.is_valid(peer, message):
            self.scores[peer].delivers(source, message, self._now_s, is_first)
        else:
            self.scores[peer].forges(source)

    def _spare(self, peer: int, source: int, message: Message) -> None:
        """Send IDONTWANT for a large message to the mesh, before validating it."""
        limit = self.p.idontwant_bytes
        if limit is not None and message.size_bytes >= limit:
            for other in sorted(self.mesh[peer] - {source}):
                self.tell(IDONTWANT, peer, other, message)

    # ---- control

    def hear(self, kind: str, peer: int, source: int, content: Any) -> None:
        """Handle a control frame."""
        if kind == GRAFT:
            self._accept_graft(peer, source)
        elif kind == PRUNE:
            self._leave(peer, source)
        elif kind == IDONTWANT:
            self._unwanted[peer].add((source, content))
        elif self._passes(peer, source, "gossip_threshold"):
            if kind == IHAVE:
                self._ask(peer, source, content)
            else:
                for message in content:
                    self.answer(peer, source, message)

    def _ask(self, peer: int, source: int, names: list[Message]) -> None:
        missing = [m for m in names if m not in self.known[peer] and m not in self._asked[peer]]
        if missing and self.tell(IWANT, peer, source, missing, len(missing)):
            self._asked[peer].update(missing)
            if self.scores is not None:
                self.scores[peer].promises(source, missing, self._now_s)

    def _accept_graft(self, peer: int, source: int) -> None:
        """Accept or refuse a GRAFT; one during the back-off is penalised."""
        in_backoff = self._backoff_until_s.get((peer, source), self._now_s) > self._now_s
        if in_backoff and self.scores is not None:
            self.scores[peer].misbehaves(source)
        if in_backoff or self.score(peer, source) < 0.0:
            self._control(PRUNE, peer, source)
        elif source not in self.mesh[peer]:
            self._enter(peer, source)

    def beat(self, peer: int) -> None:
        """Maintain the mesh, send IHAVE, and shift the message cache."""
        self._beats[peer] += 1
        self._mend(peer)
        self._graft_better(peer)
        self._tell_names(peer)
        self._windows[peer] = [[], *self._windows[peer][: self.p.windows - 1]]
        self._asked[peer].clear()
        if self.scores is not None:
            self.scores[peer].beat(self.known[peer], self._now_s)

    def _tell_names(self, peer: int) -> None:
        names = [message for window in self._windows[peer] for message in window if self.offers(peer, message)]
        if not names:
            return
        lazy = [
            other
            for other in self.neighbours[peer]
            if other not in self.mesh[peer] and self._passes(peer, other, "gossip_threshold")
        ]
        for other in self.choose(peer, lazy, self.p.d_lazy):
            self.tell(IHAVE, peer, other, names, len(names))


HEART = ""
BEATS = 3

Beat = Callable[[int], None]
Hear = Callable[[str, int, int], None]


class WarmUp:
    """The heartbeats before a run: meshes as in a network that has been up for a while.

    Peers join within one heartbeat, each at a moment of its own, and graft at once; what they graft arrives a
    latency later, so that peers graft each other at the same time. Two more heartbeats cut back what has
    grown too large.

    Parameters
    ----------
    links : Links
        Latencies between the peers.
    phases_s : list of float
        When in a heartbeat each peer's heart beats.
    """

    def __init__(self, links: Links, phases_s: list[float], heartbeat_s: float) -> None:
        self._links = links
        self.now_s = -BEATS * heartbeat_s
        self._events = [
            (self.now_s + beat * heartbeat_s + phase_s, HEART, peer, peer)
            for beat in range(BEATS)
            for peer, phase_s in enumerate(phases_s)
        ]
        heapify(self._events)

    def tell(self, kind: str, peer: int, other: int) -> None:
        """Send a control frame."""
        arrives_s = self.now_s + to_seconds(self._links.between(peer, other)[0])
        heappush(self._events, (arrives_s, kind, other, peer))

    def run(self, beat: Beat, hear: Hear) -> None:
        """Call ``beat(peer)`` and ``hear(kind, peer, source)`` in the order of time, to the last frame."""
        while self._events:
            self.now_s, kind, peer, source = heappop(self._events)
            if kind == HEART:
                beat(peer)
            else:
                hear(kind, peer, source)
