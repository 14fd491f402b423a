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

from __future__ import annotations

from collections.abc import Collection, Sequence
from functools import partial

import numpy as np

from contracts_model.formats import proves_last_part
from simdfl.aggregation.checked_sum import REPORT_BYTES, SKETCH_BYTES
from simdfl.crypto.hashing import digest, sha256
from simdfl.network import Message, Traffic
from simdfl.protocols.parts import part_size
from simdfl.protocols.training import Training
from simdfl.protocols.verified.exchange import Exchange
from simdfl.protocols.verified.peer import TOTAL, Member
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


class SumMessages:
    """One peer's messages of the phase SUM.

    Parameters
    ----------
    peer : Member
        The local peer.
    whole : Exchange
        Decides of which steps a lagging peer downloads updates.
    """

    def __init__(self, peer: Member, whole: Exchange) -> None:
        self._peer = peer
        self._whole = whole
        for topic in TOPICS:
            peer.inbox.admit(topic, self._fits, partial(self._is_expected, topic))

    def send(self, topic: str, step: int, pieces: Pieces, receivers: Sequence[int]) -> None:
        """Sign and send a message; a receiver that owns no partition may refuse to download it."""
        peer = self._peer
        owners = peer.history.owners[step]
        size_bytes = self.size_bytes(topic, step)
        traffic = Traffic.GRADIENT if topic in (PART, TOTAL) else Traffic.CONTROL
        body = _body(topic, pieces, receivers[0])
        message = peer.job.messenger.make(peer, topic, step, pieces, size_bytes, body, traffic)
        # Relays may share a message for several receivers; one for a single receiver takes its own path.
        awaiting = [other for other in receivers if other in owners] if len(receivers) > 1 else []
        peer.transport.send_each(message, awaiting)
        for other in receivers:
            if other not in awaiting:
                peer.transport.send(message, other)

    def size_bytes(self, topic: str, step: int) -> int:
        """Return the size of a message's content on the wire."""
        return payload_bytes(self._peer.job.training, topic, len(self._peer.history.owners[step]))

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
        owners = self._peer.history.owners.get(step)
        if owners is None or sender not in self.senders(topic, step):
            return False
        is_for_me = topic == TOTAL or self._peer.index in owners
        return is_for_me and size_bytes == self.size_bytes(topic, step)

    def _is_expected(self, topic: str, step: int, sender: int, size_bytes: int) -> bool:
        return self._is_due(topic, step, sender, size_bytes) and self._whole.will_use(step)

    def _fits(self, step: int, sender: int, message: Message) -> bool:
        """Return whether a message is due, well formed and signed, and its first sketch the committed one."""
        peer = self._peer
        job = peer.job
        topic = message.topic
        pieces = message.content
        if type(pieces) is not tuple or not self._is_due(topic, step, sender, message.payload_bytes):
            return False
        lengths = [len(piece) if type(piece) is bytes else None for piece in pieces]
        if lengths != piece_lengths(job.training, topic, len(peer.history.owners[step])):
            return False
        if message.digest != _body(topic, pieces, peer.index) or not job.messenger.is_authentic(message):
            return False
        if topic != PART:
            return True
        _, first, path = pieces
        root = peer.history.roots[step][sender]
        return proves_last_part(root, job.terms.run, step, sender, len(job.lengths), sha256(first), path)


def _body(topic: str, pieces: Pieces, receiver: int) -> bytes:
    """Return the digest that is signed. A partition names its owner, so that nobody can redirect it."""
    return digest("simdfl/sum", receiver.to_bytes(4, "little") if topic == PART else b"", *pieces)
