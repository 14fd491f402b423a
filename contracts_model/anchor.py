"""Anchor: the base-chain contract of a job whose steps run on the peers' own sidechain.

The sidechain executes the job's contracts. The base chain holds the stakes and one checkpoint (*anchor*) per
epoch: the hash of a sidechain block, the active set at its lock, and the banned peers. The final anchor also
lists the payouts.

An anchor needs the signatures of a majority of the previous anchor's roster. The first needs a majority of all
founders, including those that have not staked yet, so an early staker cannot decide alone. Anchors do not correct
a wrong decision of a sidechain majority.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from contracts_model.abi import Bytes32, BytesList, Uint, Uints
from contracts_model.beacon import MOST_CHANCES
from contracts_model.deployment import Deployment
from contracts_model.formats import mask_bytes, message_digest, read_words
from contracts_model.runtime import WORD_BYTES, Context, Contract, external, payable, require
from contracts_model.storage import Machine, Mapping, PeerSet, Variable, mask_of, members
from contracts_model.terms import Terms
from contracts_model.treasury import Treasury

ANCHOR_TOPIC = b"ANCHOR"
SLOWEST_CLOCK = 12
"""Bound on the factor by which the adversary can slow the sidechain's clock, while enough honest peers are
online.

One second of that clock can take 3.5 s, and twice that if honest proposers are also disconnected in their slots.
"""


def anchor_body(
    sha256: Callable[[bytes], bytes],
    root: bytes,
    roster: Sequence[int],
    bans: Sequence[int],
    amounts: Sequence[int],
) -> bytes:
    """Return what members sign: a sidechain block's hash, the active set, the banned, and the payouts."""
    lists = (roster, bans, amounts)
    counted = b"".join(value.to_bytes(WORD_BYTES, "big") for values in lists for value in (len(values), *values))
    return sha256(root + counted)


def anchor_window_s(terms: Terms) -> int:
    """Return how long the base chain waits for the next anchor: for a slow epoch that uses every deadline."""
    step_s, dealing_s = terms.commit_s + terms.reveal_s + terms.recover_s, (1 + MOST_CHANCES) * terms.deal_s
    ending_s = terms.vote_s + terms.court_s  # to challenge after the last step, and to vote
    return SLOWEST_CLOCK * (terms.register_s + dealing_s + terms.epoch_outputs * step_s + ending_s)


