"""Accounts that sign transactions, and bump the fees of pending ones."""

from typing import Any

from contracts_model import Call
from simdfl.chain.bidding import raise_bid
from simdfl.chain.block import Block
from simdfl.chain.blockchain import Blockchain
from simdfl.chain.transaction import Transaction
from simdfl.crypto.signatures import Keypair


class Account:
    """An account that signs transactions, and tracks the pending ones.

    Parameters
    ----------
    chain : Blockchain
        The chain that runs the contracts; calldata is encoded locally.
    """

    def __init__(self, keypair: Keypair, chain: Blockchain) -> None:
        self.keypair = keypair
        self._chain = chain
        self._nonce = 0
        self._waiting: dict[int, Transaction] = {}
        """The own pending transactions, by nonce."""

    def sign(
        self, contract: str, function: str, args: tuple[Any, ...], value_wei: int, gas_limit: int, tips: int = 1
    ) -> Transaction:
        """Return a signed transaction whose fee cap allows for ordinary changes of the base fee."""
        chain, profile = self._chain, self._chain.profile
        fixed = tuple(tuple(value) if isinstance(value, list) else value for value in args)
        call = Call(self.keypair.address, contract, function, fixed, value_wei)
        tip_wei = tips * profile.priority_fee_wei
        fee_wei = 2 * max(chain.base_fee_wei, profile.base_fee_wei) + tip_wei
        unsigned = Transaction(call, chain.job.calldata(call), self._nonce, gas_limit, fee_wei, tip_wei)
        self._nonce += 1
        return self._signed(unsigned)

    def _signed(self, unsigned: Transaction) -> Transaction:
        return unsigned.signed(self.keypair.sign(self._chain.signing_digest(unsigned)))

    def _forget_taken(self) -> None:
        """Drop the transactions that have been included."""
        if not self._waiting:
            return
        next_nonce = self._chain.nonces.get(self.keypair.address, 0)
        self._waiting = {nonce: call for nonce, call in self._waiting.items() if nonce >= next_nonce}

    def _raise_bid(self, transaction: Transaction, spare_gas: int = 0) -> Transaction:
        """Return a pending transaction with bumped fees, or unchanged if no bump is due or affordable."""
        raised = raise_bid(self._chain, transaction, self._waiting.values(), spare_gas)
        return transaction if raised is transaction else self._signed(raised)


class Owner(Account):
    """The job's owner, located at the chain's entry point; it bumps pending fees after every block."""

    def __init__(self, keypair: Keypair, chain: Blockchain) -> None:
        super().__init__(keypair, chain)
        chain.on_block.append(self._raise_bids)

    def call(self, contract: str, function: str, *args: Any, gas_limit: int, value_wei: int = 0) -> None:
        """Call a contract."""
        gas_limit = min(gas_limit, self._chain.profile.tx_gas_cap)
        self._post(self.sign(contract, function, args, value_wei, gas_limit))

    def _post(self, transaction: Transaction) -> None:
        self._waiting[transaction.nonce] = transaction
        self._chain.admit(transaction)

    def _raise_bids(self, block: Block) -> None:
        self._forget_taken()
        for transaction in [*self._waiting.values()] if self._chain.profile.base_fee_wei else ():
            self._post(self._raise_bid(transaction))
