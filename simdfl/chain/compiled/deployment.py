"""A deployment in which some contracts are compiled, and the others are Python classes."""

from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

from contracts_model.abi import WORD, AbiError
from contracts_model.deployment import Call, Function, Outcome, Returned
from contracts_model.gas import TX_BASE_GAS, intrinsic_and_floor_gas
from contracts_model.runtime import Contract, Event, Revert, address_of
from simdfl.chain.compiled.artifacts import Entry
from simdfl.chain.compiled.contract import Compiled, given_value_wei
from simdfl.chain.compiled.evm import OUT_OF_GAS, SIZE_KEY, VIEW_GAS, Evm, Log, Request, Result
from simdfl.chain.compiled.interface import Interface, is_payable, result_of, signature
from simdfl.chain.compiled.linking import linked
from simdfl.chain.compiled.settings import PUBLIC_CHAIN, EvmSettings
from simdfl.chain.compiled.state import BALANCE, Header
from simdfl.chain.compiled.tokens import is_transfer, token_flows
from simdfl.chain.compiled.values import as_address, encode, type_of
from simdfl.chain.own_deployment import EventFields, OwnDeployment, TokenFlow
from simdfl.chain.transaction import CONSTRUCTOR
from simdfl.errors import UserError, on_one_line
from simdfl.plugins.own_code import in_the_users_terms


