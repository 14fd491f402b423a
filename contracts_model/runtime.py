"""What a contract is: storage, external functions that may revert, and events.

Methods marked :func:`external` are a contract's interface. A call either succeeds as a whole or reverts as a
whole: the meter's undo log restores every slot that it touched.
"""

import functools
import hashlib
import operator
from collections.abc import Callable, Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass, field
from typing import Any, ClassVar, NamedTuple

from contracts_model.abi import ADDRESS_BYTES, parameter_types
from contracts_model.gas import (
    ECRECOVER_GAS,
    LOG_DATA_BYTE_GAS,
    LOG_GAS,
    LOG_TOPIC_GAS,
    WARM_ACCESS_GAS,
    Meter,
    hashing_gas,
    words,
)
from contracts_model.host import Host
from contracts_model.merkle import climb
from contracts_model.storage import WORD_BITS, Machine, PeerSet, PeerSets, Variable
from contracts_model.storage import Mapping as Slots
from contracts_model.terms import Terms

SIGNATURE_BYTES = 65
WORD_BYTES = 32
HALF_CURVE_ORDER = 0x7FFFFFFFFFFFFFFFFFFFFFFFFFFFFFFF5D576E7357A4501DDFE92F46681B20A0
INNER_INPUT_BYTES, ROOT_INPUT_BYTES = 1 + 32 + 32, 1 + 8 + 32


@functools.lru_cache(4096)
def sha256_gas(size_bytes: int) -> int:
    """Return the price of one call to the precompile at address 2, the message call included."""
    return WARM_ACCESS_GAS + hashing_gas(size_bytes)


def is_well_formed(signature: bytes) -> bool:
    """Return whether this is r ‖ s ‖ v with v in 0..1 and s in the lower half of the order."""
    is_short = len(signature) == SIGNATURE_BYTES and signature[64] <= 1
    return is_short and int.from_bytes(signature[32:64], "big") <= HALF_CURVE_ORDER


class Revert(Exception):
    """A call that fails; its reason is returned to the caller and all its effects are undone."""

    def __init__(self, reason: str) -> None:
        super().__init__(reason)
        self.reason = reason or "reverted"  # an empty reason means success


def require(condition: object, reason: str) -> None:
    """Revert with `reason` unless `condition` holds."""
    if not condition:
        raise Revert(reason)


class Logged(bytes):
    """Bytes of an event whose ABI encoding is not one word."""

    def abi_bytes(self) -> int:
        """Return the size of the encoding: offset, length and padded content of ``bytes``."""
        return 64 + 32 * words(len(self))


class Mask(Logged):
    """A set of peers as a little-endian bit mask: one word up to 256 peers, beyond that ``uint256[]``."""

    def abi_bytes(self) -> int:
        """Return the size of the encoding."""
        return 32 if len(self) <= 32 else super().abi_bytes()


class Event(NamedTuple):
    """A log entry: what outsiders see of a call."""

    contract: str
    name: str
    fields: dict[str, Any]

    def data_bytes(self) -> int:
        """Return the size of the ABI-encoded data: a word a field, more for what says so (:class:`Logged`)."""
        size_bytes = WORD_BYTES * len(self.fields)
        for value in self.fields.values():
            if isinstance(value, Logged):
                size_bytes += value.abi_bytes() - WORD_BYTES
        return size_bytes


@dataclass(eq=False, slots=True)
class Context:
    """What a call can see and do: who calls, when, with what value; the precompiles and the log."""

    sender: bytes
    value_wei: int
    timestamp_s: int
    base_fee_wei: int
    host: Host
    meter: Meter
    events: list[Event] = field(default_factory=list)

    def sha256(self, data: bytes) -> bytes:
        """Hash through the precompile at address 2."""
        self.meter.used += sha256_gas(len(data))
        return self.host.sha256(data)

    def consult(self, gas: int) -> None:
        """Charge a message call to the verifier contract, whose execution costs `gas`."""
        self.meter.reach("verifier")
        self.meter.used += gas

    def open_path(self, root: bytes, leaf: bytes, index: int, size: int, path: Sequence[bytes]) -> bool:
        """Check a Merkle opening of leaf `index` among `size`, hash by hash (RFC 6962 with the size bound in)."""
        if index >= size or not root:
            return False
        hashed, arrives = climb(index, size, len(path))
        self.meter.used += sha256_gas(1 + len(leaf)) + hashed * sha256_gas(INNER_INPUT_BYTES)
        if not arrives or hashed < len(path):
            return False
        self.meter.used += sha256_gas(ROOT_INPUT_BYTES)
        return self.host.verify_path(root, leaf, index, size, path)

    def recover_signer(self, digest: bytes, signature: bytes) -> bytes | None:
        """Recover a signer through the precompile at address 1; None where nobody signed."""
        if not is_well_formed(signature):
            return None
        self.meter.used += WARM_ACCESS_GAS + ECRECOVER_GAS
        return self.host.recover_signer(digest, signature)


