"""An attacker's two models where peers have their own: the one that it tells, and the honest one that it keeps.

An attack needs honest gradients to craft from, so in :mod:`simdfl.protocols.gossip` an attacker never trains on
from its lie. A node's code holds only one model. So ``descend`` along a false gradient returns the model to tell,
and where the node hands that back as its own, to compute, mix or finish, the honest one takes its place.
"""

from typing import NamedTuple

import numpy as np

from simdfl.learning.optimisation.optimisers import OptState


class Lie(NamedTuple):
    """A `false` vector (d,) of a step, and the `honest` one that it stands for."""

    step: int
    false: np.ndarray
    honest: np.ndarray

    def is_told_by(self, vector: np.ndarray) -> bool:
        """Return whether a vector is the false one."""
        return np.array_equal(vector, self.false, equal_nan=True)


class Pretence:
    """The latest lies of one peer; an honest peer has none."""

    def __init__(self) -> None:
        self.gradient: Lie | None = None
        self.handed: np.ndarray | None = None
        """The node's array of that gradient; an aggregate or a tracker that happens to equal it is no lie."""
        self.model: Lie | None = None
        self.opt_state: OptState | None = None
        """The optimiser's state in which the false gradients pile up, while the peer descends along them."""

    def lie_in(self, gradient: object) -> Lie | None:
        """Return the lie if `gradient` is the array that the node was handed, and is unchanged."""
        lie, handed = self.gradient, self.handed
        if lie is None or handed is None or gradient is not handed:
            return None
        return lie if lie.is_told_by(handed) else None

    def kept(self, weights: np.ndarray, before_step: float = np.inf) -> np.ndarray:
        """Return the honest model (d,) if `weights` are the one told of it before a step, and else these."""
        lie = self.model
        return lie.honest if lie is not None and lie.step < before_step and lie.is_told_by(weights) else weights
