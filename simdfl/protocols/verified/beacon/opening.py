"""The reveal phase: after the lock, peers reveal the secrets that combine into the beacon output."""

from __future__ import annotations

from contracts_model import Withheld
from contracts_model.formats import mask_words
from contracts_model.storage import mask_of
from simdfl.crypto.hashing import sha256
from simdfl.kernel.actor import Life
from simdfl.peers.behaviour import Turn
from simdfl.protocols.verified.beacon.state import Beacon
from simdfl.protocols.verified.job import StepRecord
from simdfl.protocols.verified.peer import Member

HOLD_BLOCKS = 2.5
"""Blocks before the deadline at which a last-revealer attacker stops waiting for the secrets of others."""


class Opening:
    """One peer's reveals.

    Parameters
    ----------
    peer : Member
        The local peer.
    beacon : Beacon
        Holds its secrets.
    """

    def __init__(self, peer: Member, beacon: Beacon) -> None:
        self._peer, self._beacon = peer, beacon

    def open_first(self) -> Life:
        """Reveal the own secret for output 0, which seeds the batches of step 0."""
        if (yield from self._peer.happens("Locked", 0)) and self._peer.newest_step < 0:
            self._open(0, [])

    def reveal(self, record: StepRecord, missing: list[int]) -> None:
        """Reveal the own secret for the output that ends this step, and report missing gradients."""
        peer, output = self._peer, record.step + 1
        turn = peer.turn(record)
        named = self._name(turn, missing)
        if peer.index in peer.history.dealers[output]:
            if peer.behaviour.holds_back(turn):
                peer.also(self._open_last(output, record, named))
            elif peer.behaviour.reveals(turn):
                self._open(output, named)

    def _name(self, turn: Turn, missing: list[int]) -> list[int]:
        """Return the contributors to report as missing: also distrusted peers and those without data.

        Excluding distrusted peers keeps one that withholds evidence from poisoning until its dispute times out. A
        peer without data is one that has not committed to its declared private data.
        """
        peer = self._peer
        undeclared = [maker for maker in turn.contributors if not peer.has_data(maker)]
        return list(peer.behaviour.names_missing(turn, [*missing, *peer.history.distrusted, *undeclared]))

    def _open_last(self, output: int, record: StepRecord, missing: list[int]) -> Life:
        """Wait until all others have revealed, then reveal or withhold: the last-revealer attack."""
        peer, foresight = self._peer, self._peer.foresight(output)
        latest_s = peer.chain.when_s(peer.phase.deadline_s) - HOLD_BLOCKS * peer.chain.block_time_s
        while peer.env.now < latest_s and not foresight.others_have_opened():
            yield peer.env.sleep(peer.chain.block_time_s / 2)
        if output not in peer.history.randomness and peer.behaviour.opens(peer.turn(record), foresight):
            self._open(output, missing)

    def _open(self, output: int, missing: list[int]) -> None:
        """Reveal the own secret for an output."""
        chain, terms, beacon = self._peer.chain, self._peer.job.terms, self._beacon
        epoch, position = divmod(output, terms.epoch_outputs)
        lacks = mask_words(mask_of(missing))
        if terms.withheld == Withheld.TRUSTED:  # there are no secrets, only the report of missing gradients
            chain.submit("beacon", "reveal", output, 0, lacks, bytes(32), b"", [])
        elif output in beacon.secrets:
            transcript, commitment, path = beacon.dealt[epoch].proof(position)
            call = (output, beacon.secrets[output], lacks, sha256(transcript), commitment, path)
            chain.submit("beacon", "reveal", *call, gas_limit=chain.gas_limit(len(missing)))
