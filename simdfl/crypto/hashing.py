"""Hashes with domain separation: a digest made for one purpose never equals one made for another.

The framing writes the tag and every part behind its own length, hence ``digest("t", b"ab", b"c")`` and
``digest("t", b"a", b"bc")`` hash different strings.

References
----------
.. [1] FIPS 180-4 (SHA-256), FIPS 202 (SHAKE-128); Keccak-256 with the padding that Ethereum kept.
"""

import hashlib
from collections.abc import Iterable, Sequence

from Crypto.Hash import keccak


def _frame(tag: str, parts: tuple[bytes, ...]) -> bytes:
    """Encode tag and parts injectively."""
    pieces = []
    for piece in (tag.encode(), *parts):
        pieces += [len(piece).to_bytes(8, "little"), piece]
    return b"".join(pieces)


def sha256(data: bytes | memoryview) -> bytes:
    """Return the plain SHA-256 of `data` (32 bytes)."""
    return hashlib.sha256(data).digest()


def digest(tag: str, *parts: bytes) -> bytes:
    """Return the 32-byte hash of `parts` in the domain `tag`, injective in the list of parts.

    >>> digest("t", b"ab", b"c") == digest("t", b"a", b"bc")
    False
    """
    return hashlib.sha256(_frame(tag, parts)).digest()


def digest_of_pieces(tag: str, *parts: Sequence[bytes | memoryview]) -> bytes:
    """Return the :func:`digest` of parts that are given in pieces, without copying them.

    >>> digest_of_pieces("t", [b"a", b"b"], [b"c"]) == digest("t", b"ab", b"c")
    True
    """
    sizes = [sum(memoryview(piece).nbytes for piece in pieces) for pieces in parts]
    return digest_of_streams(tag, *zip(sizes, parts))


def digest_of_streams(tag: str, *parts: tuple[int, Iterable[bytes | memoryview]]) -> bytes:
    """Return the :func:`digest` of parts that need not fit into memory; each is its size and its pieces.

    >>> digest_of_streams("t", (2, iter([b"a", b"b"]))) == digest("t", b"ab")
    True
    """
    state = hashlib.sha256(_frame(tag, ()))
    for size_bytes, pieces in parts:
        state.update(size_bytes.to_bytes(8, "little"))
        for piece in pieces:
            state.update(piece)
    return state.digest()


def xof(tag: str, *parts: bytes, size: int) -> bytes:
    """Return `size` bytes of SHAKE-128 over `parts` in the domain `tag` (128-bit security)."""
    return hashlib.shake_128(_frame(tag, parts)).digest(size)


def xof_series(tag: str, *parts: bytes, count: int, size: int) -> list[bytes]:
    """Return ``xof(tag, *parts, k, size=size)`` for k = 0 .. `count` - 1, written in four little-endian bytes.

    >>> xof_series("t", b"a", count=2, size=3)[1] == xof("t", b"a", bytes([1, 0, 0, 0]), size=3)
    True
    """
    common, found = hashlib.shake_128(_frame(tag, parts)), []
    for number in range(count):
        state = common.copy()
        state.update((4).to_bytes(8, "little") + number.to_bytes(4, "little"))
        found.append(state.digest(size))
    return found


def keccak256(data: bytes) -> bytes:
    """Return Ethereum's Keccak-256 of `data` (32 bytes; not SHA-3, whose padding differs)."""
    return keccak.new(digest_bits=256, data=data).digest()
