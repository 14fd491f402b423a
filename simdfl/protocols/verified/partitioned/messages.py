"""The signed messages of the phase SUM: their pieces, their sizes on the wire, and their admission.

====== ======================== ===========================================================
topic  from, to                 pieces
====== ======================== ===========================================================
PART   contributor, one owner   a partition, the first sketch, and that sketch's Merkle path
TOTAL  owner, all               the sum of its partition, and the hash of its nonce
NONCE  owner, owners            the nonce
REPORT contributor, owners      the digest of plan and seed, and the report
====== ======================== ===========================================================

As in all-reduce, a partition holds decoded values, and counts on the wire as its share of the compressed update.
"""

from collections.abc import Collection, Sequence
from functools import partial
from typing import NamedTuple

import numpy as np

from contracts_model.formats import proves_last_part
from simdfl.aggregation.checked_sum import REPORT_BYTES, SKETCH_BYTES
from simdfl.crypto.hashing import digest, sha256
from simdfl.network import Message, Traffic
from simdfl.protocols.parts import part_size
from simdfl.protocols.training import Training
from simdfl.protocols.verified.exchange import Exchange
from simdfl.protocols.verified.link_timing import TOTAL
from simdfl.protocols.verified.peer import Member
from simdfl.units import HASH_BYTES

PART = "SUM PART"
NONCE = "SUM NONCE"
REPORT = "SUM REPORT"
TOPICS = (PART, TOTAL, NONCE, REPORT)
Pieces = tuple[bytes, ...]


def piece_lengths(training: Training, topic: str, owners: int) -> list[int]:
    """Return the real length of each piece of a message."""
    partition = 4 * part_size(training.n_parameters, owners)
    return {
        PART: [partition, SKETCH_BYTES, HASH_BYTES],  # the last of two or three leaves has one sibling
        TOTAL: [partition, HASH_BYTES],
        NONCE: [HASH_BYTES],
        REPORT: [HASH_BYTES, REPORT_BYTES],
    }[topic]


def payload_bytes(training: Training, topic: str, owners: int) -> int:
    """Return the size of a message on the wire, where partitions are those of the nominal model."""
    first, *rest = piece_lengths(training, topic, owners)
    if topic == PART:
        first = training.message_bytes(parts=owners)
    elif topic == TOTAL:
        first = training.sizes.part_bytes(owners)
    return first + sum(rest)


def join_totals(totals: Sequence[Pieces], size: int) -> np.ndarray:
    """Return the whole sum (size,) from the messages of all owners."""
    return np.frombuffer(b"".join(total for total, _ in totals), "<i4", size)


class Form(NamedTuple):
    """The real length of each piece of a message, and its size on the wire."""

    lengths: list[int]
    payload_bytes: int


class SumMessages:
    """One peer's messages of the phase SUM.

    Parameters
    ----------
    whole : Exchange
        Decides of which steps a lagging peer downloads updates.
    """

    def __init__(self, peer: Member, whole: Exchange) -> None:
        self._peer = peer
        self._whole = whole
        self._forms: dict[tuple[str, int], Form] = {}
        """By topic and number of owners."""
        for topic in TOPICS:
            peer.inbox.admit(topic, self._fits, partial(self._is_expected, topic))

    def send(self, topic: str, step: int, pieces: Pieces, receivers: Sequence[int]) -> None:
        """Sign and send a message; a receiver that owns no partition may refuse to download it."""
        peer = self._peer
        owners = peer.history.owners[step]
        size_bytes = self.size_bytes(topic, step)
        traffic = Traffic.GRADIENT if topic in (PART, TOTAL) else Traffic.CONTROL
        body = self._body(topic, pieces, receivers[0])
        message = peer.job.messenger.make(peer, topic, step, pieces, size_bytes, body, traffic)
        # Relays may share a message for several receivers; one for a single receiver takes its own path.
        awaiting = [other for other in receivers if other in owners] if len(receivers) > 1 else []
        if awaiting:
            peer.transport.send_each(message, awaiting)
        for other in receivers:
            if not awaiting or other not in owners:
                peer.transport.send(message, other)

    def size_bytes(self, topic: str, step: int) -> int:
        """Return the size of a message's content on the wire."""
        return self._form(topic, len(self._peer.history.owners[step])).payload_bytes

    def _form(self, topic: str, owners: int) -> Form:
        form = self._forms.get((topic, owners))
        if form is None:
            training = self._peer.job.training
            form = Form(piece_lengths(training, topic, owners), payload_bytes(training, topic, owners))
            self._forms[topic, owners] = form
        return form

    def senders(self, topic: str, step: int) -> Collection[int]:
        """Return who owes a message on a topic, ascending."""
        history = self._peer.history
        return history.posted[step] if topic in (PART, REPORT) else history.owners[step]

    def arrived(self, topic: str, step: int) -> tuple[Pieces, ...] | None:
        """Return the messages of all senders in their order, or None if one is missing."""
        held = self._peer.inbox.peek(topic, step)
        senders = self.senders(topic, step)
        return tuple(held[sender].content for sender in senders) if len(held) == len(senders) else None

    def _is_due(self, topic: str, step: int, sender: int, size_bytes: int) -> bool:
        peer = self._peer
        owners = peer.history.owners.get(step)
        if owners is None or sender not in self.senders(topic, step):
            return False
        is_for_me = topic == TOTAL or peer.index in owners
        return is_for_me and size_bytes == self._form(topic, len(owners)).payload_bytes

    def _is_expected(self, topic: str, step: int, sender: int, size_bytes: int) -> bool:
        return self._is_due(topic, step, sender, size_bytes) and self._whole.will_use(step)

    def _fits(self, step: int, sender: int, message: Message) -> bool:
        """Return whether a message is due, well formed and signed, and its first sketch the committed one."""
        peer = self._peer
        job = peer.job
        if not self._is_due(message.topic, step, sender, message.payload_bytes):
            return False
        owners = len(peer.history.owners[step])
        if message.topic != PART:  # all receivers get this very message
            return job.sum_messages.get((message, owners), lambda: self._is_intact(message, owners))
        if not self._is_intact(message, owners):
            return False
        _, first, path = message.content
        root = peer.history.roots[step][sender]
        return job.sum_messages.get(
            (root, step, sender, first, path),
            lambda: proves_last_part(root, job.terms.run, step, sender, len(job.lengths), sha256(first), path),
        )

    def _is_intact(self, message: Message, owners: int) -> bool:
        """Return whether a message is well formed, and signed by its sender."""
        pieces = message.content
        if type(pieces) is not tuple:
            return False
        lengths = [len(piece) if type(piece) is bytes else None for piece in pieces]
        if lengths != self._form(message.topic, owners).lengths:
            return False
        body = self._body(message.topic, pieces, self._peer.index)
        return message.digest == body and self._peer.job.messenger.is_authentic(message)

    def _body(self, topic: str, pieces: Pieces, receiver: int) -> bytes:
        """Return the digest that is signed. A partition names its owner, so that nobody can redirect it."""
        parts = (receiver.to_bytes(4, "little") if topic == PART else b"", *pieces)
        return self._peer.job.sum_messages.get(parts, lambda: digest("simdfl/sum", *parts))
