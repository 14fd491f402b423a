"""What a peer knows of a chain: an index of events, and named reads of the contracts' storage.

By default all peers share the chain's own index and storage, which include a block as soon as it is executed.
With ``network.knowledge: local`` each has a replica that ends at the last block delivered to it.
"""

from collections.abc import Callable, Hashable, Sequence
from typing import Any

from contracts_model.absence.patience import MS
from contracts_model.court import Kind
from contracts_model.deployment import Deployment
from contracts_model.storage import mask_of, members
from simdfl.chain.block import Block
from simdfl.chain.blockchain import Blockchain
from simdfl.chain.history import ChainHistory, SeenPhase
from simdfl.chain.rollback import make_rollbacks


class ContractStorage:
    """The reads of :class:`~simdfl.peers.ports.Storage`, which documents them, on a deployment of the model."""

    # ruff: noqa: D102

    def __init__(self, deployment: Deployment) -> None:
        self._job: Any = deployment
        self._contracts: dict[str, Any] = deployment.contracts

    def phase(self) -> SeenPhase:
        clock = self._contracts["ledger"].clock
        return SeenPhase(clock.phase, clock.round, clock.deadline_s)

    def liars(self) -> int:
        return int(self._contracts["ledger"].clock.liars)

    def balance_wei(self, address: bytes) -> int:
        return int(self._job.wallets.of(address))

    def deposit_wei(self, peer: int) -> int:
        return int(self._contracts["treasury"].deposits[peer])

    def probes(self, peer: int) -> int:
        return int(self._contracts["registry"].probes[peer])

    def has_rested(self, peer: int, step: int) -> bool:
        return peer in self._contracts["registry"].rested[step]

    def may_return(self, peer: int, step: int) -> bool:
        return bool(self._contracts["registry"].absence.may_return(peer, step))

    def has_quorum(self) -> bool:
        ledger = self._contracts["ledger"]
        return bool(ledger.absence.has_quorum(ledger.clock))

    def patience_s(self) -> int:
        return int(self._contracts["ledger"].patience_ms) // MS

    def beacon_keys(self, peers: Sequence[int]) -> list[bytes]:
        return list(self._contracts["registry"].keys_of(mask_of(peers)))

    def next_output(self) -> int:
        return int(self._contracts["beacon"].next)

    def awaits_secret(self, output: int, dealer: int) -> bool:
        return self.next_output() == output + 1 and dealer in self._contracts["beacon"].awaited

    def has_dealt(
        self, output: int, dealer: int, secret: int, digest: bytes, commitment: bytes, path: Sequence[bytes]
    ) -> bool:
        proof = digest, commitment, path
        return bool(self._contracts["beacon"].has_dealt(self._job.host, output, dealer, secret, *proof))

    def hearing_ends_s(self, case: int) -> int | None:
        held = self._contracts["court"].cases[case]
        return None if held is None else int(held.deadline_s)

    def is_disputed(self, step: int, suspect: int) -> bool:
        return bool(self._contracts["court"].about[int(Kind.GRADIENT), step, suspect])

    def is_accusing(self, peer: int) -> bool:
        return bool(self._contracts["court"].accuses[peer])

    def is_challenging(self, peer: int, step: int) -> bool:
        return bool(self._contracts["court"].challenges[peer, step])

    def is_paid(self, round_: int) -> bool:
        return bool(self._contracts["rewards"].paid[round_])

    def deciders(self) -> int:
        return int(self._contracts["ledger"].deciders())

    def settlement(self, timestamp_s: int) -> tuple[int, ...]:
        return tuple(self._job.settlement(timestamp_s))

    def anchored_epochs(self) -> int:
        return int(self._contracts["anchor"].epochs)

    def anchor_window_s(self) -> int:
        return int(self._contracts["anchor"].window_s)

    def anchor_due_s(self) -> int:
        return int(self._contracts["anchor"].until_s)

    def anchor_signers(self) -> set[int]:
        return set(members(self._contracts["anchor"].roster.mask()))

    def is_settled(self) -> bool:
        return bool(self._contracts["anchor"].is_settled)


class SharedView:
    """The chain's own index and storage, which run ahead of the blocks that a peer has received."""

    def __init__(self, chain: Blockchain) -> None:
        self.history, self.storage = chain.history, ContractStorage(chain.job)
        self.handlers: list[Callable[[Block], None]] = chain.on_block
        """Called with each block when the view includes it."""

    def reach(self, block: Block) -> None:
        """Extend the view to a block that the peer has received: here it is already included."""


def _tables(deployment: Deployment) -> dict[str, dict[Any, Any]]:
    """Return the whole state of a deployment by name: its storage, and the balances of accounts."""
    storage = {name: slots.data for name, slots in deployment.machine.storage.items()}
    return {**storage, "balances": deployment.wallets.balances}


Change = tuple[str, Hashable, Any]
"""Table, key and new value of a storage slot or a balance; None if the slot was cleared."""


def _apply(changes: Sequence[Change], deployment: Deployment) -> None:
    tables = _tables(deployment)
    for name, key, value in changes:
        if value is None:
            tables[name].pop(key, None)
        else:
            tables[name][key] = value


class StateChanges:
    """The state difference of every block of a chain, so that replicas need not execute transactions again.

    Parameters
    ----------
    chain : Blockchain
        A chain without blocks so far.
    """

    def __init__(self, chain: Blockchain) -> None:
        self.chain = chain
        self.by_block: dict[int, list[Change]] = {}
        self._before = chain.job.copy()
        chain.on_block.append(self._note)

    def _note(self, block: Block) -> None:
        if not block.receipts:
            return
        changes, before = self.by_block.setdefault(block.number, []), _tables(self._before)
        for name, now in _tables(self.chain.job).items():
            then = before[name]
            if now != then:
                changes += [(name, key, None) for key in then if key not in now]
                changes += [(name, key, value) for key, value in now.items() if then.get(key) != value]
        _apply(changes, self._before)


class LocalView(SharedView):
    """One peer's replica of index and storage, which ends at the last block that it has received.

    Parameters
    ----------
    changes : StateChanges
        Those of a chain without blocks so far.
    """

    def __init__(self, changes: StateChanges) -> None:
        self._changes, self._replica, self._head = changes, changes.chain.job.copy(), 0
        self.history = ChainHistory(rollbacks=make_rollbacks(self._replica.terms))
        self.storage = ContractStorage(self._replica)
        self.handlers = []
        for event in self._replica.genesis_events:
            self.history.record(event)

    def reach(self, block: Block) -> None:
        """Extend the view to a block, and over the blocks without events before it, which are not delivered."""
        for each in self._changes.chain.blocks[self._head : block.number]:
            self._head = each.number
            if each.receipts:
                _apply(self._changes.by_block[each.number], self._replica)
            for receipt in each.receipts:
                self.history.take(receipt)
            for handler in self.handlers:
                handler(each)
