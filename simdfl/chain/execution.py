"""Executing blocks, one after the other."""

from collections.abc import Callable

from contracts_model.deployment import Deployment, Outcome
from simdfl.chain.demand import NOBODY, Demand
from simdfl.chain.mempool import Mempool, Precedence, by_tip
from simdfl.chain.profiles import ELASTICITY, MAX_CHANGE_DENOMINATOR, ChainProfile
from simdfl.chain.transaction import Receipt, Transaction, tip_paid_wei

PROPOSER = b"simdfl-proposer-acct"
FEE_BURN = b"simdfl-basefee-burnt"
DATA_FEES = b"simdfl-l1-data-fees-"
"""Receives the fees for data on the settlement layer."""


class Execution:
    """The state of a chain after its last final block."""

    def __init__(self, job: Deployment, profile: ChainProfile, demand: Demand | None = None) -> None:
        self.job = job
        self.profile = profile
        self.mempool = Mempool()
        self.nonces: dict[bytes, int] = {}
        self.base_fee_wei = profile.base_fee_wei
        self.fees_wei = 0
        self.outside_gas, self.outside_tips_wei = 0, NOBODY.tips_wei
        self._demand = demand

    def execute(
        self,
        number: int,
        at_s: float,
        arrivals: int,
        includes: Callable[[Transaction], bool],
        precedence: Precedence = by_tip,
    ) -> list[Receipt]:
        """Execute a block of those of the first `arrivals` transactions that its proposer includes.

        Afterwards ``outside_gas`` is the gas of background traffic in it. A transaction that the proposer orders
        last, by a first rank above 0, also comes after the background traffic.
        """
        demand = self._demand
        if demand is not None:
            demand.open_block(at_s, self.base_fee_wei)
        receipts: list[Receipt] = []
        left = self.profile.gas_limit
        self.outside_gas = 0
        for transaction in self.mempool.ready(self.nonces, self.base_fee_wei, arrivals, precedence):
            tip_wei = tip_paid_wei(transaction, self.base_fee_wei)
            is_last = precedence(transaction, tip_wei)[0] > 0
            left -= self._let_others_in(-1 if is_last else tip_wei, left)
            if transaction.gas_limit > left or not self._can_pay(transaction) or not includes(transaction):
                continue
            receipt = self._apply(transaction, number, len(receipts), int(at_s))
            left -= receipt.gas_used
            receipts.append(receipt)
        left -= self._let_others_in(-1, left)
        if demand is not None:
            self.outside_tips_wei = demand.close_block()
        self.mempool.remove_included(self.nonces)
        profile = self.profile
        rule = profile.elasticity, profile.denominator, profile.min_base_fee_wei
        gas_used = profile.gas_limit - left
        self.base_fee_wei = next_base_fee_wei(self.base_fee_wei, gas_used, profile.gas_limit, *rule)
        return receipts

    def _let_others_in(self, tip_wei: int, left: int) -> int:
        """Include background transactions with a priority fee above `tip_wei`; return their gas."""
        gas = 0 if self._demand is None else self._demand.take(tip_wei, left)
        self.outside_gas += gas
        return gas

    def _can_pay(self, transaction: Transaction) -> bool:
        return transaction.max_fee_wei <= self.most_fee_wei(transaction)

    def most_fee_wei(self, transaction: Transaction, needed_wei: int = 0) -> int:
        """Return the highest fee per gas that the sender can afford, with `needed_wei` set aside."""
        for_gas_wei = self.job.wallets.of(transaction.call.sender) - transaction.call.value_wei - needed_wei
        return (for_gas_wei - self._data_fee_wei(transaction)) // transaction.gas_limit

    def _data_fee_wei(self, transaction: Transaction) -> int:
        """Return a transaction's fee for data on the settlement layer."""
        price_wei = self.profile.timing.data_fee_wei
        return price_wei * transaction.size_bytes if price_wei else 0

    def _apply(self, transaction: Transaction, number: int, position: int, timestamp_s: int) -> Receipt:
        call = transaction.call
        outcome = self.job.execute(
            call, timestamp_s, transaction.gas_limit, transaction.calldata, self.base_fee_wei
        )
        return self.settle(transaction, outcome, number, position)

    def settle(self, transaction: Transaction, outcome: Outcome, number: int, position: int) -> Receipt:
        """Charge the fees of a transaction that was executed in block `number`, and return its receipt."""
        call = transaction.call
        self.nonces[call.sender] = transaction.nonce + 1
        tip_wei = tip_paid_wei(transaction, self.base_fee_wei)
        self.job.wallets.move(call.sender, FEE_BURN, outcome.gas_used * self.base_fee_wei)
        self.job.wallets.move(call.sender, PROPOSER, outcome.gas_used * tip_wei)
        data_wei = self._data_fee_wei(transaction)
        if data_wei:
            self.job.wallets.move(call.sender, DATA_FEES, data_wei)
        fee_wei = outcome.gas_used * (self.base_fee_wei + tip_wei) + data_wei
        self.fees_wei += fee_wei
        return Receipt(
            number,
            position,
            call.sender,
            call.contract,
            call.function,
            transaction.calldata,
            call.value_wei,
            transaction.nonce,
            transaction.gas_limit,
            transaction.max_fee_wei,
            transaction.priority_fee_wei,
            transaction.signature,
            outcome.gas_used,
            fee_wei,
            outcome.reason,
            outcome.events,
            outcome.return_value,
        )


def next_base_fee_wei(
    base_fee_wei: int,
    gas_used: int,
    gas_limit: int,
    elasticity: int = ELASTICITY,
    denominator: int = MAX_CHANGE_DENOMINATOR,
    min_base_fee_wei: int = 0,
) -> int:
    """Return the next block's base fee (EIP-1559), by default with Ethereum's parameters.

    >>> next_base_fee_wei(800, 60_000_000, 60_000_000), next_base_fee_wei(800, 0, 60_000_000)
    (900, 700)
    """
    target = gas_limit // elasticity
    change = base_fee_wei * abs(gas_used - target) // target // denominator
    following_wei = base_fee_wei + max(change, 1) if gas_used > target else base_fee_wei - change
    return max(following_wei, min_base_fee_wei)
