"""What the receiver of updates sees during a run, and which batches stand behind it."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass

import numpy as np


@dataclass(frozen=True, eq=False)
class Sighting:
    """A `vector` (d,), the mean of gradients at `params` (d,); `batches` has each sender's sample indices."""

    step: int
    vector: np.ndarray
    params: np.ndarray
    batches: dict[int, np.ndarray]
    n_senders: int

    @property
    def n_samples(self) -> int:
        """How many samples all batches have together."""
        return sum(map(len, self.batches.values()))


class Receiver:
    """Keeps the first vector, from a step on, that holds a peer's batch, and looks for samples in all vectors.

    Parameters
    ----------
    recover : callable or None
        Returns the indices of the samples that a vector (d,) of some senders gives away.
    """

    def __init__(
        self, peer: int, step: int, recover: Callable[[Collection[int], np.ndarray], Sequence[int]] | None
    ) -> None:
        self.peer, self.step = peer, step
        self.sighting: Sighting | None = None
        self._recovered: set[int] = set()
        self.vectors_seen = 0
        self._recover = recover
        self._batches: dict[tuple[int, int], np.ndarray] = {}
        self._params: dict[int, np.ndarray] = {}

    @property
    def recovered_count(self) -> int | None:
        """How many distinct samples all vectors have given away; None if nothing looks for them."""
        return None if self._recover is None else len(self._recovered)

    def awaits(self, step: int) -> bool:
        """Return whether the batches of a step may still be needed."""
        return self.sighting is None and step >= self.step

    def note_batch(self, step: int, peer: int, batch: np.ndarray, params: np.ndarray) -> None:
        """Note on which samples (k,), and at which parameters (d,), a peer computes its update."""
        self._batches[step, peer] = batch
        if peer == self.peer:
            self._params[step] = params

    def sees(self, step: int, peers: Collection[int], vector: np.ndarray) -> None:
        """Take a vector (d,) that is the mean, or any positive multiple, of these peers' updates in a step."""
        self.vectors_seen += 1
        if self._recover is not None:
            self._recovered.update(self._recover(peers, vector))
        batches = {peer: self._batches.pop((step, peer)) for peer in peers if (step, peer) in self._batches}
        if self.awaits(step) and len(batches.get(self.peer, ())):  # a Poisson batch can be empty
            self.sighting = Sighting(step, np.array(vector), self._params[step], batches, len(peers))
