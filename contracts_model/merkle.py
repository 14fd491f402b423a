"""Merkle trees: one 32-byte root commits to a list; a logarithmic path proves one entry.

Leaves, inner vertices and the root are hashed with prefixes 0x00, 0x01 and 0x02, so none can pose as another.
The root also binds the number of leaves. A vertex without a sibling moves up unchanged, which gives the
unbalanced tree of RFC 6962.

References
----------
.. [1] Laurie, Langley and Kasper, *Certificate Transparency*, RFC 6962, section 2.1.
"""

from collections.abc import Sequence
from functools import lru_cache
from hashlib import sha256

_LEAF, _INNER, _ROOT = b"\x00", b"\x01", b"\x02"


def _next_level(level: list[bytes]) -> list[bytes]:
    """Hash pairs of vertices; an odd last one moves up as it is."""
    above = [sha256(_INNER + level[k] + level[k + 1]).digest() for k in range(0, len(level) - 1, 2)]
    if len(level) % 2:
        above.append(level[-1])
    return above


def _hash_leaves(leaves: Sequence[bytes]) -> list[bytes]:
    if not leaves:
        raise ValueError("a Merkle tree needs at least one leaf")
    return [sha256(_LEAF + leaf).digest() for leaf in leaves]


def _levels(hashes: list[bytes]) -> list[list[bytes]]:
    """Return all levels of the tree over these leaves; the last one is RFC 6962's tree head."""
    levels = [hashes]
    while len(levels[-1]) > 1:
        levels.append(_next_level(levels[-1]))
    return levels


def hash_leaf(*pieces: bytes) -> bytes:
    """Return the hash of a leaf that is given in pieces: a long one need not be copied."""
    state = sha256(_LEAF)
    for piece in pieces:
        state.update(piece)
    return state.digest()


def _bind_size(head: bytes, size: int) -> bytes:
    return sha256(_ROOT + size.to_bytes(8, "little") + head).digest()


def merkle_root(leaves: Sequence[bytes]) -> bytes:
    """Return the 32-byte root of `leaves`.

    Raises
    ------
    ValueError
        There are no leaves.

    Examples
    --------
    >>> merkle_root([b"a"]) == merkle_root([b"a", b"a"])
    False
    """
    return root_of_hashes(_hash_leaves(leaves))


def root_of_hashes(hashes: list[bytes]) -> bytes:
    """Return the root of leaves with these hashes, of which there is at least one."""
    return _bind_size(_levels(hashes)[-1][0], len(hashes))


def merkle_path(leaves: Sequence[bytes], index: int) -> tuple[bytes, ...]:
    """Return the siblings of leaf `index`, from the bottom up.

    Raises
    ------
    ValueError
        There are no leaves.
    IndexError
        `index` is outside ``0 .. len(leaves) - 1``.
    """
    return path_of_hashes(_hash_leaves(leaves), index)


def path_of_hashes(hashes: list[bytes], index: int) -> tuple[bytes, ...]:
    """Return :func:`merkle_path` of leaves with these hashes."""
    if not 0 <= index < len(hashes):
        raise IndexError(f"leaf index {index} outside 0..{len(hashes) - 1}")
    return _path(_levels(hashes), index)


def merkle_paths(leaves: Sequence[bytes]) -> list[tuple[bytes, ...]]:
    """Return :func:`merkle_path` of every leaf."""
    levels = _levels(_hash_leaves(leaves))
    return [_path(levels, index) for index in range(len(leaves))]


def _path(levels: list[list[bytes]], index: int) -> tuple[bytes, ...]:
    siblings = [(level, (index >> height) ^ 1) for height, level in enumerate(levels)]
    return tuple([level[sibling] for level, sibling in siblings if sibling < len(level)])


def merkle_root_from_path(leaf: bytes, index: int, size: int, path: Sequence[bytes]) -> bytes | None:
    """Return the root that a path leads to, or None where its length does not fit `index` and `size`."""
    if not 0 <= index < size:
        return None
    vertex, used, width = sha256(_LEAF + leaf).digest(), 0, size
    while width > 1:
        if index ^ 1 < width:
            if used == len(path):
                return None
            sibling = path[used]
            used += 1
            vertex = sha256(_INNER + (sibling + vertex if index & 1 else vertex + sibling)).digest()
        index, width = index >> 1, width + 1 >> 1
    return _bind_size(vertex, size) if used == len(path) else None


def verify_path(root: bytes, leaf: bytes, index: int, size: int, path: Sequence[bytes]) -> bool:
    """Return whether `leaf` is entry `index` of the `size` leaves under `root`.

    >>> leaves = [b"a", b"b", b"c"]
    >>> verify_path(merkle_root(leaves), b"c", 2, 3, merkle_path(leaves, 2))
    True
    """
    if not {len(root)}.issuperset(map(len, path)):
        return False
    return merkle_root_from_path(leaf, index, size, path) == root


@lru_cache(4096)
def climb(index: int, size: int, given: int) -> tuple[int, bool]:
    """Return how many of `given` siblings the path of leaf `index` uses, and whether it reaches the root.

    >>> climb(2, 3, 1), climb(4, 5, 1), climb(0, 8, 2)
    ((1, True), (1, True), (2, False))
    """
    used = 0
    while size > 1:
        if index ^ 1 < size:
            if used == given:
                return used, False
            used += 1
        index, size = index // 2, (size + 1) // 2
    return used, True
