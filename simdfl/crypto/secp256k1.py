"""Two implementations of recoverable ECDSA on secp256k1 that give the same bytes.

:data:`Key` is libsecp256k1's where coincurve is installed, and otherwise py-ecc's, which is slower.
"""

from __future__ import annotations

from importlib.util import find_spec

ORDER = 0xFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFEBAAEDCE6AF48A03BBFD25E8CD0364141
_FIRST_V = 27
"""py-ecc counts recovery identifiers from here, as Ethereum's first transactions did."""


class NativeKey:
    """A private key of 32 bytes in libsecp256k1."""

    def __init__(self, secret: bytes) -> None:
        import coincurve

        self._key = coincurve.PrivateKey(secret)

    def public_key(self) -> bytes:
        """Return the uncompressed public key."""
        return self._key.public_key.format(compressed=False)

    def sign(self, digest: bytes) -> bytes:
        """Return ``r || s || v``."""
        return self._key.sign_recoverable(digest, hasher=None)

    @staticmethod
    def recover(digest: bytes, signature: bytes) -> bytes | None:
        """Return the signer's uncompressed public key, or None if the signature has none."""
        import coincurve

        try:
            key = coincurve.PublicKey.from_signature_and_message(signature, digest, hasher=None)
        except Exception:  # coincurve raises a bare Exception on malformed or unrecoverable signatures
            return None
        return key.format(compressed=False)


class PythonKey:
    """A private key of 32 bytes in py-ecc, whose arithmetic is not constant-time."""

    def __init__(self, secret: bytes) -> None:
        self._secret = secret

    def public_key(self) -> bytes:
        """Return the uncompressed public key."""
        from py_ecc.secp256k1 import privtopub

        return b"\x04" + _words(*privtopub(self._secret))

    def sign(self, digest: bytes) -> bytes:
        """Return ``r || s || v``."""
        from py_ecc.secp256k1 import ecdsa_raw_sign

        # RFC 6979 derives the nonce from the reduced digest; py-ecc does not reduce it.
        v, r, s = ecdsa_raw_sign(_words(int.from_bytes(digest) % ORDER), self._secret)
        return _words(r, s) + bytes([v - _FIRST_V])

    @staticmethod
    def recover(digest: bytes, signature: bytes) -> bytes | None:
        """Return the signer's uncompressed public key, or None if the signature has none."""
        from py_ecc.secp256k1 import ecdsa_raw_recover

        r, s = int.from_bytes(signature[:32]), int.from_bytes(signature[32:64])
        if not (0 < r < ORDER and 0 < s < ORDER):
            return None
        try:
            x, y = ecdsa_raw_recover(digest, (signature[64] + _FIRST_V, r, s))
        except ValueError:
            return None
        return b"\x04" + _words(x, y) if y else None  # y = 0 stands for the point at infinity


def _words(*numbers: int) -> bytes:
    return b"".join(number.to_bytes(32) for number in numbers)


Key: type[NativeKey | PythonKey] = NativeKey if find_spec("coincurve") else PythonKey
