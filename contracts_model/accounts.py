"""Bookkeeping of gains and losses: one account per peer, kept from a chain's transactions and events.

It needs only public data: senders, values, fees and events. So an auditor can keep the same books as the run, and
compare them with the balances after re-executing the transactions. Amounts are whole wei.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field, fields

from contracts_model.formats import read_mask
from contracts_model.runtime import Event
from contracts_model.terms import Terms


@dataclass
class PeerAccount:
    """One peer's sums, all at least 0.

    ``deposit_in_wei`` is the stake paid in and ``deposit_out_wei`` the stake withdrawn. Of ``slashed_wei``,
    ``forfeited_wei`` went into the reward pool and the rest is some peer's ``reporter_wei``. ``reward_wei`` is
    for steps worked, ``contribution_wei`` for the value of updates. ``gas_fee_wei`` and ``data_fee_wei`` are
    transaction fees, of which the pool refunded ``refund_wei``. ``funded_wei`` was paid into the pool.
    """

    deposit_in_wei: int = 0
    deposit_out_wei: int = 0
    reward_wei: int = 0
    reporter_wei: int = 0
    slashed_wei: int = 0
    forfeited_wei: int = 0
    contribution_wei: int = 0
    gas_fee_wei: int = 0
    data_fee_wei: int = 0
    refund_wei: int = 0
    funded_wei: int = 0

    @property
    def held_wei(self) -> int:
        """The stake that the treasury still holds."""
        return self.deposit_in_wei - self.deposit_out_wei - self.slashed_wei

    @property
    def paid_wei(self) -> int:
        """The change of the peer's balance."""
        rewards_wei = self.reward_wei + self.reporter_wei + self.contribution_wei + self.refund_wei
        got = self.deposit_out_wei + rewards_wei
        return got - self.deposit_in_wei - self.gas_fee_wei - self.data_fee_wei - self.funded_wei

    @property
    def net_wei(self) -> int:
        """The peer's profit, counting the stake that is still held as its own; negative for a loss."""
        return self.paid_wei + self.held_wei


def total(accounts: Iterable[PeerAccount]) -> PeerAccount:
    """Return the sums over accounts.

    >>> total([PeerAccount(deposit_in_wei=5), PeerAccount(deposit_in_wei=2, slashed_wei=1)]).held_wei
    6
    """
    rows = list(accounts)
    sums = {column.name: sum(getattr(row, column.name) for row in rows) for column in fields(PeerAccount)}
    return PeerAccount(**sums)


@dataclass
class Accounts:
    """The books of one chain, of a job's contracts or of its anchors.

    Parameters
    ----------
    terms : Terms
        Members, and the reporter's percentage.
    """

    terms: Terms
    peers: list[PeerAccount] = field(init=False)

    def __post_init__(self) -> None:
        self.peers = [PeerAccount() for _ in self.terms.members]
        self._index = {member: peer for peer, member in enumerate(self.terms.members)}

    def record(
        self, sender: bytes, value_wei: int, gas_fee_wei: int, data_fee_wei: int, events: Iterable[Event]
    ) -> None:
        """Book one transaction.

        Parameters
        ----------
        sender : bytes
            Who called.
        value_wei : int
            The value sent with it; its events say where that went.
        gas_fee_wei, data_fee_wei : int
            Fees for gas, and for data on the settlement layer.
        events : iterable of Event
            Its events; none if it failed.
        """
        caller = self._index.get(sender)
        if caller is not None:
            self.peers[caller].gas_fee_wei += gas_fee_wei
            self.peers[caller].data_fee_wei += data_fee_wei
        for event in events:
            fields = event.fields
            if event.name in ("Registered", "Rejoined", "Staked"):
                self.peers[fields["peer"]].deposit_in_wei += value_wei
            elif event.name == "Funded" and caller is not None:
                self.peers[caller].funded_wei += fields["amount"]
            elif event.name == "Refunded" and caller is not None:
                self.peers[caller].refund_wei += fields["amount"]
            elif event.name == "Withdrawn":
                self._withdraw(self.peers[fields["peer"]], fields["amount"])
            elif event.name == "Contributed":
                self.peers[fields["peer"]].contribution_wei += fields["amount"]
            elif event.name == "Anchored":
                for peer in read_mask(fields["bans"]):
                    self._slash(peer, self.peers[peer].held_wei, -1)
            elif event.name == "Fined":
                self._slash(fields["peer"], fields["amount"], -1)
            elif event.name == "Banned":
                self._slash(fields["peer"], fields["slashed"], fields["reporter"])

    def _withdraw(self, account: PeerAccount, amount_wei: int) -> None:
        """Split a withdrawal into stake and reward; stake that is not returned was slashed."""
        deposit = account.held_wei
        returned = min(amount_wei, deposit)
        account.deposit_out_wei += returned
        account.reward_wei += amount_wei - returned
        account.slashed_wei += deposit - returned
        account.forfeited_wei += deposit - returned

    def _slash(self, peer: int, slashed_wei: int, reporter: int) -> None:
        share = slashed_wei * self.terms.reporter_percent // 100 if reporter >= 0 else 0
        self.peers[peer].slashed_wei += slashed_wei
        self.peers[peer].forfeited_wei += slashed_wei - share
        if reporter >= 0:
            self.peers[reporter].reporter_wei += share
