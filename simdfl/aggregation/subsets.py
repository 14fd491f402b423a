"""Rules that average the most compact n - f rows: exact searches over subsets.

All three minimise a measure of spread over all sets of n - f rows and average the best set. The measures need the
Gram matrix only. The minimum is exact; a search that would take too long is refused with a cure.
"""

import math
from collections.abc import Callable
from dataclasses import dataclass
from itertools import batched, combinations

import numpy as np

from simdfl.aggregation.contract import RowRule, Tolerating
from simdfl.aggregation.cover import smallest_diameter
from simdfl.aggregation.span import centred_gram, squared_distances
from simdfl.aggregation.weights import mean_of_kept
from simdfl.errors import UserError

MOST_SUBSETS = 200_000
CHUNK = 2_000  # subsets judged together
CURE = "use fewer peers, a smaller f, or multi_krum or nnm with mean, which approximate it"


@dataclass(frozen=True)
class MinimumDiameterAveraging(Tolerating, RowRule):
    """MDA: mean of the n - f updates whose greatest pairwise distance is least.

    Found by branching (see ``cover``), refused where that takes too long. Among sets of equal diameter the one
    with the least sum of squared distances is taken. Breakdown: f < n/2; the result is within twice the honest
    diameter of an honest update.

    Parameters
    ----------
    f : int
        Updates left out.

    References
    ----------
    El Mhamdi, Guerraoui, Rouault, "Distributed momentum for Byzantine-resilient learning", ICLR 2021, section
    2.2; after Rousseeuw, "Multivariate estimation with high breakdown point", 1985.
    """

    def combine(self, rows: np.ndarray) -> np.ndarray:
        """Map the present rows (m, d) to (d,)."""
        return mean_of_kept(rows, smallest_diameter(squared_distances(rows), min(self.f, len(rows) - 1)))


@dataclass(frozen=True)
class MinimumVarianceAveraging(Tolerating, RowRule):
    """MVA: mean of the n - f updates with the least total variance, that is sum of squared pairwise distances.

    Of equal sets the first in the order of the updates is taken. Breakdown: f < n/2. All sets are tried, at most
    200,000.

    Parameters
    ----------
    f : int
        Updates left out.

    References
    ----------
    Farhadkhani, Guerraoui, Gupta, Pinot, Stephan, "Byzantine machine learning made easy by resilient averaging of
    momentums", ICML 2022, section 4 (minimum variance averaging).
    """

    def combine(self, rows: np.ndarray) -> np.ndarray:
        """Map the present rows (m, d) to (d,)."""
        squares = squared_distances(rows)

        def spread(subsets: np.ndarray) -> np.ndarray:
            members = np.zeros((len(subsets), len(rows)))
            np.put_along_axis(members, subsets, 1.0, axis=1)
            return np.einsum("sn,sn->s", members @ squares, members)

        return mean_of_kept(rows, _least("mva", len(rows), self.f, spread))


@dataclass(frozen=True)
class SmallestEigenvalueAveraging(Tolerating, RowRule):
    """SMEA: mean of the n - f updates whose empirical covariance has the smallest greatest eigenvalue.

    The covariance is taken about the set's own mean; its non-zero eigenvalues are those of the set's centred Gram
    matrix, divided by n - f. Of equal sets the first in the order of the updates is taken. Breakdown: f < n/2.
    All sets are tried, at most 200,000.

    Parameters
    ----------
    f : int
        Updates left out.

    References
    ----------
    Allouah, Guerraoui, Gupta, Pinot, Stephan, "On the privacy-robustness-utility trilemma in distributed
    learning", ICML 2023, section 4 (smallest maximum eigenvalue averaging).
    """

    def combine(self, rows: np.ndarray) -> np.ndarray:
        """Map the present rows (m, d) to (d,)."""
        gram = centred_gram(rows)

        def spread(subsets: np.ndarray) -> np.ndarray:
            part = gram[subsets[:, :, None], subsets[:, None, :]]
            part -= part.mean(axis=1, keepdims=True)
            part -= part.mean(axis=2, keepdims=True)
            return np.linalg.eigvalsh(part)[:, -1]

        return mean_of_kept(rows, _least("smea", len(rows), self.f, spread))


def _least(name: str, m: int, f: int, spread: Callable[[np.ndarray], np.ndarray]) -> np.ndarray:
    """Return the indices of the subset of m - f rows with the least spread, the first of equals."""
    size = max(1, m - f)
    total = math.comb(m, size)
    if total > MOST_SUBSETS:
        raise UserError(
            f"{name} would try {total:,} sets of {size} among {m} rows, allowed are {MOST_SUBSETS:,}; {CURE}"
        )
    best, least = np.arange(size), np.inf
    for subsets in map(np.array, batched(combinations(range(m), size), CHUNK, strict=False)):
        values = spread(subsets)
        at = int(values.argmin())
        if values[at] < least:
            best, least = subsets[at], float(values[at])
    return best
