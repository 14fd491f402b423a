"""A user's Python contracts on a chain: their money, their gas, and views of their state at earlier blocks."""

import re
from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from copy import deepcopy
from dataclasses import dataclass, field
from decimal import Decimal
from typing import Any, NamedTuple

import numpy as np

from contracts_model.abi import ADDRESS_BYTES, AbiError, decode, encode
from contracts_model.deployment import Call, Deployment, Outcome, Returned
from contracts_model.gas import (
    COLD_SLOAD_GAS,
    LOG_DATA_BYTE_GAS,
    SSTORE_RESET_GAS,
    SSTORE_SET_GAS,
    TX_GAS_CAP,
    Meter,
    words,
)
from contracts_model.runtime import WORD_BYTES, Context, Contract, Event, Logged, Wallets, address_of
from contracts_model.storage import Mapping as Slots
from simdfl.chain.plain_state import ABSENT, Container, PlainState, slots_of
from simdfl.errors import UserError

Undo = list[tuple[Any, Mapping[Any, Any]]]
"""States, each with the values that some of its entries had before."""


class EventFields(dict[str, Any]):
    """The fields of an event by name; the attribute ``address`` is that of the contract that has emitted it."""

    def __init__(self, fields: Mapping[str, Any], address: bytes) -> None:
        super().__init__(fields)
        self.address = address


class TokenFlow(NamedTuple):
    """What accounts have received and sent of one token, by their addresses."""

    received: Mapping[bytes, Decimal]
    sent: Mapping[bytes, Decimal]


