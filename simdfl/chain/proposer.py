"""Proposer selection, and what a Byzantine proposer does with the mempool.

Proposers are sampled among the peers by a public hash, one per slot, or are the elected leaders of a shared
sequencer. They only choose and order transactions; everybody executes the block. Bribes between proposers are not
modelled.
"""

from collections.abc import Callable, Iterable, Mapping
from typing import Any, Protocol

from simdfl.chain.forks import Header
from simdfl.chain.mempool import Precedence
from simdfl.chain.sources import SharedSequencer
from simdfl.chain.transaction import Transaction
from simdfl.crypto.hashing import digest


class Chooser(Protocol):
    """What a proposer decides: see :class:`simdfl.peers.behaviour.Behaviour`."""

    def accomplices(self) -> frozenset[int]:
        """Return one's coalition."""

    def includes(self, step: int, sender: int, function: str) -> bool:
        """Return whether to include a peer's transaction."""

    def front_runs(self, step: int, function: str) -> bool:
        """Return whether to front-run a transaction with an own copy."""

    def puts_last(self, step: int, sender: int, function: str) -> bool:
        """Return whether to order a peer's transaction last."""


class Signer(Protocol):
    """Signs a proposer's own transactions, see :meth:`simdfl.chain.client.ChainClient.sign`."""

    def sign(
        self,
        contract: str,
        function: str,
        args: tuple[Any, ...],
        value_wei: int,
        gas_limit: int | None,
        tips: int,
    ) -> Transaction:
        """Return a signed transaction."""


class ProposerPolicy:
    """What the proposers include when it is their turn.

    Parameters
    ----------
    behaviours : mapping of int to Chooser
        Decisions by proposer.
    addresses : list of bytes
        Addresses by peer.
    step : callable
        Returns the step that is open.
    sequencer : SharedSequencer, optional
        Whose leaders propose, and whose builders order; without it, peers do both.
    """

    def __init__(
        self,
        behaviours: Mapping[int, Chooser],
        addresses: list[bytes],
        step: Callable[[], int],
        sequencer: SharedSequencer | None = None,
    ) -> None:
        self._behaviours = behaviours
        self._senders = {address: peer for peer, address in enumerate(addresses)}
        self._step = step
        self._sequencer = sequencer
        self._copied: set[bytes] = set()
        self.clients: Mapping[int, Signer] = {}

    def draw(self, seed: bytes, header: Header) -> int:
        """Return who proposes a block; siblings have proposers of their own."""
        if self._sequencer is not None:
            return header.maker
        number = header.number + (header.sibling << 32)
        word = digest("simdfl/proposer", seed, number.to_bytes(8, "little"))
        return int.from_bytes(word, "little") % len(self._behaviours)

    def includes(self, proposer: int, transaction: Transaction) -> bool:
        """Return whether the proposer includes a transaction; the owner's always."""
        sender = self._senders.get(transaction.call.sender)
        if sender is None:
            return True
        return self._behaviours[proposer].includes(self._step(), sender, transaction.call.function)

    def precedence(self, proposer: int, at_s: float) -> Precedence:
        """Return a block's ordering: demoted transactions last, then by priority fee, then by the builder."""
        behaviour, sequencer, step = self._behaviours[proposer], self._sequencer, self._step()
        prefers = None
        if sequencer is not None:
            prefers = sequencer.taste(sequencer.slot(at_s))

        def rank(transaction: Transaction, tip_wei: int) -> tuple[int, ...]:
            sender = self._senders.get(transaction.call.sender)
            is_last = sender is not None and behaviour.puts_last(step, sender, transaction.call.function)
            taste = 0 if prefers is None else prefers(transaction.call.sender)
            return int(is_last), -tip_wei, taste

        return rank

    def copies(self, proposer: int, pending: Iterable[Transaction]) -> list[Transaction]:
        """Return the proposer's front-running copies of pending transactions, one for each."""
        behaviour, client = self._behaviours[proposer], self.clients.get(proposer)
        made = []
        for transaction in pending:
            call, sender = transaction.call, self._senders.get(transaction.call.sender)
            wanted = sender is not None and sender not in behaviour.accomplices()
            if client is None or not wanted or transaction.signature in self._copied:
                continue
            if behaviour.front_runs(self._step(), call.function):
                self._copied.add(transaction.signature)
                copy = (call.contract, call.function, call.args, call.value_wei, transaction.gas_limit, 2)
                made.append(client.sign(*copy))
        return made
