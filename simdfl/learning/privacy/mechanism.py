"""The Gaussian mechanism, and the trusted server that applies it to its clients' updates."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field

import numpy as np


@dataclass(frozen=True)
class Gaussian:
    """Vectors are clipped to the norm ``clip``, and their sum gets noise of deviation ``multiplier * clip``."""

    clip: float
    multiplier: float

    def clipped(self, update: np.ndarray) -> np.ndarray:
        """Return an update (d,) with a norm of at most ``clip``; one that is not finite counts as zero.

        >>> Gaussian(1.0, 0.0).clipped(np.array([3, 4], np.float32))
        array([0.6, 0.8], dtype=float32)
        """
        precise = update.astype(np.float64)
        norm = np.sqrt(np.square(precise).sum())
        if not np.isfinite(norm):
            return np.zeros(len(update), np.float32)
        return (precise * (self.clip / max(norm, self.clip))).astype(np.float32)

    def noised_mean(self, total: np.ndarray, expected: float, rng: np.random.Generator) -> np.ndarray:
        """Return a noised sum (d,) over the `expected` number of its terms; the real number is a secret."""
        if self.multiplier:
            noise = rng.standard_normal(len(total), np.float32)
            noise *= np.float32(self.multiplier * self.clip)
            total = np.add(total, noise, out=noise)
        return total / np.float32(expected)


@dataclass
class CentralNoise:
    """A server's private mean of a Poisson sample of clients.

    Parameters
    ----------
    expected : float
        The mean size of a cohort.
    stream : callable
        Returns the server's secret generator for a step.
    """

    gaussian: Gaussian
    expected: float
    n_parameters: int
    stream: Callable[[int], np.random.Generator]
    steps: list[int] = field(default_factory=list, init=False)
    """The steps of its releases. Each counts for every client, sampled or not."""

    def mean(self, step: int, updates: Iterable[np.ndarray]) -> np.ndarray:
        """Release the mean (d,) of the updates that have arrived; without any, it is noise alone."""
        self.steps.append(step)
        total = np.zeros(self.n_parameters, np.float32)
        for update in updates:
            total += self.gaussian.clipped(update)
        return self.gaussian.noised_mean(total, self.expected, self.stream(step))

    def released(self, peer: int) -> list[int]:
        """Return the step of each release that may hold a peer's data."""
        return self.steps
