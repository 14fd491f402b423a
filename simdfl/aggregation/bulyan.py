"""Bulyan: Krum again and again, then a trimmed mean around the median."""

from dataclasses import dataclass

import numpy as np

from simdfl.aggregation.contract import RowRule, Tolerating
from simdfl.aggregation.coordinatewise import Median, mean_nearest, nearest_coefficients
from simdfl.aggregation.krum import KrumScore, lowest_of_least, rounding_errors
from simdfl.aggregation.span import centred_gram, distances_of
from simdfl.aggregation.weights import listening, report_by_column


@dataclass(frozen=True)
class Bulyan(Tolerating, RowRule):
    """Select n - 2 f updates by repeated Krum; per coordinate, average their n - 4 f values nearest the median.

    Each selection scores the updates that are left by the sum of squared distances to their m - f - 2 nearest
    others among the m left (at least one), takes the best and removes it (where one neighbour counts, the two
    updates nearest each other score alike: the one with the lesser sum over all updates left). The median of an
    even number is the mean of the two middle values. Breakdown: n >= 4 f + 3; every coordinate averages values
    that honest values surround. If absent updates leave fewer, at least one update is selected and one value
    averaged. Input weights must be equal or zero.

    Parameters
    ----------
    f : int
        Number of Byzantine peers to tolerate.

    References
    ----------
    El Mhamdi, Guerraoui, Rouault, "The hidden vulnerability of distributed learning in Byzantium", ICML 2018,
    section 4.
    """

    def combine(self, rows: np.ndarray) -> np.ndarray:
        """Map the present rows (m, d) to (d,)."""
        selected = max(1, len(rows) - 2 * self.f)
        chosen = np.sort(select_by_krum(centred_gram(rows), self.f, selected))
        ordered = np.sort(rows[chosen], axis=0)
        with listening(None):
            median = Median().combine(ordered)
        count = max(1, selected - 2 * self.f)

        def coefficients_in(columns: np.ndarray) -> np.ndarray:
            values, coefficients = rows[np.ix_(chosen, columns)], np.zeros((len(rows), len(columns)))
            coefficients[chosen] = nearest_coefficients(values, ordered[:, columns], median[columns], count)
            return coefficients

        report_by_column(rows, coefficients_in)
        return mean_nearest(ordered, median, count)


def select_by_krum(gram: np.ndarray, f: int, count: int) -> list[int]:
    """Select rows one by one, each time the Krum winner among those left.

    When one row goes, every score loses exactly one term: the gone row if it was among the neighbours counted,
    else the furthest of them, as one neighbour fewer is counted. Neighbours are sorted once, and a pointer to
    the furthest counted one moves down each list: O(n²) for all selections together, after O(n² log n).

    Parameters
    ----------
    gram : (m, m) float64
        Inner products of the rows about a centre.
    f, count : int

    Returns
    -------
    selected : list of int
        In the order of selection.
    """
    neighbours = _Neighbours(gram, f)
    selected = []
    for _ in range(count):
        winner = neighbours.winner()
        selected.append(winner)
        neighbours.remove(winner)
    return selected


class _Neighbours:
    """Scores of the rows left, kept up while rows are removed."""

    def __init__(self, gram: np.ndarray, f: int) -> None:
        m = len(gram)
        self._f, self._squares = f, distances_of(gram)
        self._errors = rounding_errors(np.diagonal(gram), m)
        np.fill_diagonal(self._squares, np.inf)
        self._order = np.argsort(self._squares, axis=1, kind="stable")
        self._rank = np.empty_like(self._order)
        np.put_along_axis(self._rank, self._order, np.arange(m)[None, :], axis=1)
        self._left = np.ones(m, dtype=bool)
        self._furthest = np.full(m, m - f - 3)
        self._scores = np.take_along_axis(self._squares, self._order[:, : max(0, m - f - 2)], axis=1).sum(axis=1)

    def winner(self) -> int:
        """Return the row left with the least score, the lowest index among equals."""
        left = np.flatnonzero(self._left)
        if len(left) - self._f - 2 >= 2:
            return int(left[lowest_of_least(self._scores[left], self._errors[left])])
        # So few are left that one neighbour counts, and the two rows nearest each other have the same score.
        squares = self._squares[np.ix_(left, left)]
        np.fill_diagonal(squares, 0.0)
        scores = KrumScore(self._f)(squares) if len(left) > 1 else np.zeros(1)
        return int(left[np.lexsort((squares.sum(axis=1), scores))[0]])

    def remove(self, gone: int) -> None:
        """Take a row away and lower every score by one term."""
        everyone = np.arange(len(self._left))
        counted = self._rank[:, gone] <= self._furthest
        last = self._order[everyone, np.maximum(self._furthest, 0)]
        self._scores -= np.where(counted, self._squares[:, gone], self._squares[everyone, last])
        self._left[gone] = False
        self._furthest -= ~counted
        while True:
            at = np.maximum(self._furthest, 0)
            stale = ~self._left[self._order[everyone, at]] & (self._furthest >= 0)
            if not stale.any():
                return
            self._furthest -= stale
