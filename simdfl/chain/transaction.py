"""Transactions: a call, its nonce, its fees and the sender's signature, with a real serialised size."""

from dataclasses import dataclass, field, replace
from functools import cached_property, lru_cache
from typing import Any

from contracts_model import Call, Event
from simdfl.crypto.hashing import digest
from simdfl.support.canonical_bytes import Writer
from simdfl.units import SIGNATURE_BYTES

CONSTRUCTOR = "constructor"
"""The function by which a node deploys a compiled contract, and the event that tells of it."""
TIMES = 4
"""Factor on the priority fee per block waited. It is large because usual priority fees are tiny, and some
deadlines leave only ten blocks.
"""


def tip_paid_wei(call: Transaction | Receipt, base_fee_wei: int) -> int:
    """Return the effective priority fee per gas: the bid, limited by the fee cap (EIP-1559)."""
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
        """The smallest priority fee with which another transaction replaces this one: a tenth more."""
        return self.priority_fee_wei * 11 // 10 + 1

    def paying_more(self, base_fee_wei: int, most_tip_wei: int, most_fee_wei: int, blocks: int) -> Transaction:
        """Return this transaction with fees bumped for `blocks` blocks waited, or itself if none can rise.

        The priority fee grows geometrically up to `most_tip_wei`, which soon makes block stuffing until a
        deadline expensive. The fee cap follows the base fee up to `most_fee_wei`, so that later nonces are not
        blocked for ever. All amounts are per unit of gas.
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
    return_value: Any = field(default=None, compare=False, repr=False)
    """What the function of a user's contract has returned. It is not hashed, and costs no traffic."""

    @property
    def contract_address(self) -> bytes | None:
        """The address of the contract that the transaction has deployed, if it has."""
        has_deployed = self.function == CONSTRUCTOR and self.events and self.events[-1].name == CONSTRUCTOR
        return self.events[-1].fields.get("address") if has_deployed else None
