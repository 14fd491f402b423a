"""A chain for a user's own contracts, whose events mean nothing to simdfl whatever they are called."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator
from typing import Any

from simpy.events import Event

from contracts_model.deployment import Call
from contracts_model.gas import LOG_DATA_BYTE_GAS, intrinsic_and_floor_gas
from contracts_model.runtime import WORD_BYTES
from simdfl.chain.block import Block
from simdfl.chain.blockchain import Blockchain
from simdfl.chain.client import ChainClient
from simdfl.chain.execution import FEE_BURN, PROPOSER
from simdfl.chain.forks import Header
from simdfl.chain.history import ChainHistory
from simdfl.chain.own_deployment import OwnDeployment, logged_bytes
from simdfl.chain.transaction import Receipt
from simdfl.kernel import Inbox
from simdfl.notices import Notice
from simdfl.parameters import DEFAULT_GAS_LIMIT, PEER_GAS_LIMIT


class OwnChain(Blockchain):
    """A chain whose phases are whatever its nodes wait for.

    It takes the arguments of its base, and the inbox of a `server` that shares its host and follows its blocks.
    """

    job: OwnDeployment

    def __init__(self, *base: Any, server: Inbox | None = None, **more: Any) -> None:
        self._server = server
        super().__init__(*base, **more)
        self.creation_fees_wei = {name: self._charge_owner(gas) for name, gas in self.job.creation_gas.items()}
        self.history = StepHistory()
        self._latencies_s: dict[bytes, tuple[float, float]] = {}
        """By signature, when a transaction was executed, and its latency."""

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
        return sum(logged_bytes(event) - WORD_BYTES * len(event.fields) for event in block.events)

    def reverts(self) -> Iterator[Notice]:
        """Yield a notice for each function whose transactions have failed, with the most frequent reason."""
        reasons: dict[str, Counter[str]] = defaultdict(Counter)
        for receipt in (receipt for block in self.blocks for receipt in block.receipts if receipt.reason):
            reasons[f"{receipt.contract}.{receipt.function}"][receipt.reason] += 1
        for function, counts in reasons.items():
            [(reason, count)] = counts.most_common(1)
            cure = "; give submit a higher gas_limit" if reason == "out of gas" else ""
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
        self._logged: dict[tuple[str, Any], list[tuple[Receipt, dict[str, Any]]]] = defaultdict(list)
        self._news = self._chain.env.event()
        self.receipts: dict[int, Receipt] = {}
        """Of the own transactions, by nonce."""

    def logged(self, name: str, step: int) -> list[dict[str, Any]]:
        """Return the fields of the events of a name that have no field ``step``, or this one, in their order."""
        return [dict(fields) for _, fields in self._entries(name, step)]

    def _entries(self, name: str, step: int) -> list[tuple[Receipt, dict[str, Any]]]:
        return [entry for key in (None, step) for entry in self._logged.get((name, key), ())]

    def note_barrier(self, name: str, step: int) -> None:
        """Count the latency of the newest of these events as time spent waiting for blocks."""
        self._chain.note_barrier(self._entries(name, step)[-1][0])

    def note_wait_for(self, nonce: int) -> None:
        """Count the latency of an own transaction likewise."""
        self._chain.note_barrier(self.receipts[nonce])

    def read(self, contract: str, function: str, args: tuple[Any, ...]) -> Any:
        """Return a view's result after the last block that has arrived."""
        return self._chain.job.read(Call(self.keypair.address, contract, function, args), self.head)

    def unaffordable(self) -> list[Call]:
        """Return the pending calls whose value and fee exceed the own balance."""
        self._forget_taken()
        most_fee_wei = self._chain.execution.most_fee_wei
        return [one.call for one in self._waiting.values() if one.max_fee_wei > most_fee_wei(one)]

    def gas_limit(self, named: int = 0, more: int = 0) -> int:
        """Return the gas limit of a transaction that needs `more` than usual; no validators are drawn in it."""
        usual = DEFAULT_GAS_LIMIT + PEER_GAS_LIMIT * self._chain.job.terms.n_peers
        return min(usual + more, self.profile.tx_gas_cap)

    def gas_limit_for(self, calldata: bytes, given: int | None = None) -> int:
        """Return a `given` gas limit, or the usual one with the calldata's cost; a ValueError if it cannot be."""
        least = max(intrinsic_and_floor_gas(calldata))
        if least > self.profile.tx_gas_cap:
            raise ValueError(
                f"{len(calldata):,} bytes of arguments cost {least:,} gas, and a transaction may use "
                f"{self.profile.tx_gas_cap:,}; split them, or submit their hash"
            )
        if given is not None and not least <= given <= self.profile.tx_gas_cap:
            raise ValueError(f"gas_limit must be from {least:,} to {self.profile.tx_gas_cap:,}, got {given:,}")
        return given or self.gas_limit(more=least + LOG_DATA_BYTE_GAS * len(calldata))

    def next_block(self) -> Event:
        """Return an event that happens when the next block with transactions has arrived."""
        return self._news

    def _act_on(self, block: Block) -> None:
        self.head = block.number
        for receipt in block.receipts:
            if receipt.sender == self.keypair.address:
                self.receipts[receipt.nonce] = receipt
            for event in receipt.events:
                self._logged[event.name, event.fields.get("step")].append((receipt, event.fields))
        news, self._news = self._news, self._chain.env.event()
        news.succeed()
