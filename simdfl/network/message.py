"""Messages as they travel: a slot (topic, step, sender), content, signature and real serialised size."""

from dataclasses import dataclass
from enum import IntEnum
from typing import Any

HEADER_BYTES = 8 + 8 + 4 + 4
"""Topic, step, sender and payload length."""


class Traffic(IntEnum):
    """The class under which bytes are counted."""

    GRADIENT = 0
    CONTROL = 1
    BEACON = 2
    CHAIN = 3


@dataclass(frozen=True, eq=False, slots=True, weakref_slot=True)
class Message:
    """One message. Messages compare by identity, since an attacker can copy any field.

    Parameters
    ----------
    topic : str
        What it is about; receivers wait by topic and step.
    step : int
        The training step (or beacon epoch, or dispute number) it belongs to.
    sender : int
        Index of the sending peer.
    content : object
        What the receiver reads; immutable.
    payload_bytes : int
        Serialised size of the content.
    traffic : Traffic
        The class under which its bytes are counted.
    digest : bytes
        Digest of the content, for signed messages; two messages of one slot with different digests
        are an equivocation.
    signature : bytes
        Signature of the slot and digest, empty for unsigned messages.
    """

    topic: str
    step: int
    sender: int
    content: Any
    payload_bytes: int
    traffic: Traffic
    digest: bytes = b""
    signature: bytes = b""

    @property
    def size_bytes(self) -> int:
        """Bytes on the wire: header, payload, signature."""
        return HEADER_BYTES + self.payload_bytes + len(self.signature)


class Copies:
    """One message in flight and who has it; it is relayed after `validate_ns`, unless that is negative."""

    __slots__ = ("is_frame", "message", "origin", "seen", "size_bytes", "validate_ns")

    def __init__(self, message: Message, origin: int, validate_ns: int, is_frame: bool) -> None:
        self.message, self.origin, self.validate_ns, self.is_frame = message, origin, validate_ns, is_frame
        self.size_bytes = message.size_bytes
        self.seen = {origin}

    def is_new_to(self, host: int) -> bool:
        """Mark the message as seen by a host; return whether this is its first copy."""
        is_new = host not in self.seen
        self.seen.add(host)
        return is_new


@dataclass(frozen=True)
class Copy:
    """The timing of one copy: when it was submitted, when it occupied the uplink, and when it arrived.

    For a control message, ``arrives_s`` leaves out what waits on the target's downlink before it. A bulk
    message is reported when it has arrived, is given up, or the run ends.
    """

    message: Message
    source: int
    target: int
    asked_s: float
    start_s: float
    end_s: float
    arrives_s: float
    sent_bytes: int = 0
    """Lost packets included."""
    has_losses: bool = False
