"""Shamir's secret sharing of 32-byte secrets among peers, without proofs.

>>> rng = np.random.default_rng(0)
>>> secret = draw_secret(rng)
>>> shares = split(secret, holders=[0, 3, 7], threshold=2, rng=rng)
>>> combine({holder: shares[holder] for holder in (0, 7)}) == secret
True
"""

from collections.abc import Collection, Mapping
from functools import lru_cache

import numpy as np

from simdfl.crypto.sharing.polynomial import evaluate, lagrange_at

__all__ = ["combine", "draw_secret", "split"]

PRIME = 2**256 - 189
"""The largest prime of 32 bytes."""
SECRET_BYTES = 32


def draw_secret(rng: np.random.Generator) -> bytes:
    """Return a random element of the field, as 32 bytes."""
    return (int.from_bytes(rng.bytes(SECRET_BYTES)) % PRIME).to_bytes(SECRET_BYTES)


def split(secret: bytes, holders: Collection[int], threshold: int, rng: np.random.Generator) -> dict[int, bytes]:
    """Return a share of 32 bytes for each holder, numbered from 0; any `threshold` of them give the secret.

    Raises
    ------
    ValueError
        If the secret is no element of the field, or the holders could never recover it.
    """
    if len(secret) != SECRET_BYTES or int.from_bytes(secret) >= PRIME:
        raise ValueError("a secret is a number below 2**256 - 189 in 32 bytes; make it with draw_secret")
    if not 1 <= threshold <= len(set(holders)) or min(holders) < 0:
        raise ValueError(f"holders count from 0, and the threshold is from 1 to their number; got {threshold}")
    coefficients = [int.from_bytes(one) for one in (secret, *(draw_secret(rng) for _ in range(threshold - 1)))]
    return {holder: evaluate(coefficients, int(holder) + 1, PRIME).to_bytes(SECRET_BYTES) for holder in holders}


def combine(shares: Mapping[int, bytes]) -> bytes:
    """Return the secret from shares by holder; from fewer than the threshold, an unrelated value."""
    weighted = zip(_weights(tuple(map(int, shares))), shares.values(), strict=True)
    return (sum(weight * int.from_bytes(share) for weight, share in weighted) % PRIME).to_bytes(SECRET_BYTES)


@lru_cache(maxsize=16)
def _weights(holders: tuple[int, ...]) -> list[int]:
    return lagrange_at(0, [holder + 1 for holder in holders], PRIME)
