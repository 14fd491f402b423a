"""Arithmetic classes: what makes two gradients "the same".

EXACT: one container, one device class; a recomputation gives the same bits and any difference is a violation.
TOLERANT: devices differ, and honest recomputations differ by a small relative error. A commitment still binds
the bytes that were *sent*; a recomputation g_ref judges them by ``||g - g_ref|| <= relative ||g_ref||``. The
tolerance is the attacker's free budget: b of n peers can bend the mean by ``(b / n) relative ||g||`` a step,
unseen. It is several times as large as honest devices usually need: liars see all gradients, and would accuse
whoever is just outside.

Device errors are simulated: the numbers of a run come from one machine, so a class of devices adds to every
gradient a perturbation that is a pure function of the class, the state and the batch. Its length is lognormal
over batches, as rounding errors of different operation orders are, and its direction is random.
"""

from __future__ import annotations

import math
from dataclasses import dataclass, field
from typing import Protocol

import numpy as np

from simdfl.learning.compression import LARGEST_HALF
from simdfl.memo import Memo
from simdfl.rng import Rng

TAIL = 0.5
"""Standard deviation of the logarithm of a device's error over batches."""
CLASS_SPREAD = 0.5
"""Standard deviation of the logarithm of the classes' median errors."""
RARE = 1e-3
"""Share of honest pairs that are further apart than a part of the tolerance."""
SAFETY = 4.0
"""The tolerance is so many times that part: about one honest gradient in 300 million lies outside."""
PAIRS = 10_000
"""Honest pairs that the tolerance is set by."""
VISIBLE = 4.0
"""Nobody is blamed for a planted error that is not so many times the tolerance."""


class Arithmetic(Protocol):
    """How gradients are computed on a peer's device, and when two of them agree."""

    @property
    def shows(self) -> bool:
        """Whether a target must show its gradient to be judged: hashes do not suffice."""
        ...

    def on_device(self, peer: int, gradient: np.ndarray, key: bytes) -> np.ndarray:
        """Return the gradient (d,) that `peer` computes; `key` names state and batch."""
        ...

    def device_key(self, peer: int) -> bytes:
        """Return what the bits of a peer's gradients depend on beside state and batch."""
        ...

    @property
    def relative(self) -> float:
        """The tolerance, as a part of the length of what was computed."""
        ...


@dataclass(frozen=True)
class Exact:
    """Equal means equal bits."""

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
    """Equal means within a tolerance.

    Parameters
    ----------
    relative : float
        In norms of the reference.
    errors : (k,) array
        Median relative error of each device class.
    classes : (n,) int array
        Device class of each peer.
    rng : Rng
        Root of the simulated errors.
    """

    relative: float
    errors: np.ndarray
    classes: np.ndarray
    rng: Rng
    shows: bool = True
    _memo: Memo = field(default_factory=lambda: Memo(256), repr=False)

    def on_device(self, peer: int, gradient: np.ndarray, key: bytes) -> np.ndarray:
        """Return the gradient (d,) as computed on the peer's class of devices.

        A liar can choose private examples, or a place in its round, whose gradient is too long to be sent. All
        devices shorten it to what every compression can send, and keep its direction; they take zeros if it holds
        no numbers. If they cut each number alone, they would differ by more than any tolerance.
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
    """Return by how much other honest devices may differ from what one has computed, (d,)."""
    return arithmetic.relative * float(np.linalg.norm(computed.astype(np.float64)))


def is_within(distance: float, claimed: np.ndarray, reference: np.ndarray) -> bool:
    """Return whether two vectors (d,) are at most so far apart."""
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
    """Return the relative tolerance for devices whose gradients deviate so much.

    >>> calibrate(np.arange(1.0, 1001.0))
    3996.0
    """
    ordered = np.sort(deviations)
    return SAFETY * float(ordered[max(0, math.ceil((1.0 - RARE) * len(ordered)) - 1)])
