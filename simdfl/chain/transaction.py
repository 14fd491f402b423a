"""Transactions: a call, its nonce, its fees and the sender's signature, with a real serialised size."""

from __future__ import annotations

from dataclasses import dataclass, replace
from functools import cached_property, lru_cache

from contracts_model import Call, Event
from simdfl.crypto.encoding import Writer
from simdfl.crypto.hashing import digest

SIGNATURE_BYTES = 65
TIMES = 4
"""So many times the tip is offered for a call that has waited: usual tips are tiny, and some deadlines leave only
ten blocks."""


def tip_paid_wei(call: Transaction | Receipt, base_fee_wei: int) -> int:
    """Return what a call tips for each unit of gas: what it offers, as far as its cap leaves room (EIP-1559)."""
    return min(call.priority_fee_wei, call.max_fee_wei - base_fee_wei)


@lru_cache(1024)
def _signing_digest(chain_id: bytes, body: bytes) -> bytes:
    return digest("simdfl/transaction", chain_id, body)


@dataclass(frozen=True)
class Transaction:
    """A signed transaction (EIP-1559 fields).

    ``calldata`` is the ABI encoding of `call`; ``signature`` covers every other field.
    """

    call: Call
    calldata: bytes
    nonce: int
    gas_limit: int
    max_fee_wei: int
    priority_fee_wei: int
    signature: bytes = b""

    @cached_property
    def body(self) -> bytes:
        """What is signed."""
        writer = Writer().u64(self.nonce, self.gas_limit, self.max_fee_wei, self.priority_fee_wei)
        writer = writer.var(self.call.contract.encode()).raw(self.call.value_wei.to_bytes(32, "little"))
        return writer.var(self.calldata).done()

    def signed(self, signature: bytes) -> Transaction:
        """Return the transaction with its signature, which is no part of what is signed."""
        fees = self.gas_limit, self.max_fee_wei, self.priority_fee_wei
        signed = Transaction(self.call, self.calldata, self.nonce, *fees, signature)
        signed.__dict__["body"] = self.body
        return signed

    @property
    def replacing_tip_wei(self) -> int:
        """A tip that is just enough for another call to take this one's place: a tenth more."""
        return self.priority_fee_wei * 11 // 10 + 1

    def paying_more(self, base_fee_wei: int, most_tip_wei: int, most_fee_wei: int, blocks: int) -> Transaction:
        """Return the same call for a higher fee after so many blocks, or this one if it offers enough.

        The tip grows until it is what the call is worth: soon it is dear to fill all blocks until a deadline.
        The cap follows the base fee, which everybody must pay, as far as there is money for it. Else all later
        calls would wait behind this one for ever. All amounts are for a unit of gas.
        """
        tip_wei = min(TIMES**blocks * self.priority_fee_wei + 1, most_tip_wei)
        if tip_wei < self.replacing_tip_wei and self.max_fee_wei >= base_fee_wei:
            return self
        tip_wei = max(tip_wei, self.replacing_tip_wei)
        cap_wei = min(2 * base_fee_wei + tip_wei, most_fee_wei)
        if cap_wei < max(base_fee_wei, tip_wei):
            return self
        return replace(self, max_fee_wei=cap_wei, priority_fee_wei=tip_wei, signature=b"")

    def signing_digest(self, chain_id: bytes) -> bytes:
        """Return the digest to sign; it binds the chain."""
        return _signing_digest(chain_id, self.body)

    @property
    def size_bytes(self) -> int:
        """Bytes on the wire."""
        return len(self.body) + SIGNATURE_BYTES


@dataclass(frozen=True)
class Receipt:
    """What became of a transaction in its block."""

    block: int
    position: int
    sender: bytes
    contract: str
    function: str
    calldata: bytes
    value_wei: int
    nonce: int
    gas_limit: int
    max_fee_wei: int
    priority_fee_wei: int
    signature: bytes
    gas_used: int
    fee_wei: int
    reason: str
    events: tuple[Event, ...]
