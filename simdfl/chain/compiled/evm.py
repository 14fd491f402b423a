"""Transactions and views on py-evm's interpreter, under the rules of the Prague fork.

The chain keeps signatures, nonces and fees. Its wallets are the EVM's balances.
"""

from bisect import bisect_right
from collections.abc import Callable, Mapping
from functools import cache, partial
from operator import itemgetter
from typing import Any, NamedTuple

from eth._utils.address import generate_contract_address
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
VIEW_GAS = 50_000_000
"""A view is free; this ends one that loops, unless the chain allows a transaction more."""
KNOWN_HASHES = 256
BURNT = bytes(ADDRESS_BYTES)
"""Gets the balance that a contract destroys with itself."""
OUT_OF_GAS = "out of gas"
SIZE_KEY = "chain.max_code_bytes"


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
    created: bytes = b""
    """The address of the contract that it has deployed."""
    spent_gas: int = 0
    """Its gas before refunds, which its limit must cover."""


class Request(NamedTuple):
    """A transaction that calls `to`, or `creates` a contract: at `to` if that is given and free."""

    sender: bytes
    to: bytes
    data: bytes
    value_wei: int
    gas_limit: int
    creates: bool = False


class Evm:
    """Code and storage of all compiled contracts, after every block; `first` is the block that deploys them."""

    def __init__(self, wallets: Wallets, first: Header) -> None:
        self._wallets = wallets
        self._header = first
        self._headers = {first.number: first}
        self._versions: dict[Key, list[tuple[int, Any]]] = {}
        """The values of each key, with the numbers of the blocks that wrote them."""
        self.has_read_time = False
        """Whether a contract has ever asked for a block's timestamp."""

    def open_block(self, header: Header) -> None:
        """Begin a block."""
        self._header = header
        self._headers[header.number] = header

    def close_block(self) -> None:
        """Keep the balances after this block, for views."""
        for address, wei in self._wallets.balances.items():
            self._write((address, BALANCE), wei)

    def code_at(self, address: bytes, number: int | None = None) -> bytes:
        """Return a contract's runtime bytecode, now or after a block."""
        return self._after(self._header.number if number is None else number, (address, CODE)) or b""

    def create(self, sender: bytes, address: bytes, code: bytes, value_wei: int, gas_limit: int) -> Result:
        """Execute a transaction that deploys a contract: at `address` if that is given and free."""
        state = self._state(self._now, self._header)
        return self._kept(state, _run(state, Request(sender, address, code, value_wei, gas_limit, creates=True)))

    def send(self, sender: bytes, to: bytes, data: bytes, value_wei: int, gas_limit: int) -> Result:
        """Execute a transaction that calls a contract."""
        state = self._state(self._now, self._header)
        return self._kept(state, _run(state, Request(sender, to, data, value_wei, gas_limit)))

    def view(self, sender: bytes, to: bytes, data: bytes, number: int, gas_limit: int = VIEW_GAS) -> Result:
        """Execute a call on the state after a block, and discard its changes."""
        return self.attempt(Request(sender, to, data, 0, gas_limit), number, {})

    def attempt(self, request: Request, number: int, changes: dict[Key, Any]) -> Result:
        """Execute a transaction on the state after a block with some `changes`, and only add its own to these."""

        def before(key: Key) -> Any:
            return changes[key] if key in changes else self._after(number, key)

        state = self._state(before, self._headers[number])
        result = _run(state, request)
        self.has_read_time |= state.has_read_time
        changes.update(state.changes)
        return result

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
        self.has_read_time |= state.has_read_time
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


@cache
def _computation(max_code_bytes: int) -> Any:
    """Return py-evm's interpreter with a limit on the size of code."""

    class Limited(PragueComputation):
        @classmethod
        def validate_create_message(cls, message: Any) -> None:
            if len(message.code) > 2 * max_code_bytes:
                raise _TooLarge("creation code with its arguments", len(message.code), 2 * max_code_bytes)

        @classmethod
        def validate_contract_code(cls, contract_code: bytes) -> None:
            if len(contract_code) > max_code_bytes:
                raise _TooLarge("runtime code", len(contract_code), max_code_bytes)
            super().validate_contract_code(contract_code[:1])  # its first byte may be reserved

    return Limited


class _TooLarge(OutOfGas):
    """Code is beyond the chain's limit, which the EVM treats like running out of gas."""

    def __str__(self) -> str:
        what, size_bytes, limit_bytes = self.args
        return f"the {what} has {size_bytes:,} bytes, and {SIZE_KEY} allows {limit_bytes:,}"


def _run(state: Any, request: Request) -> Result:
    sender, to, data, value_wei, gas_limit, creates = request
    intrinsic_gas, floor_gas = intrinsic_and_floor_gas(data)
    intrinsic_gas += CREATION_GAS if creates else 0
    if max(intrinsic_gas, floor_gas) > gas_limit:
        return Result(gas_limit, fault=OUT_OF_GAS)
    if not 0 <= value_wei <= state.get_balance(sender):
        return Result(max(intrinsic_gas, floor_gas), fault="insufficient balance")
    if creates and (not to or state.has_code_or_nonce(to)):
        to = generate_contract_address(Address(sender), state.get_nonce(sender))
    try:
        gas = gas_limit - intrinsic_gas
        done = _interpret(state, Address(sender), Address(to), data, value_wei, gas, creates)
    except _TooLarge as error:  # such a transaction is invalid, and changes nothing
        state.revert(0)
        return Result(max(intrinsic_gas, floor_gas), fault=str(error))
    # py-evm's own receipts add the calldata floor before they cap the refund, and can end below that floor.
    spent = gas_limit - done.get_gas_remaining()
    gas_used = max(spent - min(done.get_gas_refund(), spent // MAX_REFUND_QUOTIENT), floor_gas)
    logs = tuple(
        Log(address, tuple(topic.to_bytes(WORD) for topic in topics), bytes(content))
        for address, topics, content in done.get_log_entries()
    )
    created = to if creates and done.is_success else b""
    output = bytes(done.output)
    return Result(gas_used, done.is_success, _fault(done), output, logs, created=created, spent_gas=spent)


def _interpret(
    state: Any, sender: Address, to: Address, data: bytes, value_wei: int, gas: int, creates: bool
) -> Any:
    """Return py-evm's finished computation of a transaction."""
    state.increment_nonce(sender)
    for address in (sender, to, *PragueComputation.get_precompiles()):
        state.mark_address_warm(address)
    context = PragueState.get_transaction_context_class()(state.base_fee, sender)
    computation = _computation(state.execution_context.max_code_bytes)
    if creates:
        message = Message(gas, Address(b""), sender, value_wei, b"", data, create_address=to)
        done = computation.apply_create_message(state, message, context)
    else:
        message = Message(gas, to, sender, value_wei, data, state.get_code(to))
        done = computation.apply_message(state, message, context)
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
    return str(done.error) if isinstance(done.error, _TooLarge) else OUT_OF_GAS
