"""The wire format: a frame is its length, its source's signature, and a message in MessagePack.

====== =====================================================================================
bytes  content
====== =====================================================================================
4      length of the rest, big-endian
65     signature of ``digest("simdfl/frame", run, body)`` by the peer that sends this copy
rest   the body: :class:`_Body` as an array
====== =====================================================================================

The length is checked before anything is buffered, and the signature before anything is parsed. A receiver derives
the size of a payload from its content, so no sender can misstate it.
"""

from collections.abc import Sequence
from typing import Annotated, Any, NamedTuple

import jax
import msgspec
import numpy as np

from contracts_model import Terms
from contracts_model.verification import ELEMENT_BYTES, transcript_bytes
from simdfl.crypto.hashing import digest_of_pieces
from simdfl.crypto.signatures import SIGNATURE_BYTES, Keypair, recover
from simdfl.errors import CryptoError, SimdflError
from simdfl.learning.engine.gradients import TrainingDivergedError
from simdfl.network import Message, Traffic
from simdfl.protocols.training import ModelState, Training
from simdfl.protocols.verified.beacon.state import DealtEpoch
from simdfl.protocols.verified.job import Gradient, checkpoint_bytes
from simdfl.protocols.verified.partitioned.messages import TOPICS, piece_lengths
from simdfl.protocols.verified.requests import REQUEST_BYTES

LENGTH_BYTES = 4
ENVELOPE_BYTES = 1024
"""Upper bound on all of a frame but its payload."""
ITEM_BYTES = 8
"""Upper bound on MessagePack's prefix of a byte string."""
DROPPED = ("malformed", "oversized", "unsigned")
"""The reasons for which a frame is dropped."""

Index = Annotated[int, msgspec.Meta(ge=0, lt=1 << 62)]
Word = Annotated[str, msgspec.Meta(max_length=32)]
Short = Annotated[bytes, msgspec.Meta(max_length=SIGNATURE_BYTES)]


class BadFrame(SimdflError):
    """A frame that is dropped; its one argument is a reason of :data:`DROPPED`."""


class _Record(msgspec.Struct, array_like=True, forbid_unknown_fields=True, tag=True):
    """Base of the payloads; each begins with its tag."""


class _Gradient(_Record, tag=0):
    content: bytes
    bound: tuple[Short, ...]


class _Dealings(_Record, tag=1):
    dealer: Index
    first_output: Index
    transcripts: tuple[bytes, ...]
    commitments: tuple[Short, ...]


class _Checkpoint(_Record, tag=2):
    params: bytes
    optimiser: tuple[bytes, ...]


class _Share(_Record, tag=3):
    share: bytes


class _Request(_Record, tag=4):
    what: Index | Word | None


class _Pieces(_Record, tag=5):
    pieces: Annotated[tuple[bytes, ...], msgspec.Meta(max_length=3)]


class _Checkpoints(_Record, tag=6):
    states: Annotated[tuple[_Checkpoint, ...], msgspec.Meta(max_length=3)]


class _Body(msgspec.Struct, array_like=True, forbid_unknown_fields=True):
    block: Index
    is_broadcast: bool
    topic: Word
    step: Index
    sender: Index
    traffic: Traffic
    digest: Short
    signature: Short
    payload: _Gradient | _Dealings | _Checkpoint | _Share | _Request | _Pieces | _Checkpoints


class Received(NamedTuple):
    """A decoded frame. Its ``source`` has signed it, had ``block``, and may relay the message of another peer."""

    source: int
    block: int
    message: Message
    is_broadcast: bool