@dataclass
class EvmDeployment(OwnDeployment):
    """Executes the :class:`Compiled` among its ``kinds`` on an EVM, and leaves the others to its base."""

    settings: EvmSettings = PUBLIC_CHAIN

    def deploy(self) -> tuple[Contract, ...]:
        """Deploy the compiled contracts in their order, as the owner; return the Python contracts."""
        made = super().deploy()
        compiled = {name: kind for name, kind in self.kinds.items() if isinstance(kind, Compiled)}
        entries = [entry for kind in compiled.values() for entry in kind.abi]
        self.addresses |= {name: address_of(name) for name in compiled}
        self._interfaces = {name: Interface(name, kind.abi, entries) for name, kind in compiled.items()}
        self._emitters = {self.addresses[name]: interface for name, interface in self._interfaces.items()}
        self._undeployed = [self._interfaces[name] for name, kind in compiled.items() if not kind.deploy]
        self._transfers: list[Log] = []
        self.evm = Evm(self.wallets, self._header(0, self.timestamp_s, self.settings.base_fee_wei, bytes(WORD)))
        for name, kind in compiled.items():
            if kind.deploy:
                self.creation_gas[name] = self._create(name, kind)
        self.evm.close_block()
        return made

    def functions(self) -> list[Function]:
        """Return the external functions of both kinds of contracts, and the constructors that nodes can call."""
        return super().functions() + [
            Function(name, _name_of(entry), tuple(map(type_of, entry["inputs"])), is_payable(entry))
            for name in self._interfaces
            for entry in self.kinds[name].abi
            if entry["type"] not in ("event", "error")
        ]

    def has_read_time(self) -> bool:
        """Return whether compiled code has asked for a timestamp."""
        return self.evm.has_read_time

    def undeployed(self) -> list[str]:
        """Return the names that stand for no deployed contract so far."""
        return [name for name in self._interfaces if not self.evm.code_at(self.addresses[name])]

    # ---- deployment

    def _create(self, name: str, kind: Compiled) -> int:
        """Run a contract's constructor, and return the gas of that transaction."""
        interface, address, cap = self._interfaces[name], self.addresses[name], self.settings.tx_gas_cap
        with in_the_users_terms():
            args = kind.args(self.terms) if callable(kind.args) else kind.args
        try:
            code = self._creation_code(name, args)
        except AbiError as error:
            raise _not_deployed(name, str(error)) from None
        result = self.evm.create(self.terms.owner, address, code, self._value_wei(name, kind), cap)
        if not self.evm.code_at(address):
            raise _not_deployed(name, _why_no_code(result, interface, cap))
        self._note_transfers(result)
        return result.gas_used

    def _value_wei(self, name: str, kind: Compiled) -> int:
        """Return the ether for a constructor: what the user has given, or else the pool for the first."""
        takes_value = is_payable(self._interfaces[name].constructor)
        given_wei = given_value_wei(name, kind, self.terms)
        if given_wei and not takes_value:
            raise _not_deployed(name, "its constructor is not payable; leave out value_wei")
        if given_wei is None and takes_value and name == next(iter(self.kinds)):
            self.pool_holder = name
            return self.pool_wei
        return given_wei or 0

    def _creation_code(self, name: str, args: Any) -> bytes:
        """Return a contract's linked bytecode with its arguments; an AbiError if there is none."""
        kind, constructor = self.kinds[name], self._interfaces[name].constructor
        if not kind.bytecode:
            raise AbiError(f"{name} has only an ABI; give Compiled its bytecode too")
        try:
            code = linked(kind.bytecode, kind.links, {one: self.addresses[one] for one in self._interfaces})
        except ValueError as error:
            raise AbiError(str(error)) from None
        try:
            return code + encode(constructor["inputs"], args, self.addresses)
        except AbiError as error:
            raise AbiError(f"in {signature(constructor)}, {error}; change its args") from None

    # ---- blocks

    def _header(self, number: int, timestamp_s: int, base_fee_wei: int, parent_hash: bytes) -> Header:
        chain = self.settings
        unix_s = chain.genesis_timestamp_s + timestamp_s
        return Header(
            number, unix_s, base_fee_wei, parent_hash, chain.gas_limit, max_code_bytes=chain.max_code_bytes
        )

    def open_block(self, number: int, timestamp_s: int, base_fee_wei: int, parent_hash: bytes) -> None:
        """Begin the next final block."""
        super().open_block(number, timestamp_s, base_fee_wei, parent_hash)
        self.evm.open_block(self._header(number, timestamp_s, base_fee_wei, parent_hash))

    def close_block(self, number: int) -> None:
        """End a block, whose state can be read from now on."""
        super().close_block(number)
        self.evm.close_block()

    # ---- calls

    def address(self, value: Any) -> bytes:
        """Return an address that is given as bytes, in hexadecimal, or by a contract's name."""
        return as_address(value, self.addresses)

    def _interface_of(self, call: Call) -> Interface | None:
        """Return the ABI of a call to a compiled contract."""
        return self._interfaces.get(self.located(call.contract)[0])

    def _creates(self, call: Call) -> bool:
        interface = self._interfaces.get(call.contract)
        return call.function == CONSTRUCTOR and interface is not None and not interface.has_function(CONSTRUCTOR)

    def calldata(self, call: Call) -> bytes:
        """Return selector and encoded arguments, or creation code; an AbiError if the call fits no function."""
        if self._creates(call):
            return self._creation_code(call.contract, call.args)
        if (interface := self._interface_of(call)) is None:
            return super().calldata(call)
        return interface.resolve(call.function, call.args, self.addresses)[1]

    def _request(self, call: Call, calldata: bytes, gas_limit: int) -> Request:
        """Return a call as the EVM takes it. Only the owner can deploy at the address that a name stands for."""
        to, creates = self.located(call.contract)[1], self._creates(call)
        if creates and call.sender != self.terms.owner:
            to = b""
        return Request(call.sender, to, calldata, call.value_wei, gas_limit, creates)

    def execute(
        self, call: Call, timestamp_s: int, gas_limit: int, calldata: bytes | None = None, base_fee_wei: int = 0
    ) -> Outcome:
        """Run one call in the open block; all of its effects happen or none."""
        if (interface := self._interface_of(call)) is None:
            return super().execute(call, timestamp_s, gas_limit, calldata, base_fee_wei)
        try:
            calldata = self.calldata(call) if calldata is None else calldata
        except AbiError as error:
            return Outcome(min(TX_BASE_GAS, gas_limit), str(error), ())
        sender, to, _, value_wei, _, creates = self._request(call, calldata, gas_limit)
        if (calldata or to in self._emitters) and not creates and not self.evm.code_at(to):
            return Outcome(min(max(intrinsic_and_floor_gas(calldata)), gas_limit), self._why_absent(to), ())
        result = (self.evm.create if creates else self.evm.send)(sender, to, calldata, value_wei, gas_limit)
        self._note_undo(result)
        if result.succeeded:
            self._note_transfers(result)
            outcome = Outcome(result.gas_used, "", self._events(result, interface, result.created or to))
            return outcome if creates else Returned.of(outcome, interface.returned(calldata, result.output))
        takes_value = is_payable(interface.constructor) if creates else interface.takes_value(calldata)
        if value_wei and not takes_value:
            return Outcome(result.gas_used, "this function takes no value", ())
        return Outcome(result.gas_used, result.fault or interface.reason(result.output), ())

    def _why_absent(self, address: bytes) -> str:
        if (named := self._emitters.get(address)) is None:
            return f"there is no contract at 0x{address.hex()}"
        return f"{named.name} is not deployed; give address=, or wait for its constructor"

    def _note_undo(self, result: Result) -> None:
        """Let speculative execution take a transaction back, and Python contracts' views its payments."""
        if self.journal is not None:
            self.journal.append(partial(self.evm.store, result.former))
        balances = {address: wei for (address, part), wei in result.former.items() if part == BALANCE}
        self._blocks[-1][2].append((self.wallets, balances))

    def _events(self, result: Result, called: Interface, target: bytes) -> tuple[Event, ...]:
        """Return the logs of a transaction to `target` as events, and one more if it has deployed a contract."""
        events = []
        for log in result.logs:
            interface = called if log.address == target else self._emitter_of(log, called)
            name, fields = interface.event(log.topics, log.data)
            events.append(Event(interface.name, name, EventFields(fields, log.address)))
        if result.created:
            made = {"contract": called.name, "address": result.created}
            events.append(Event(called.name, CONSTRUCTOR, EventFields(made, result.created)))
        return tuple(events)

    def _emitter_of(self, log: Log, called: Interface) -> Interface:
        """Return the ABI of a log's emitter; without a name, an undeployed ABI that fits, or the one called."""
        fitting = (interface for interface in self._undeployed if interface.has_event(log.topics))
        return self._emitters.get(log.address) or next(fitting, called)

    # ---- views

    def read(self, call: Call, number: int) -> Any:
        """Return a function's result after block `number`: None, its one value, or a tuple of several.

        Raises
        ------
        Revert, AbiError
            If the function is unknown or reverts, or the arguments do not fit it.
        """
        if (interface := self._interface_of(call)) is None:
            return super().read(call, number)
        function, calldata = interface.resolve(call.function, call.args, self.addresses)
        to = self.located(call.contract)[1]
        if not self.evm.code_at(to, number):
            raise Revert(self._why_absent(to))
        result = self.evm.view(call.sender, to, calldata, number, max(VIEW_GAS, self.settings.tx_gas_cap))
        if not result.succeeded:
            raise Revert(result.fault or interface.reason(result.output))
        return result_of(function, result.output)

    def spent_gas(self, calls: Sequence[tuple[Call, bytes]], number: int, changes: dict[Any, Any]) -> int:
        """Try compiled calls in turn, and return the last one's gas before refunds; 0 at an invalid opcode."""
        spent_gas = 0
        for call, calldata in calls:
            if self.is_compiled(call):
                request = self._request(call, calldata, self.settings.tx_gas_cap)
                result = self.evm.attempt(request, number, changes)
                spent_gas = result.spent_gas if result.fault in ("", OUT_OF_GAS) else 0
        return spent_gas

    def is_compiled(self, call: Call) -> bool:
        """Return whether a call goes to a compiled contract."""
        return self._interface_of(call) is not None

    # ---- tokens

    def _note_transfers(self, result: Result) -> None:
        if self.journal is None:  # else the transaction is only tried
            self._transfers += filter(is_transfer, result.logs)

    def token_flows(self) -> dict[str, TokenFlow]:
        """Return the ERC-20 transfers so far, those of constructors included, by the token's name."""

        def view(token: bytes, calldata: bytes) -> bytes:
            result = self.evm.view(self.terms.owner, token, calldata, len(self._blocks) - 1)
            return result.output if result.succeeded else b""

        return token_flows(self._transfers, {address: one.name for address, one in self._emitters.items()}, view)


def _name_of(entry: Entry) -> str:
    return str(entry.get("name") or entry["type"])


def _why_no_code(result: Result, interface: Interface, cap: int) -> str:
    if result.fault == OUT_OF_GAS:
        return (
            f"its constructor needs more than a transaction's {cap:,} gas; raise chain.tx_gas_cap and "
            "chain.gas_limit, as a private chain can"
        )
    if SIZE_KEY in result.fault:
        return f"{result.fault}; raise that key, as a private chain can"
    if result.fault:
        return f"{result.fault}; compile it for the EVM version prague or an earlier one"
    if result.output:
        return f"its constructor reverts with {interface.reason(result.output)!r:.200}; change its args"
    return (
        "its constructor gives neither code nor a reason; check its args and the order of the contracts, and "
        "give the creation bytecode, not the runtime bytecode"
    )


def _not_deployed(name: str, why: str) -> UserError:
    return UserError(on_one_line(f"protocol.name: the contract {name!r} cannot be deployed: {why}"))
