"""Treasury: holds the stakes (*deposits*) and the reward pool (*pot*). Money is conserved by construction.

The pool pays rewards, and refunds the gas of transactions that serve everybody. Slashed stake goes into it, less
the reporter's share. So a convicted peer pays for its own dispute, and a coalition gains nothing from one.
"""

from contracts_model.runtime import Context, Contract, Wallets, linked, payable, require
from contracts_model.storage import Machine, Mapping, Variable
from contracts_model.terms import Terms

VAULT = b"simdfl-treasury-vlt!"


class Treasury(Contract):
    """Stakes by peer, and the reward pool."""

    pot = Variable()
    paid = Variable()  # rewards paid so far, which reduce what is still promised
    kept = Variable()  # reserved for contribution rewards that are agreed but unpaid
    deposits = Mapping()

    def __init__(self, name: str, machine: Machine, terms: Terms, wallets: Wallets) -> None:
        super().__init__(name, machine, terms)
        self.wallets = wallets

    @payable
    def fund(self, ctx: Context) -> None:
        """Add the sent value to the reward pool; anybody may."""
        self._receive(ctx)
        self.pot += ctx.value_wei
        self.log(ctx, "Funded", amount=ctx.value_wei)

    def _receive(self, ctx: Context) -> None:
        self.wallets.move(ctx.sender, VAULT, ctx.value_wei)

    @linked
    def covers_promises(self) -> bool:
        """Return whether the reward pool covers all promised rewards."""
        return bool(self.pot >= self.terms.promised_wei)

    @linked
    def take_deposit(self, ctx: Context, peer: int) -> None:
        """Add the sent value to a peer's stake, which must then be exactly the full amount."""
        if ctx.value_wei:
            ctx.meter.send_value()
            self._receive(ctx)
        deposit = self.deposits[peer] + ctx.value_wei
        require(deposit == self.terms.deposit_wei, "the deposit must be exact")
        self.deposits[peer] = deposit

    @linked
    def has_whole_deposit(self, peer: int) -> bool:
        """Return whether a peer's stake is at the full amount."""
        return bool(self.deposits[peer] == self.terms.deposit_wei)

    @linked
    def slash(self, peer: int, share: int, reporter: bytes) -> int:
        """Slash 1 / `share` of a full stake: a percentage goes to the reporter, the rest into the pool.

        The reporter gets at most half, so a coalition that reports its own member still loses.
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
        """Refund `gas` to the caller at the base fee, if the pool's surplus over its promises covers it."""
        amount = gas * ctx.base_fee_wei
        if amount and self.pot + self.paid - amount >= self.terms.promised_wei:
            self.pot -= amount
            self.wallets.send(VAULT, ctx.sender, amount)
            self.log(ctx, "Refunded", account=ctx.sender, amount=amount)

    @linked
    def pay_reward(self, account: bytes, amount_wei: int) -> None:
        """Pay a reward out of the pool; reverts if it holds less."""
        require(self.pot >= amount_wei, "the pot is short")
        self.pot -= amount_wei
        self.paid += amount_wei
        self.wallets.send(VAULT, account, amount_wei)

    @linked
    def keep(self, amount_wei: int) -> None:
        """Reserve `amount_wei` against withdrawal by the owner; a negative amount releases it."""
        self.kept += amount_wei

    @linked
    def pay_out(self, peer: int, account: bytes, reward_wei: int) -> int:
        """Pay out a peer's stake and its reward, as far as the pool covers that; return the total."""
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
        """Pay the owner what the pool holds beyond `owed_wei` and reserves; return that amount."""
        amount = max(0, self.pot - owed_wei - self.kept)
        if amount:
            self.pot -= amount
            self.wallets.send(VAULT, self.terms.owner, amount)
        return int(amount)

    # ---- on a base chain, where the final anchor divides all funds: stakes go into the pool

    @linked
    def take_stake(self, ctx: Context) -> None:
        """Add a stake to the pool."""
        require(ctx.value_wei == self.terms.deposit_wei, "the deposit must be exact")
        ctx.meter.send_value()
        self._receive(ctx)
        self.pot += ctx.value_wei

    @linked
    def holds(self, amount_wei: int) -> bool:
        """Return whether the pool holds at least `amount_wei`."""
        return bool(self.pot >= amount_wei)

    def held_wei(self) -> int:
        """Return what the vault must hold: all stakes and the pool (a view, for the conservation check)."""
        return sum(self.deposits.data.values()) + int(self.pot)
