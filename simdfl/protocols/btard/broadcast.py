"""The consistent broadcast that BTARD assumes, built from signed gossip and ballots.

It needs an honest majority, and messages that arrive within the deadlines. A Byzantine ballot that reaches only
some peers just before a deadline could still divide them.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, field
from itertools import product
from typing import Any

from simdfl.crypto.hashing import sha256
from simdfl.kernel.actor import Life
from simdfl.network import Message, Traffic
from simdfl.peers.peer import Messenger, Peer, Seat
from simdfl.protocols.events import PeerRemoved
from simdfl.protocols.parts import Commitment, PartMath, Report
from simdfl.protocols.training import Training
from simdfl.rng import Rng
from simdfl.support.memo import Memo
from simdfl.trace import Tracer
from simdfl.units import HASH_BYTES

NUMBER_BYTES = 4
LOOK_AGAIN_S = 0.5
"""The polling interval for late messages."""

SILENCE = {
    "COMMIT": "sent no commitment",
    "AGGREGATE": "sent no aggregate",
    "RECEIVED": "fell silent",
    "TOSS": "sent no commitment to a secret",
    "REVEAL": "aborted the coin toss",
    "REPORT": "withheld the report",
    "ACCUSE": "fell silent",
    "VERDICT": "did not vote",
}
"""Why a peer is removed that said nothing in a phase."""


@dataclass(frozen=True)
class BtardJob:
    """What all peers of a run share. Times are how long peers wait for one another in a phase, in seconds."""

    training: Training
    math: PartMath
    messenger: Messenger
    rng: Rng
    trace: Tracer
    steps: int
    validators: int
    minimum_peers: int
    commit_s: float
    reveal_s: float
    """For parts, aggregates, the coin toss and reports."""
    vote_s: float
    genuine: Memo = field(default_factory=lambda: Memo(1 << 10), repr=False)
    is_paired: bool = False
    """Whether the batches are those of the unverified protocols; the coin then draws only the validators."""

    def is_genuine(self, message: Message) -> bool:
        """Return whether a broadcast is signed by its sender and holds what was signed."""

        def check() -> bool:
            try:
                is_right = fingerprint(message.content)[0] == message.digest
            except TypeError, ValueError, AttributeError:
                return False
            return is_right and self.messenger.is_authentic(message)

        return self.genuine.get(message, check)


class Removed(Exception):
    """A peer finds itself removed, or has lost the others."""


class Speaker(Peer):
    """A peer that broadcasts, and agrees with the others on the broadcasts of each phase."""

    def __init__(self, seat: Seat, job: BtardJob) -> None:
        super().__init__(seat)
        self.job = job
        self.step = 0
        self.active: list[int] = list(range(seat.network.n_peers))
        self.two_faced: set[int] = set()
        self.repeated: dict[tuple[str, int, int], list[Message]] = {}
        self.inbox.on_conflict(self._keep_both)

    def slot(self, topic: str) -> str:
        """Return the name of a topic's messages; what starts again after a removal gets a new one."""
        return f"{topic} {len(self.active)}"

    def say(
        self,
        topic: str,
        content: Any,
        traffic: Traffic = Traffic.CONTROL,
        first_hops: Sequence[int] | None = None,
    ) -> None:
        """Sign something and send it to all peers by gossip."""
        body, size = fingerprint(content)
        message = self.job.messenger.make(self, self.slot(topic), self.step, content, size, body, traffic)
        self.network.broadcast(message, () if self.absence.dropped_in == self.step else first_hops)

    def hear_all(self, topic: str, patience_s: float) -> Life:
        """Wait for what all active peers say on a topic, and return it by peer: the same for every honest one.

        When everybody has spoken, or time is up, all vote: each names whom it has not heard, and the hash of all
        that it has. What more than half of the active peers have heard counts, and a peer that is not in it is
        removed.
        """
        slot, until_s = self.slot(topic), self.env.now + patience_s
        yield self.inbox.collect(slot, self.step, self.active, until_s)
        yield from self.look_until(lambda: self.heard(slot).keys() | self.two_faced >= {*self.active}, until_s)
        ballot = yield from self.vote(topic, until_s + self.job.vote_s)
        said = self.find(slot, ballot)
        while said is None and self.env.now < until_s + self.job.vote_s:
            yield self.env.sleep(LOOK_AGAIN_S)
            said = self.find(slot, ballot)
        if said is None:
            raise Removed("missed what the others have heard")
        for peer in [peer for peer in self.active if peer not in said]:
            if peer in self.two_faced:
                self.remove(peer, "banned", "equivocation")
            else:
                self.remove(peer, "unseated", SILENCE[topic])
        return said

    def vote(self, topic: str, until_s: float) -> Life:
        """Vote on what was said until more than half cast the same ballot, and return that one.

        If a message came too late for some, no ballot may win. But gossip goes on, and next time all have it. So
        each Byzantine peer can make one vote fail.
        """
        slot = self.slot(topic)
        for attempt in range(len(self.active)):
            heard, until_s = self.heard(slot), max(until_s, self.env.now + self.job.vote_s)
            absent = [peer for peer in self.active if peer not in heard]
            vote = f"{topic} vote {attempt}"
            self.say(vote, (hash_list(heard.values()), *absent))
            checked_s = self.device.sign_s + len(self.active) * self.device.verify_s
            yield self.spend("verification", 2 * checked_s)  # of the votes, and of what they are about
            ballot = yield from self.count_votes(self.slot(vote), until_s)
            if ballot is not None:
                return ballot
        raise Removed("found no agreement with the others")

    def count_votes(self, slot: str, until_s: float) -> Life:
        """Return the ballot that more than half have cast, or None as soon as none can win any more."""
        n_active, known, is_over = len(self.active), 0, False
        while not is_over:
            got = yield self.inbox.collect(slot, self.step, max(n_active // 2, known) + 1, until_s)
            known, is_over = len(got.messages), not got.complete
            cast = [m for peer, m in got.messages.items() if peer in self.active and self.job.is_genuine(m)]
            ballot, count = Counter(message.content for message in cast).most_common(1)[0]
            if 2 * count > n_active:
                return ballot
            is_over = is_over or 2 * (count + n_active - len(cast)) <= n_active
        if 2 * len(cast) <= n_active:
            raise Removed("lost the others")
        return None

    def heard(self, slot: str) -> dict[int, bytes]:
        """Return the hashes of the active peers' broadcasts; an equivocating peer counts as silent."""
        first = self.inbox.peek(slot, self.step)
        speakers = [peer for peer in self.active if peer in first and peer not in self.two_faced]
        return {peer: first[peer].digest for peer in speakers if self.job.is_genuine(first[peer])}

    def find(self, slot: str, ballot: tuple[Any, ...]) -> dict[int, Any] | None:
        """Return the contents that a ballot stands for, by peer, or None if something has not arrived yet."""
        said, *absent = ballot
        present = [peer for peer in self.active if peer not in absent]
        versions = [[m for m in self.received(slot, peer) if self.job.is_genuine(m)][:2] for peer in present]
        for messages in product(*versions):
            if hash_list(message.digest for message in messages) == said:
                return {peer: message.content for peer, message in zip(present, messages)}
        return None

    def received(self, slot: str, sender: int) -> list[Message]:
        """Return all that came in a sender's name: the first message, and further ones."""
        first = self.inbox.peek(slot, self.step).get(sender)
        others = self.repeated.get((slot, self.step, sender), [])
        return others if first is None else [first, *others]

    def _keep_both(self, slot: str, step: int, sender: int, first: Message, second: Message) -> None:
        """Keep a further message; two that are both signed, and differ, prove equivocation."""
        is_signed = bool(second.signature) and self.job.is_genuine(second)
        if is_signed and not self.job.is_genuine(first):
            self.inbox.discard(slot, step, sender)
            self.inbox.deliver(slot, step, sender, second)
            return
        others = self.repeated.setdefault((slot, step, sender), [])
        if not is_signed:
            others.append(second)
        elif not any(kept.digest == second.digest and self.job.is_genuine(kept) for kept in (first, *others)):
            others.append(second)
            self.two_faced.add(sender)

    def await_all(
        self, slot: str, senders: Collection[int], missing: Callable[[], list[int]], patience_s: float
    ) -> Life:
        """Wait until nothing is missing or time is up; return whose message still is."""
        until_s = self.env.now + patience_s
        yield self.inbox.collect(slot, self.step, senders, until_s)
        yield from self.look_until(lambda: not missing(), until_s)
        return missing()

    def look_until(self, is_done: Callable[[], bool], until_s: float) -> Life:
        """Poll until `is_done` holds, or until the deadline."""
        while not is_done() and self.env.now < until_s:
            yield self.env.sleep(min(LOOK_AGAIN_S, until_s - self.env.now))

    def remove(self, peer: int, kind: str, reason: str, reporter: int = -1) -> None:
        """Remove a peer from the active set, as all honest peers do now; that peer then leaves."""
        if peer not in self.active:
            return
        self.active.remove(peer)
        self.job.trace(self.env.now, PeerRemoved(self.step, peer, kind, reason, reporter, self.index))
        if peer == self.index:
            raise Removed(reason)


def hash_list(hashes: Iterable[bytes]) -> bytes:
    """Return the hash of a list of hashes."""
    return sha256(b"".join(hashes))


def fingerprint(content: Any) -> tuple[bytes, int]:
    """Return the hash of what is broadcast, and its size in bytes.

    Of a gradient the root of a hash tree is signed, and it travels as the hashes of its parts.
    """
    if isinstance(content, Commitment):
        return content.root, HASH_BYTES * len(content.hashes)
    if isinstance(content, Report):
        return content.root, content.size_bytes
    return sha256(repr(content).encode()), _size_bytes(content)


def _size_bytes(content: Any) -> int:
    """Return the size of hashes, peers' numbers, and tuples of them; nothing else can be signed."""
    if isinstance(content, tuple):
        return sum(map(_size_bytes, content))
    if isinstance(content, bytes):
        return len(content)
    if isinstance(content, int):
        return NUMBER_BYTES
    raise TypeError(f"cannot be broadcast: {type(content).__name__}")
