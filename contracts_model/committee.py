"""The contract of the protocol ``committee``: it takes medians of scores, pays, slashes, and elects.

It uses only what a user's contract can. Sets of peers are bit masks, so it holds at most 256 peers::

    phase 0: all join  ->  phase 2s + 1: trainers post  ->  phase 2s + 2: the committee scores  ->  ...

A phase ends when all who are due have acted, or by ``close`` after ``reveal_s``.
"""

from typing import Any

from contracts_model.abi import Bytes32
from contracts_model.runtime import Context, Contract, external, payable, require
from contracts_model.storage import Mapping, Variable

MOST_PEERS = 256
PASS = 64
"""The least median score, of 1 to 255, that is not fined. A score of 0 is an abstention."""
STRIKES = 3
"""Fines that take the whole stake, and ban a peer."""


def peers_in(mask: int) -> list[int]:
    """Return the peers in a bit mask, ascending."""
    return [peer for peer in range(mask.bit_length()) if mask >> peer & 1]


class CommitteeContract(Contract):
    """Stakes, scores and seats."""

    numbers = Mapping()  # address -> peer + 1
    stakes = Mapping()
    earned = Mapping()
    strikes = Mapping()
    scores = Mapping(2, empty=b"")  # step, member -> a byte for each peer
    phase = Variable()
    deadline_s = Variable()
    due = Variable()  # who has yet to act in this phase
    active = Variable()
    seated = Variable()
    posted = Variable()
    has_ended = Variable(empty=False)

    def __init__(self, *base: Any) -> None:
        super().__init__(*base)
        for peer, address in enumerate(self.terms.members):
            self.numbers[address] = peer + 1
        self.due = (1 << self.terms.n_peers) - 1
        self.deadline_s = self.terms.reveal_s

    @payable
    def join(self, ctx: Context) -> None:
        """Pay the stake."""
        require(ctx.value_wei == self.terms.deposit_wei, "wrong stake")
        peer = self._act(ctx, 0)
        self.stakes[peer] = ctx.value_wei
        self.active |= 1 << peer
        if not self.due:
            self._advance(ctx)

    @external
    def post(self, ctx: Context, step: int, digest: Bytes32) -> None:
        """Name the own update by its hash in the store."""
        self.log(ctx, "Posted", step=step, peer=self._act(ctx, 2 * step + 1), digest=digest)
        if not self.due:
            self._advance(ctx)

    @external
    def score(self, ctx: Context, step: int, scores: bytes) -> None:
        """Give a score for each peer, as a member of the committee."""
        require(len(scores) == self.terms.n_peers, "one score for each peer")
        self.scores[step, self._act(ctx, 2 * step + 2)] = scores
        if not self.due:
            self._advance(ctx)

    @external
    def close(self, ctx: Context, phase: int) -> None:
        """End a phase if its deadline has passed; who is still due is fined."""
        if phase == self.phase and ctx.timestamp_s >= self.deadline_s and not self.has_ended:
            self._advance(ctx)

    @external
    def withdraw(self, ctx: Context) -> None:
        """Take the rest of the own stake and the rewards, after the end."""
        require(self.has_ended, "not ended")
        peer = self._sender(ctx)
        amount_wei = self.stakes[peer] + self.earned[peer]
        self.stakes[peer] = self.earned[peer] = 0
        self.pay(ctx.sender, amount_wei)

    def _sender(self, ctx: Context) -> int:
        number: int = self.numbers[ctx.sender]
        require(number, "no member")
        return number - 1

    def _act(self, ctx: Context, phase: int) -> int:
        """Return the sender, who must be due in this phase, and now is no more."""
        peer = self._sender(ctx)
        require(phase == self.phase and self.due >> peer & 1, "not due")
        self.due ^= 1 << peer
        return peer

    def _advance(self, ctx: Context) -> None:
        phase, absent = self.phase, self.due
        self.phase = phase + 1
        self.deadline_s = ctx.timestamp_s + self.terms.reveal_s
        if phase == 0:  # the first committee is drawn by the run's name, which nobody chooses
            tickets = [ctx.sha256(self.terms.run + bytes([peer]))[0] for peer in range(self.terms.n_peers)]
            self._open(ctx, 0, tickets)
            return
        step = (phase - 1) // 2
        for peer in peers_in(absent):
            self._fine(ctx, step, peer, True)
        if phase % 2:
            self.posted = self.active & ~self.seated & ~absent
            self.due = self.seated
            self.log(ctx, "Locked", step=step)
        else:
            self._settle(ctx, step, peers_in(self.seated & ~absent))

    def _settle(self, ctx: Context, step: int, voters: list[int]) -> None:
        """Pay the voters and the trainers that pass, fine the others, and rank all for the next committee."""
        votes = [self.scores[step, voter] for voter in voters]
        medians = bytearray(self.terms.n_peers)
        for peer in peers_in(self.posted):
            if given := sorted(vote[peer] for vote in votes if vote[peer]):
                medians[peer] = (given[len(given) // 2] + given[(len(given) - 1) // 2]) // 2
            if medians[peer] >= PASS:
                self.earned[peer] += self.terms.reward_wei
            elif given:
                self._fine(ctx, step, peer, False)
        self.log(ctx, "Settled", step=step, medians=bytes(medians))
        for voter in voters:
            self.earned[voter] += self.terms.reward_wei
            medians[voter] = PASS - 1  # it keeps its seat only if too few trainers pass
        self._open(ctx, step + 1, list(medians))

    def _fine(self, ctx: Context, step: int, peer: int, was_absent: bool) -> None:
        left = STRIKES - self.strikes[peer]
        amount_wei = self.stakes[peer] // left
        self.strikes[peer] += 1
        self.stakes[peer] -= amount_wei
        if left == 1:
            self.active ^= 1 << peer
        self.log(ctx, "Slashed", step=step, peer=peer, amount_wei=amount_wei, absent=was_absent, banned=left == 1)

    def _open(self, ctx: Context, step: int, ranks: list[int]) -> None:
        """Seat the best, but at most half of the active peers; without a committee the job has ended."""
        active = peers_in(self.active)
        seats = min(self.terms.validators, len(active) // 2) if step < self.terms.steps else 0
        active.sort(key=lambda peer: (-ranks[peer], (peer + step) % len(ranks)))  # ties go by turns
        seated = self.seated = sum(1 << peer for peer in active[:seats])
        trainers = self.due = self.active & ~seated if seated else 0
        if not seated:
            self.has_ended = True
        self.log(ctx, "Opened", step=step, seated=seated, trainers=trainers)
