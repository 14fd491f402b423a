"""A deployment: contracts that share a machine, their users' accounts, and the execution of transactions."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any, NamedTuple, Self

from contracts_model.abi import AbiError, as_decoded, decode, decode_known, encode
from contracts_model.gas import TX_BASE_GAS, Meter, computing_gas, intrinsic_and_floor_gas
from contracts_model.host import Host
from contracts_model.runtime import Context, Contract, Event, Revert, Wallets
from contracts_model.storage import Machine
from contracts_model.terms import Terms
from contracts_model.treasury import Treasury

SELECTOR_BYTES = 4


@dataclass(frozen=True)
class Call:
    """A message to one function of one contract."""

    sender: bytes
    contract: str
    function: str
    args: tuple[Any, ...] = ()
    value_wei: int = 0


class Outcome(NamedTuple):
    """The result of a transaction; the reason is empty if it succeeded."""

    gas_used: int
    reason: str
    events: tuple[Event, ...]

    @property
    def succeeded(self) -> bool:
        """Whether the call took effect."""
        return not self.reason

    @property
    def return_value(self) -> Any:
        """What the function has returned; only a :class:`Returned` keeps it."""
        return None


class Returned(Outcome):
    """The outcome of a transaction with its function's result, which is no item: outcomes unpack to three."""

    _value: Any

    @classmethod
    def of(cls, outcome: Outcome, value: Any) -> Returned:
        """Return an outcome with the result."""
        made = cls(*outcome)
        made._value = value
        return made

    @property
    def return_value(self) -> Any:
        """What the function has returned."""
        return self._value


class Function(NamedTuple):
    """An external function of a deployment, with the ABI types of its arguments."""

    contract: str
    name: str
    types: tuple[str, ...]
    is_payable: bool


