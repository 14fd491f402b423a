"""How peers open their secrets when a step is locked: all of them together give the random output."""

from __future__ import annotations

from contracts_model import Withheld
from contracts_model.formats import mask_words
from contracts_model.storage import mask_of
from simdfl.crypto.hashing import sha256
from simdfl.kernel.actor import Life
from simdfl.peers.behaviour import Turn
from simdfl.protocols.verified.beacon import Beacon
from simdfl.protocols.verified.job import StepRecord
from simdfl.protocols.verified.peer import Member

HOLD_BLOCKS = 2.5
"""A liar that waits for the secrets of others opens its own at least this many blocks before the deadline."""


class Opening:
    """One peer's openings.

    Parameters
    ----------
    peer : Member
        Who opens.
    beacon : Beacon
        Has its secrets.
    """

    def __init__(self, peer: Member, beacon: Beacon) -> None:
        self._peer, self._beacon = peer, beacon

    def open_first(self) -> Life:
        """Open one's secret of output 0, from which step 0 takes its batches."""
        if (yield from self._peer.happens("Locked", 0)) and self._peer.newest_step < 0:
            self._open(0, [])

    def reveal(self, record: StepRecord, missing: list[int]) -> None:
        """Open one's secret of the output that ends this step, and whose gradients one did not get."""
        peer, output = self._peer, record.step + 1
        turn = peer.turn(record)
        named = self._name(turn, missing)
        if peer.index in peer.history.dealers[output]:
            if peer.behaviour.holds_back(turn):
                peer.also(self._open_last(output, record, named))
            elif peer.behaviour.reveals(turn):
                self._open(output, named)

    def _name(self, turn: Turn, missing: list[int]) -> list[int]:
        """Return whose gradients one does not take: those that are missing, and those of distrusted suspects.

        Else a liar that is found out, and shows its judges nothing, could go on until their time is over. Nor
        does one take the gradient of a peer that has not committed to its declared data.
        """
        peer = self._peer
        undeclared = [maker for maker in turn.contributors if not peer.has_data(maker)]
        return list(peer.behaviour.names_missing(turn, [*missing, *peer.history.distrusted, *undeclared]))

    def _open_last(self, output: int, record: StepRecord, missing: list[int]) -> Life:
        """Wait until all others have opened, then open or not: the attack on a beacon that can be bent."""
        peer, foresight = self._peer, self._peer.foresight(output)
        latest_s = peer.chain.when_s(peer.phase.deadline_s) - HOLD_BLOCKS * peer.chain.block_time_s
        while peer.env.now < latest_s and not foresight.others_have_opened():
            yield peer.env.sleep(peer.chain.block_time_s / 2)
        if output not in peer.history.randomness and peer.behaviour.opens(peer.turn(record), foresight):
            self._open(output, missing)

    def _open(self, output: int, missing: list[int]) -> None:
        """Open the secret that one has dealt for an output."""
        chain, terms, beacon = self._peer.chain, self._peer.job.terms, self._beacon
        epoch, position = divmod(output, terms.epoch_outputs)
        lacks = mask_words(mask_of(missing))
        if terms.withheld == Withheld.TRUSTED:  # there are no secrets, only what is missing counts
            chain.submit("beacon", "reveal", output, 0, lacks, bytes(32), b"", [])
        elif output in beacon.secrets:
            transcript, commitment, path = beacon.dealt[epoch].proof(position)
            call = (output, beacon.secrets[output], lacks, sha256(transcript), commitment, path)
            chain.submit("beacon", "reveal", *call, gas_limit=chain.gas_limit(len(missing)))
