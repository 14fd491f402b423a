"""One digest of all that a deployment holds: every non-zero slot of every contract, and all account balances.

Whoever executes the same calls from the same start gets the same digest; it is compared, never stored in a slot.
"""

from __future__ import annotations

import hashlib
from typing import Any

from contracts_model.deployment import Deployment


def encode_value(value: Any) -> bytes:
    """Return a slot's key or value injectively as bytes: integers, texts, bytes and tuples of them.

    >>> encode_value(("a", 5))
    b't2:s1:ai1:5'

    Raises
    ------
    TypeError
        For anything else: contracts store nothing else.
    """
    if isinstance(value, tuple):
        return b"t%d:" % len(value) + b"".join(encode_value(piece) for piece in value)
    if isinstance(value, int):
        kind, raw = b"i", str(int(value)).encode()
    elif isinstance(value, (bytes, str)):
        kind, raw = (b"b", value) if isinstance(value, bytes) else (b"s", value.encode())
    else:
        raise TypeError(f"a slot cannot hold {type(value).__name__}")
    return kind + b"%d:" % len(raw) + raw


def state_digest(deployment: Deployment) -> bytes:
    """Return SHA-256 over all slots in the order of their names and keys, then all balances by account."""
    found = {
        encode_value((name, key)): encode_value(value)
        for name, slots in deployment.machine.storage.items()
        for key, value in slots.data.items()
    }
    balances = {account: value for account, value in deployment.wallets.balances.items() if value}
    hasher = hashlib.sha256(b"simdfl.contracts.v2")
    for key in sorted(found):
        hasher.update(encode_value((key, found[key])))
    for account in sorted(balances):
        hasher.update(encode_value((account, balances[account])))
    return hasher.digest()
