"""The search for an attack's factor that ByzFL's optimal attacks use."""

import math
from collections.abc import Callable
from dataclasses import dataclass

from adversaries.checks import require, require_count

ROUNDING = 1e-6
"""A relative gain below this is noise: behind clipping, all large factors have the same effect."""


@dataclass(frozen=True)
class LineSearch:
    """Steps of `delta` from `start` that double until one fails to improve, and then shrink by `ratio`.

    `evals` is the number of factors that are tried.
    """

    evals: int = 20
    start: float = 0.0
    delta: float = 10.0
    ratio: float = 0.8

    def __post_init__(self) -> None:
        require_count("evals", self.evals)
        require(math.isfinite(self.start), "start", self.start, "a finite number")
        require(0 < abs(self.delta) < math.inf, "delta", self.delta, "a finite number other than 0")
        require(0 < self.ratio < 1, "ratio", self.ratio, "between 0 and 1")

    def best(self, gain: Callable[[float], float]) -> float:
        """Return the tried factor with the largest gain.

        >>> LineSearch(evals=4, delta=1.0, ratio=0.5).best(lambda factor: -abs(factor - 2))
        2.0
        """
        best, most, step, growth = self.start, gain(self.start), self.delta, 2.0
        for _ in range(self.evals - 1):
            if (found := gain(best + step)) > most + ROUNDING * abs(most):
                best, most = best + step, found
            else:
                growth = self.ratio
            step *= growth
        return best
