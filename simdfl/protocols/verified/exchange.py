"""How gradients travel: from their makers to everybody, and from any peer that has one to one that lacks it.

A message counts only if its bytes have the hash (*root*) that their maker has put on the chain, whoever sends it.
So nobody can send another gradient in its maker's name, and a missing one can come from anybody.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from itertools import cycle, islice
from math import inf

from simpy.events import Event

from simdfl.kernel.actor import Life
from simdfl.network import Message, Traffic
from simdfl.protocols.parts import own_first
from simdfl.protocols.verified.job import Gradient, StepRecord
from simdfl.protocols.verified.pauses import ANSWERING_SLOWDOWN
from simdfl.protocols.verified.peer import Member
from simdfl.protocols.verified.requests import Requests

TOPIC = "GRADIENT"
BACKLOG_SHARE = 1 / 8
"""A peer that is behind takes further gradients while its line is busy for no more than this part of commit_s."""


@dataclass
class Search:
    """How far a peer has got with asking others for the gradients of a step."""

    at_once: int = 1
    """How many peers it asks for each gradient in the next try."""
    orders: dict[tuple[int, bool], Iterator[int]] = field(default_factory=dict)
    """Whom it asks next, by maker and by whether the step is over."""


class Exchange:
    """One peer's side of the exchange.

    Parameters
    ----------
    peer : Member
        Whose side it is.
    requests : Requests
        How it asks for gradients that did not come.
    """

    def __init__(self, peer: Member, requests: Requests) -> None:
        self._peer, self._requests = peer, requests
        self._searches = 0
        """How often it has begun to ask round for a gradient: each time it asks in another order."""
        self._has_room: dict[int, bool] = {}
        """By step, whether this peer's line had room when the first gradient came."""
        peer.inbox.admit(TOPIC, self._fits, self._is_expected)
        requests.pass_on("WANT", TOPIC)

    def _is_expected(self, step: int, maker: int, size_bytes: int) -> bool:
        """Return whether a gradient may be sent now: it is new, or this peer will use it, or must check it.

        Else liars could save up gradients of many steps, and fill all lines with them at once.
        """
        if not self._is_posted(step, maker, size_bytes):
            return False
        peer = self._peer
        first = peer.newest_step if peer.skips_steps or not self._is_kept(peer.own_step) else peer.own_step
        return (step >= first and not self._piles_up(step)) or peer.history.may_ask(peer.index, maker, step)

    def _piles_up(self, step: int) -> bool:
        """Return whether the gradients of a step come before they are needed, and find this peer's line full.

        Nobody waits for a peer that rests or is on probation. On a narrow line the gradients of many steps would
        pile up, and it would come back too late. So it hangs up, and later asks for them, or for weights.

        That is slow, and pays only if more has piled up than weights take, or than a deadline bears. If it hung
        up sooner, liars could bring that about with a little nonsense, and then keep it waiting for weights.
        """
        peer = self._peer
        if step <= peer.own_step:
            return False
        weights_s, now_s = peer.receiving_s(peer.job.training.state_bytes(peer.state)), peer.env.now
        if peer.skips_steps:  # its weights may be on the line, but nothing else that holds them up
            has_room = peer.free_at_s <= now_s + weights_s
        else:
            has_room = peer.has_gradients_at_s <= now_s + min(weights_s, BACKLOG_SHARE * peer.job.terms.commit_s)
        return not self._has_room.setdefault(step, has_room)

    def _is_awaited(self, step: int) -> bool:
        """Return whether the others wait for this peer's secret at the end of a step."""
        return self._peer.index in self._peer.history.dealers[step + 1]

    def _is_kept(self, step: int) -> bool:
        """Return whether others still have the gradients of a step."""
        return step >= self._peer.oldest_kept(self._peer.newest_step)

    def _is_posted(self, step: int, maker: int, size_bytes: int) -> bool:
        return maker in self._peer.history.roots.get(step, ()) and size_bytes <= self._size_bytes

    def _fits(self, step: int, maker: int, message: Message) -> bool:
        """Return whether a message holds the gradient whose root its maker has posted."""
        content = message.content
        if type(content) is not Gradient or not self._is_posted(step, maker, message.payload_bytes):
            return False
        posted = self._peer.history.roots[step][maker]
        slot = (step, maker, posted)
        if content.fits != slot:
            job = self._peer.job
            if not job.is_well_formed(content) or content.root(job.terms.run, step, maker) != posted:
                return False
            content.fits = slot
        return True

    def send(self, record: StepRecord, gradient: Gradient) -> None:
        """Send one's gradient to all who follow the job, beginning with the next peer after oneself.

        A peer that has just left still opens a secret, and says then whose gradients it has. A gradient made on
        probation counts for nothing, so only peers that ask get it: else many would pile up on its maker's line.
        """
        peer, turn = self._peer, self._peer.turn(record)
        instead = peer.behaviour.sent_gradient(turn)
        gradient = gradient if instead is None else peer.job.pack(instead)[0]
        peer.show_gradient(record.step, peer.job.values(gradient))
        message = Message(TOPIC, record.step, peer.index, gradient, self._size_bytes, Traffic.GRADIENT)
        if peer.index not in record.at_work:  # it is on probation
            peer.network.send(message, peer.index)
            return
        awaited = {*peer.history.dealers[record.step + 1], peer.index}
        receivers = [
            other
            for other in own_first(sorted(awaited | peer.history.followers), peer.index)
            if other == peer.index or peer.behaviour.sends_part(turn, other)
        ]
        peer.network.send_each(message, [other for other in receivers if other in awaited])
        for other in receivers:
            if other not in awaited:  # it may hang up
                peer.network.send(message, other)

    @cached_property
    def _size_bytes(self) -> int:
        return self._peer.job.training.message_bytes()

    def collect(self, record: StepRecord) -> Life:
        """Wait for the gradients of a step as long as the deadline allows; return whose are missing.

        If peers gave up sooner, whoever can delay messages would choose which honest gradients count. A liar may
        have sent its gradient to all but this peer, so others are asked for it when most have come. It costs
        little to ask too early, as nobody else has what is still on its way.
        """
        peer, makers, liars = self._peer, record.contributors, self._peer.liars
        began_s, latest_s = peer.env.now, peer.latest_s() - peer.durations.hashing_s(len(makers))
        yield self._wait(record.step, min(2 * liars + 1, len(makers) - liars), latest_s)
        asks_s = began_s + max(1.25 * (peer.env.now - began_s), 0.5 * peer.chain.pause_s)
        yield self._wait(record.step, makers, min(asks_s, latest_s))
        yield from self.fetch(record, makers, latest_s)
        missing = peer.missing_gradients(record.step, makers)
        yield peer.spend("hash", peer.durations.hashing_s(len(makers) - len(missing)))
        return missing

    def _wait(self, step: int, need: int | Sequence[int], until_s: float) -> Event:
        """Wait for gradients, but not while the others go on without this peer: it may have hung up on them."""
        inbox = self._peer.inbox
        arrived = inbox.collect(TOPIC, step, need, until_s)
        return arrived if self._is_awaited(step) else arrived | inbox.collect("chain:StepOpened", step + 1, 1)

    def fetch(self, record: StepRecord, makers: Sequence[int], until_s: float = inf) -> Life:
        """Get the gradients that are not here yet; return whether all are here in the end.

        Most peers have every gradient that counts, and keep it while the step can be disputed. So it is enough to
        ask them in turn.
        """
        peer, search = self._peer, Search()
        while missing := peer.missing_gradients(record.step, makers):
            if peer.over.triggered or not self._is_kept(record.step) or peer.env.now >= until_s:
                return False
            if peer.has_gradients_at_s > peer.env.now and not self._is_awaited(record.step):
                again_s = peer.has_gradients_at_s  # they may be on their way
            else:
                again_s = peer.env.now + self._ask(record, missing, search)
            yield peer.inbox.collect(TOPIC, record.step, missing, min(until_s, again_s))
        return True

    def _ask(self, record: StepRecord, missing: list[int], search: Search) -> float:
        """Ask the next peers for each missing gradient; return how long to wait for their answers.

        Liars do not answer. Once a step is over, a peer therefore asks twice as many with each try, if its line
        has room for all their answers: of b + 1, one is honest.
        """
        peer, is_over = self._peer, self._peer.newest_step > record.step
        for maker in missing:
            if (maker, is_over) not in search.orders:
                search.orders[maker, is_over] = self._whom_to_ask(record, maker, is_over)
            for holder in islice(search.orders[maker, is_over], search.at_once):
                self._requests.ask(holder, "WANT", TOPIC, record.step, maker)
        answers_s = len(missing) * peer.receiving_s(self._size_bytes)
        pause_s = max(peer.chain.pause_s, 2.0 * peer.sending_s(self._size_bytes), answers_s)
        if is_over and 2 * search.at_once * answers_s <= pause_s / ANSWERING_SLOWDOWN:
            search.at_once = min(2 * search.at_once, peer.liars + 1)
        return pause_s

    def _whom_to_ask(self, record: StepRecord, maker: int, is_over: bool) -> Iterator[int]:
        """Return whom to ask for a gradient, one after the other and without end.

        When its step is over, those come first who have said on the chain that they have it. Nobody knows the
        order: else liars would give their gradients only to peers that are asked last.
        """
        self._searches += 1
        holders = self._peer.history.holders(record.step, maker) if is_over else set()
        others = self._peer.shuffled(set(record.at_work) - {maker}, "ask for gradients", self._searches)
        return cycle(sorted(others, key=lambda other: other not in holders))
