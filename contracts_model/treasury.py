"""Treasury: holds deposits and the pot. Money is conserved by construction.

The pot pays rewards for work, and gives back the gas of calls that serve everybody. What liars lose goes into it,
except for the part of the peer that reported them: so they pay for the court that convicts them, and nobody gains
by it.
"""

from __future__ import annotations

from contracts_model.runtime import Context, Contract, Wallets, linked, payable, require
from contracts_model.storage import Machine, Mapping, Variable
from contracts_model.terms import Terms

VAULT = b"simdfl-treasury-vlt!"


class Treasury(Contract):
    """Deposits by peer, and the pot."""

    pot = Variable()
    paid = Variable()  # rewards so far: so much less is still promised
    kept = Variable()  # for contributions that are agreed and not paid yet
    deposits = Mapping()

    def __init__(self, name: str, machine: Machine, terms: Terms, wallets: Wallets) -> None:
        super().__init__(name, machine, terms)
        self.wallets = wallets

    @payable
    def fund(self, ctx: Context) -> None:
        """Add the sent value to the pot; anybody may."""
        self._receive(ctx)
        self.pot += ctx.value_wei
        self.log(ctx, "Funded", amount=ctx.value_wei)

    def _receive(self, ctx: Context) -> None:
        self.wallets.move(ctx.sender, VAULT, ctx.value_wei)

    @linked
    def covers_promises(self) -> bool:
        """Return whether the pot holds all that the job promises."""
        return bool(self.pot >= self.terms.promised_wei)

    @linked
    def take_deposit(self, ctx: Context, peer: int) -> None:
        """Add the sent value to a peer's deposit, which must be whole then."""
        if ctx.value_wei:
            ctx.meter.send_value()
            self._receive(ctx)
        deposit = self.deposits[peer] + ctx.value_wei
        require(deposit == self.terms.deposit_wei, "the deposit must be exact")
        self.deposits[peer] = deposit

    @linked
    def has_whole_deposit(self, peer: int) -> bool:
        """Return whether nothing is missing of a peer's deposit."""
        return bool(self.deposits[peer] == self.terms.deposit_wei)

    @linked
    def slash(self, peer: int, share: int, reporter: bytes) -> int:
        """Take one part in `share` of a peer's deposit: some percent go to a reporter, the rest into the pot.

        A reporter gets at most half, so a culprit whose accomplice reports it loses all the same.
        """
        deposit = self.deposits[peer]
        lost = min(deposit, self.terms.deposit_wei // share)
        reward = lost * self.terms.reporter_percent // 100 if reporter else 0
        self.deposits[peer] = deposit - lost
        self.pot += lost - reward
        if reward:
            self.wallets.send(VAULT, reporter, reward)
        return int(lost)

    @linked
    def refund(self, ctx: Context, gas: int) -> None:
        """Pay the caller back so much gas at the base fee, as far as the pot holds more than was promised."""
        amount = gas * ctx.base_fee_wei
        if amount and self.pot + self.paid - amount >= self.terms.promised_wei:
            self.pot -= amount
            self.wallets.send(VAULT, ctx.sender, amount)
            self.log(ctx, "Refunded", account=ctx.sender, amount=amount)

    @linked
    def pay_reward(self, account: bytes, amount_wei: int) -> None:
        """Pay a reward out of the pot; reverts if it holds less."""
        require(self.pot >= amount_wei, "the pot is short")
        self.pot -= amount_wei
        self.paid += amount_wei
        self.wallets.send(VAULT, account, amount_wei)

    @linked
    def keep(self, amount_wei: int) -> None:
        """Keep so much more from the owner; a negative amount sets it free again."""
        self.kept += amount_wei

    @linked
    def pay_out(self, peer: int, account: bytes, reward_wei: int) -> int:
        """Return the deposit of a peer with its reward, of which it gets as much as the pot holds."""
        reward = min(reward_wei, self.pot)
        amount = self.deposits[peer] + reward
        self.deposits[peer] = 0
        self.pot -= reward
        self.paid += reward
        if amount:
            self.wallets.send(VAULT, account, amount)
        return int(amount)

    @linked
    def pay_rest(self, owed_wei: int) -> int:
        """Pay the owner what the pot holds above what is owed or kept; return how much that is."""
        amount = max(0, self.pot - owed_wei - self.kept)
        if amount:
            self.pot -= amount
            self.wallets.send(VAULT, self.terms.owner, amount)
        return int(amount)

    # ---- on a base chain, where the last anchor divides everything: stakes go into the pot

    @linked
    def take_stake(self, ctx: Context) -> None:
        """Add a stake to the pot."""
        require(ctx.value_wei == self.terms.deposit_wei, "the deposit must be exact")
        ctx.meter.send_value()
        self._receive(ctx)
        self.pot += ctx.value_wei

    @linked
    def holds(self, amount_wei: int) -> bool:
        """Return whether the pot holds so much."""
        return bool(self.pot >= amount_wei)

    def held_wei(self) -> int:
        """Return what the vault must hold: all deposits and the pot (a view, for the conservation check)."""
        return sum(self.deposits.data.values()) + int(self.pot)
