"""Requests and responses for missing data, hardened against amplification and starvation.

A small request can trigger a bulk response. Requests are therefore signed and served only once, and responses are
limited to a fraction of the uplink. Otherwise a single Byzantine peer could saturate all links.

Scheduling is fair. Each topic has its own queue, so small responses do not wait behind bulk ones. Requesters are
served round-robin and enter at a random position, so front-running a request gains nothing. Retransmissions and
frequent checkpoint requests get only a small share of the rate. Responses that a requester has deferred resume at
a limited rate, so it cannot accumulate many and pull them at once.
"""

from collections import defaultdict
from collections.abc import Callable
from functools import cached_property
from math import inf

import numpy as np

from simdfl.crypto.hashing import sha256
from simdfl.kernel.inbox import IsPast
from simdfl.network import Message, Traffic
from simdfl.network.flow.pacing import Pauses, Queue
from simdfl.network.flow.replays import ReplayWindow
from simdfl.network.flow.shares import ANSWERING_SLOWDOWN
from simdfl.protocols.verified.peer import Member

REQUEST_BYTES = NUMBER_BYTES = 8
ASKED_BY = (int, str, type(None))
"""A request names a contributor's index, a kind of evidence, or nothing but the step."""
Name = tuple[str, int, int]
"""Topic, step and author of a response."""


