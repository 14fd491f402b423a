"""How one peer asks another for what it lacks, and gets it.

A request is short and its answer can be long. So nobody asks in another's name, a request counts only once, and
answers take only a part of a line: else a single liar could fill the lines of all others.

Nor can a liar keep others from what they need in time. A short answer does not wait for long ones. Askers get
one answer each in a round, and chance decides where one comes in: so it does not help to ask just before others.
What a peer has been sent before takes only a small part of the time, and so do weights that it asks for often.
Nor can it leave many answers waiting, and then read them all at once.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable
from functools import cached_property
from math import inf

import numpy as np

from simdfl.crypto.hashing import sha256
from simdfl.network import Message, Traffic
from simdfl.protocols.verified.pauses import ANSWERING_SLOWDOWN, Pauses, Queue
from simdfl.protocols.verified.peer import Member

REQUEST_BYTES = NUMBER_BYTES = 8
ASKED_BY = (int, str, type(None))
"""One asks by the number of a maker, by the name of what it is to show, or only by step."""
Name = tuple[str, int, int]
"""Topic, step and maker of an answer."""


class Requests:
    """What one peer asks others, and what it gives them.

    Parameters
    ----------
    peer : Member
        Who asks and answers.
    """

    def __init__(self, peer: Member) -> None:
        self._peer = peer
        self._waiting: dict[Queue, dict[int, dict[Name, Message]]] = defaultdict(dict)
        """By queue and asker, the answers that it will get. A queue is kept until its last one has left."""
        self._turns: dict[Queue, dict[int, float]] = defaultdict(lambda: defaultdict(float))
        """By queue, when it is each asker's turn, counted in rounds."""
        self._rounds: dict[Queue, float] = defaultdict(float)
        """How many rounds each queue has made."""
        self._sent_s: dict[tuple[int, Name], float] = {}
        """Who has been sent what, and until when it may be on its way."""
        self._cases: dict[tuple[int, Name], set[int]] = defaultdict(set)
        """For which cases they have had a place in a queue; 0 stands for none."""
        self._last_s: dict[tuple[int, Queue], float] = {}
        """When each asker has last had an answer from each queue."""
        self._pauses = Pauses(peer.env, self._send_next)
        self._number = 0
        """Of the last request that this peer has made."""
        self._had: set[tuple[int, bytes]] = set()
        """Signer and digest of the requests that it has got."""
        self.may_wait: dict[str, Callable[[Message, int], bool]] = {}
        """By topic, ``may_wait(answer, asker)`` tells whether an answer that was left waiting is still sent."""
        self._offered: set[tuple[int, Name]] = set()
        """Who may have left which answer waiting."""
        self._resumes_s: dict[tuple[int, str], float] = defaultdict(float)
        """By asker and topic, from when it gets the next of these."""
        peer.network.resumes_at_s[peer.index] = self._resume

    def ask(self, whom: int, topic: str, answer: str, step: int, what: int | str | None = None) -> None:
        """Ask a peer for something that comes on the topic `answer`.

        The request has a number and is signed: it means nothing to anybody else, or a second time.
        """
        peer = self._peer
        self._number += 1
        body = request_digest(whom, what, self._number)
        request = peer.job.messenger.make(peer, topic, step, what, REQUEST_BYTES, body, Traffic.CONTROL)
        slot = whom, answer, step, what if type(what) is int else whom
        peer.inbox.asked[slot] = peer.inbox.taken[slot] + 1  # a new request replaces those that were not answered
        peer.network.send(request, whom)

    def serve(self, topic: str, handler: Callable[[int, int, Message], None]) -> None:
        """Hand the requests of a topic to ``handler(step, asker, request)``, if the asker has signed them."""

        def take_once(step: int, asker: int, request: Message) -> None:
            if (asker, request.digest) not in self._had:
                self._had.add((asker, request.digest))
                handler(step, asker, request)

        self._peer.inbox.admit(topic, self._is_signed)
        self._peer.inbox.listen(topic, take_once)

    def _is_signed(self, step: int, asker: int, request: Message) -> bool:
        what, number = request.content, int.from_bytes(request.digest[:NUMBER_BYTES])
        is_for_me = type(what) in ASKED_BY and request.digest == request_digest(self._peer.index, what, number)
        return is_for_me and self._peer.job.messenger.is_authentic(request)

    def pass_on(self, request: str, topic: str) -> None:
        """Give what has arrived on a topic to peers that lack it, and ask for it by step and maker."""

        def give(step: int, asker: int, asked: Message) -> None:
            arrived, maker = self._peer.inbox.peek(topic, step), asked.content
            if type(maker) is int and maker in arrived:
                self.answer(asker, arrived[maker])

        self.serve(request, give)

    def answer(
        self,
        asker: int,
        message: Message,
        step: int | None = None,
        is_urgent: bool = False,
        once_in_s: float = 0.0,
        case: int = 0,
    ) -> None:
        """Send what a peer has asked for, when its turn comes.

        Parameters
        ----------
        asker : int
            Who has asked.
        message : Message
            The answer. It waits only for others on the same topic.
        step : int, optional
            About which it shows something to a validator or a judge. The first such answer goes at once, as a
            validator has little time. The others wait for those about older steps, whose cases end sooner.
        is_urgent : bool
            Whether it comes first in its round.
        once_in_s : float
            Who asks for this topic more often waits as if it had been sent the answer before.
        case : int
            For which case it is shown, if any. For another one it counts as new, as a judge drops what comes
            after a verdict.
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
        """Return how long ago an asker has had an answer from a queue: no time, if it waits for one."""
        if asker in self._waiting.get(queue, ()):
            return 0.0
        return self._peer.env.now - self._last_s.get((asker, queue), -inf)

    @cached_property
    def _chance(self) -> np.random.Generator:
        """Random numbers that nobody else knows."""
        return self._peer.job.rng.stream("askers", self._peer.index)

    def _send_next(self, queue: Queue) -> None:
        """Send one answer that its asker still needs, and the next one later."""
        peer, waiting, turns = self._peer, self._waiting[queue], self._turns[queue]
        while waiting:
            asker = min(waiting, key=turns.__getitem__)
            self._rounds[queue] = turns[asker]
            name = next(iter(waiting[asker]))
            message = waiting[asker][name]
            self._take_out(asker, name)
            if peer.network.send(message, asker, source=peer.index):
                self._offered.add((asker, name))
                turns[asker] += 1.0
                self._last_s[asker, queue] = peer.env.now
                sending_s = peer.sending_s(message.size_bytes)
                self._sent_s[asker, name] = peer.env.now + ANSWERING_SLOWDOWN * sending_s
                self._pauses.begin(queue, sending_s)
                return
        del self._waiting[queue]

    def _resume(self, message: Message, asker: int) -> float:
        """Go on with an answer that was left waiting, if its time has come; return that time, or infinity.

        A peer sends one copy of what an honest asker may have left waiting, and no faster than if all peers
        shared its line. A liar sends everything at once.
        """
        peer, now_s = self._peer, self._peer.env.now
        offer = asker, (message.topic, message.step, message.sender)
        may_wait = self.may_wait.get(message.topic)
        if not peer.inbox.is_selective:
            return now_s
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
        """Take an answer out of all queues: who has asked again may wait for it in two."""
        for waiting in self._waiting.values():
            if waiting.get(asker, {}).pop(name, None) is not None and not waiting[asker]:
                del waiting[asker]


def request_digest(whom: int, what: object, number: int) -> bytes:
    """Return what a request signs: its number, and a hash of who is asked for what."""
    return number.to_bytes(NUMBER_BYTES) + sha256(f"{whom} {what!r}".encode())[NUMBER_BYTES:]
