"""The sums that the chain has accepted: a peer keeps and serves their headers and aggregates, or fetches them.

More than b owners have endorsed each, so an honest one holds both. The chain names the header and the header the
aggregate, so any peer can serve them.
"""

from collections.abc import Callable, Iterator
from functools import partial
from itertools import cycle
from math import inf

import numpy as np

from simdfl.aggregation.checked_sum import Header, name_header
from simdfl.crypto.hashing import sha256
from simdfl.kernel.actor import Life
from simdfl.network import Message, Traffic
from simdfl.peers.fetch import fetch
from simdfl.protocols.verified.link_timing import AGGREGATE, TOTAL
from simdfl.protocols.verified.partitioned.messages import SumMessages, join_totals
from simdfl.protocols.verified.peer import Member
from simdfl.protocols.verified.requests import Requests
from simdfl.support.canonical_bytes import canonical_float32

HEADER = "SUM HEADER"


class AcceptedSums:
    """One peer's headers and aggregates, which its inbox keeps while their steps can be, or are, disputed."""

    def __init__(self, peer: Member, messages: SumMessages, requests: Requests) -> None:
        self._peer = peer
        self._messages = messages
        self._requests = requests
        self._proposed: dict[int, tuple[bytes, bytes]] = {}
        """Header and aggregate of the step that this peer has endorsed last, until the chain has decided."""
        for topic in (HEADER, AGGREGATE):
            peer.inbox.admit(topic, self._fits, partial(self._is_expected, topic))
            requests.serve(f"{topic}?", partial(self._serve, topic))

    def propose(self, step: int, header: bytes, aggregate: bytes) -> None:
        """Hold a sum that this peer has checked; the chain may accept another one, or none."""
        self._proposed = {step: (header, aggregate)}

    def prefetch(self, step: int) -> None:
        """Request an accepted header that is missing, so that it arrives during REVEAL."""
        if self._peer.history.is_summed(step) and self._held(HEADER, step) is None:
            self._ask(HEADER, step, iter(self._holders(step)))

    def header(self, step: int) -> Life:
        """Return a step's accepted header, or None after asking every owner in vain."""
        yield from self._fetch(HEADER, step, iter(self._holders(step)), lambda: False)
        return self._header(step)

    def aggregate(self, step: int) -> Life:
        """Return a step's accepted header and aggregate (d,), or None if the others no longer store them."""
        peer = self._peer

        def gives_up() -> bool:
            return peer.over.triggered or step < peer.oldest_kept(peer.newest_step)

        if self._held(AGGREGATE, step) is None:
            if not (yield from self._fetch(HEADER, step, cycle(self._holders(step)), gives_up)):
                return None
            yield from self._assemble(step)
        if self._held(AGGREGATE, step) is None:
            if not (yield from self._fetch(AGGREGATE, step, cycle(self._holders(step)), gives_up)):
                return None
            yield peer.spend("hash", peer.durations.hashing_vector_s())
        return self._header(step), np.frombuffer(self._held(AGGREGATE, step) or b"", "<f4")

    def _assemble(self, step: int) -> Life:
        """Take the aggregate from the owners' sums, if they are here or on their way, and match the header."""
        peer = self._peer
        owners = peer.history.owners[step]
        if peer.transport.downloads(TOTAL, step):
            yield peer.inbox.collect(TOTAL, step, len(owners), peer.env.now + self._patience_s(AGGREGATE, step))
        totals = self._messages.arrived(TOTAL, step)
        header = self._header(step)
        if totals is not None and header is not None:
            yield peer.spend(
                "hash", peer.durations.verifying_s(len(owners), self._messages.size_bytes(TOTAL, step))
            )
            content = canonical_float32(header.plan.decode(join_totals(totals, peer.job.training.n_parameters)))
            yield peer.spend("hash", peer.durations.hashing_vector_s())
            if sha256(content) == header.aggregate:
                self._keep(AGGREGATE, step, content)

    # ---- storage

    def _held(self, topic: str, step: int) -> bytes | None:
        history = self._peer.history
        if step in self._proposed and step in history.sums:
            header, aggregate = self._proposed.pop(step)
            if name_header(header) == history.sums[step]:
                self._keep(HEADER, step, header)
                self._keep(AGGREGATE, step, aggregate)
        return next((message.content for message in self._peer.inbox.peek(topic, step).values()), None)

    def _header(self, step: int) -> Header | None:
        content = self._held(HEADER, step)
        return None if content is None else Header.read(content, len(self._peer.history.posted[step]))

    def _keep(self, topic: str, step: int, content: bytes) -> None:
        self._peer.inbox.learn(topic, step, self._peer.index, self._message(topic, step, content))

    def _message(self, topic: str, step: int, content: bytes) -> Message:
        traffic = Traffic.CONTROL if topic == HEADER else Traffic.GRADIENT
        return Message(topic, step, self._peer.index, content, self._size_bytes(topic, step), traffic)

    def _size_bytes(self, topic: str, step: int) -> int:
        if topic == HEADER:
            return Header.size_bytes(len(self._peer.history.posted[step]))
        return self._peer.job.training.sizes.vector_bytes()

    # ---- requests and responses

    def _holders(self, step: int) -> list[int]:
        """Return the other owners in a secret order, the endorsers of the accepted header first."""
        history = self._peer.history
        others = self._peer.shuffled(history.owners[step], "ask for sums", step)
        return sorted(others, key=lambda other: history.endorsed[step].get(other) != history.sums[step])

    def _fetch(self, topic: str, step: int, holders: Iterator[int], gives_up: Callable[[], bool]) -> Life:
        return fetch(
            self._peer.env,
            missing=lambda: [step] if self._held(topic, step) is None else [],
            ask=lambda _: self._ask(topic, step, holders),
            arrival=lambda _, at_s: self._peer.inbox.collect(topic, step, 1, at_s),
            gives_up=gives_up,
        )

    def _ask(self, topic: str, step: int, holders: Iterator[int]) -> float | None:
        """Ask the next holder, unless a response is about to arrive; return when to look again."""
        peer = self._peer
        patience_s = self._patience_s(topic, step)
        if peer.transport.is_offline:  # more requests would all leave together, and bring as many copies
            return peer.env.now + peer.chain.pause_s
        if min(peer.transport.downloads(topic, step).values(), default=inf) > patience_s:
            if (holder := next(holders, None)) is None:
                return None
            self._requests.ask(holder, f"{topic}?", topic, step)
        return peer.env.now + patience_s

    def _patience_s(self, topic: str, step: int) -> float:
        return max(self._peer.chain.pause_s, 2.0 * self._peer.download_s(self._size_bytes(topic, step)))

    def _is_expected(self, topic: str, step: int, sender: int, size_bytes: int) -> bool:
        """Return whether to admit a response: it was requested from its sender, and is still needed."""
        was_asked = self._peer.inbox.asked[sender, topic, step, sender] > 0
        return was_asked and size_bytes <= self._size_bytes(topic, step) and self._held(topic, step) is None

    def _fits(self, step: int, sender: int, message: Message) -> bool:
        peer = self._peer
        if type(message.content) is not bytes or not peer.inbox.asked[sender, message.topic, step, sender]:
            return False
        if message.topic == HEADER:
            return name_header(message.content) == peer.history.sums.get(step)
        header = self._header(step)
        return header is not None and sha256(message.content) == header.aggregate

    def _serve(self, topic: str, step: int, asker: int, request: Message) -> None:
        if (content := self._held(topic, step)) is not None:
            self._requests.answer(asker, self._message(topic, step, content))
