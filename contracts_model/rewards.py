"""Contribution rewards: all peers are paid atomically the amounts that a majority of them computed.

A round ends every ``contribution_every`` steps. Each peer in the active set of its last step posts a digest of
the amounts that it computed. Once a majority has posted the same digest, any member submits the amounts, and one
transaction pays them all from the reward pool. The contract cannot compute the values; it only counts votes.

References
----------
After the idea of rewards by sampled Shapley values, agreed on by the peers and paid atomically (piFL).
"""

from collections.abc import Callable, Sequence

from contracts_model.abi import Bytes32, Uint, Uints
from contracts_model.ledger import StepLedger
from contracts_model.registry import Registry
from contracts_model.runtime import WORD_BYTES, Context, Contract, external, require
from contracts_model.storage import Machine, Mapping, PeerSets
from contracts_model.terms import Terms
from contracts_model.treasury import Treasury

PAY_GAS, PAYMENT_GAS = 40_000, 10_000
"""Lower bounds on the gas of a payout, for refunds: per round, and per amount."""


def payout_digest(sha256: Callable[[bytes], bytes], round: int, amounts: Sequence[int]) -> bytes:
    """Return the digest of a round's amounts in wei, one a member."""
    return sha256(b"".join(value.to_bytes(WORD_BYTES, "big") for value in (round, *amounts)))


class Rewards(Contract):
    """Posted digests by round, and what a majority agreed on."""

    posted = PeerSets()  # round -> who has posted
    votes = PeerSets(keys=2)  # round, digest -> who posted it
    agreed = Mapping(empty=b"")  # round -> digest
    paid = Mapping()

    def __init__(
        self,
        name: str,
        machine: Machine,
        terms: Terms,
        registry: Registry,
        ledger: StepLedger,
        treasury: Treasury,
    ) -> None:
        super().__init__(name, machine, terms)
        self.registry, self.ledger, self.treasury = registry, ledger, treasury

    def _electorate(self, ctx: Context, round: int) -> int:
        """Return the voters on a round: the active set of its last step, less the banned."""
        require(round < self.terms.contribution_rounds, "no such round")
        last = (round + 1) * self.terms.contribution_every - 1
        return self.ledger.electorate(ctx, last) & ~self.registry.banned_peers()

    @external
    def post(self, ctx: Context, round: Uint, digest: Bytes32) -> None:
        """Post the digest of the amounts that one computed for a round, once."""
        peer = self.registry.member(ctx)
        electorate = self._electorate(ctx, round)
        require(electorate >> peer & 1, "the sender had no seat in this round")
        require(peer not in self.posted[round], "already posted")
        self.posted[round].add(peer)
        self.votes[round, digest].add(peer)
        agree = self.votes[round, digest].mask() & electorate
        if not self.agreed[round] and 2 * agree.bit_count() > electorate.bit_count():
            self.agreed[round] = digest
            self.treasury.keep(self.terms.contribution_wei)
            self.log(ctx, "ContributionAgreed", round=round, digest=digest)

    @external
    def pay(self, ctx: Context, round: Uint, amounts: Uints) -> None:  # type: ignore[override]
        """Pay everybody the agreed amounts of a round, once; a peer that was banned since gets nothing.

        Reverts as a whole if the amounts are not the agreed ones, exceed the round's budget, or exceed the pool.
        There is no deadline, as Byzantine peers can let their back-off slots pass.
        """
        self.registry.member(ctx)
        require(self.agreed[round], "nothing is agreed")
        require(self.paid[round] == 0, "already paid")
        require(len(amounts) == self.terms.n_peers, "one amount a member")
        require(payout_digest(ctx.sha256, round, amounts) == self.agreed[round], "not the agreed amounts")
        require(sum(amounts) <= self.terms.contribution_wei, "above the budget")
        self.paid[round] = 1
        self.treasury.keep(-self.terms.contribution_wei)
        banned = self.registry.banned_peers()
        paid = [peer for peer, amount in enumerate(amounts) if amount and not banned >> peer & 1]
        for peer in paid:
            self.treasury.pay_reward(self.registry.address_of(peer), amounts[peer])
            self.log(ctx, "Contributed", peer=peer, round=round, amount=amounts[peer])
        self.log(ctx, "ContributionPaid", round=round)
        self.treasury.refund(ctx, PAY_GAS + len(paid) * PAYMENT_GAS)
