"""Transactions and views on py-evm's interpreter, under the rules of the Prague fork.

The chain keeps signatures, nonces and fees. Its wallets are the EVM's balances.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Mapping
from functools import partial
from operator import itemgetter
from typing import Any, NamedTuple

from eth.exceptions import OutOfGas, Revert
from eth.vm.forks.prague.computation import PragueComputation
from eth.vm.forks.prague.state import PragueState
from eth.vm.message import Message
from eth_typing import Address

from contracts_model.abi import ADDRESS_BYTES, WORD
from contracts_model.gas import MAX_REFUND_QUOTIENT, intrinsic_and_floor_gas
from contracts_model.runtime import Wallets
from simdfl.chain.compiled.state import BALANCE, CODE, Header, Key, TransactionState

CREATION_GAS = 32_000
MAX_CODE_BYTES = 24_576
"""EIP-170; creation code may have twice as many (EIP-3860)."""
VIEW_GAS = 50_000_000
"""A view is free; this ends one that loops."""
KNOWN_HASHES = 256
BURNT = bytes(ADDRESS_BYTES)
"""Gets the balance that a contract destroys with itself."""
OUT_OF_GAS = "out of gas"


class Log(NamedTuple):
    """A log entry as the EVM writes it."""

    address: bytes
    topics: tuple[bytes, ...]
    data: bytes


class Result(NamedTuple):
    """The end of a transaction. One that failed has either reverted with its `output`, or halted at a `fault`."""

    gas_used: int
    succeeded: bool = False
    fault: str = ""
    output: bytes = b""
    logs: tuple[Log, ...] = ()
    former: Mapping[Key, Any] = {}
    """The values that it has overwritten."""


class Evm:
    """Code and storage of all compiled contracts, after every block; `first` is the block that deploys them."""

    def __init__(self, wallets: Wallets, first: Header) -> None:
        self._wallets = wallets
        self._header = first
        self._headers = {first.number: first}
        self._versions: dict[Key, list[tuple[int, Any]]] = {}
        """The values of each key, with the numbers of the blocks that wrote them."""

    def open_block(self, header: Header) -> None:
        """Begin a block."""
        self._header = header
        self._headers[header.number] = header

    def close_block(self) -> None:
        """Keep the balances after this block, for views."""
        for address, wei in self._wallets.balances.items():
            self._write((address, BALANCE), wei)

    def code_at(self, address: bytes) -> bytes:
        """Return a contract's runtime bytecode."""
        return self._now((address, CODE)) or b""

    def create(self, sender: bytes, address: bytes, code: bytes, value_wei: int, gas_limit: int) -> Result:
        """Execute a transaction that deploys a contract at `address`."""
        if len(code) > 2 * MAX_CODE_BYTES:
            return Result(0, fault=_too_large("creation code", len(code), 2 * MAX_CODE_BYTES))
        state = self._state(self._now, self._header)
        return self._kept(state, _run(state, sender, address, code, value_wei, gas_limit, creates=True))

    def send(self, sender: bytes, to: bytes, data: bytes, value_wei: int, gas_limit: int) -> Result:
        """Execute a transaction that calls a contract."""
        state = self._state(self._now, self._header)
        return self._kept(state, _run(state, sender, to, data, value_wei, gas_limit))

    def view(self, sender: bytes, to: bytes, data: bytes, number: int) -> Result:
        """Execute a call on the state after a block, and discard its changes."""
        state = self._state(partial(self._after, number), self._headers[number])
        return _run(state, sender, to, data, 0, VIEW_GAS)

    def _state(self, before: Callable[[Key], Any], header: Header) -> TransactionState:
        return TransactionState(before, header, partial(self._block_hash, header.number))

    def _block_hash(self, current: int, number: int) -> bytes:
        child = self._headers.get(number + 1)
        return child.parent_hash if child and 0 < current - number <= KNOWN_HASHES else b""

    def _now(self, key: Key) -> Any:
        address, part = key
        return self._wallets.of(address) if part == BALANCE else self._after(self._header.number, key)

    def _after(self, number: int, key: Key) -> Any:
        versions = self._versions.get(key, [])
        count = bisect_right(versions, number, key=itemgetter(0))
        return versions[count - 1][1] if count else None

    def _write(self, key: Key, value: Any) -> None:
        versions = self._versions.setdefault(key, [])
        if not versions or versions[-1][1] != value:
            versions.append((self._header.number, value))

    def _kept(self, state: TransactionState, result: Result) -> Result:
        former = {key: self._now(key) for key in state.changes}
        self.store(state.changes)
        return result._replace(former=former)

    def store(self, values: Mapping[Key, Any]) -> None:
        """Write values into the open block."""
        for (address, part), value in values.items():
            if part == BALANCE:
                self._wallets.balances[address] = value
            else:
                self._write((address, part), value)


def _run(
    state: Any, sender: bytes, to: bytes, data: bytes, value_wei: int, gas_limit: int, creates: bool = False
) -> Result:
    intrinsic_gas, floor_gas = intrinsic_and_floor_gas(data)
    intrinsic_gas += CREATION_GAS if creates else 0
    if max(intrinsic_gas, floor_gas) > gas_limit:
        return Result(gas_limit, fault=OUT_OF_GAS)
    if not 0 <= value_wei <= state.get_balance(sender):
        return Result(max(intrinsic_gas, floor_gas), fault="insufficient balance")
    done = _interpret(state, Address(sender), Address(to), data, value_wei, gas_limit - intrinsic_gas, creates)
    # py-evm's own receipts add the calldata floor before they cap the refund, and can end below that floor.
    spent = gas_limit - done.get_gas_remaining()
    gas_used = max(spent - min(done.get_gas_refund(), spent // MAX_REFUND_QUOTIENT), floor_gas)
    logs = tuple(
        Log(address, tuple(topic.to_bytes(WORD) for topic in topics), bytes(content))
        for address, topics, content in done.get_log_entries()
    )
    return Result(gas_used, done.is_success, _fault(done), bytes(done.output), logs)


def _interpret(
    state: Any, sender: Address, to: Address, data: bytes, value_wei: int, gas: int, creates: bool
) -> Any:
    """Return py-evm's finished computation of a transaction."""
    state.increment_nonce(sender)
    for address in (sender, to, *PragueComputation.get_precompiles()):
        state.mark_address_warm(address)
    context = PragueState.get_transaction_context_class()(state.base_fee, sender)
    if creates:
        message = Message(gas, Address(b""), sender, value_wei, b"", data, create_address=to)
        done = PragueComputation.apply_create_message(state, message, context)
    else:
        message = Message(gas, to, sender, value_wei, data, state.get_code(to))
        done = PragueComputation.apply_message(state, message, context)
    if destroyed := done.get_accounts_for_deletion():
        for address in destroyed:
            state.delete_account(address)
        state.delta_balance(BURNT, state.vanished_wei())
    return done


def _fault(done: Any) -> str:
    """Return why a computation has halted; empty if it has succeeded, or reverted of its own accord."""
    if done.is_success:
        return ""
    if isinstance(done.error, Revert):
        # Solidity answers an inner call that has halted with a revert without data.
        return _fault(done.children[-1]) if done.children and not done.output else ""
    if not isinstance(done.error, OutOfGas):
        return f"the EVM has halted ({done.error})"
    if "EIP170" in str(done.error):
        return _too_large("runtime code", len(done._output), MAX_CODE_BYTES)
    return OUT_OF_GAS


def _too_large(what: str, size_bytes: int, limit_bytes: int) -> str:
    return f"the {what} has {size_bytes:,} bytes, above Ethereum's limit of {limit_bytes:,}"
