"""What a peer carries from one update to the next: local optimiser moments, worker momentum and a residual.

References
----------
Karimireddy, He, Jaggi, "Learning from history for Byzantine robust optimization", ICML 2021 (worker momentum).
"""

from collections import defaultdict
from typing import Any, NamedTuple

import numpy as np

from simdfl.learning.engine.handles import GradientHandle

KEPT_STEPS = 3
"""The two newest steps may be asked for again, and each needs the one before."""


class Carried(NamedTuple):
    """A peer's residual and moments in a job that replays them; the defaults are those of a restart.

    ``origin`` is a digest of the weights and batches that have led to them, which stands for them in caches.
    """

    residual: bytes = b""
    moments: Any = None
    origin: bytes = b""


class History:
    """The latest updates of each peer, in unverified protocols.

    A data attacker has two histories, of clean and of poisoned batches. The poisoned one branches off at the
    first attack and then builds on itself, so the poison accumulates as in a real attacker's buffer.
    """

    def __init__(self) -> None:
        self._updates: dict[tuple[int, bool], dict[int, GradientHandle]] = defaultdict(dict)

    def before(self, peer: int, step: int, is_poisoned: bool) -> GradientHandle | None:
        """Return the update on which a peer builds in a step; None if it has made none before."""
        updates = self._updates[peer, is_poisoned]
        earlier = [made for made in updates if made < step]
        if earlier:
            return updates[max(earlier)]
        return self.before(peer, step, False) if is_poisoned else None

    def keep(self, peer: int, step: int, is_poisoned: bool, update: GradientHandle) -> None:
        """Remember an update, unless a straggler asks for that of a step long past."""
        updates = self._updates[peer, is_poisoned]
        if sum(made > step for made in updates) < KEPT_STEPS - 1:
            updates[step] = update
        if len(updates) > KEPT_STEPS:
            del updates[min(updates)]


class WithMomentum(GradientHandle):
    """A peer's momentum ``m = beta m + (1 - beta) g``, from ``m = 0``; it is computed lazily.

    Parameters
    ----------
    before : GradientHandle, optional
        The momentum so far.
    """

    def __init__(self, gradient: GradientHandle, before: GradientHandle | None, beta: float) -> None:
        self._gradient = gradient
        self._before = np.float32(0.0) if before is None else before.value()
        self._beta = np.float32(beta)
        self._value: np.ndarray | None = None

    def value(self) -> np.ndarray:
        """Return the momentum (d,) float32, read-only."""
        if self._value is None:
            with np.errstate(over="ignore", invalid="ignore"):
                self._value = self._beta * self._before + (1 - self._beta) * self._gradient.value()
            self._value.flags.writeable = False
            self._before = np.float32(0.0)
        return self._value

    def loss(self) -> float:
        """Return the mean loss of this step's batch."""
        return self._gradient.loss()

    def samples(self) -> np.ndarray:
        """Return the indices (k,) of this step's samples."""
        return self._gradient.samples()

    def moments(self) -> Any:
        """Return the local optimiser's state at the end of the round."""
        return self._gradient.moments()