@dataclass
class OwnDeployment(Deployment):
    """A deployment of the contract classes in ``kinds``, by name; the owner gives the first one ``pool_wei``."""

    kinds: Mapping[str, Any] = field(default_factory=dict)
    pool_wei: int = 0

    def __post_init__(self) -> None:
        self.addresses: dict[str, bytes] = {}
        self.creation_gas: dict[str, int] = {}
        """By contract, the gas of its deployment, where that is known: it depends on compiled code."""
        self.pool_holder: str | None = None
        """The contract that has got the reward pool."""
        self.with_plain_state: set[str] = set()
        """The contracts whose plain attributes a transaction has changed."""
        self._blocks: list[tuple[int, int, Undo]] = [(0, 0, [])]
        """By block number: timestamp, base fee, and what undoes the block."""
        self._result: Any = None
        super().__post_init__()

    def deploy(self) -> tuple[Contract, ...]:
        """Make the Python contracts."""
        kinds = {name: kind for name, kind in self.kinds.items() if isinstance(kind, type)}
        self.addresses |= {name: address_of(name) for name in kinds}
        if (first := next(iter(self.kinds), None)) in kinds:
            self.wallets.move(self.terms.owner, address_of(first), self.pool_wei)
            self.pool_holder = first
        self.machine.copies_events = True
        made = tuple(kind(name, self.machine, self.terms) for name, kind in kinds.items())
        for label, slots in self.machine.storage.items():
            if not all(isinstance(value, Hashable) for value in (slots.empty, *slots.data.values())):
                self.with_plain_state.add(label.rpartition(".")[0])
        return made

    def open_block(self, number: int, timestamp_s: int, base_fee_wei: int, parent_hash: bytes) -> None:
        """Begin the next final block."""
        self._blocks.append((timestamp_s, base_fee_wei, []))

    def close_block(self, number: int) -> None:
        """End a block, whose state can be read from now on."""

    # ---- addresses

    def address(self, value: Any) -> bytes:
        """Return an address that is given as bytes, or by a contract's name; an AbiError if it is neither."""
        address = self.addresses.get(value) if isinstance(value, str) else value
        if not isinstance(address, bytes) or len(address) != ADDRESS_BYTES:
            raise AbiError(f"address must be 20 bytes or the name of a contract, got {value!r:.80}")
        return address

    def target(self, contract: Any, address: Any) -> str:
        """Return the ``contract`` of a call that goes to an `address` with the ABI of a name.

        Raises
        ------
        AbiError
            If there is no such name, or it is that of a Python contract and has an address.
        """
        if not isinstance(contract, str) or (contract not in self.kinds and contract not in self.contracts):
            raise AbiError(
                f"there is no contract {contract!r:.60}; name one of {', '.join(self.kinds):.400}, and give "
                "address= to use its ABI at another address"
            )
        if address is None:
            return contract
        if contract in self.contracts:
            raise AbiError(f"{contract} is a Python contract, which has only one address; leave out address=")
        return f"{contract}@{self.address(address).hex()}"

    def located(self, target: str) -> tuple[str, bytes]:
        """Return the name and the address in the result of :meth:`target`; no address for an unknown name."""
        name, _, address = target.rpartition("@")
        if target not in self.kinds and name in self.kinds and re.fullmatch("[0-9a-f]{40}", address):
            return name, bytes.fromhex(address)
        return target, self.addresses.get(target, b"")

    def emitter(self, event: Event) -> bytes:
        """Return the address of the contract that has emitted an event."""
        return event.fields.address if isinstance(event.fields, EventFields) else address_of(event.contract)

    # ---- what only compiled contracts have

    def is_compiled(self, call: Call) -> bool:
        """Return whether a call goes to a compiled contract."""
        return False

    def spent_gas(self, calls: Sequence[tuple[Call, bytes]], number: int, changes: dict[Any, Any]) -> int:
        """Try the compiled ones of some calls after block `number`, and return the gas that the last one needs.

        Each call comes with its calldata. `changes` holds the effects of calls that were tried before, and gets
        those of these.
        """
        return 0

    def has_read_time(self) -> bool:
        """Return whether compiled code has asked for a timestamp."""
        return False

    def undeployed(self) -> list[str]:
        """Return the names that stand for no deployed contract so far."""
        return []

    def token_flows(self) -> dict[str, TokenFlow]:
        """Return the ERC-20 transfers so far, by the token's name."""
        return {}

    # ---- transactions

    def execute(
        self, call: Call, timestamp_s: int, gas_limit: int, calldata: bytes | None = None, base_fee_wei: int = 0
    ) -> Outcome:
        """Run one call; if it succeeds, the outcome has its function's result."""
        outcome = super().execute(call, timestamp_s, gas_limit, calldata, base_fee_wei)
        return Returned.of(outcome, self._result) if outcome.succeeded else outcome

    def _note_result(self, value: Any) -> None:
        """Keep a copy, which later transactions cannot change, and through which no node can change the state."""
        self._result = None
        with suppress(TypeError):  # such as a generator, which no ABI holds
            self._result = deepcopy(value)

    def _run(self, call: Call, context: Context, calldata: bytes) -> str:
        """Run a call with its value, and charge for what the meter does not see."""
        if call.contract not in self.kinds:
            return super()._run(call, context, calldata)
        meter = context.meter
        if call.value_wei:
            self.wallets.move(call.sender, self.addresses[call.contract], call.value_wei)
        plain = self._plain_state(call.contract)
        reason = super()._run(call, context, calldata)
        if not all(isinstance(new, Hashable) for _, new in _touched(meter)):
            self.with_plain_state.add(call.contract)
        meter.charge(_wide_values_gas(meter))
        meter.charge(LOG_DATA_BYTE_GAS * sum(logged_bytes(one) - one.data_bytes() for one in context.events))
        for container, old, new in plain.changes():
            self.with_plain_state.add(call.contract)
            meter.undo.append((container, old))
            gas = sum(_writing_gas(slots_of(old.get(key)), slots_of(new[key])) for key in new)
            meter.charge(max(0, min(gas, meter.limit - meter.used)))  # an estimate fails no transaction
        self._blocks[-1][2].extend(meter.undo)
        return reason

    def _plain_state(self, name: str) -> PlainState:
        """Return a contract's plain state; its declared storage is searched only once it is known to have any."""

        def stored() -> list[Any]:
            is_searched = name in self.with_plain_state
            return [
                value for slots in self.machine.storage.values() if is_searched for value in slots.data.values()
            ]

        return PlainState(self.contracts[name], stored)

    def _unmetered_gas(self, call: Call, events: list[Event]) -> int:
        """Return 0: an own contract's arithmetic has not been measured."""
        return 0

    # ---- views

    def read(self, call: Call, number: int) -> Any:
        """Return a function's result, or an entry of declared storage, after block `number`; nothing changes.

        Raises
        ------
        Revert, AbiError
            If the function is unknown or reverts, or the arguments do not fit it.
        """
        slots = self.machine.storage.get(f"{call.contract}.{call.function}")
        with self._rewound(number):
            if slots is None:
                return self._tried(call, *self._blocks[number][:2])
            if len(call.args) != slots.keys:
                raise AbiError(
                    f"{call.contract}.{call.function} is declared with keys={slots.keys}; give as many"
                )
            return deepcopy(slots[call.args[0] if len(call.args) == 1 else call.args or 0])

    def _tried(self, call: Call, timestamp_s: int, base_fee_wei: int) -> Any:
        function = self.function_of(call)
        arguments = decode(function.abi_types, encode(function.abi_types, call.args))
        plain = self._plain_state(call.contract)
        meter = self.machine.meter = Meter(TX_GAS_CAP)
        try:
            context = Context(call.sender, 0, timestamp_s, base_fee_wei, self.host, meter)
            return deepcopy(function(context, *arguments))
        finally:
            self.machine.meter = None
            meter.undo += [(container, old) for container, old, _ in plain.changes()]
            meter.rollback()

    @contextmanager
    def _rewound(self, number: int) -> Iterator[None]:
        """Undo the blocks after `number` for the time of this context."""
        redo: Undo = []
        for state, values in reversed([one for _, _, undo in self._blocks[number + 1 :] for one in undo]):
            now = state.balances if isinstance(state, Wallets) else state.data
            missing = ABSENT if isinstance(state, Container) else getattr(state, "empty", 0)
            redo.append((state, {key: now.get(key, missing) for key in values}))
            state.restore(values)
        try:
            yield
        finally:
            for state, values in reversed(redo):
                state.restore(values)


