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
from simdfl.crypto.hashing import sha256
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


class Stage(NamedTuple):
    """The messages of one topic in one step: who sends them, and their real and simulated sizes."""

    step: int
    owners: frozenset[int]
    senders: Collection[int]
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
        self._stages: dict[str, Stage] = {}
        """By topic, the one that was needed last."""
        for topic in TOPICS:
            peer.inbox.admit(topic, self._fits, partial(self._is_expected, topic))

    def send(self, topic: str, step: int, pieces: Pieces, receivers: Sequence[int]) -> None:
        """Sign and send a message; a receiver that owns no partition may refuse to download it."""
        peer = self._peer
        stage = self._stage(topic, step)
        owners = stage.owners
        traffic = Traffic.GRADIENT if topic in (PART, TOTAL) else Traffic.CONTROL
        body = _statement(topic, pieces, receivers[0])
        message = peer.job.messenger.make(peer, topic, step, pieces, stage.payload_bytes, body, traffic)
        # Relays may share a message for several receivers; one for a single receiver takes its own path.
        awaiting = [other for other in receivers if other in owners] if len(receivers) > 1 else []
        if awaiting:
            peer.transport.send_each(message, awaiting)
        for other in receivers:
            if not awaiting or other not in owners:
                peer.transport.send(message, other)

    def size_bytes(self, topic: str, step: int) -> int:
        """Return the size of a message's content on the wire."""
        return self._stage(topic, step).payload_bytes

    def senders(self, topic: str, step: int) -> Collection[int]:
        """Return who owes a message on a topic, ascending."""
        return self._stage(topic, step).senders

    def _stage(self, topic: str, step: int) -> Stage:
        stage = self._stages.get(topic)
        if stage is None or stage.step != step:
            history, training = self._peer.history, self._peer.job.training
            owners = history.owners[step]
            senders = history.posted[step] if topic in (PART, REPORT) else dict.fromkeys(owners)
            sizes = piece_lengths(training, topic, len(owners)), payload_bytes(training, topic, len(owners))
            stage = self._stages[topic] = Stage(step, frozenset(owners), senders, *sizes)
        return stage

    def arrived(self, topic: str, step: int) -> tuple[Pieces, ...] | None:
        """Return the messages of all senders in their order, or None if one is missing."""
        held = self._peer.inbox.peek(topic, step)
        senders = self.senders(topic, step)
        return tuple(held[sender].content for sender in senders) if len(held) == len(senders) else None

    def _due_in(self, topic: str, step: int, sender: int, size_bytes: int) -> Stage | None:
        """Return the stage in which a message with this header is due to this peer, if any."""
        peer = self._peer
        if step not in peer.history.owners:
            return None
        stage = self._stage(topic, step)
        is_for_me = topic == TOTAL or peer.index in stage.owners
        return stage if is_for_me and sender in stage.senders and size_bytes == stage.payload_bytes else None

    def _is_expected(self, topic: str, step: int, sender: int, size_bytes: int) -> bool:
        return self._due_in(topic, step, sender, size_bytes) is not None and self._whole.will_use(step)

    def _fits(self, step: int, sender: int, message: Message) -> bool:
        """Return whether a message is due, well formed and signed, and its first sketch the committed one."""
        stage = self._due_in(message.topic, step, sender, message.payload_bytes)
        if stage is None:
            return False
        if message.topic == PART:
            return self._is_intact(message, stage) and self._has_committed_sketch(message)
        shared = message, len(stage.owners)  # all receivers get this very message
        return self._peer.job.sum_messages.get(shared, partial(self._is_intact, message, stage))

    def _is_intact(self, message: Message, stage: Stage) -> bool:
        """Return whether a message is well formed, and signed by its sender."""
        peer, pieces = self._peer, message.content
        if type(pieces) is not tuple:
            return False
        if [len(piece) if type(piece) is bytes else None for piece in pieces] != stage.lengths:
            return False
        return peer.job.messenger.states(message, _statement(message.topic, pieces, peer.index))

    def _has_committed_sketch(self, part: Message) -> bool:
        job, step, sender = self._peer.job, part.step, part.sender
        _, first, path = part.content
        root = self._peer.history.roots[step][sender]
        return job.sum_messages.get(
            (root, step, sender, first, path),
            lambda: proves_last_part(root, job.terms.run, step, sender, len(job.lengths), sha256(first), path),
        )


def _statement(topic: str, pieces: Pieces, receiver: int) -> tuple[str, *tuple[bytes, ...]]:
    """Return what is signed. A partition names its owner, so that nobody can redirect it."""
    parts: Pieces = receiver.to_bytes(4, "little") if topic == PART else b"", *pieces
    return "simdfl/sum", *parts