@dataclass
class Deployment:
    """Contracts on a chain.

    Parameters
    ----------
    host : Host
        Precompiles.
    balances : dict of bytes to int
        Initial account balances in wei.
    timestamp_s : int
        Time of deployment.
    """

    terms: Terms
    host: Host
    balances: dict[bytes, int]
    timestamp_s: int = 0
    machine: Machine = field(init=False)
    contracts: dict[str, Contract] = field(init=False)
    treasury: Treasury = field(init=False)
    genesis_events: tuple[Event, ...] = field(init=False, default=())
    journal: list[Callable[[], None]] | None = field(init=False, default=None, repr=False, compare=False)
    """If set, successful calls append their undo actions here; apply them in reverse order."""

    def __post_init__(self) -> None:
        self.machine = Machine()
        self.wallets = self.machine.wallets = Wallets(self.machine, self.balances)
        self.minted_wei = sum(self.balances.values())
        self.treasury = Treasury("treasury", self.machine, self.terms, self.wallets)
        self.contracts = {contract.name: contract for contract in (self.treasury, *self.deploy())}

    def deploy(self) -> tuple[Contract, ...]:
        """Make the contracts beside the treasury."""
        return ()

    def copy(self) -> Self:
        """Return an independent deployment in the same state."""
        made = replace(self)
        for name, slots in self.machine.storage.items():
            made.machine.storage[name].data = dict(slots.data)
        made.wallets.balances = dict(self.wallets.balances)
        made.genesis_events = self.genesis_events
        return made

    def functions(self) -> list[Function]:
        """Return all external functions."""
        return [
            Function(name, label, function.abi_types, getattr(function, "is_payable", False))
            for name, contract in self.contracts.items()
            for label, function in _externals(type(contract))
        ]

    def function_of(self, call: Call) -> Any:
        """Return the bound function a call addresses.

        Raises
        ------
        Revert
            If there is no such external function.
        """
        contract = self.contracts.get(call.contract)
        function = getattr(contract, call.function, None)
        if function is None or not hasattr(function, "abi_types"):
            raise Revert(f"no function {call.contract}.{call.function}")
        return function

    def source_of(self, call: Call) -> str:
        """Return the name of the compiled code that a call runs."""
        return self.contracts[call.contract].source or call.contract

    def calldata(self, call: Call) -> bytes:
        """Return selector and ABI-encoded arguments.

        Raises
        ------
        AbiError
            If the arguments do not fit the signature.
        """
        types = self.function_of(call).abi_types
        signature = f"{call.function}({','.join(types)})".encode()
        return self.host.keccak256(signature)[:SELECTOR_BYTES] + encode(types, call.args)

    def decode_call(self, sender: bytes, contract: str, calldata: bytes, value_wei: int = 0) -> Call:
        """Return the call that `calldata` encodes: the inverse of :meth:`calldata`.

        Raises
        ------
        AbiError
            If no function of the contract has this selector or the arguments are malformed.
        """
        for name, function in _externals(type(self.contracts[contract])):
            types = function.abi_types
            selector = self.host.keccak256(f"{name}({','.join(types)})".encode())[:SELECTOR_BYTES]
            if calldata.startswith(selector):
                return Call(sender, contract, name, decode(types, calldata[SELECTOR_BYTES:]), value_wei)
        raise AbiError(f"no function of {contract} has this selector")

    def execute(
        self,
        call: Call,
        timestamp_s: int,
        gas_limit: int,
        calldata: bytes | None = None,
        base_fee_wei: int = 0,
    ) -> Outcome:
        """Run one call; all of its effects happen or none.

        Parameters
        ----------
        timestamp_s : int
            Time of the block.
        gas_limit : int
            How much gas the sender pays for at most.
        calldata : bytes, optional
            :meth:`calldata` of the call, where it is known already.
        base_fee_wei : int
            Base fee of this block, at which the reward pool refunds transactions that serve everybody.

        Returns
        -------
        Outcome
            With ``reason`` set when the call reverted, ran out of gas or was malformed.
        """
        meter = Meter(gas_limit, accounts={call.contract, call.sender})
        context = Context(call.sender, call.value_wei, timestamp_s, base_fee_wei, self.host, meter)
        try:
            calldata = self.calldata(call) if calldata is None else calldata
        except (AbiError, Revert) as error:
            return Outcome(min(TX_BASE_GAS, gas_limit), str(error) or "malformed call", ())
        intrinsic_gas, floor_gas = intrinsic_and_floor_gas(calldata)
        if max(intrinsic_gas, floor_gas) > gas_limit:
            return Outcome(gas_limit, "out of gas", ())
        meter.charge(intrinsic_gas)
        self.machine.meter, self.machine.running = meter, self.contracts[call.contract]
        try:
            reason = self._run(call, context, calldata)
        finally:
            self.machine.meter = None
        meter.charge(self._unmetered_gas(call, context.events))
        if meter.used > gas_limit:
            reason = "out of gas"
        if reason:
            meter.rollback()
            meter.refund = 0
            context.events.clear()
        if self.journal is not None:
            self.journal.extend(partial(state.restore, values) for state, values in meter.undo)
        gas_used = gas_limit if reason == "out of gas" else meter.settle(floor_gas)
        return Outcome(gas_used, reason, tuple(context.events))

    def _unmetered_gas(self, call: Call, events: list[Event]) -> int:
        """Return the gas of a call beyond what its meter has counted."""
        return computing_gas(self.source_of(call), call.function)

    @contextmanager
    def taken_back(self) -> Iterator[list[Callable[[], None]]]:
        """Execute speculatively: all effects of calls inside this context are undone at its end.

        Gives the list of changes, which grows with every call.
        """
        kept, self.journal = self.journal, []
        changes = self.journal
        try:
            yield changes
        finally:
            while changes:
                changes.pop()()
            self.journal = kept

    def _run(self, call: Call, context: Context, calldata: bytes) -> str:
        """Return the reason of failure, or an empty string."""
        function = self.function_of(call)
        if call.value_wei and not getattr(function, "is_payable", False):
            return "this function takes no value"
        types = function.abi_types
        arguments = as_decoded(types, call.args) or decode_known(types, calldata, SELECTOR_BYTES)
        try:
            self._note_result(function(context, *arguments))
        except Revert as revert:
            return revert.reason
        except OverflowError:  # compiled contracts check their arithmetic
            return "a number is too large"
        return ""

    def _note_result(self, value: Any) -> None:
        """Take note of what a transaction's function has returned; no shipped contract's sender reads that."""


def _externals(contract: type[Contract]) -> Iterator[tuple[str, Any]]:
    """Yield the names and functions of a contract's interface."""
    for name in dir(contract):
        function = getattr(contract, name)
        if hasattr(function, "abi_types"):
            yield name, function