def external[F: Callable[..., Any]](function: F) -> F:
    """Mark a method as part of the contract's interface and record its ABI types."""
    function.abi_types = parameter_types(function)  # type: ignore[attr-defined]
    return function


def payable[F: Callable[..., Any]](function: F) -> F:
    """Mark an external method that accepts value; all others revert when value is sent."""
    function.is_payable = True  # type: ignore[attr-defined]
    return external(function)


def linked[F: Callable[..., Any]](function: F) -> F:
    """Mark a method that the other contracts of a deployment, and nobody else, call.

    That is a message call of its own; within the contract it is a jump.
    """

    @functools.wraps(function)
    def called(self: Contract, *args: Any) -> Any:
        machine = self.machine
        caller = machine.running
        if machine.meter is None or caller is self:
            return function(self, *args)
        machine.meter.reach(self.name)
        machine.running = self
        try:
            return function(self, *args)
        finally:
            machine.running = caller

    return called  # type: ignore[return-value]


def address_of(contract: str) -> bytes:
    """Return the account that holds the money of a user's Python contract."""
    return hashlib.sha256(f"simdfl/contract/{contract}".encode()).digest()[:ADDRESS_BYTES]


class Contract:
    """Base of the contracts of one deployment; `name` addresses it in calls and events.

    Storage declared in the class (:mod:`contracts_model.storage`) is made for each contract.
    """

    source: ClassVar[str] = ""
    """Name of the compiled code, where that is not the contract's name."""

    def __init__(self, name: str, machine: Machine, terms: Terms) -> None:
        self.name, self.machine, self.terms = name, machine, terms
        self.words = -(-terms.n_peers // WORD_BITS)
        self.variables: dict[str, Slots] = {}
        for kind in reversed(type(self).__mro__):
            for label, declared in vars(kind).items():
                if isinstance(declared, Variable):
                    self.variables[label] = declared.made_for(self, label)
                elif isinstance(declared, (Slots, PeerSet, PeerSets)):
                    setattr(self, label, declared.made_for(self, label))

    def log(self, ctx: Context, event: str, **fields: Any) -> None:
        """Log an event with one topic, its name."""
        entry = Event(self.name, event, deepcopy(fields) if self.machine.copies_events else fields)
        ctx.meter.used += LOG_GAS + LOG_TOPIC_GAS + LOG_DATA_BYTE_GAS * entry.data_bytes()
        ctx.events.append(entry)

    def pay(self, address: bytes, wei: int) -> None:
        """Pay an account out of this contract's balance; the call reverts if that is too low."""
        if not isinstance(address, bytes) or len(address) != ADDRESS_BYTES:
            raise ValueError(f"pay takes an address, such as self.terms.members[peer]; got {address!r:.40}")
        self.machine.wallets.send(address_of(self.name), address, operator.index(wei))

    def balance_wei(self) -> int:
        """Return what this contract holds, with the value of the present call."""
        return int(self.machine.wallets.of(address_of(self.name)))


class Wallets:
    """The chain's own ledger of account balances (not contract storage: EVM accounts hold value natively)."""

    def __init__(self, machine: Machine, balances: Mapping[bytes, int]) -> None:
        self.machine, self.balances = machine, dict(balances)

    def of(self, account: bytes) -> int:
        """Return an account's balance in wei."""
        return self.balances.get(account, 0)

    def send(self, source: bytes, target: bytes, amount_wei: int) -> None:
        """Transfer from a contract to an account, by a message call.

        Raises
        ------
        Revert
            If `source` has less than `amount_wei`.
        """
        meter = self.machine.meter
        if meter is not None:
            meter.reach(target)
            if amount_wei:
                meter.send_value()
        self.move(source, target, amount_wei)

    def move(self, source: bytes, target: bytes, amount_wei: int) -> None:
        """Transfer between accounts with a call that is charged elsewhere.

        Raises
        ------
        Revert
            If `source` has less than `amount_wei`.
        """
        if amount_wei < 0 or self.of(source) < amount_wei:
            raise Revert("insufficient balance")
        meter = self.machine.meter
        if meter is not None:
            meter.undo.append((self, {account: self.of(account) for account in (source, target)}))
        self.balances[source] = self.of(source) - amount_wei
        self.balances[target] = self.of(target) + amount_wei

    def restore(self, values: Mapping[bytes, int]) -> None:
        """Give accounts back the balances they had."""
        self.balances.update(values)