class Wire:
    """The frames of one job.

    Parameters
    ----------
    terms : Terms
        Name the job and its members.
    training : Training
        Knows the sizes of gradients and checkpoints.
    """

    def __init__(self, terms: Terms, training: Training) -> None:
        self._terms, self._training, self.n_peers = terms, training, terms.n_peers
        self._members = {address: peer for peer, address in enumerate(terms.members)}
        self._decoder = msgspec.msgpack.Decoder(_Body)
        dealing_bytes = transcript_bytes(terms.n_peers, terms.n_peers) + ELEMENT_BYTES + 2 * ITEM_BYTES
        dealings_bytes = len(terms.outputs_of(0)) * dealing_bytes
        payloads = [training.message_bytes(), checkpoint_bytes(terms, training), dealings_bytes]
        if terms.sum_s:
            payloads += [sum(piece_lengths(training, topic, owners=1)) for topic in TOPICS]
        self.most_bytes = max(payloads) + ENVELOPE_BYTES
        """The size limit of a frame."""

    def encode(self, message: Message, keypair: Keypair, block: int, is_broadcast: bool = False) -> bytes:
        """Return the frame in which the holder of `keypair`, whose newest block is `block`, sends a message."""
        slot, signed = (message.topic, message.step, message.sender), (message.digest, message.signature)
        body = _Body(block, is_broadcast, *slot, message.traffic, *signed, _payload(message.content))
        return self.frame(msgspec.msgpack.encode(body), keypair)

    def frame(self, body: bytes, keypair: Keypair) -> bytes:
        """Return a body with its length and signature."""
        length = (SIGNATURE_BYTES + len(body)).to_bytes(LENGTH_BYTES)
        return length + keypair.sign(self._digest(body)) + body

    def _digest(self, body: bytes | memoryview) -> bytes:
        return digest_of_pieces("simdfl/frame", [self._terms.run], [body])

    def length(self, header: bytes) -> int:
        """Return how many bytes follow the first :data:`LENGTH_BYTES` of a frame.

        Raises
        ------
        BadFrame
            If they exceed the size limit.
        """
        if (length := int.from_bytes(header)) > self.most_bytes:
            raise BadFrame("oversized")
        return length

    def decode(self, rest: bytes) -> Received:
        """Return what a frame holds, given the bytes that follow its length.

        Raises
        ------
        BadFrame
            If no member of this job has signed it, or it holds no message.
        """
        signature, raw = rest[:SIGNATURE_BYTES], memoryview(rest)[SIGNATURE_BYTES:]
        source = self._members.get(recover(self._digest(raw), signature) or b"")
        if source is None:
            raise BadFrame("unsigned")
        try:
            body = self._decoder.decode(raw)
            content, size_bytes = self._content(body.payload)
        except (msgspec.DecodeError, CryptoError, TrainingDivergedError, ValueError) as error:
            raise BadFrame("malformed") from error
        if body.sender >= self.n_peers:
            raise BadFrame("malformed")
        slot, signed = (body.topic, body.step, body.sender), (body.digest, body.signature)
        message = Message(*slot, content, size_bytes, body.traffic, *signed)
        return Received(source, body.block, message, body.is_broadcast)

    def _content(self, payload: _Record) -> tuple[Any, int]:
        """Return a message's content, and the size that it counts as."""
        match payload:
            case _Gradient(content, bound):
                return Gradient(content, bound), len(content)
            case _Dealings(dealer, first, transcripts, commitments):
                outputs = range(first, first + len(transcripts))
                dealt = DealtEpoch(self._terms.run, dealer, outputs, transcripts, commitments)
                return dealt, dealt.size_bytes
            case _Checkpoint(params, optimiser):
                state = self._state(params, optimiser)
                return state, self._training.state_bytes(state)
            case _Checkpoints(several):
                states = tuple(self._state(one.params, one.optimiser) for one in several)
                return states, sum(map(self._training.state_bytes, states))
            case _Share(share):
                return share, len(share)
            case _Pieces(pieces):
                return pieces, sum(map(len, pieces))
        assert isinstance(payload, _Request)
        return payload.what, REQUEST_BYTES

    def _state(self, params: bytes, optimiser: Sequence[bytes]) -> ModelState:
        """Return a checkpoint, with the digest of what has arrived; raise a ValueError if it has other shapes."""
        genesis = self._training.genesis
        leaves, tree = jax.tree.flatten(genesis.opt_state)
        arrays = [_like(leaf, raw) for leaf, raw in zip(leaves, optimiser, strict=True)]
        return self._training.make_state(_like(genesis.params, params), jax.tree.unflatten(tree, arrays))


def _payload(content: object) -> Any:
    match content:
        case Gradient():
            return _Gradient(content.content, content.bound)
        case DealtEpoch():
            return _Dealings(content.dealer, content.outputs.start, content.transcripts, content.commitments)
        case ModelState():
            return _Checkpoint(_raw(content.params), tuple(map(_raw, jax.tree.leaves(content.opt_state))))
        case bytes():
            return _Share(content)
        case (ModelState(), *_):
            return _Checkpoints(tuple(map(_payload, content)))
        case tuple():
            return _Pieces(content)
        case int() | str() | None:
            return _Request(content)
    raise TypeError(f"a {type(content).__name__} has no wire format")


def _is_key(array: Any) -> bool:
    """Return whether an array holds the random key of an optimiser that adds noise."""
    return bool(jax.dtypes.issubdtype(array.dtype, jax.dtypes.prng_key))


def _raw(array: Any) -> bytes:
    return np.asarray(jax.random.key_data(array) if _is_key(array) else array).tobytes()


def _like(template: Any, raw: bytes) -> Any:
    """Return bytes as an array of the template's type and shape."""
    if _is_key(template):
        return jax.random.wrap_key_data(_like(jax.random.key_data(template), raw))
    return np.frombuffer(raw, template.dtype).reshape(template.shape)
