"""Arithmetic classes: when a recomputed gradient matches the committed one.

EXACT: one container and one device class. Recomputation is bitwise reproducible, and any difference is a
violation. TOLERANT: floating point is not reproducible across devices, and honest recomputations differ by a
small relative error. A commitment still binds the bytes that were *sent*; a recomputation g_ref accepts them if
``||g - g_ref|| <= relative ||g_ref||``. The tolerance is the attacker's free budget: b of n peers can shift the
mean by ``(b / n) relative ||g||`` per step without detection. It is several times what honest devices typically
need, because the adversary sees all gradients and would challenge any honest outlier.

Device errors are simulated: the numbers of a run come from one machine, so a class of devices adds to every
gradient a perturbation that is a pure function of the class, the state and the batch. Its length is lognormal
over batches, as rounding errors of different operation orders are, and its direction is random.
"""

import math
from dataclasses import dataclass, field
from typing import Protocol

import numpy as np

from simdfl.learning.optimisation.compression import LARGEST_HALF
from simdfl.rng import Rng
from simdfl.support.memo import Memo

TAIL = 0.5
"""Standard deviation of the logarithm of a device's error over batches."""
CLASS_SPREAD = 0.5
"""Standard deviation of the logarithm of the classes' median errors."""
RARE = 1e-3
"""Fraction of honest pairs whose deviation exceeds the calibration quantile."""
SAFETY = 4.0
"""The tolerance in multiples of that quantile: about one honest gradient in 300 million lies outside."""
PAIRS = 10_000
"""Number of honest pairs sampled to calibrate the tolerance."""
VISIBLE = 4.0
"""Smallest canary error, in tolerances, that a validator can be slashed for missing."""


class Arithmetic(Protocol):
    """How gradients are computed on a peer's device, and when two of them agree."""

    @property
    def shows(self) -> bool:
        """Whether verification needs the gradient itself, and not only its commitment."""

    def on_device(self, peer: int, gradient: np.ndarray, key: bytes) -> np.ndarray:
        """Return the gradient (d,) that `peer` computes; `key` names state and batch."""

    def device_key(self, peer: int) -> bytes:
        """Return what the bits of a peer's gradients depend on beside state and batch."""

    @property
    def relative(self) -> float:
        """The tolerance, relative to the norm of the recomputed vector."""


@dataclass(frozen=True)
class Exact:
    """Bitwise reproducible arithmetic: gradients match if their bytes are equal."""

    shows: bool = False
    relative: float = 0.0

    def on_device(self, peer: int, gradient: np.ndarray, key: bytes) -> np.ndarray:
        """Return the gradient itself: all devices compute the same."""
        return gradient

    def device_key(self, peer: int) -> bytes:
        """Return nothing: there is one class of devices."""
        return b""


@dataclass(frozen=True)
class Tolerant:
    """Non-reproducible arithmetic: gradients match within a relative tolerance.

    Parameters
    ----------
    relative : float
        The tolerance, relative to the norm of the reference.
    errors : (k,) array
        Median relative error of each device class.
    classes : (n,) int array
        Device class of each peer.
    """

    relative: float
    errors: np.ndarray
    classes: np.ndarray
    rng: Rng
    shows: bool = True
    _memo: Memo = field(default_factory=lambda: Memo(256), repr=False)

    def on_device(self, peer: int, gradient: np.ndarray, key: bytes) -> np.ndarray:
        """Return the gradient (d,) as computed on the peer's class of devices.

        An attacker can choose private samples, or an intermediate checkpoint, whose gradient overflows the wire
        format. All devices therefore scale it down to a norm that every compression can send, and replace a
        non-finite one by zeros. Clipping each coordinate instead would make devices differ by more than any
        tolerance.
        """
        device = int(self.classes[peer])
        return self._memo.get((device, key), lambda: self._perturb(device, gradient, key))

    def device_key(self, peer: int) -> bytes:
        """Return the peer's class of devices."""
        return int(self.classes[peer]).to_bytes(4, "little")

    def _perturb(self, device: int, gradient: np.ndarray, key: bytes) -> np.ndarray:
        stream = self.rng.stream("device-error", device, key.hex())
        length = self.errors[device] * math.exp(TAIL * stream.standard_normal())
        direction = stream.standard_normal(len(gradient))
        precise = gradient.astype(np.float64) if np.isfinite(gradient).all() else np.zeros(len(gradient))
        precise += length * float(np.linalg.norm(precise) / np.linalg.norm(direction)) * direction
        perturbed = (precise / max(1.0, float(np.linalg.norm(precise) / LARGEST_HALF))).astype(np.float32)
        perturbed.flags.writeable = False
        return perturbed


def tolerance(arithmetic: Arithmetic, computed: np.ndarray) -> float:
    """Return the distance by which honest devices may deviate from a computed vector (d,)."""
    return arithmetic.relative * float(np.linalg.norm(computed.astype(np.float64)))


def is_within(distance: float, claimed: np.ndarray, reference: np.ndarray) -> bool:
    """Return whether two vectors (d,) are at most `distance` apart in the Euclidean norm."""
    if claimed.shape != reference.shape:
        return False
    return float(np.linalg.norm(claimed.astype(np.float64) - reference)) <= distance


def device_errors(count: int, relative_error: float, rng: Rng) -> np.ndarray:
    """Return the median relative errors (count,) of device classes, lognormal about `relative_error`."""
    return relative_error * np.exp(CLASS_SPREAD * rng.stream("device-classes").standard_normal(count))


def honest_deviations(errors: np.ndarray, rng: Rng) -> np.ndarray:
    """Return relative deviations (:data:`PAIRS`,) between two honest recomputations on devices drawn at random.

    In many dimensions two random directions are at right angles: the deviations of two devices add by Pythagoras.
    Equal classes agree in every bit, as they run the same code on the same hardware.
    """
    stream = rng.stream("calibration")
    chosen = stream.integers(len(errors), size=(PAIRS, 2))
    lengths = errors[chosen] * np.exp(TAIL * stream.standard_normal((PAIRS, 2)))
    apart = np.sqrt(np.sum(lengths**2, axis=1))
    return np.where(chosen[:, 0] == chosen[:, 1], 0.0, apart)


def calibrate(deviations: np.ndarray) -> float:
    """Return the relative tolerance for a sample of relative deviations between honest devices.

    >>> calibrate(np.arange(1.0, 1001.0))
    3996.0
    """
    ordered = np.sort(deviations)
    return SAFETY * float(ordered[max(0, math.ceil((1.0 - RARE) * len(ordered)) - 1)])
