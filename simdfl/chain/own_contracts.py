"""A chain for a user's own contracts, whose events mean nothing to simdfl whatever they are called."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from simpy.events import Event

from contracts_model.deployment import Deployment
from contracts_model.runtime import Contract
from simdfl.chain.block import Block
from simdfl.chain.client import ChainClient
from simdfl.chain.history import ChainHistory
from simdfl.chain.transaction import Receipt


@dataclass
class OwnDeployment(Deployment):
    """A deployment of the contract classes in ``kinds``, by name."""

    kinds: Mapping[str, type[Contract]] = field(default_factory=dict)

    def deploy(self) -> tuple[Contract, ...]:
        """Make the contracts."""
        return tuple(kind(name, self.machine, self.terms) for name, kind in self.kinds.items())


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

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self._logged: dict[tuple[str, Any], list[dict[str, Any]]] = defaultdict(list)
        self._news = self._chain.env.event()

    def logged(self, name: str, step: int) -> list[dict[str, Any]]:
        """Return the fields of the events of a name that have no field ``step``, or this one, in their order."""
        return [dict(fields) for key in (None, step) for fields in self._logged.get((name, key), ())]

    def next_block(self) -> Event:
        """Return an event that happens when the next block with events has arrived."""
        return self._news

    def _act_on(self, block: Block) -> None:
        self.head = block.number
        for event in block.events:
            self._logged[event.name, event.fields.get("step")].append(event.fields)
        news, self._news = self._news, self._chain.env.event()
        news.succeed()
