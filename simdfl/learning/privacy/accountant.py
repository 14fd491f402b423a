"""From noise to ε and back, by the privacy loss distributions (PLD) of Google's ``dp-accounting``.

A *release* is one Gaussian mechanism on a Poisson sample. Every ε is an upper bound: the library rounds
pessimistically, on a grid that is chosen here.
"""

import math
from collections.abc import Iterable
from functools import lru_cache
from typing import Any, NamedTuple

import numpy as np

from simdfl.errors import UserError

POINTS_PER_DEVIATION = 30
"""Grid points per standard deviation of one release's privacy loss. A fixed grid would take seconds and
gigabytes for little noise, and be too coarse for much."""
MOST_POINTS = 50_000
LEAST_AMPLIFIED = 0.1
"""Below this multiplier, the exponentials of privacy losses overflow, so sampling gets no credit."""
PRECISION = 1e-4
"""Relative precision of a calibrated multiplier."""


class Releases(NamedTuple):
    """How often a unit's data enter a noised sum, each time with probability ``rate``."""

    rate: float
    times: int


def library() -> Any:
    """Import the accountant, or raise :class:`~simdfl.errors.UserError`."""
    try:
        import dp_accounting
    except ModuleNotFoundError as error:
        raise UserError(
            "learning.privacy.dp: this needs the library dp-accounting; run pip install 'simdfl[privacy]'"
        ) from error
    return dp_accounting


@lru_cache(maxsize=1 << 14)
def epsilon_of(multiplier: float, releases: Releases, delta: float) -> float:
    """Return the ε of releases whose noise has a standard deviation of `multiplier` times the sensitivity."""
    rate, times = releases
    if not times:
        return 0.0
    if not multiplier:
        return math.inf
    with np.errstate(all="ignore"):
        unsampled = float(library().get_epsilon_gaussian(multiplier / math.sqrt(times), delta))
        if rate == 1 or multiplier < LEAST_AMPLIFIED:
            return unsampled
        composed = _one_release(multiplier, rate).self_compose(times)
        return min(unsampled, float(composed.get_epsilon_for_delta(delta)))


@lru_cache(maxsize=64)
def _one_release(multiplier: float, rate: float) -> Any:
    shift = 1 / multiplier
    deviation = min(rate * math.sqrt(math.expm1(shift**2)), math.sqrt(rate) * shift)
    largest_loss = math.log1p(rate * math.expm1(shift * (10 + shift / 2)))  # at ten standard deviations
    return library().pld.privacy_loss_distribution.from_gaussian_mechanism(
        multiplier,
        sampling_prob=rate,
        value_discretization_interval=max(deviation / POINTS_PER_DEVIATION, largest_loss / MOST_POINTS, 1e-6),
    )


def worst_epsilon(multiplier: float, peers: Iterable[Releases], delta: float) -> float:
    """Return the greatest ε of several peers."""
    return max((epsilon_of(multiplier, releases, delta) for releases in _most_exposed(peers)), default=0.0)


def multiplier_for(epsilon: float, peers: Iterable[Releases], delta: float) -> float:
    """Return the least noise multiplier with which no peer exceeds `epsilon`."""
    enough = 0.0
    for releases in _most_exposed(peers):
        if epsilon_of(enough, releases, delta) > epsilon:
            enough = _calibrate(epsilon, releases, delta)
    return enough


def _calibrate(epsilon: float, releases: Releases, delta: float) -> float:
    """Bisect; the library's own search has one grid for all multipliers."""
    low, high = 0.0, 1.0
    while epsilon_of(high, releases, delta) > epsilon:
        low, high = high, 2 * high
    while high - low > PRECISION * high:
        middle = (low + high) / 2
        low, high = (middle, high) if epsilon_of(middle, releases, delta) > epsilon else (low, middle)
    return high


def _most_exposed(peers: Iterable[Releases]) -> list[Releases]:
    """Return those that no other matches or exceeds in both rate and number.

    >>> _most_exposed([Releases(0.1, 5), Releases(0.5, 5), Releases(0.2, 9)])
    [Releases(rate=0.5, times=5), Releases(rate=0.2, times=9)]
    """
    found: list[Releases] = []
    for releases in sorted(set(peers), reverse=True):
        if not found or releases.times > found[-1].times:
            found.append(releases)
    return found