class Requests:
    """One peer's requests to others, and its responses to theirs."""

    def __init__(self, peer: Member) -> None:
        self._peer = peer
        self._waiting: dict[Queue, dict[int, dict[Name, Message]]] = defaultdict(dict)
        """Pending responses by queue and requester. A queue exists until its last response has left."""
        self._turns: dict[Queue, dict[int, float]] = defaultdict(lambda: defaultdict(float))
        """By queue, each requester's next service time, counted in rounds."""
        self._rounds: dict[Queue, float] = defaultdict(float)
        """The current round of each queue."""
        self._sent_s: dict[tuple[int, Name], float] = {}
        """By requester and response sent, until when it may be in transit."""
        self._cases: dict[tuple[int, Name], set[int]] = defaultdict(set)
        """By requester and response, the disputes for which it was queued; 0 stands for none."""
        self._last_s: dict[tuple[int, Queue], float] = {}
        """When each requester was last served by each queue."""
        self._pauses = Pauses(peer.env, self._send_next)
        self._number = 0
        """Sequence number of this peer's last request."""
        self._had: dict[int, ReplayWindow] = defaultdict(ReplayWindow)
        """By signer, the digests of its requests, which begin with their sequence numbers."""
        self.may_wait: dict[str, Callable[[Message, int], bool]] = {}
        """By topic, ``may_wait(answer, asker)`` tells whether a deferred response is still sent."""
        self._offered: set[tuple[int, Name]] = set()
        """The responses that each requester may have deferred."""
        self._resumes_s: dict[tuple[int, str], float] = defaultdict(float)
        """By requester and topic, the earliest time at which the next deferred response resumes."""
        peer.transport.on_resume(self._resume)
        peer.inbox.on_forget.append(self._forget)

    def _forget(self, is_past: IsPast) -> None:
        """Drop the records of responses whose content this peer no longer stores."""
        for asker, name in [key for key in {*self._cases, *self._sent_s} if is_past(*key[1][:2])]:
            self._cases.pop((asker, name), None)
            self._sent_s.pop((asker, name), None)
            self._offered.discard((asker, name))
        for queue in self._turns.keys() - self._waiting.keys():
            if queue.step is not None and is_past(queue.topic, queue.step):
                self._rounds.pop(queue, None)
                for asker in self._turns.pop(queue):
                    self._last_s.pop((asker, queue), None)

    def ask(self, whom: int, topic: str, answer: str, step: int, what: int | str | None = None) -> None:
        """Send a request whose response arrives on the topic `answer`.

        The signature covers the recipient and a sequence number, so the request cannot be redirected or replayed.
        """
        peer = self._peer
        self._number += 1
        body = request_digest(whom, what, self._number)
        request = peer.job.messenger.make(peer, topic, step, what, REQUEST_BYTES, body, Traffic.CONTROL)
        slot = whom, answer, step, what if type(what) is int else whom
        peer.inbox.asked[slot] = peer.inbox.taken[slot] + 1  # a new request supersedes unanswered ones
        peer.transport.send(request, whom)

    def serve(self, topic: str, handler: Callable[[int, int, Message], None]) -> None:
        """Pass the authentic requests of a topic to ``handler(step, asker, request)``, once each."""

        def take_once(step: int, asker: int, request: Message) -> None:
            if self._had[asker].is_new(request.digest):
                handler(step, asker, request)

        self._peer.inbox.admit(topic, self._is_signed)
        self._peer.inbox.listen(topic, take_once)

    def _is_signed(self, step: int, asker: int, request: Message) -> bool:
        what, number = request.content, int.from_bytes(request.digest[:NUMBER_BYTES])
        is_for_me = type(what) in ASKED_BY and request.digest == request_digest(self._peer.index, what, number)
        return is_for_me and self._peer.job.messenger.is_authentic(request)

    def pass_on(self, request: str, topic: str) -> None:
        """Relay messages received on `topic` to peers that request them by step and author."""

        def give(step: int, asker: int, asked: Message) -> None:
            arrived, author = self._peer.inbox.peek(topic, step), asked.content
            if type(author) is int and author in arrived and self._serves(topic, step, asker):
                self.answer(asker, arrived[author])

        self.serve(request, give)

    def _serves(self, topic: str, step: int, asker: int) -> bool:
        """Return True: only a Byzantine peer ignores requests."""
        return True

    def answer(
        self,
        asker: int,
        message: Message,
        step: int | None = None,
        is_urgent: bool = False,
        once_in_s: float = 0.0,
        case: int = 0,
    ) -> None:
        """Queue a response.

        Parameters
        ----------
        asker : int
            The requester.
        message : Message
            The response. It queues only behind others of the same topic.
        step : int, optional
            For evidence, the step that it is about. The first such response is sent at once, as a validator has
            little time. Later ones wait for evidence on older steps, whose disputes end sooner.
        is_urgent : bool
            Whether it comes first in its round.
        once_in_s : float
            A requester that asks for this topic at shorter intervals is served like a retransmission.
        case : int
            The dispute that the evidence is for, if any. For another dispute it is no retransmission, as a voter
            drops evidence that arrives after a verdict.
        """
        name = message.topic, message.step, message.sender
        if self._peer.env.now < self._sent_s.get((asker, name), 0.0):
            return
        queue, cases = Queue(message.topic, step), self._cases[asker, name]
        was_sent = (asker, name) in self._sent_s and case in cases
        asks_often = self._since_last_s(asker, queue) < once_in_s
        if was_sent or asks_often:
            queue = Queue(message.topic, is_again=True)
        cases.add(case)
        is_free = queue not in self._waiting
        if asker not in self._waiting[queue]:
            turns = self._turns[queue]
            turns[asker] = max(turns[asker], self._rounds[queue] + (0.0 if is_urgent else self._chance.random()))
        self._waiting[queue].setdefault(asker, {})[name] = message
        if is_free:
            self._send_next(queue)

    def _since_last_s(self, asker: int, queue: Queue) -> float:
        """Return the time since a queue last served a requester; 0 if a response is pending."""
        if asker in self._waiting.get(queue, ()):
            return 0.0
        return self._peer.env.now - self._last_s.get((asker, queue), -inf)

    @cached_property
    def _chance(self) -> np.random.Generator:
        """A random stream that no other peer knows."""
        return self._peer.secrets.stream("askers")

    def _send_next(self, queue: Queue) -> None:
        """Send one response that its requester still accepts, and schedule the next."""
        peer, waiting, turns = self._peer, self._waiting[queue], self._turns[queue]
        while waiting:
            asker = min(waiting, key=turns.__getitem__)
            self._rounds[queue] = turns[asker]
            name = next(iter(waiting[asker]))
            message = waiting[asker][name]
            self._take_out(asker, name)
            if peer.transport.send(message, asker):
                self._offered.add((asker, name))
                turns[asker] += 1.0
                self._last_s[asker, queue] = peer.env.now
                sending_s = peer.sending_s(message.size_bytes)
                in_transit_s = max(ANSWERING_SLOWDOWN * sending_s, peer.connection_s(message.size_bytes))
                self._sent_s[asker, name] = peer.env.now + in_transit_s
                self._pauses.begin(queue, sending_s)
                return
        del self._waiting[queue]

    def _resume(self, message: Message, asker: int) -> float:
        """Resume a deferred response if it is due; return the time at which it is, or infinity for never.

        It resumes one copy of what an honest requester may have deferred, at no more than 1/n of its uplink.
        """
        peer, now_s = self._peer, self._peer.env.now
        offer = asker, (message.topic, message.step, message.sender)
        may_wait = self.may_wait.get(message.topic)
        if offer not in self._offered or may_wait is None or not may_wait(message, asker):
            self._offered.discard(offer)
            return inf
        at_s = max(now_s, self._resumes_s[asker, message.topic])
        if at_s == now_s:
            self._offered.discard(offer)
            sending_s = peer.sending_s(message.size_bytes)
            self._resumes_s[asker, message.topic] = now_s + peer.job.terms.n_peers * sending_s
        return at_s

    def _take_out(self, asker: int, name: Name) -> None:
        """Remove a response from all queues: after a repeated request it may be in two."""
        for waiting in self._waiting.values():
            if waiting.get(asker, {}).pop(name, None) is not None and not waiting[asker]:
                del waiting[asker]


def request_digest(whom: int, what: object, number: int) -> bytes:
    """Return what a request signs: its sequence number, and a hash of recipient and subject."""
    return number.to_bytes(NUMBER_BYTES) + sha256(f"{whom} {what!r}".encode())[NUMBER_BYTES:]
