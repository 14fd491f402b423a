"""A beacon that verifies every PVSS dealing on chain before accepting it.

:mod:`contracts_model.beacon` is optimistic: the chain keeps a hash, and all peers verify. Here a dealer posts the
same root, then proves its dealings in order, each in a transaction that carries the transcript. An invalid one
bans its dealer at once. Peers read the transcripts from the calldata, and need not verify them.

``python -m contracts_model.gas_table`` has the price. Sharings are LDEI's, which the contract
``simdfl/live/contracts/pvss_bls12381.vy`` verifies.
"""

from contracts_model.abi import Bytes, Bytes32s, Uint
from contracts_model.beacon import Beacon
from contracts_model.runtime import Context, external, require
from contracts_model.storage import Mapping


class ProvingBeacon(Beacon):
    """The beacon of jobs whose terms have ``proves_dealings``; all but the dealing is :class:`Beacon`'s."""

    source = "proving_beacon"
    proven = Mapping(keys=2)  # epoch, dealer -> how many of its dealings are proven

    @external
    def prove(self, ctx: Context, output: Uint, transcript: Bytes, commitment: Bytes, path: Bytes32s) -> None:
        """Prove one's next dealing of an epoch, in their order, before its output is locked."""
        dealer = self.registry.may_deal(ctx)
        require(output >= self.next, "this output is locked already")
        epoch, position = divmod(output, self.terms.epoch_outputs)
        require(self.proven[epoch, dealer] == position, "not the next dealing to prove")
        self._require_dealt(ctx, output, dealer, ctx.sha256(transcript), commitment, path)
        if not self._is_valid(ctx, output, dealer, transcript, commitment):
            self.registry.ban(ctx, dealer, "invalid dealing", -1)
            return
        self.proven[epoch, dealer] = position + 1
        self.log(ctx, "Proven", output=output, dealer=dealer)
        if position + 1 == len(self.terms.outputs_of(epoch)):
            self.dealt[epoch].add(dealer)

    def _count_dealers(self, ctx: Context, epoch: int, b: int) -> int:
        """Return who has proven all of its dealings."""
        return self.dealt[epoch].mask()
