"""A chain for a user's own contracts, whose events mean nothing to simdfl whatever they are called."""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from typing import Any

from simpy.events import Event

from contracts_model import Event as Logged
from contracts_model.deployment import Call
from contracts_model.gas import LOG_DATA_BYTE_GAS, intrinsic_and_floor_gas
from contracts_model.runtime import WORD_BYTES
from simdfl.chain.block import Block
from simdfl.chain.blockchain import Blockchain
from simdfl.chain.client import ChainClient
from simdfl.chain.execution import FEE_BURN, PROPOSER
from simdfl.chain.forks import Header
from simdfl.chain.history import ChainHistory
from simdfl.chain.own_deployment import EventFields, OwnDeployment, logged_bytes
from simdfl.chain.transaction import Receipt
from simdfl.kernel import Inbox
from simdfl.notices import Notice
from simdfl.parameters import DEFAULT_GAS_LIMIT, PEER_GAS_LIMIT

GAS_KEYS = "chain.tx_gas_cap and chain.gas_limit"
ESTIMATE_MARGIN = 1.25
"""A call passes on only 63/64 of its gas, and the state may change before a transaction is included."""


class OwnChain(Blockchain):
    """A chain whose phases are whatever its nodes wait for.

    It takes the arguments of its base, and the inbox of the contracts' owner, which may be a `server`. That
    shares the chain's host, and follows its blocks.
    """

    job: OwnDeployment

    def __init__(self, *base: Any, server: Inbox | None = None, **more: Any) -> None:
        self._server = server
        super().__init__(*base, **more)
        self.creation_fees_wei = {name: self._charge_owner(gas) for name, gas in self.job.creation_gas.items()}
        self.history = StepHistory()
        self._latencies_s: dict[bytes, tuple[float, float]] = {}
        """By signature, when a transaction was executed, and its latency."""
        self._long_bytes: dict[int, int] = {}

    def _charge_owner(self, gas: int) -> int:
        """Take the fee of a deployment, at the prices of the first block, and return it."""
        fees_wei = {FEE_BURN: gas * self.base_fee_wei, PROPOSER: gas * self.profile.priority_fee_wei}
        for account, fee_wei in fees_wei.items():
            self.job.wallets.move(self.job.terms.owner, account, fee_wei)
            self.execution.fees_wei += fee_wei
        return sum(fees_wei.values())

    def _connect(self) -> None:
        if self._server is not None:
            self.inbox = self._server
        super()._connect()

    def _followers(self) -> range:
        return range(self._network.n_peers + (self._server is not None))

    def _is_news(self, block: Block) -> bool:
        """Return whether a block has transactions: views and receipts show even those without events."""
        return bool(block.receipts)

    def _produce(self, header: Header) -> None:
        parent = self.blocks[-1].hash if self.blocks else self.chain_id
        self.job.open_block(header.number, int(header.at_s), self.base_fee_wei, parent)
        super()._produce(header)
        self.job.close_block(header.number)

    def _note_latency(self, receipt: Receipt, latency_s: float) -> None:
        self._latencies_s[receipt.signature] = self.env.now, latency_s

    def executed_s(self, receipt: Receipt) -> float:
        """Return when a transaction was executed."""
        return self._latencies_s[receipt.signature][0]

    def note_barrier(self, receipt: Receipt) -> None:
        """Count the latency of a transaction that has ended a wait; waits that overlap count once."""
        at_s, latency_s = self._latencies_s[receipt.signature]
        since_s = at_s - self.barriers_s[-1][0] if self.barriers_s else latency_s
        if since_s > 0:
            self.barriers_s.append((at_s, min(latency_s, since_s)))

    def _further_bytes(self, block: Block) -> int:
        """Return the size of the events' long fields; short ones count as they do for the shipped contracts."""
        return self.long_bytes(block)

    def long_bytes(self, block: Block) -> int:
        """Return what a block's events hold beyond one word for each field."""
        if block.number not in self._long_bytes:
            sizes = (logged_bytes(event) - WORD_BYTES * len(event.fields) for event in block.events)
            self._long_bytes[block.number] = sum(sizes)
        return self._long_bytes[block.number]

    @property
    def most_gas(self) -> int:
        """The highest gas limit with which a transaction is included."""
        return min(self.profile.tx_gas_cap, self.profile.gas_limit)

    def reverts(self) -> Iterator[Notice]:
        """Yield a notice for each function whose transactions have failed, with the most frequent reason."""
        reasons: dict[str, Counter[str]] = defaultdict(Counter)
        at_the_cap = set()
        for receipt in (receipt for block in self.blocks for receipt in block.receipts if receipt.reason):
            function = f"{self.job.located(receipt.contract)[0]}.{receipt.function}"
            reasons[function][receipt.reason] += 1
            if receipt.gas_limit == self.most_gas:
                at_the_cap.add(function)
        for function, counts in reasons.items():
            [(reason, count)] = counts.most_common(1)
            cure = ""
            if reason == "out of gas":
                cure = f"; raise {GAS_KEYS}" if function in at_the_cap else "; give submit a higher gas_limit"
            yield Notice(
                f"Of the transactions to {function}, {counts.total():,} failed, {count:,} with "
                f"{reason!r:.200}{cure}.",
                "reverted",
            )


