"""A chain for a user's own contracts, whose events mean nothing to simdfl whatever they are called."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

import numpy as np
from simpy.events import Event

from contracts_model.deployment import Call, Deployment
from contracts_model.gas import LOG_DATA_BYTE_GAS, intrinsic_and_floor_gas, words
from contracts_model.runtime import WORD_BYTES, Contract, Logged
from contracts_model.runtime import Event as LogEntry
from simdfl.chain.block import Block
from simdfl.chain.blockchain import Blockchain
from simdfl.chain.client import ChainClient
from simdfl.chain.history import ChainHistory
from simdfl.chain.transaction import Receipt
from simdfl.errors import UserError
from simdfl.notices import Notice


@dataclass
class OwnDeployment(Deployment):
    """A deployment of the contract classes in ``kinds``, by name."""

    kinds: Mapping[str, type[Contract]] = field(default_factory=dict)

    def deploy(self) -> tuple[Contract, ...]:
        """Make the contracts."""
        return tuple(kind(name, self.machine, self.terms) for name, kind in self.kinds.items())

    def _unmetered_gas(self, call: Call, events: list[LogEntry]) -> int:
        """Return the gas of the events' long fields; an own contract's arithmetic has not been measured."""
        return LOG_DATA_BYTE_GAS * sum(_logged_bytes(event) - event.data_bytes() for event in events)


def _logged_bytes(event: LogEntry) -> int:
    """Return the size of an event's data in the ABI; bytes that fit into a word count as ``bytes32``."""

    def size_of(value: Any) -> int:
        if isinstance(value, Logged):
            return value.abi_bytes()
        if isinstance(value, str) or (isinstance(value, bytes) and len(value) > WORD_BYTES):
            return WORD_BYTES * (2 + words(len(value.encode() if isinstance(value, str) else value)))
        if isinstance(value, np.generic | np.ndarray):
            return size_of(value.tolist())
        if isinstance(value, list | tuple | dict):
            return 2 * WORD_BYTES + sum(map(size_of, value.values() if isinstance(value, dict) else value))
        if value is None or isinstance(value, int | float | bytes):
            return WORD_BYTES
        raise UserError(
            f"protocol.name: the event {event.name} of the contract {event.contract!r} holds a "
            f"{type(value).__name__}; log numbers, texts and bytes, or lists of these"
        )

    return sum(map(size_of, event.fields.values()))


class OwnChain(Blockchain):
    """A chain whose phases are whatever its nodes wait for; it takes the arguments of its base."""

    def __init__(self, *base: Any, **more: Any) -> None:
        super().__init__(*base, **more)
        self.history = StepHistory()
        self._latencies_s: dict[bytes, tuple[float, float]] = {}
        """By signature, when a transaction with events was executed, and its latency."""

    def _note_latency(self, receipt: Receipt, latency_s: float) -> None:
        if receipt.events:
            self._latencies_s[receipt.signature] = self.env.now, latency_s

    def note_barrier(self, receipt: Receipt) -> None:
        """Count the latency of a transaction that has ended a wait; waits that overlap count once."""
        at_s, latency_s = self._latencies_s[receipt.signature]
        since_s = at_s - self.barriers_s[-1][0] if self.barriers_s else latency_s
        if since_s > 0:
            self.barriers_s.append((at_s, min(latency_s, since_s)))

    def _further_bytes(self, block: Block) -> int:
        """Return the size of the events' long fields; short ones count as they do for the shipped contracts."""
        return sum(_logged_bytes(event) - WORD_BYTES * len(event.fields) for event in block.events)

    def reverts(self) -> Iterator[Notice]:
        """Yield a notice for each function whose transactions have failed, with the most frequent reason."""
        reasons: dict[str, Counter[str]] = defaultdict(Counter)
        for receipt in (receipt for block in self.blocks for receipt in block.receipts if receipt.reason):
            reasons[f"{receipt.contract}.{receipt.function}"][receipt.reason] += 1
        for function, counts in reasons.items():
            [(reason, count)] = counts.most_common(1)
            yield Notice(
                f"Of the transactions to {function}, {counts.total():,} failed, {count:,} with {reason!r:.200}.",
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

    def logged(self, name: str, step: int) -> list[dict[str, Any]]:
        """Return the fields of the events of a name that have no field ``step``, or this one, in their order."""
        return [dict(fields) for _, fields in self._entries(name, step)]

    def _entries(self, name: str, step: int) -> list[tuple[Receipt, dict[str, Any]]]:
        return [entry for key in (None, step) for entry in self._logged.get((name, key), ())]

    def note_barrier(self, name: str, step: int) -> None:
        """Count the latency of the newest of these events as time spent waiting for blocks."""
        self._chain.note_barrier(self._entries(name, step)[-1][0])

    def gas_limit_for(self, calldata: bytes) -> int:
        """Return the usual gas limit, and what the calldata cost; a ValueError if no block can take these."""
        least = max(intrinsic_and_floor_gas(calldata))
        if least > self.profile.tx_gas_cap:
            raise ValueError(
                f"{len(calldata):,} bytes of arguments cost {least:,} gas, and a transaction may use "
                f"{self.profile.tx_gas_cap:,}; split them, or submit their hash"
            )
        return self.gas_limit(more=least + LOG_DATA_BYTE_GAS * len(calldata))

    def next_block(self) -> Event:
        """Return an event that happens when the next block with events has arrived."""
        return self._news

    def _act_on(self, block: Block) -> None:
        self.head = block.number
        for receipt in block.receipts:
            for event in receipt.events:
                self._logged[event.name, event.fields.get("step")].append((receipt, event.fields))
        news, self._news = self._news, self._chain.env.event()
        news.succeed()
