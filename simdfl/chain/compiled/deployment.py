"""A deployment in which some contracts are compiled, and the others are Python classes."""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial
from typing import Any

from contracts_model.abi import WORD, AbiError
from contracts_model.deployment import Call, Function, Outcome
from contracts_model.gas import TX_BASE_GAS, TX_GAS_CAP
from contracts_model.runtime import Contract, Event, Revert, address_of
from simdfl.chain.compiled.artifacts import Entry
from simdfl.chain.compiled.contract import Compiled
from simdfl.chain.compiled.evm import OUT_OF_GAS, Evm, Log, Result
from simdfl.chain.compiled.interface import Interface, is_payable, signature
from simdfl.chain.compiled.state import BALANCE, Header
from simdfl.chain.compiled.values import decode, encode, type_of
from simdfl.chain.own_deployment import OwnDeployment
from simdfl.errors import UserError, on_one_line
from simdfl.plugins.own_code import in_the_users_terms


@dataclass
class EvmDeployment(OwnDeployment):
    """Executes the :class:`Compiled` among its ``kinds`` on an EVM, and leaves the others to its base."""

    def deploy(self) -> tuple[Contract, ...]:
        """Deploy the compiled contracts in their order, as the owner; return the Python contracts."""
        made = super().deploy()
        compiled = {name: kind for name, kind in self.kinds.items() if isinstance(kind, Compiled)}
        entries = [entry for kind in compiled.values() for entry in kind.abi]
        self.addresses |= {name: address_of(name) for name in compiled}
        self._interfaces = {name: Interface(name, kind.abi, entries) for name, kind in compiled.items()}
        self._emitters = {self.addresses[name]: interface for name, interface in self._interfaces.items()}
        self.evm = Evm(self.wallets, Header(0, self.timestamp_s, 0, bytes(WORD)))
        for name, kind in compiled.items():
            self.creation_gas[name] = self._create(name, kind)
        self.evm.close_block()
        return made

    def functions(self) -> list[Function]:
        """Return the external functions of both kinds of contracts."""
        return super().functions() + [
            Function(name, entry["name"], tuple(map(type_of, entry["inputs"])), is_payable(entry))
            for name in self._interfaces
            for entry in self.kinds[name].abi
            if entry["type"] == "function"
        ]

    def _create(self, name: str, kind: Compiled) -> int:
        """Run a contract's constructor, and return the gas of that transaction."""
        interface = self._interfaces[name]
        address = self.addresses[name]
        gets_pool = name == next(iter(self.kinds)) and is_payable(interface.constructor)
        code = kind.bytecode + self._arguments(name, kind)
        result = self.evm.create(self.terms.owner, address, code, self.pool_wei if gets_pool else 0, TX_GAS_CAP)
        if not self.evm.code_at(address):
            raise _not_deployed(name, _why_no_code(result, interface))
        return result.gas_used

    def _arguments(self, name: str, kind: Compiled) -> bytes:
        constructor = self._interfaces[name].constructor
        with in_the_users_terms():
            args = kind.args(self.terms) if callable(kind.args) else kind.args
        try:
            return encode(constructor["inputs"], args, self.addresses)
        except AbiError as error:
            raise _not_deployed(name, f"in {signature(constructor)}, {error}; change its args") from None

    def open_block(self, number: int, timestamp_s: int, base_fee_wei: int, parent_hash: bytes) -> None:
        """Begin the next final block."""
        super().open_block(number, timestamp_s, base_fee_wei, parent_hash)
        self.evm.open_block(Header(number, timestamp_s, base_fee_wei, parent_hash))

    def close_block(self, number: int) -> None:
        """End a block, whose state can be read from now on."""
        super().close_block(number)
        self.evm.close_block()

    def calldata(self, call: Call) -> bytes:
        """Return selector and encoded arguments; an AbiError if the call fits no function."""
        return self._resolve(call)[1] if call.contract in self._interfaces else super().calldata(call)

    def _resolve(self, call: Call) -> tuple[Entry, bytes]:
        return self._interfaces[call.contract].resolve(call.function, call.args, self.addresses)

    def execute(
        self, call: Call, timestamp_s: int, gas_limit: int, calldata: bytes | None = None, base_fee_wei: int = 0
    ) -> Outcome:
        """Run one call in the open block; all of its effects happen or none."""
        if call.contract not in self._interfaces:
            return super().execute(call, timestamp_s, gas_limit, calldata, base_fee_wei)
        try:
            calldata = self.calldata(call) if calldata is None else calldata
        except AbiError as error:
            return Outcome(min(TX_BASE_GAS, gas_limit), str(error), ())
        interface = self._interfaces[call.contract]
        result = self.evm.send(call.sender, self.addresses[call.contract], calldata, call.value_wei, gas_limit)
        self._note_undo(result)
        if result.succeeded:
            return Outcome(result.gas_used, "", tuple(self._event(log, interface) for log in result.logs))
        if call.value_wei and not interface.takes_value(calldata):
            return Outcome(result.gas_used, "this function takes no value", ())
        return Outcome(result.gas_used, result.fault or interface.reason(result.output), ())

    def _note_undo(self, result: Result) -> None:
        """Let speculative execution take a transaction back, and Python contracts' views its payments."""
        if self.journal is not None:
            self.journal.append(partial(self.evm.store, result.former))
        balances = {address: wei for (address, part), wei in result.former.items() if part == BALANCE}
        self._blocks[-1][2].append((self.wallets, balances))

    def _event(self, log: Log, called: Interface) -> Event:
        """Return a log entry as an event; that of a contract without a name counts for the one called."""
        interface = self._emitters.get(log.address, called)
        return Event(interface.name, *interface.event(log.topics, log.data))

    def read(self, call: Call, number: int) -> Any:
        """Return a function's result after block `number`: None, its one value, or a tuple of several.

        Raises
        ------
        Revert, AbiError
            If the function is unknown or reverts, or the arguments do not fit it.
        """
        if call.contract not in self._interfaces:
            return super().read(call, number)
        function, calldata = self._resolve(call)
        result = self.evm.view(call.sender, self.addresses[call.contract], calldata, number)
        if not result.succeeded:
            raise Revert(result.fault or self._interfaces[call.contract].reason(result.output))
        values = decode(function.get("outputs", []), result.output)
        return values[0] if len(values) == 1 else values or None


def _why_no_code(result: Result, interface: Interface) -> str:
    if result.fault == OUT_OF_GAS:
        return f"its constructor needs more than a transaction's {TX_GAS_CAP:,} gas; move work into a function"
    if result.fault:
        return f"{result.fault}; compile it with the optimiser, for the EVM version prague or an earlier one"
    if result.output:
        return f"its constructor reverts with {interface.reason(result.output)!r:.200}; change its args"
    return (
        "its constructor gives neither code nor a reason; check its args and the order of the contracts, and "
        "give the creation bytecode, not the runtime bytecode"
    )


def _not_deployed(name: str, why: str) -> UserError:
    return UserError(on_one_line(f"protocol.name: the contract {name!r} cannot be deployed: {why}"))
