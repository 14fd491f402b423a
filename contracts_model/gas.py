"""Gas prices, from named constants, and the meter that one transaction runs under.

The constants are those of the Osaka fork (execution-specs, ``ethereum-execution`` 2.20.0; see
``data/README.md``). Storage follows EIP-2929 (cold and warm slots), EIP-2200 (net metering by the original
value) and EIP-3529 (refunds, capped at a fifth of the gas used); calldata follows EIP-2028 with the floor of
EIP-7623; BLS12-381 precompiles follow EIP-2537.

What is left, arithmetic and memory, depends on the compiled code: one constant a function stands for it
(:func:`computing_gas`), so a call costs what it costs its Vyper twin in ``simdfl/live/contracts/`` to within 2 %.
"""

import csv
from collections.abc import Hashable, Mapping
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from typing import Any, Protocol

TX_BASE_GAS = 21_000
CALLDATA_ZERO_BYTE_GAS = 4
CALLDATA_NONZERO_BYTE_GAS = 16
CALLDATA_FLOOR_TOKEN_GAS = 10
CALLDATA_TOKENS_PER_NONZERO_BYTE = 4
TX_GAS_CAP = 1 << 24

COLD_SLOAD_GAS = 2_100
WARM_ACCESS_GAS = 100
SSTORE_SET_GAS = 20_000
SSTORE_RESET_GAS = 2_900
SSTORE_CLEAR_REFUND_GAS = 4_800
MAX_REFUND_QUOTIENT = 5
COLD_ACCOUNT_GAS = 2_600
CALL_VALUE_GAS = 9_000
CALL_STIPEND_GAS = 2_300

LOG_GAS = 375
LOG_TOPIC_GAS = 375
LOG_DATA_BYTE_GAS = 8

KECCAK_BASE_GAS = 30
KECCAK_WORD_GAS = 6
SHA256_BASE_GAS = 60
SHA256_WORD_GAS = 12
ECRECOVER_GAS = 3_000
BLS_G1_ADD_GAS = 375
BLS_G1_MUL_GAS = 12_000

MAPPING_SLOT_GAS = KECCAK_BASE_GAS + 2 * KECCAK_WORD_GAS
"""keccak256 of a 64-byte key: one level of a mapping."""


def words(size_bytes: int) -> int:
    """Return the number of 32-byte words that hold `size_bytes`."""
    return (size_bytes + 31) // 32


def hashing_gas(size_bytes: int) -> int:
    """Return what the precompile for SHA-256 charges, without the call to it.

    >>> hashing_gas(0), hashing_gas(33)
    (60, 84)
    """
    return SHA256_BASE_GAS + SHA256_WORD_GAS * words(size_bytes)


def intrinsic_and_floor_gas(calldata: bytes) -> tuple[int, int]:
    """Return what a transaction with this calldata pays before it runs, and the least that it pays.

    Both count in tokens: a zero byte is one, any other four.

    >>> intrinsic_and_floor_gas(bytes([0, 0, 7]))
    (21024, 21060)
    """
    zeros = calldata.count(0)
    tokens = zeros + (len(calldata) - zeros) * CALLDATA_TOKENS_PER_NONZERO_BYTE
    return TX_BASE_GAS + tokens * CALLDATA_ZERO_BYTE_GAS, TX_BASE_GAS + tokens * CALLDATA_FLOOR_TOKEN_GAS


COMPUTING = Path(__file__).parent / "data" / "computing_gas.csv"


@cache
def _computing() -> dict[tuple[str, str], int]:
    with COMPUTING.open(encoding="utf-8", newline="") as lines:
        return {(row["contract"], row["function"]): int(row["gas"]) for row in csv.DictReader(lines)}


def computing_gas(contract: str, function: str) -> int:
    """Return what a call spends on arithmetic and memory, as measured on the compiled twins.

    All kinds of beacon share the PVSS beacon's code.
    """
    table = _computing()
    return table.get((contract, function), table.get(("beacon", function), 0))


class State(Protocol):
    """What a transaction changes and a revert restores: storage, balances."""

    def restore(self, values: Mapping[Any, Any]) -> None:
        """Give entries back the values they had."""


@dataclass(eq=False, slots=True)
class Meter:
    """Gas, access lists and the undo log of one transaction.

    The log names each state that was touched and the values that its entries had when they were touched first.
    Whether the limit was passed is asked once, at the end: a call that runs out of gas has no effects, wherever
    it happened.
    """

    limit: int
    used: int = 0
    refund: int = 0
    accounts: set[Hashable] = field(default_factory=set)
    undo: list[tuple[State, Mapping[Any, Any]]] = field(default_factory=list)

    def charge(self, gas: int) -> None:
        """Spend `gas`."""
        self.used += gas

    def store(self, access_gas: int, original: Any, current: Any, new: Any) -> None:
        """Charge a write to a storage slot, with what finding it costs (EIP-2200 with EIP-2929 and EIP-3529)."""
        if new == current:
            self.used += access_gas + WARM_ACCESS_GAS
        elif original == current:
            self.used += access_gas + (SSTORE_RESET_GAS if original else SSTORE_SET_GAS)
            if original and not new:
                self.refund += SSTORE_CLEAR_REFUND_GAS
        else:
            self.used += access_gas + WARM_ACCESS_GAS
            self._refund_dirty(original, current, new)

    def _refund_dirty(self, original: object, current: object, new: object) -> None:
        if original:
            if not current:
                self.refund -= SSTORE_CLEAR_REFUND_GAS
            elif not new:
                self.refund += SSTORE_CLEAR_REFUND_GAS
        if original == new:
            spent = SSTORE_RESET_GAS if original else SSTORE_SET_GAS
            self.refund += spent - WARM_ACCESS_GAS

    def reach(self, account: Hashable) -> None:
        """Charge a message call to an account, cold or warm (EIP-2929)."""
        if account in self.accounts:
            self.used += WARM_ACCESS_GAS
        else:
            self.accounts.add(account)
            self.used += COLD_ACCOUNT_GAS

    def send_value(self) -> None:
        """Charge for the value that a message call carries; what is left of the stipend comes back."""
        self.used += CALL_VALUE_GAS - CALL_STIPEND_GAS

    def settle(self, floor_gas: int) -> int:
        """Return the gas to pay: used less capped refunds, not under the calldata floor."""
        paid = self.used
        if self.refund:
            paid -= min(self.refund, paid // MAX_REFUND_QUOTIENT)
        return paid if paid > floor_gas else floor_gas

    def rollback(self) -> None:
        """Undo every state change of this transaction, last first."""
        while self.undo:
            state, values = self.undo.pop()
            state.restore(values)
