"""Beacons without shares, for comparison: nobody can recover what is withheld.

*Commit-reveal* and *RANDAO* leave it out, and let the last to open choose between outputs: the first at the price
of their deposits, the second for nothing. A *trusted dealer* speaks alone, and needs trust.
"""

from __future__ import annotations

from contracts_model.abi import Bytes, Bytes32, Bytes32s, Uint, Uints
from contracts_model.beacon import Beacon
from contracts_model.formats import mask_bytes
from contracts_model.runtime import Context, external, linked, require
from contracts_model.storage import Variable, mask_of, members
from contracts_model.terms import Phase

KEPT_SECRET = "kept its secret"
"""Why somebody is banned who may only have been offline."""


class Commitments(Beacon):
    """Hash commitments to secrets, which nobody shares: there is nothing to check, and a posted root counts.

    What is not opened in time is left out of the output.
    """

    source = "commitments"
    dealers = Variable()  # how many secrets the present output waits for

    def _count_dealers(self, ctx: Context, epoch: int, liars: int) -> int:
        """Return who has posted a root."""
        return mask_of(peer for peer in members(self.receivers[epoch].mask()) if self.roots[epoch, peer])

    @linked
    def lock(self, ctx: Context, output: int, acted: int, at_work: int, liars: int) -> int:
        """Fix whose secrets make an output, and count them."""
        dealers = super().lock(ctx, output, acted, at_work, liars)
        self.dealers = dealers.bit_count()
        return dealers

    @linked
    def end_reveal(self, ctx: Context, liars: int) -> Phase:
        """Leave out what was not opened, unless only liars may have opened theirs: they could choose the output.

        More than `liars` who kept their secrets cannot all be liars: then nobody pays for it.
        """
        withheld = self.awaited.mask()
        if withheld:
            self.log(ctx, "Skipped", output=self.next - 1, dealers=mask_bytes(withheld))
            self.awaited.write(0)
        if self.terms.bans_silence and withheld.bit_count() <= liars:
            for peer in members(withheld):
                self.registry.ban_absent(ctx, peer, KEPT_SECRET)
        return Phase.COMMIT if self.dealers - withheld.bit_count() > liars else Phase.ABORTED


class TrustedDealer(Beacon):
    """The owner of the job publishes every output; peers say only which gradients they did not get."""

    source = "trusted_dealer"

    @linked
    def open_epoch(self, ctx: Context, epoch: int) -> bool:
        """Admit who has done its probation; there is nothing to deal."""
        self.registry.receivers()
        return False

    @linked
    def checked_at_s(self, ctx: Context) -> int:
        """Return that nothing needs to be checked."""
        return 0

    @linked
    def begin_epoch(self, ctx: Context, output: int) -> None:
        """Seat the admitted."""
        self.registry.begin_epoch(ctx, (1 << self.terms.n_peers) - 1, output)

    @linked
    def lock(self, ctx: Context, output: int, acted: int, at_work: int, liars: int) -> int:
        """Await everybody who acted."""
        self.next = output + 1
        self.awaited.write(acted)
        return acted

    @external
    def reveal(
        self,
        ctx: Context,
        output: Uint,
        secret: Uint,
        missing: Uints,
        transcript_digest: Bytes32,
        commitment: Bytes,
        path: Bytes32s,
    ) -> None:
        """Name the contributors whose gradients one did not get; there is no secret, all else is ignored."""
        peer = self._require_awaited(ctx, output)
        self.awaited.discard(peer)
        lacks = self._read_peers(missing)
        self.log(ctx, "Revealed", output=output, dealer=peer, secret=0, missing=mask_bytes(lacks))
        self.ledger.after_opening(ctx, lacks, self.awaited.mask().bit_count())

    @linked
    def end_reveal(self, ctx: Context, liars: int) -> Phase:
        """Give the word to the owner; a peer that has not said in time what is missing rests."""
        self.registry.miss_deadline(ctx, self.awaited.mask(), self.next, "no answer")
        return Phase.RECOVER

    @external
    def publish(self, ctx: Context, output: Uint, value: Bytes32) -> None:
        """Publish an output as the trusted dealer."""
        require(ctx.sender == self.terms.owner, "not the trusted dealer")
        require(self.ledger.phase() == Phase.RECOVER, "not the dealer's turn")
        require(output + 1 == self.next and value != bytes(32), "not the output being opened, or an empty one")
        self.outputs[output] = value
        self.ledger.end_recovery(ctx)

    @linked
    def end_recovery(self, ctx: Context) -> Phase:
        """Go on if the owner has spoken."""
        return Phase.COMMIT if self.outputs[self.next - 1] else Phase.ABORTED

    @linked
    def finish(self, ctx: Context) -> bytes:
        """Return what the owner published."""
        output = self.next - 1
        value = bytes(self.outputs[output])
        self.log(ctx, "Output", output=output, value=value)
        return value
