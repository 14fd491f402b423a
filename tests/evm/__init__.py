"""The contracts' twins in Vyper, on real EVMs."""

import sys
from types import SimpleNamespace

from btclib_libsecp256k1 import recovery


def _recovered(signature, digest, hasher):
    key = recovery.recover(digest, signature[:64], signature[64], compressed=False)
    return SimpleNamespace(format=lambda compressed: key)


# The execution specifications import coincurve for this one call, and it has no build for this Python.
sys.modules.setdefault(
    "coincurve", SimpleNamespace(PublicKey=SimpleNamespace(from_signature_and_message=_recovered))
)
