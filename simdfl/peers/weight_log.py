"""Collects the weights that aggregators give to the peers' updates. No protocol reads it."""

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass

import numpy as np

from simdfl.aggregation.weights import Weights


@dataclass
class _Sum:
    """Over the aggregators that had the same peers (m,): their weights and dropped shares (2, m), and sizes."""

    peers: np.ndarray
    values: np.ndarray
    size: float


class WeightLog:
    """Each update's weight, averaged over the aggregators that had it, and whether an attack has made it.

    >>> log = WeightLog()
    >>> log.add(0, Weights(np.array([4, 7]), np.array([1.0, 0.0]), np.array([0.0, 1.0])), size=3)
    >>> log.add(0, Weights(np.array([7]), np.array([1.0]), np.array([0.0])))
    >>> list(log.entries(0))
    [(4, 1.0, 0.0, False), (7, 0.25, 0.75, False)]
    """

    def __init__(self) -> None:
        self.is_synchronous = True
        """If not, an aggregator uses each peer's newest update, of whatever step."""
        self.has_silent_rule = False
        """Whether a rule has run that reported no weights."""
        self._sums: dict[int, list[_Sum]] = defaultdict(list)
        self._poisoned: set[tuple[int, int]] = set()
        self._poisoning: set[int] = set()

    def note_update(self, step: int, peer: int, is_poisoned: bool) -> None:
        """Note whether the update that an attacker has made in a step differs from its honest one."""
        if self.is_synchronous:
            (self._poisoned.add if is_poisoned else self._poisoned.discard)((step, peer))
        else:
            (self._poisoning.add if is_poisoned else self._poisoning.discard)(peer)

    def has(self, step: int) -> bool:
        """Return whether any aggregator has reported on a step."""
        return step in self._sums

    def add(self, step: int, weights: Weights | None, size: float = 1.0) -> None:
        """Take one aggregator's weights; where each has a partition, `size` is the number of its coordinates."""
        self.has_silent_rule |= weights is None
        if weights is None or not size:
            return
        sums, values = self._sums[step], size * np.array([weights.weight, weights.dropped])
        if sums and np.array_equal(sums[-1].peers, weights.peers):
            sums[-1].values += values
            sums[-1].size += size
        else:
            sums.append(_Sum(weights.peers, values, size))
        if self._poisoning:
            self._poisoned.update((step, peer) for peer in self._poisoning.intersection(weights.peers.tolist()))

    def entries(self, step: int) -> Iterator[tuple[int, float, float, bool]]:
        """Yield for each update of a step its peer, its weight, its dropped share, and whether it is poisoned."""
        if not self.has(step):
            return
        sums = self._sums[step]
        peers, places = np.unique(np.concatenate([one.peers for one in sums]), return_inverse=True)
        sizes = np.bincount(places, np.concatenate([np.full(len(one.peers), one.size) for one in sums]))
        weight, dropped = (np.bincount(places, row) / sizes for row in np.hstack([one.values for one in sums]))
        for peer, its_weight, its_dropped in zip(peers.tolist(), weight.tolist(), dropped.tolist()):
            yield peer, its_weight, its_dropped, (step, peer) in self._poisoned
