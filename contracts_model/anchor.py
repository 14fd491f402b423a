"""Anchor: what a job puts on a base chain when its steps run among the peers themselves.

The peers' own channel executes the job's contracts. The base chain holds the stakes and, once an epoch, the hash
of the channel's block, who had a seat at its lock, and who is banned. The last anchor also says who gets how
much.

An anchor counts if more than half of those sign it whom the anchor before it named. The first one needs more than
half of all founders, also of those who have not staked yet: so nobody decides alone by being early. What the
channel decided wrongly with a majority, no anchor repairs.
"""

from __future__ import annotations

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
"""While enough honest peers are online, liars cannot make the channel's clock so many times slower.

Each second of it can cost 3.5 s, and twice as much if they also interrupt honest peers at their turns.
"""


def anchor_body(
    sha256: Callable[[bytes], bytes],
    root: bytes,
    roster: Sequence[int],
    bans: Sequence[int],
    amounts: Sequence[int],
) -> bytes:
    """Return what members sign: the channel's block hash, who has a seat, who is banned, and the payouts."""
    lists = (roster, bans, amounts)
    counted = b"".join(value.to_bytes(WORD_BYTES, "big") for values in lists for value in (len(values), *values))
    return sha256(root + counted)


def anchor_window_s(terms: Terms) -> int:
    """Return how long the base chain waits for the next anchor: for a slow epoch that uses every deadline."""
    step_s, dealing_s = terms.commit_s + terms.reveal_s + terms.recover_s, (1 + MOST_CHANCES) * terms.deal_s
    ending_s = terms.vote_s + terms.court_s  # to accuse after the last step, and to judge
    return SLOWEST_CLOCK * (terms.register_s + dealing_s + terms.epoch_outputs * step_s + ending_s)


class Anchor(Contract):
    """Stakes by member, and the newest anchor."""

    numbers = Mapping()  # address -> peer + 1
    staked = PeerSet()
    banned = PeerSet()
    roster = PeerSet()  # whose signatures the next anchor needs
    epochs = Variable()  # the last one that was anchored, plus 1
    roots = Mapping(empty=b"")  # epoch -> hash of the channel's block
    until_s = Variable()  # when the next anchor must have come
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
        # Later stakes put nothing off: a peer that takes its own back could stake again for ever.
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
        """Anchor a later epoch, with the signatures of more than half of those whom the last anchor named.

        One that never came, as too few could sign it in time, does not stop those that follow.
        With `amounts`, one a member, it is the last one. A peer that has no stake gets nothing, whatever it says.
        What is left goes to the owner.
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
        """Take what the last anchor gives one; if none comes any more, one's stake, unless one is banned.

        Then all else goes back to the owner.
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
        """Take back as the job's owner what no peer can claim, if no anchor comes any more or nobody has staked.

        In the second case nobody can stake afterwards: there is nothing left to earn.
        """
        require(ctx.sender == self.terms.owner, "the sender is not the owner")
        require(self.is_settled or ctx.timestamp_s > self.until_s, "an anchor may still come")
        if not self.until_s:
            self.is_settled = 1
        self._pay_owner()

    def _pay_owner(self) -> None:
        """Send the owner all but what peers have not taken yet: their payouts, or else their stakes."""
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
