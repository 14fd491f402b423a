"""The EVM's accounts in plain dictionaries.

py-evm's own state is a Merkle trie with its own balances. A simulation needs no state root, but it has to share
balances with the chain, and to read the state of past blocks.
"""

from collections.abc import Callable
from typing import Any, Final, NamedTuple

from simdfl.chain.compiled.settings import MAX_CODE_BYTES
from simdfl.chain.execution import PROPOSER
from simdfl.crypto.hashing import keccak256

BALANCE: Final = "balance"
NONCE: Final = "nonce"
CODE: Final = "code"
Key = tuple[bytes, str | int]
"""An address, and one of the three above or a storage slot."""


class Header(NamedTuple):
    """A block as contracts see it; the chain's id is that of Hardhat's and Foundry's local chains."""

    number: int
    timestamp_s: int
    base_fee_wei: int
    parent_hash: bytes
    gas_limit: int = 60_000_000
    chain_id: int = 31_337
    max_code_bytes: int = MAX_CODE_BYTES


class TransactionState:
    """One transaction's changes over the state `before`, with the methods that py-evm's opcodes call.

    `before` returns None for a key that was never written.
    """

    coinbase = PROPOSER
    blob_base_fee = 1

    def __init__(self, before: Callable[[Key], Any], header: Header, hash_of: Callable[[int], bytes]) -> None:
        self.execution_context = header  # for the chain's id and its limit on code
        self.has_read_time = False
        self.block_number = max(1, header.number)  # on a real chain, no contract is deployed in block 0
        self.mix_hash = keccak256(header.parent_hash)
        self.gas_limit = header.gas_limit
        self.base_fee = header.base_fee_wei
        self.get_ancestor_hash = hash_of
        self.changes: dict[Key, Any] = {}
        self._before = before
        self._transient: dict[Key, bytes] = {}
        self._warm: dict[Key | bytes, bool] = {}
        self._undo: list[tuple[dict[Any, Any], Any, Any]] = []

    @property
    def timestamp(self) -> int:
        """The block's timestamp, for the opcode."""
        self.has_read_time = True
        return self.execution_context.timestamp_s

    def _get(self, key: Key) -> Any:
        return self.changes[key] if key in self.changes else self._before(key)

    def _set(self, table: dict[Any, Any], key: Any, value: Any) -> None:
        self._undo.append((table, key, table.get(key)))
        table[key] = value

    # ---- call frames

    def snapshot(self) -> int:
        """Return a mark to revert to."""
        return len(self._undo)

    def revert(self, snapshot: int) -> None:
        """Undo all since a mark, including warm accesses and transient storage."""
        while len(self._undo) > snapshot:
            table, key, value = self._undo.pop()
            if value is None:
                del table[key]
            else:
                table[key] = value

    def commit(self, snapshot: int) -> None:
        """Keep the undo log, since an outer frame may still revert."""

    # ---- accounts

    def get_balance(self, address: bytes) -> int:
        """Return a balance in wei."""
        return self._get((address, BALANCE)) or 0

    def set_balance(self, address: bytes, wei: int) -> None:
        """Set a balance."""
        self._set(self.changes, (address, BALANCE), wei)

    def delta_balance(self, address: bytes, wei: int) -> None:
        """Add to a balance."""
        self.set_balance(address, self.get_balance(address) + wei)

    def vanished_wei(self) -> int:
        """Return by how much the transaction has lowered the sum of all balances."""
        return sum((self._before(key) or 0) - wei for key, wei in self.changes.items() if key[1] == BALANCE)

    def get_nonce(self, address: bytes) -> int:
        """Return an account's nonce."""
        return self._get((address, NONCE)) or 0

    def increment_nonce(self, address: bytes) -> None:
        """Count a transaction or a creation."""
        self._set(self.changes, (address, NONCE), self.get_nonce(address) + 1)

    def get_code(self, address: bytes) -> bytes:
        """Return an account's runtime bytecode."""
        return self._get((address, CODE)) or b""

    def set_code(self, address: bytes, code: bytes) -> None:
        """Store the runtime bytecode of a new contract."""
        self._set(self.changes, (address, CODE), bytes(code))

    def get_code_hash(self, address: bytes) -> bytes:
        """Return the hash of an account's code."""
        return keccak256(self.get_code(address))

    def has_code_or_nonce(self, address: bytes) -> bool:
        """Return whether a creation at this address would collide."""
        return bool(self.get_nonce(address) or self.get_code(address))

    def account_exists(self, address: bytes) -> bool:
        """Return whether an account has code, a nonce or money; since EIP-161 no other exists."""
        return self.has_code_or_nonce(address) or self.get_balance(address) > 0

    def account_is_empty(self, address: bytes) -> bool:
        """Return the opposite of :meth:`account_exists`."""
        return not self.account_exists(address)

    def touch_account(self, address: bytes) -> None:
        """Do nothing, since empty accounts are not stored."""

    def delete_account(self, address: bytes) -> None:
        """Drop, at the transaction's end, a contract that it has both created and destroyed (EIP-6780)."""
        self.changes = {key: value for key, value in self.changes.items() if key[0] != address}
        self.set_balance(address, 0)

    # ---- storage

    def get_storage(self, address: bytes, slot: int, from_journal: bool = True) -> int:
        """Return a slot's value; without `from_journal`, as it was before the transaction."""
        return (self._get if from_journal else self._before)((address, slot)) or 0

    def set_storage(self, address: bytes, slot: int, value: int) -> None:
        """Write a slot."""
        self._set(self.changes, (address, slot), value)

    def delete_storage(self, address: bytes) -> None:
        """Do nothing: py-evm asks for this before a creation, and a free address has no storage here."""

    def get_transient_storage(self, address: bytes, slot: int) -> bytes:
        """Return a transient slot's value (EIP-1153)."""
        return self._transient.get((address, slot), b"")

    def set_transient_storage(self, address: bytes, slot: int, value: bytes) -> None:
        """Write a transient slot."""
        self._set(self._transient, (address, slot), value)

    # ---- warm accesses (EIP-2929)

    def is_address_warm(self, address: bytes) -> bool:
        """Return whether the transaction has accessed an account."""
        return address in self._warm

    def mark_address_warm(self, address: bytes) -> None:
        """Note the access to an account."""
        self._set(self._warm, address, True)

    def is_storage_warm(self, address: bytes, slot: int) -> bool:
        """Return whether the transaction has accessed a slot."""
        return (address, slot) in self._warm

    def mark_storage_warm(self, address: bytes, slot: int) -> None:
        """Note the access to a slot."""
        self._set(self._warm, (address, slot), True)
