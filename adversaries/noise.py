"""Attacks that need no knowledge: noise, constants, dropped coordinates, and non-finite values.

A validator's recomputation detects all of them. Until then, an aggregator that bounds each peer's influence
(clipping, medians) contains them.
"""

import math
from typing import Any

import numpy as np

from adversaries.checks import require, require_positive, require_share
from simdfl.peers.behaviour import Byzantine, Turn


class GaussianNoise(Byzantine):
    """Send Gaussian noise, independent for each coordinate, peer and step.

    Independent noise averages out over peers and steps, so it slows training more than it misdirects it.

    Parameters
    ----------
    mean, std : float

    References
    ----------
    Xie, Koyejo, Gupta, "Generalized Byzantine-tolerant SGD", arXiv:1802.10116, section 5.1 (std 200).
    """

    def __init__(self, *, mean: float = 0.0, std: float = 200.0, **base: Any) -> None:
        super().__init__(**base)
        require(math.isfinite(mean), "gaussian.mean", mean, "a finite number")
        require_positive("gaussian.std", std)
        self.mean = mean
        self.std = std

    def craft(self, turn: Turn) -> np.ndarray:
        """Return the noise (d,)."""
        stream = self.coalition.rng.stream("gaussian", turn.step, turn.peer)
        noise = stream.standard_normal(len(turn.own_gradient()), dtype=np.float32)
        return np.float32(self.mean) + np.float32(self.std) * noise


class UniformNoise(Byzantine):
    """Send uniform noise, independent for each coordinate, peer and step.

    Entries lie in ``[-scale, scale)``; this is the random-parameters attack of the literature. Detected by a
    validator's recomputation.

    Parameters
    ----------
    scale : float
    """

    def __init__(self, *, scale: float = 1.0, **base: Any) -> None:
        super().__init__(**base)
        require_positive("uniform.scale", scale)
        self.scale = scale

    def craft(self, turn: Turn) -> np.ndarray:
        """Return the noise (d,)."""
        stream = self.coalition.rng.stream("uniform", turn.step, turn.peer)
        return self.scale * (2.0 * stream.random(len(turn.own_gradient()), dtype=np.float32) - 1.0)


class Zero(Byzantine):
    """Send the zero vector, which shrinks the mean by the attackers' share.

    No aggregator suspects so short an update. In effect it lowers the learning rate by b / n, or pulls a median
    towards zero. Detected by a validator's recomputation.

    References
    ----------
    Li et al., "RSA: Byzantine-robust stochastic aggregation methods", AAAI 2019, section 5 (zero gradient).
    """

    def craft(self, turn: Turn) -> np.ndarray:
        """Return zeros (d,)."""
        return np.zeros_like(turn.own_gradient())


class SameValue(Byzantine):
    """Send one constant in every coordinate, the same for all colluding peers.

    The constant direction (1, …, 1) accumulates over the steps. Detected by a validator's recomputation.

    Parameters
    ----------
    value : float
        In gradient units, with any sign, not zero.

    References
    ----------
    Li et al., "RSA: Byzantine-robust stochastic aggregation methods", AAAI 2019, section 5 (same-value attack).
    """

    def __init__(self, *, value: float = 1.0, **base: Any) -> None:
        super().__init__(**base)
        require(math.isfinite(value) and value != 0, "same_value.value", value, "a finite number other than 0")
        self.value = value

    def craft(self, turn: Turn) -> np.ndarray:
        """Return a constant vector (d,)."""
        return np.full_like(turn.own_gradient(), self.value)


class PartialDrop(Byzantine):
    """Zero a share of the own gradient's coordinates, the same ones for all colluding peers in a step.

    The rest is honest, so distances and angles stay natural for a small share, while the dropped coordinates
    learn more slowly. Detected by a validator's recomputation.

    Parameters
    ----------
    share : float
        Fraction of the coordinates dropped, sampled anew in every step.
    """

    def __init__(self, *, share: float = 0.5, **base: Any) -> None:
        super().__init__(**base)
        require_share("partial_drop.share", share)
        self.share = share

    def craft(self, turn: Turn) -> np.ndarray:
        """Return the own gradient (d,) with the dropped coordinates zeroed."""
        size, stream = len(turn.own_gradient()), self.coalition.rng.stream("partial_drop", turn.step)
        kept = self.coalition.once(
            ("partial_drop", self.share, turn.step), lambda: stream.random(size) >= self.share
        )
        return turn.own_gradient() * kept


class NotANumber(Byzantine):
    """Send NaN in every coordinate.

    One such update turns the whole model into NaN under an aggregator that does not screen its input; simdfl's
    aggregators treat it as absent. In the verified protocol NaN has no canonical encoding and cannot be committed
    to. Zeros are sent instead. Detected by a validator's recomputation.

    References
    ----------
    Blanchard et al., NIPS 2017, section 2 (a Byzantine proposal is any vector).
    """

    sends_finite = False

    def craft(self, turn: Turn) -> np.ndarray:
        """Return NaN (d,)."""
        return np.full_like(turn.own_gradient(), np.nan)


class Infinite(Byzantine):
    """Send infinities, with signs opposite to the own gradient.

    This targets aggregators that screen for NaN only. In the verified protocol the largest admissible numbers are
    sent instead, and clipping bounds them. Detected by a validator's recomputation.
    """

    sends_finite = False

    def craft(self, turn: Turn) -> np.ndarray:
        """Return plus and minus infinity (d,)."""
        return np.where(turn.own_gradient() > 0, np.float32(-np.inf), np.float32(np.inf))