class Anchor(Contract):
    """Stakes by member, and the newest anchor."""

    numbers = Mapping()  # address -> peer + 1
    staked = PeerSet()
    banned = PeerSet()
    roster = PeerSet()  # whose signatures the next anchor needs
    epochs = Variable()  # the last anchored epoch, plus 1
    roots = Mapping(empty=b"")  # epoch -> hash of the sidechain block
    until_s = Variable()  # deadline of the next anchor
    is_settled = Variable()
    payouts = Mapping()

    def __init__(self, name: str, machine: Machine, terms: Terms, treasury: Treasury, window_s: int) -> None:
        super().__init__(name, machine, terms)
        self.treasury, self.window_s = treasury, window_s
        for peer, address in enumerate(terms.members):
            self.numbers[address] = peer + 1
        self.roster.write(mask_of(set(range(terms.n_peers)) - set(terms.latecomers)))

    def _member(self, ctx: Context) -> int:
        peer: int = self.numbers[ctx.sender] - 1
        require(peer >= 0, "the sender is not invited")
        return peer

    @payable
    def register(self, ctx: Context) -> None:
        """Pay one's stake, once."""
        peer = self._member(ctx)
        require(peer not in self.staked, "already registered")
        require(not self.is_settled, "the job is settled")
        self.treasury.take_stake(ctx)
        self.staked.add(peer)
        # Only the first stake sets the deadline: withdrawing and staking again could extend it for ever.
        if not self.until_s:
            self.until_s = ctx.timestamp_s + self.window_s
        self.log(ctx, "Staked", peer=peer)

    @external
    def anchor(
        self,
        ctx: Context,
        epoch: Uint,
        root: Bytes32,
        roster: Uints,
        bans: Uints,
        amounts: Uints,
        signers: Uints,
        proofs: BytesList,
    ) -> None:
        """Anchor a later epoch, with the signatures of a majority of the previous anchor's roster.

        An epoch whose anchor got too few signatures in time can be skipped. With `amounts`, one per member, the
        anchor is final. A peer without a stake gets nothing, whatever its amount. The remainder goes to the
        owner.
        """
        self._member(ctx)
        require(not self.is_settled and epoch >= self.epochs, "there is a later anchor")
        require(ctx.timestamp_s <= self.until_s, "too late: stakes are being paid back")
        require(root != bytes(WORD_BYTES) and len(amounts) in (0, self.terms.n_peers), "no such anchor")
        body = anchor_body(ctx.sha256, root, roster, bans, amounts)
        self._require_majority(ctx, epoch, body, signers, proofs)
        seated, banned = read_words(roster), read_words(bans)
        staked = self.staked.mask()
        require(seated and not seated & ~staked and not banned & ~staked, "only who has a stake can be named")
        owed = sum(amount for peer, amount in enumerate(amounts) if staked >> peer & 1)
        require(self.treasury.holds(owed), "more than there is")
        self.roots[epoch] = root
        self.epochs = epoch + 1
        self.until_s = ctx.timestamp_s + self.window_s
        self.roster.write(seated)
        self.banned.write(banned)
        if amounts:
            self.is_settled = 1
            for peer, amount in enumerate(amounts):
                self.payouts[peer] = amount
            self.treasury.pay_rest(owed)
        self.log(ctx, "Anchored", epoch=epoch, root=root, roster=mask_bytes(seated), bans=mask_bytes(banned))

    def _require_majority(self, ctx: Context, epoch: int, body: bytes, signers: Uints, proofs: BytesList) -> None:
        roster = self.roster.mask()
        require(len(set(signers)) == len(signers) == len(proofs), "one signature a signer")
        require(all(signer < self.terms.n_peers for signer in signers), "no such signer")
        require(not mask_of(signers) & ~roster and 2 * len(signers) > roster.bit_count(), "no majority")
        digest = message_digest(ctx.sha256, self.terms.run, ANCHOR_TOPIC, epoch, body)
        for signer, proof in zip(signers, proofs):
            address = ctx.recover_signer(digest, proof)
            require(address is not None and self.numbers[address] == signer + 1, "not signed by that member")

    @external
    def withdraw(self, ctx: Context) -> None:
        """Withdraw the payout of the final anchor; after a missed deadline, the stake, unless banned.

        After a missed deadline all other funds go back to the owner.
        """
        peer = self._member(ctx)
        require(peer in self.staked, "nothing to take")
        if self.is_settled:
            amount = self.payouts[peer]
        else:
            require(ctx.timestamp_s > self.until_s, "the next anchor may still come")
            amount = 0 if peer in self.banned else self.terms.deposit_wei
            self._pay_owner()
        self.staked.discard(peer)
        require(amount, "nothing to take")
        self.treasury.pay_reward(ctx.sender, amount)
        self.log(ctx, "Withdrawn", peer=peer, amount=amount)

    @external
    def close_books(self, ctx: Context) -> None:
        """Return unclaimable funds to the owner, after settlement, a missed deadline, or if nobody staked.

        In the last case staking closes too, as no rewards are left.
        """
        require(ctx.sender == self.terms.owner, "the sender is not the owner")
        require(self.is_settled or ctx.timestamp_s > self.until_s, "an anchor may still come")
        if not self.until_s:
            self.is_settled = 1
        self._pay_owner()

    def _pay_owner(self) -> None:
        """Send the owner everything except the payouts, or else the stakes, that are not withdrawn yet."""
        if self.is_settled:
            owed = sum(self.payouts[peer] for peer in members(self.staked.mask()))
        else:
            owed = (self.staked.mask() & ~self.banned.mask()).bit_count() * self.terms.deposit_wei
        self.treasury.pay_rest(owed)


@dataclass
class AnchorJob(Deployment):
    """The deployment on the base chain: treasury and anchor."""

    window_s: int = 600

    def deploy(self) -> tuple[Contract, ...]:
        """Make the anchor contract."""
        self.anchor = Anchor("anchor", self.machine, self.terms, self.treasury, self.window_s)
        return (self.anchor,)
