"""py-ecc signs and recovers as libsecp256k1 does, so that a run is the same with either."""

from hashlib import sha256
from random import Random

import pytest
from py_ecc.secp256k1 import G

from simdfl.crypto.secp256k1 import ORDER, Key, NativeKey, PythonKey

EDGES = [number.to_bytes(32) for number in (0, 1, 5, ORDER - 1, ORDER, ORDER + 2, 2**256 - 1)]
needs_native = pytest.mark.skipif(Key is not NativeKey, reason="coincurve has no wheel for this Python")


@pytest.mark.parametrize("kind", [Key, PythonKey], ids=["default", "py-ecc"])
def test_the_usual_vector_of_deterministic_signatures(kind):
    key, digest = kind((1).to_bytes(32)), sha256(b"Satoshi Nakamoto").digest()
    assert key.sign(digest).hex() == (
        "934b1ea10a4b3c1757e2b0c017d0b6143ce3c9a7e6a4a49860d7a6ab210ee3d8"
        "2442ce9d2b916064108014783e923ec36b49743e2ffa1c4496f01a512aafd9e501"
    )
    assert kind.recover(digest, key.sign(digest)) == key.public_key()


@needs_native
def test_both_sign_to_the_same_bytes():
    random = Random(0)
    for digest in [*EDGES, *(random.randbytes(32) for _ in range(20))]:
        secret = random.randbytes(32)
        assert PythonKey(secret).public_key() == NativeKey(secret).public_key()
        assert PythonKey(secret).sign(digest) == NativeKey(secret).sign(digest)


@needs_native
def test_both_recover_the_same_key_or_none():
    """With r = the generator's x and s = the digest, the key would be the point at infinity."""
    for r in [*EDGES, G[0].to_bytes(32)]:
        for signature in (r + s + v for s in EDGES for v in (b"\0", b"\1")):
            assert PythonKey.recover(EDGES[1], signature) == NativeKey.recover(EDGES[1], signature)
