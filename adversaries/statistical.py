"""Attacks built from the mean and standard deviation of the honest gradients: IPM, ALIE, and the inverse."""

import math
from statistics import NormalDist
from typing import Any

import numpy as np

from adversaries.checks import require, require_positive
from adversaries.crowd import CrowdAttack, mean_of, members, moments
from simdfl.peers.behaviour import Turn


class InnerProductManipulation(CrowdAttack):
    """Inner product manipulation (IPM): send a small negative multiple of the honest mean.

    The update is ``-epsilon * mean``. With a small epsilon it hides among the honest updates, and can still stall
    an averaging aggregator or make its inner product with the true gradient negative. A large epsilon is a sign
    flip. Clipping bounds it. Detected by a validator's recomputation.

    Parameters
    ----------
    epsilon : float
        Norm relative to the honest mean; 0.1 and 0.6 are usual.
    knowledge : str
        See :class:`~adversaries.crowd.CrowdAttack`.

    References
    ----------
    Xie, Koyejo, Gupta, "Fall of empires: breaking Byzantine-tolerant SGD by inner product manipulation",
    UAI 2019; Gorbunov et al., ICML 2022, section 4.1.
    """

    def __init__(self, *, epsilon: float = 0.1, **base: Any) -> None:
        super().__init__(**base)
        require_positive("ipm.epsilon", epsilon)
        self.epsilon = epsilon

    def vector(self, rows: np.ndarray, turn: Turn) -> np.ndarray:
        """Return -epsilon times the mean (d,)."""
        return -self.epsilon * mean_of(rows)


class LittleIsEnough(CrowdAttack):
    """A little is enough (ALIE): shift the honest mean by a few standard deviations in every coordinate.

    The update is ``mean - z * std``. It stays within the honest spread, so that enough honest updates lie beyond
    it for an aggregator to accept it. The sign follows Baruch et al.'s code (their algorithm 3 writes a plus; for
    symmetric noise both are the same attack). By default ``std`` is the population's. Detected
    by a validator's recomputation.

    Parameters
    ----------
    z : float or None
        Standard deviations; None is the paper's ``Phi^-1((n - b - s) / (n - b))``, for the step's n
        contributors and ``s = floor(n / 2 + 1) - b``. A negative z adds them, as ByzFL does.
    ddof : int
        1 applies Bessel's correction to ``std``, as ByzFL does.
    knowledge : str
        See :class:`~adversaries.crowd.CrowdAttack`.

    References
    ----------
    Baruch, Baruch, Goldberg, "A little is enough: circumventing defenses for distributed learning",
    NeurIPS 2019, algorithm 3.
    """

    def __init__(self, *, z: float | None = None, ddof: int = 0, **base: Any) -> None:
        super().__init__(**base)
        if z is not None:
            require(math.isfinite(z), "alie.z", z, "a finite number")
        require(ddof in (0, 1), "alie.ddof", ddof, "0 or 1")
        self.z = z
        self.ddof = ddof

    def vector(self, rows: np.ndarray, turn: Turn) -> np.ndarray:
        """Return the mean less z standard deviations (d,)."""
        mean, std = moments(rows)
        return mean - self._deviations(turn) * math.sqrt(len(rows) / max(1, len(rows) - self.ddof)) * std

    def _deviations(self, turn: Turn) -> float:
        if self.z is not None:
            return self.z
        return largest_hidden_shift(len(turn.contributors), len(members(self.coalition, turn)))


class Inverse(CrowdAttack):
    """Send the vector that makes the plain mean of all updates the negated honest mean.

    With h honest peers among n, each of the b colluding peers sends ``-(scale n + h) / b * mean``, so that the
    plain mean is ``-scale * mean``. A single Byzantine peer can do this to any linear aggregator. Robust
    aggregators reject it by its norm. Detected by a validator's recomputation.

    Parameters
    ----------
    scale : float
        Length of the plain mean after the attack, in units of the honest mean.
    knowledge : str
        See :class:`~adversaries.crowd.CrowdAttack`.

    References
    ----------
    Blanchard, El Mhamdi, Guerraoui, Stainer, "Machine learning with adversaries", NIPS 2017, lemma 1.
    """

    def __init__(self, *, scale: float = 1.0, **base: Any) -> None:
        super().__init__(**base)
        require_positive("inverse.scale", scale)
        self.scale = scale

    def vector(self, rows: np.ndarray, turn: Turn) -> np.ndarray:
        """Return the vector (d,) that negates the plain mean."""
        n, b = len(turn.contributors), len(members(self.coalition, turn))
        return -(self.scale * n + n - b) / b * mean_of(rows)


def largest_hidden_shift(n: int, b: int) -> float:
    """Return z_max = Phi^-1((n - b - s) / (n - b)) with s = floor(n / 2 + 1) - b supporters needed.

    At least one supporter is required where Byzantine peers are a majority of the contributors, and zero is
    returned where the quantile does not exist. It is negative where many supporters are needed: the update that
    enough honest ones surpass then lies above the mean.

    >>> round(largest_hidden_shift(50, 24), 2)  # s = 2, quantile 24 / 26
    1.43
    """
    honest, supporters = n - b, max(n // 2 + 1 - b, 1)
    if honest <= supporters:
        return 0.0
    return NormalDist().inv_cdf((honest - supporters) / honest)
