"""Two gossip strategies: periodic push, and announce–pull.

With ``push``, a peer sends its recent messages to one random neighbour at each heartbeat. With ``announce_pull``,
it announces a new message to all neighbours, and each requests it from one announcer, as in Bitcoin.

References
----------
A. Demers et al., "Epidemic algorithms for replicated database maintenance", PODC 1987. B. Pittel, "On spreading a
rumor", SIAM Journal on Applied Mathematics 47(1), 1987: push needs log2 n + ln n + O(1) rounds on the complete
graph.
"""

from functools import partial
from typing import Any

from simdfl.errors import UserError
from simdfl.kernel import Environment
from simdfl.network.gossip import Gossip
from simdfl.network.message import Message
from simdfl.network.transport import Transport
from simdfl.rng import Rng

HAVE, WANT = "have", "want"


class Push(Gossip):
    """Push each new message to random neighbours, once per period.

    Parameters
    ----------
    period_s : float
        Time between two pushes of a peer.
    fresh_s : float
        How long a message is relayed.
    """

    def __init__(self, *, period_s: float = 0.2, fresh_s: float = 10.0) -> None:
        if not (period_s > 0 and fresh_s >= period_s):
            raise UserError(
                f"network.gossip: period_s={period_s} and fresh_s={fresh_s} spread nothing; use a positive "
                f"period and fresh_s no shorter than it"
            )
        self.beat_s, self.rest_s = period_s, fresh_s

    def attach(
        self, env: Environment, transport: Transport, neighbours: list[list[int]], rng: Rng, validate_s: float
    ) -> None:
        """Serve the peers of a network."""
        super().attach(env, transport, neighbours, rng, validate_s)
        self._fresh: list[dict[Message, float]] = [{} for _ in neighbours]

    def begin(self, peer: int, message: Message) -> None:
        """Queue an own message for the next heartbeats."""
        self._fresh[peer][message] = self.env.now + self.rest_s

    def pass_on(self, peer: int, source: int, message: Message) -> None:
        """Queue a received message for the next heartbeats."""
        self.begin(peer, message)

    def beat(self, peer: int) -> None:
        """Push all recent messages to one neighbour."""
        fresh = self._fresh[peer]
        for message in [m for m, until_s in fresh.items() if until_s < self.env.now]:
            del fresh[message]
        if not self.neighbours[peer]:
            return
        partner = self.choose(peer, self.neighbours[peer], 1)[0]
        for message in fresh:
            self.give(peer, partner, message)

    def hear(self, kind: str, peer: int, source: int, content: Any) -> None:
        """Do nothing: this strategy has no control frames."""

    def most_copies(self) -> int:
        """Return the pushes per message, times the rate at which the most popular peer is chosen."""
        assert self.beat_s is not None
        chosen = max(sum(1 / len(self.neighbours[other]) for other in others) for others in self.neighbours)
        return round(chosen * self.rest_s / self.beat_s)


class AnnouncePull(Gossip):
    """Announce a message to all neighbours; a peer that lacks it requests it from the announcers in turn.

    Parameters
    ----------
    timeout_s : float
        After this time the next is asked.
    """

    sends_once = True

    def __init__(self, *, timeout_s: float = 2.0) -> None:
        if not timeout_s > 0:
            raise UserError(f"network.gossip: timeout_s={timeout_s} leaves no time to answer; use a positive one")
        self.timeout_s = timeout_s

    def attach(
        self, env: Environment, transport: Transport, neighbours: list[list[int]], rng: Rng, validate_s: float
    ) -> None:
        """Serve the peers of a network."""
        super().attach(env, transport, neighbours, rng, validate_s)
        self.asked_within_s = max(map(len, neighbours), default=0) * self.timeout_s
        self._holders: list[dict[Message, list[int]]] = [{} for _ in neighbours]
        """By peer and missing message, the neighbours that have announced it."""

    def begin(self, peer: int, message: Message) -> None:
        """Announce a message to all neighbours."""
        self.pass_on(peer, peer, message)

    def pass_on(self, peer: int, source: int, message: Message) -> None:
        """Announce a message to all neighbours but the one it came from."""
        self._holders[peer].pop(message, None)
        for neighbour in self.neighbours[peer]:
            if neighbour != source:
                self.tell(HAVE, peer, neighbour, message, is_own=source == peer)

    def hear(self, kind: str, peer: int, source: int, content: Any) -> None:
        """Serve a request, or request a message from its first announcer."""
        if kind == WANT:
            self.answer(peer, source, content)
        elif content not in self.known[peer] and source not in self._holders[peer].get(content, ()):
            holders = self._holders[peer].setdefault(content, [])
            holders.append(source)
            if len(holders) == 1:
                self._ask(peer, content, 0)

    def _ask(self, peer: int, message: Message, turn: int) -> None:
        """Request a message from its announcers in turn, until one responds."""
        holders = self._holders[peer].get(message, [])
        if message in self.known[peer] or turn >= len(holders):
            if turn >= len(holders):
                self._holders[peer].pop(message, None)
            return
        self.tell(WANT, peer, holders[turn], message)
        self.env.at(self.env.now + self.timeout_s, partial(self._ask, peer, message, turn + 1))
