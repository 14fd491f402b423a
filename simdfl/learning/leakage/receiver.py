"""What the receiver of updates sees during a run, and which batches stand behind it."""

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass

import numpy as np

from simdfl.errors import UserError

MOST_SAMPLES = 1024
"""A vector of more samples cannot be inverted, as all are reconstructed in one batch."""


def check_size(n_samples: int) -> None:
    """Refuse to invert a vector of too many samples."""
    if n_samples > MOST_SAMPLES:
        raise UserError(
            f"learning.privacy.leakage: inverts at most {MOST_SAMPLES:,} samples, and the receiver sees "
            f"{n_samples:,} in one vector; lower learning.batch_size, or the number of clients in a mean"
        )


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
    momentum : float
        Beta of the senders' momentum. A receiver knows their previous vector, and subtracts what is left of it.
    """

    def __init__(
        self,
        peer: int,
        step: int,
        recover: Callable[[Collection[int], np.ndarray], Sequence[int]] | None,
        momentum: float = 0.0,
    ) -> None:
        self.peer, self.step = peer, step
        self.sighting: Sighting | None = None
        self._recovered: set[int] = set()
        self.vectors_seen = 0
        self._recover = recover
        self._momentum = np.float32(momentum)
        self._previous: dict[int, np.ndarray] = {}
        self._corrections: dict[int, np.ndarray] = {}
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

    def note_correction(self, peer: int, correction: np.ndarray) -> None:
        """Note what (d,) a peer adds to its next gradient; as with control variates, the receiver knows it."""
        self._corrections[peer] = correction

    def _gradient_in(self, peer: int, update: np.ndarray) -> np.ndarray:
        """Return a peer's update (d,) without its correction and its earlier batches."""
        with np.errstate(over="ignore", invalid="ignore"):  # an attack's may be infinite
            update = update - self._corrections.pop(peer, np.float32(0))
            if not self._momentum:
                return update
            before, self._previous[peer] = self._previous.get(peer, np.float32(0)), update
            return update - self._momentum * before

    def sees(self, step: int, peers: Collection[int], vector: np.ndarray) -> None:
        """Take a vector (d,) that is the mean, or any positive multiple, of these peers' updates in a step."""
        self.vectors_seen += 1
        if len(peers) == 1:
            vector = self._gradient_in(min(peers), vector)
        if self._recover is not None:
            self._recovered.update(self._recover(peers, vector))
        batches = {peer: self._batches.pop((step, peer)) for peer in peers if (step, peer) in self._batches}
        if self.awaits(step) and len(batches.get(self.peer, ())):  # a Poisson batch can be empty
            self.sighting = Sighting(step, np.array(vector), self._params[step], batches, len(peers))
            check_size(self.sighting.n_samples)