class StepHistory(ChainHistory):
    """An index that takes no events, and only knows the newest step that one of them names."""

    _step = 0

    @property
    def open_step(self) -> int:
        """The step by which Byzantine proposers schedule their attack."""
        return self._step

    def take(self, receipt: Receipt) -> None:
        """Take note of the steps in a transaction's events."""
        steps = (event.fields.get("step") for event in receipt.events)
        self._step = max([self._step, *(step for step in steps if isinstance(step, int))])


class EventClient(ChainClient):
    """A client that keeps all events of the blocks that it has received, by name and step."""

    _chain: OwnChain

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self._logged: dict[tuple[str, Any], list[tuple[Receipt, Logged]]] = defaultdict(list)
        self._news = self._chain.env.event()
        self.receipts: dict[int, Receipt] = {}
        """Of the own transactions, by nonce."""
        self.on_served: Callable[[int, int], None] = lambda peer, size_bytes: None
        """Is told the bytes of long event fields, such as a model's, that this peer has downloaded."""
        self._newest = 0
        self._unconfirmed: dict[int, tuple[Call, bytes]] = {}
        """The own calls, with their calldata, whose receipts have not arrived, by nonce."""
        self._tried: tuple[int, int, dict[Any, Any]] = 0, 0, {}
        """A head, a nonce, and the effects after that head of the unconfirmed calls below that nonce."""

    @property
    def contracts(self) -> OwnDeployment:
        """The chain's contracts, for what a client works out locally, such as addresses."""
        return self._chain.job

    def logged(self, name: str, step: int, address: bytes | None = None) -> list[EventFields]:
        """Return the fields of the events of a name that have no field ``step``, or this one, in their order.

        With an `address`, only the events of that contract count.
        """
        events = (event for _, event in self._entries(name, step, address))
        return [EventFields(event.fields, self.contracts.emitter(event)) for event in events]

    def count_logged(self, name: str, step: int, address: bytes | None = None) -> int:
        """Return the number of these events."""
        return len(self._entries(name, step, address))

    def _entries(self, name: str, step: int, address: bytes | None) -> list[tuple[Receipt, Logged]]:
        entries = [entry for key in (None, step) for entry in self._logged.get((name, key), ())]
        if address is None:
            return entries
        return [(receipt, event) for receipt, event in entries if self.contracts.emitter(event) == address]

    def note_barrier(self, name: str, step: int, address: bytes | None = None) -> None:
        """Count the latency of the newest of these events as time spent waiting for blocks."""
        self._chain.note_barrier(self._entries(name, step, address)[-1][0])

    def note_wait_for(self, nonce: int) -> None:
        """Count the latency of an own transaction likewise."""
        self._chain.note_barrier(self.receipts[nonce])

    def newest_block(self) -> int:
        """Return the last block that has arrived, or the newest of the empty ones that follow it.

        Empty blocks are not sent; a peer knows of them while it is online.
        """
        chain = self._chain
        self._newest = max(self._newest, self.head)
        known = chain.published_by(self._network.last_online_s(self.peer))
        while self._newest < known and not chain.blocks[self._newest].receipts:
            self._newest += 1
        return self._newest

    def read(self, contract: str, function: str, args: tuple[Any, ...]) -> Any:
        """Return a view's result after the :meth:`newest_block`."""
        return self.contracts.read(Call(self.keypair.address, contract, function, args), self.newest_block())

    def send(self, call: Call, calldata: bytes, gas_limit: int) -> int:
        """Submit a call, and return its nonce."""
        value_wei = call.value_wei
        nonce = self.submit(call.contract, call.function, *call.args, value_wei=value_wei, gas_limit=gas_limit)
        self._unconfirmed[nonce] = call, calldata
        return nonce

    def estimated_gas(self, call: Call, calldata: bytes) -> int:
        """Return a limit for the next own call, which is tried after the unconfirmed ones; 0 for Python code."""
        if not self.contracts.is_compiled(call):
            return 0
        head, first, changes = self._tried if self._tried[0] == self.head else (self.head, 0, {})
        calls = [earlier for nonce, earlier in self._unconfirmed.items() if nonce >= first]
        spent_gas = self.contracts.spent_gas([*calls, (call, calldata)], self.newest_block(), changes)
        self._tried = head, self._nonce + 1, changes
        return int(ESTIMATE_MARGIN * spent_gas)

    def unaffordable(self) -> list[Call]:
        """Return the pending calls whose value and fee exceed the own balance."""
        self._forget_taken()
        most_fee_wei = self._chain.execution.most_fee_wei
        return [one.call for one in self._waiting.values() if one.max_fee_wei > most_fee_wei(one)]

    def gas_limit(self, named: int = 0, more: int = 0) -> int:
        """Return the gas limit of a transaction that needs `more` than usual; no validators are drawn in it."""
        usual = DEFAULT_GAS_LIMIT + PEER_GAS_LIMIT * self._chain.job.terms.n_peers
        return min(usual + more, self.most_gas)

    @property
    def most_gas(self) -> int:
        """The highest gas limit with which a transaction is included."""
        return self._chain.most_gas

    def gas_limit_for(self, calldata: bytes, given: int | None = None) -> int:
        """Return a `given` gas limit, or the usual one with the calldata's cost; a ValueError if it cannot be."""
        least = max(intrinsic_and_floor_gas(calldata))
        if least > self.most_gas:
            raise ValueError(
                f"{len(calldata):,} bytes of arguments cost {least:,} gas, and a transaction may use "
                f"{self.most_gas:,}; split them, submit their hash, or raise {GAS_KEYS}"
            )
        if given is not None and not least <= given <= self.most_gas:
            cure = f"; raise {GAS_KEYS}, as a private chain can" if given > least else ""
            raise ValueError(f"gas_limit must be from {least:,} to {self.most_gas:,}, got {given:,}{cure}")
        return given or self.gas_limit(more=least + LOG_DATA_BYTE_GAS * len(calldata))

    def next_block(self) -> Event:
        """Return an event that happens when the next block with transactions has arrived."""
        return self._news

    def _act_on(self, block: Block) -> None:
        self.head = block.number
        self.on_served(self.peer, self._chain.long_bytes(block))
        for receipt in block.receipts:
            if receipt.sender == self.keypair.address:
                self.receipts[receipt.nonce] = receipt
                self._unconfirmed.pop(receipt.nonce, None)
            for event in receipt.events:
                self._logged[event.name, event.fields.get("step")].append((receipt, event))
        news, self._news = self._news, self._chain.env.event()
        news.succeed()
