"""What a verified run leaves for auditors beside its chain, collected as the run goes."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

import numpy as np

from contracts_model.draw import lot_output
from contracts_model.merkle import merkle_path
from simdfl.crypto.encoding import canonical_float32
from simdfl.protocols.training import ModelState, Training
from simdfl.protocols.verified import VerifiedPeer
from simdfl.protocols.verified.beacon.state import ShownSecret
from simdfl.protocols.verified.job import Gradient, Job, LeftOut, StepRecord
from simdfl.simulation.spool import Spool


@dataclass
class Publication:
    """Aggregates, gradients that nobody can compute again, and the last weights on which a majority agreed.

    ``aggregates`` are the canonical bytes of (d,) vectors, one for every step that changed the weights.
    ``exceptions`` are gradients that are not what their maker owed: step, maker, canonical bytes. Any peer has
    them, as everybody gets every gradient. Those of private data stay unpublished: they tell of the records.
    ``remainders`` are what updates left out, as their makers show it: step, maker, the hash beside it, bytes.
    ``lots`` are secrets by step and maker that tell whether somebody had to plant an error, with their proofs.
    ``last_block`` is the hash of the block with which an anchor has ended the peers' own channel, if one has.
    ``transactions`` names the form in which they were signed, unless it is the simulator's.
    """

    aggregates: Spool[bytes] = field(default_factory=Spool)
    exceptions: Spool[tuple[int, int, bytes]] = field(default_factory=Spool)
    remainders: Spool[tuple[int, int, bytes]] = field(default_factory=Spool)
    lots: dict[tuple[int, int], ShownSecret] = field(default_factory=dict)
    last_block: bytes = b""
    transactions: str = field(default="", kw_only=True)
    keeps_aggregates: bool = field(default=True, kw_only=True)
    """Those of private data reveal samples, and no audit reads them."""
    weights: bytes = b""
    optimiser: bytes = b""
    members: tuple[bytes, ...] = ()
    owner: bytes = b""
    latecomers: tuple[int, ...] = ()
    _states: list[ModelState] = field(default_factory=list, repr=False)
    """Since the last one on which a majority agreed."""
    _left_out: dict[int, bytes | None] = field(default_factory=dict, repr=False)
    """By maker, what its last update has left out; None if it has not shown that."""

    def note(self, peers: Sequence[VerifiedPeer], index: int, step: int, state: ModelState) -> None:
        """Keep what a peer has of a step that it has just finished with these weights."""
        peer = peers[index]
        record, job = peer.records[step], peer.job
        agreed = set(peer.history.states.values())
        while len(self._states) > 1 and any(later.digest in agreed for later in self._states[1:]):
            self._states.pop(0)
        self._states.append(state)
        if record.aggregate is not None and self.keeps_aggregates:
            self.aggregates.append(canonical_float32(np.asarray(record.aggregate)))
        if job.training.shards is None:
            shown_gradients = _shown_gradients(peers, peer, record)
            for maker in peer.history.roots[step]:
                gradient = shown_gradients.get(maker)
                if gradient is not None:
                    is_first = peer.history.posted_before(maker, step) is None
                    before = b"" if is_first else self._left_out.get(maker, b"")
                    if _is_owed(job, record, maker, gradient, before):
                        continue
                    self.exceptions.append((step, maker, b"".join(gradient.parts)))
                lot = peers[maker].beacon.show(lot_output(step)) if job.terms.canary_permille else None
                if lot is not None and peer.beacon.is_dealt(lot_output(step), maker, lot):
                    self.lots[step, maker] = lot
            for maker, root in peer.history.roots[step].items() if job.training.packing.feedback else ():
                shown = peers[maker].left_out.get(step)
                self._left_out[maker] = None
                if shown is not None and _is_remainder(job, shown, root, step, maker):
                    self.remainders.append((step, maker, b"".join(shown.path) + shown.content))
                    self._left_out[maker] = shown.content

    def close(self, job: Job, agreed: bytes) -> None:
        """Add the weights that have this digest, or the newest ones, and who took part."""
        training: Training = job.training
        states = [training.genesis, *self._states]
        final = next((state for state in states if state.digest == agreed), states[-1])
        self.weights = canonical_float32(final.params)
        self.optimiser = training.optimiser.state_bytes(final.opt_state)
        self.members, self.owner, self.latecomers = job.terms.members, job.terms.owner, job.terms.latecomers
        self.lots = dict(sorted((self.lots | job.shown_lots).items()))
        self._states.clear()


def _shown_gradients(
    peers: Sequence[VerifiedPeer], peer: VerifiedPeer, record: StepRecord
) -> dict[int, Gradient]:
    """Return by maker the gradients of a step that a peer has, and those that others made on probation."""
    step, missing = record.step, peer.missing_gradients(record.step, record.contributors)
    arrived = [maker for maker in record.contributors if maker not in missing]
    shown = dict(zip(arrived, peer.arrived_gradients(step, arrived), strict=True))
    for maker in set(peer.history.roots[step]) - set(record.contributors):
        own = peers[maker].own_gradients.get(step)
        if own is not None and peer.job.is_well_formed(own):
            shown[maker] = own
    return shown


def _is_remainder(job: Job, shown: LeftOut, root: bytes, step: int, maker: int) -> bool:
    """Return whether a remainder belongs to its maker's root, and has the usual length, as has its path."""
    usual = merkle_path([b""] * len(job.lengths), 1)
    if not job.training.packing.is_remainder(shown.content) or [*map(len, shown.path)] != [*map(len, usual)]:
        return False
    return shown.is_bound(root, job.terms.run, step, maker, len(job.lengths))


def _is_owed(job: Job, record: StepRecord, maker: int, gradient: Gradient, before: bytes | None) -> bool:
    """Return whether anybody can compute this gradient again, given what its maker had left out before."""
    if before is None:
        return False
    owed, _ = job.owed(record, maker, None, before)
    return gradient is owed or gradient.parts == owed.parts
