"""The double masking of secure aggregation: one client's side of one sum, and the server's unmasking.

Client u sends ``x_u + PRG(b_u) + sum over v of ±PRG(s_uv)``. The pairwise masks, from X25519 key agreements,
cancel in the sum. Each client has shared b_u and its agreement key among all, so the server can remove the own
mask of a survivor, or the pairwise masks of a dropout. Masks are AES-CTR streams, and AES-GCM seals the shares.

References
----------
Bonawitz et al., "Practical secure aggregation for privacy-preserving machine learning", CCS 2017, figure 4,
without the parts against an active server.
"""

from collections.abc import Collection, Mapping
from typing import NamedTuple

import numpy as np
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from simdfl.crypto.hashing import sha256
from simdfl.crypto.shamir import SECRET_BYTES, combine, draw_secret, split

NONCE_BYTES = 12


class PublicKeys(NamedTuple):
    """A client's keys for one sum: to seal shares, and to agree on pairwise masks."""

    sealing: bytes
    masking: bytes


def modulus_bits(bits: int, n_clients: int) -> int:
    """Return the width in which the sum of inputs of `bits` bits cannot overflow.

    >>> modulus_bits(16, 1024), modulus_bits(16, 1025)
    (26, 27)
    """
    return bits + (n_clients - 1).bit_length()


def word(width: int) -> np.dtype:
    """Return the type in which entries of up to 64 bits are computed."""
    return np.dtype("<u4" if width <= 32 else "<u8")


class Masker:
    """One client in one sum; its keys are never used again. The methods are the rounds, in order."""

    def __init__(self, index: int, threshold: int, width: int, rng: np.random.Generator) -> None:
        self._index, self._threshold, self.width, self._rng = index, threshold, width, rng
        self._own_seed, self._masking_secret = draw_secret(rng), draw_secret(rng)
        self._sealing_key = X25519PrivateKey.from_private_bytes(draw_secret(rng))

    def advertise(self) -> PublicKeys:
        """Return the public keys."""
        keys = self._sealing_key, X25519PrivateKey.from_private_bytes(self._masking_secret)
        return PublicKeys(*(key.public_key().public_bytes_raw() for key in keys))

    def share(self, keys: Mapping[int, PublicKeys]) -> dict[int, bytes]:
        """Return, sealed for each other client with `keys`, its shares of the own seed and of the masking key."""
        seeds, secrets = (
            split(one, keys, self._threshold, self._rng) for one in (self._own_seed, self._masking_secret)
        )
        self._keys, self._held = keys, {self._index: seeds[self._index] + secrets[self._index]}
        self._boxes = {v: AESGCM(_agree(self._sealing_key, keys[v].sealing)) for v in keys if v != self._index}
        nonce = self._index.to_bytes(NONCE_BYTES)
        return {v: box.encrypt(nonce, seeds[v] + secrets[v], None) for v, box in self._boxes.items()}

    def mask(self, values: np.ndarray, sealed: Mapping[int, bytes]) -> np.ndarray:
        """Return integers (d,) under the own mask, and one for each client whose `sealed` shares have come."""
        self._held |= {v: self._boxes[v].decrypt(v.to_bytes(NONCE_BYTES), box, None) for v, box in sealed.items()}
        masked = values.astype(word(self.width))
        masked += _stream(self._own_seed, masked)
        _add_pairwise(masked, self._index, self._masking_secret, {v: self._keys[v] for v in sealed})
        return masked & ((1 << self.width) - 1)

    def reveal(self, survivors: Collection[int]) -> dict[int, bytes]:
        """Return one share of each client: of a survivor's own seed, or of a dropout's masking key.

        Both would uncover an input that comes late, so a second call gets nothing; nor do too few survivors.
        """
        held, self._held, alive = self._held, {}, set(survivors)
        if len(alive & held.keys()) < self._threshold:
            return {}
        return {v: both[:SECRET_BYTES] if v in alive else both[SECRET_BYTES:] for v, both in held.items()}


def unmask(
    masked: Mapping[int, np.ndarray],
    keys: Mapping[int, PublicKeys],
    revealed: Mapping[int, Mapping[int, bytes]],
    width: int,
) -> np.ndarray:
    """Return the sum (d,) of the survivors' inputs, from what at least a threshold of them have `revealed`."""
    total = np.zeros_like(next(iter(masked.values())))
    for client in next(iter(revealed.values())):
        secret = combine({holder: shares[client] for holder, shares in revealed.items()})
        if client in masked:
            total += masked[client] - _stream(secret, total)
        else:
            _add_pairwise(total, client, secret, {v: keys[v] for v in masked})
    return total & ((1 << width) - 1)


def _add_pairwise(total: np.ndarray, client: int, secret: bytes, others: Mapping[int, PublicKeys]) -> None:
    key = X25519PrivateKey.from_private_bytes(secret)
    for other, public in others.items():
        (np.add if client > other else np.subtract)(total, _stream(_agree(key, public.masking), total), out=total)


def _agree(key: X25519PrivateKey, public: bytes) -> bytes:
    return sha256(key.exchange(X25519PublicKey.from_public_bytes(public)))


def _stream(seed: bytes, like: np.ndarray) -> np.ndarray:
    cipher = Cipher(algorithms.AES(seed), modes.CTR(bytes(16))).encryptor()
    return np.frombuffer(cipher.update(bytes(like.nbytes)), like.dtype)