def _writing_gas(old_slots: int, new_slots: int) -> int:
    """Return the gas of replacing a value in cold storage, without refunds."""
    fresh = max(0, new_slots - old_slots)
    return fresh * (COLD_SLOAD_GAS + SSTORE_SET_GAS) + old_slots * (COLD_SLOAD_GAS + SSTORE_RESET_GAS)


def _touched(meter: Meter) -> Iterator[tuple[Any, Any]]:
    """Yield the old and the new value of each declared entry that a call has touched."""
    for state, values in meter.undo:
        if isinstance(state, Slots):
            yield from ((old, state.data.get(key)) for key, old in values.items())


def _wide_values_gas(meter: Meter) -> int:
    """Return the gas for the slots beyond the first of each declared entry that a call has touched."""
    gas = 0
    for old, new in _touched(meter):
        before, after = (max(0, slots_of(value) - 1) for value in (old, new))
        gas += COLD_SLOAD_GAS * before if old == new else _writing_gas(before, after)
    return gas


def logged_bytes(event: Event) -> int:
    """Return the size of an event's data in the ABI."""

    def refuse(value: Any) -> int:
        raise UserError(
            f"protocol.name: the event {event.name} of the contract {event.contract!r} holds a "
            f"{type(value).__name__}; log numbers, texts and bytes, or lists of these"
        )

    return sum(abi_bytes(value, refuse) for value in event.fields.values())


def abi_bytes(value: Any, of_other: Callable[[Any], int] = lambda value: WORD_BYTES) -> int:
    """Return the size of a value in the ABI; bytes that fit into a word count as ``bytes32``.

    `of_other` returns the size of a value that the ABI cannot hold.

    >>> abi_bytes([1, 2, 3]), abi_bytes(bytes(32)), abi_bytes(bytes(33))
    (160, 32, 128)
    """
    if isinstance(value, Logged):
        return value.abi_bytes()
    if isinstance(value, str) or (isinstance(value, bytes) and len(value) > WORD_BYTES):
        return WORD_BYTES * (2 + words(len(value.encode() if isinstance(value, str) else value)))
    if isinstance(value, np.generic | np.ndarray):
        return abi_bytes(value.tolist(), of_other)
    has_json_keys = isinstance(value, dict) and all(isinstance(key, str | int | float) for key in value)
    if isinstance(value, list | tuple) or has_json_keys:
        items = value.values() if isinstance(value, dict) else value
        return 2 * WORD_BYTES + sum(abi_bytes(item, of_other) for item in items)
    if value is None or isinstance(value, int | float | bytes):
        return WORD_BYTES
    return of_other(value)


def returned_bytes(value: Any) -> int:
    """Return the size of a view's result; a Python contract may also return sets, and dicts by address."""
    if isinstance(value, Mapping | set | frozenset):
        items = value.items() if isinstance(value, Mapping) else zip(value)
        return sum(returned_bytes(part) for item in items for part in item)
    if isinstance(value, list | tuple):
        return 2 * WORD_BYTES + sum(map(returned_bytes, value))
    return abi_bytes(value)
