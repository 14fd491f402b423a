"""Free riding: updates that look honest, but were not computed from the assigned batch."""

from typing import Any

import numpy as np

from simdfl.peers.behaviour import Byzantine, Turn


class FreeRider(Byzantine):
    """Compute one gradient, and resend it in every step.

    It belongs to an old batch, so a validator's recomputation detects it; aggregators and checksums do not.
    """

    def __init__(self, **base: Any) -> None:
        super().__init__(**base)
        self._first: np.ndarray | None = None

    def craft(self, turn: Turn) -> np.ndarray:
        """Return the first gradient (d,)."""
        if self._first is None:
            self._first = turn.own_gradient()
        return self._first


class WrongBatch(Byzantine):
    """Compute the gradient on a different public batch than the one that the own seed assigns.

    The update is statistically honest. Only recomputation from the public seed detects it.
    """

    def craft(self, turn: Turn) -> np.ndarray:
        """Return the gradient (d,) of a batch that belongs to nobody."""
        return turn.gradient_of(turn.peer + self.coalition.n_peers)
