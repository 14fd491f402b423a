"""What is hashed and signed: one definition for contracts, peers and auditors.

Every hashed leaf is domain-separated by run, step (or output) and author, so bytes cannot be replayed in another
position, and a copied commitment cannot be opened. ``run`` identifies manifest, chain and contract, so nothing
made for one deployment is valid in another.
"""

from collections.abc import Callable, Sequence

from contracts_model.merkle import hash_leaf, merkle_root, root_of_hashes, verify_path
from contracts_model.runtime import Mask
from contracts_model.storage import WORD_BITS, members

WORD_BYTES = 32
PIECE_BYTES = 1 << 20


def place(run: bytes, label: bytes, step: int, author: int) -> bytes:
    """Return the 48-byte domain separator for a run, a purpose (4 letters), a step and an author."""
    return run + label + step.to_bytes(8, "little") + author.to_bytes(4, "little")


# ---- gradients


def part_leaf(run: bytes, step: int, contributor: int, part: int, content: bytes) -> bytes:
    """Return the leaf of one part of a gradient; where gradients travel whole, part 0 is all of it."""
    return _part_place(run, step, contributor, part) + content


def _part_place(run: bytes, step: int, contributor: int, part: int) -> bytes:
    return place(run, b"part", step, contributor) + part.to_bytes(4, "little")


def gradient_root(run: bytes, step: int, contributor: int, parts: Sequence[bytes]) -> bytes:
    """Return what a contributor commits to."""
    return root_of_hashes(part_hashes(run, step, contributor, parts))


def part_hashes(run: bytes, step: int, contributor: int, parts: Sequence[bytes]) -> list[bytes]:
    """Return the hashes of the leaves of a contributor's commitment."""
    return [hash_leaf(_part_place(run, step, contributor, part), content) for part, content in enumerate(parts)]


def proves_last_part(
    root: bytes, run: bytes, step: int, contributor: int, parts: int, last: bytes, sibling: bytes
) -> bool:
    """Return whether a commitment to two or three parts ends with this one; its path is one hash."""
    return verify_path(root, part_leaf(run, step, contributor, parts - 1, last), parts - 1, parts, [sibling])


def remainder_hash(content: bytes) -> bytes:
    """Return the hash of a compressed update's error-feedback residual.

    It is a Merkle root over chunks, so that all cores can hash in parallel.
    """
    return merkle_root([content[at : at + PIECE_BYTES] for at in range(0, len(content), PIECE_BYTES)])


# ---- secrets of the beacon


def dealing_context(run: bytes, output: int, dealer: int) -> bytes:
    """Return what a dealing's proofs are bound to."""
    return place(run, b"deal", output, dealer)


def dealing_leaf(context: bytes, transcript_digest: bytes, commitment: bytes) -> bytes:
    """Return the leaf of one dealing in the root that its dealer posts for an epoch."""
    return context + transcript_digest + commitment


# ---- signed messages: anchors, and votes on sidechain blocks


def message_digest(sha256: Callable[[bytes], bytes], run: bytes, topic: bytes, step: int, body: bytes) -> bytes:
    """Return what is signed: one slot is (run, topic, step), the body its content."""
    framed = b"simdfl.message" + run + len(topic).to_bytes(1, "little") + topic
    return sha256(framed + step.to_bytes(8, "little") + body)


# ---- sets of peers


def mask_bytes(mask: int) -> Mask:
    """Return a set of peers as it stands in events: little-endian, without trailing zeros.

    >>> mask_bytes(0b100000001).hex()
    '0101'
    """
    return Mask(mask.to_bytes((mask.bit_length() + 7) // 8, "little"))


def read_mask(mask: bytes) -> list[int]:
    """Return the peers in a set that stands in an event, ascending.

    >>> read_mask(mask_bytes(0b100000001))
    [0, 8]
    """
    return list(members(int.from_bytes(mask, "little")))


def mask_words(mask: int) -> list[int]:
    """Return a set of peers as an argument of a call: 256 peers a word; nobody is an empty list.

    >>> mask_words(0), mask_words(5), mask_words(1 << 256)
    ([], [5], [0, 1])
    """
    return [mask >> at & (1 << WORD_BITS) - 1 for at in range(0, mask.bit_length(), WORD_BITS)]


def read_words(words: Sequence[int]) -> int:
    """Return the bit mask that :func:`mask_words` made into words."""
    return int.from_bytes(b"".join(word.to_bytes(WORD_BYTES, "little") for word in words), "little")
