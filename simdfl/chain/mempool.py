"""The mempool: transactions by sender in nonce order, taken by priority fee."""

from collections.abc import Callable, Iterator
from heapq import heappop, heappush
from math import inf

from simdfl.chain.transaction import Transaction, tip_paid_wei

Entry = tuple[int, Transaction]
"""A transaction with its index in the order of arrival."""
Precedence = Callable[[Transaction, int], tuple[int, ...]]
"""From a transaction and its effective priority fee, wei per gas, to its rank in a block: lower goes first."""
MOST_WAITING = 256
"""Mempool quota per sender, since transactions that are never executed cost it nothing."""


def by_tip(transaction: Transaction, tip_wei: int) -> tuple[int, ...]:
    """Rank by priority fee alone."""
    return (-tip_wei,)


class Mempool:
    """Pending transactions.

    A sender's transactions run in nonce order. Among senders the higher priority fee goes first, and ties go to
    the earlier arrival. A transaction replaces a pending one of the same nonce if its priority fee is at least 10
    % higher; a block made before that still has the old one. Above a sender's quota, its highest nonces are
    dropped. Unlike in geth, a replacement need not raise the fee cap: a sender that can no longer afford its cap
    lowers it this way, where geth would evict the transaction.
    """

    def __init__(self) -> None:
        self._by_sender: dict[bytes, dict[int, list[Entry]]] = {}
        """By sender and nonce, a transaction and those that have replaced it, in the order of their arrival."""
        self.arrivals = 0

    def __len__(self) -> int:
        return sum(len(pending) for pending in self._by_sender.values())

    def has(self, transaction: Transaction) -> bool:
        """Return whether a transaction is pending."""
        waiting = self._by_sender.get(transaction.call.sender, {}).get(transaction.nonce)
        return waiting is not None and waiting[-1][1].signature == transaction.signature

    def is_full(self, sender: bytes) -> bool:
        """Return whether a sender has reached its quota."""
        return len(self._by_sender.get(sender, ())) >= MOST_WAITING

    def add(self, transaction: Transaction) -> bool:
        """Add a transaction; return False if it is underpriced as a replacement, or over the quota."""
        pending = self._by_sender.setdefault(transaction.call.sender, {})
        waiting = pending.get(transaction.nonce)
        if waiting is not None:
            tip_wei, waiting_tip_wei = transaction.priority_fee_wei, waiting[-1][1].priority_fee_wei
            if tip_wei <= waiting_tip_wei or tip_wei * 10 < waiting_tip_wei * 11:
                return False
        elif self.is_full(transaction.call.sender):
            last = max(pending)
            if transaction.nonce > last:
                return False
            del pending[last]
        self.arrivals += 1
        pending.setdefault(transaction.nonce, []).append((self.arrivals, transaction))
        return True

    def pending(self) -> list[Transaction]:
        """Return all pending transactions, by arrival."""
        waiting = [entries[-1] for pending in self._by_sender.values() for entries in pending.values()]
        return [transaction for _, transaction in sorted(waiting, key=lambda entry: entry[0])]

    def ready(
        self,
        nonces: dict[bytes, int],
        base_fee_wei: int,
        arrivals: float = inf,
        precedence: Precedence = by_tip,
    ) -> Iterator[Transaction]:
        """Yield executable transactions, best first; the caller counts `nonces` up as it includes them.

        Only the first `arrivals` are looked at. Equals in `precedence` go by arrival. One whose fee cap is under
        the base fee waits, and with it all later ones of its sender.
        """
        heads: list[tuple[tuple[int, ...], int, Transaction]] = []

        def push(sender: bytes) -> None:
            for arrival, head in reversed(self._by_sender[sender].get(nonces.get(sender, 0), ())):
                if arrival <= arrivals:
                    if head.max_fee_wei >= base_fee_wei:
                        heappush(heads, (precedence(head, tip_paid_wei(head, base_fee_wei)), arrival, head))
                    return

        for sender in self._by_sender:
            push(sender)
        while heads:
            transaction = heappop(heads)[2]
            yield transaction
            if nonces.get(transaction.call.sender, 0) > transaction.nonce:
                push(transaction.call.sender)

    def remove_included(self, nonces: dict[bytes, int]) -> None:
        """Forget the transactions whose nonce is used."""
        if self._by_sender:
            self.drop(lambda transaction: transaction.nonce < nonces.get(transaction.call.sender, 0))

    def drop(self, condition: Callable[[Transaction], bool]) -> int:
        """Forget all transactions of which the condition holds; return how many."""
        dropped = 0
        for sender, pending in list(self._by_sender.items()):
            for nonce in [nonce for nonce, entries in pending.items() if condition(entries[-1][1])]:
                del pending[nonce]
                dropped += 1
            if not pending:
                del self._by_sender[sender]
        return dropped
