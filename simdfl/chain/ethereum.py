"""A job's transactions as an Ethereum node takes them: type 2 (EIP-1559), without an access list.

The simulated chains sign a shorter encoding of the same fields. Both bind the job's manifest: there through the
chain's first hash, here through the contracts' addresses, whose deployer is derived from that hash.

References
----------
EIP-1559, EIP-2718; Ethereum Yellow Paper, section 7 (contract addresses) and appendix B (RLP).
"""

from collections.abc import Sequence
from typing import NamedTuple

from simdfl.crypto.hashing import keccak256
from simdfl.crypto.signatures import ADDRESS_BYTES, Keypair

CONTRACTS = ("verifier", "treasury", "registry", "beacon", "ledger", "court", "rewards")
"""A job's contracts in the order of their deployment."""
TRANSACTIONS = "eip1559"
"""The name of this form in a published ``deployment.json``."""
CHAIN_ID_BYTES = 4
TYPE = b"\x02"
SHORT_BYTES = 55
"""Longest content whose length fits into RLP's first byte."""

Item = int | bytes | Sequence["Item"]


def rlp(item: Item) -> bytes:
    """Return the recursive length prefix encoding. Auditors need it without any extra, and need no decoder.

    >>> rlp([b"cat", 1024, 0, []]).hex()
    'c98363617482040080c0'
    """
    if isinstance(item, int):
        item = _big_endian(item)
    if not isinstance(item, bytes):
        return _with_length(0xC0, b"".join(map(rlp, item)))
    return item if len(item) == 1 and item[0] < 0x80 else _with_length(0x80, item)


def _big_endian(number: int) -> bytes:
    return number.to_bytes((number.bit_length() + 7) // 8)


def _with_length(offset: int, content: bytes) -> bytes:
    if len(content) <= SHORT_BYTES:
        return bytes([offset + len(content)]) + content
    length = _big_endian(len(content))
    return bytes([offset + SHORT_BYTES + len(length)]) + length + content


def created(sender: bytes, nonce: int) -> bytes:
    """Return the address of the contract that an account creates with a nonce."""
    return keccak256(rlp([sender, nonce]))[-ADDRESS_BYTES:]


class Fields(NamedTuple):
    """What a transaction signs beside the chain id, in Ethereum's order; an empty ``to`` creates a contract."""

    nonce: int
    tip_wei: int
    max_fee_wei: int
    gas_limit: int
    to: bytes
    value_wei: int
    calldata: bytes


class EthereumJob:
    """Where a job stands on an Ethereum chain.

    Parameters
    ----------
    first_hash : bytes
        See :func:`simdfl.chain.block.first_hash`.
    """

    def __init__(self, first_hash: bytes) -> None:
        self.chain_id = 1 + int.from_bytes(first_hash[:CHAIN_ID_BYTES])
        self.deployer = Keypair.from_seed(first_hash)
        """Anybody can derive it, and it has no rights in the contracts."""
        self.addresses = {name: created(self.deployer.address, nonce) for nonce, name in enumerate(CONTRACTS)}

    def signing_digest(self, fields: Fields) -> bytes:
        """Return the digest that the sender signs."""
        return keccak256(TYPE + rlp([self.chain_id, *fields, []]))

    def raw(self, fields: Fields, signature: bytes) -> bytes:
        """Return a signed transaction as ``eth_sendRawTransaction`` takes it."""
        r, s, parity = int.from_bytes(signature[:32]), int.from_bytes(signature[32:64]), signature[64]
        return TYPE + rlp([self.chain_id, *fields, [], parity, r, s])
