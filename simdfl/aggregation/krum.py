"""Krum and Multi-Krum: choose rows with close neighbours.

Published codes call several rules Krum. The paper's is the default here; the parameters `neighbours`,
`counts_self` and `squared` give the others, so that their results can be compared.
"""

from dataclasses import dataclass, field
from typing import Literal

import numpy as np

from simdfl.aggregation.contract import RowRule, Tolerating
from simdfl.aggregation.span import centred_gram, distances_of
from simdfl.aggregation.weights import mean_of_kept, report
from simdfl.errors import UserError, unknown_name

Neighbours = Literal["n-f-2", "n-f-1", "n-f"]
NEIGHBOURS = {"n-f-2": 2, "n-f-1": 1, "n-f": 0}
"""How many neighbours a row's score counts: n - f less this number."""


ROUNDING = 2e-6
"""Error of a squared distance between rows of a million float32 entries, in parts of their squared lengths."""


def rounding_errors(lengths: np.ndarray, places: int) -> np.ndarray:
    """Return how wrong sums of so many squared distances may be (m,), given the rows' squared lengths (m,)."""
    return ROUNDING * places * (lengths + np.median(lengths))


def lowest_of_least(scores: np.ndarray, errors: np.ndarray) -> int:
    """Return the lowest index of those whose score may be the least, given how wrong scores may be.

    >>> lowest_of_least(np.array([3.0, 2.0 + 1e-9, 2.0]), np.full(3, 1e-6))
    1
    """
    return int(np.argmax(scores - errors <= (scores + errors).min()))


@dataclass(frozen=True)
class KrumScore(Tolerating):
    """How a row is scored: the sum of the distances to its nearest rows.

    Parameters
    ----------
    f : int
        Number of Byzantine peers to tolerate.
    neighbours : str
        ``"n-f-2"`` (the paper), ``"n-f-1"`` or ``"n-f"``; n counts the present rows. At least one neighbour is
        counted, however few rows are present, and at most all.
    counts_self : bool
        Whether the row itself, at distance zero, takes one of these places; the paper counts others only.
    squared : bool
        Whether distances are squared, as in the paper.
    """

    neighbours: Neighbours = "n-f-2"
    counts_self: bool = False
    squared: bool = True

    def __post_init__(self) -> None:
        super().__post_init__()
        if self.neighbours not in NEIGHBOURS:
            raise unknown_name("aggregation.neighbours", self.neighbours, NEIGHBOURS)
        if not isinstance(self.counts_self, bool) or not isinstance(self.squared, bool):
            raise UserError(
                f"counts_self and squared must be true or false, got {self.counts_self!r} and {self.squared!r}"
            )

    def places(self, m: int) -> int:
        """Return how many of the m present rows are counted as neighbours, the row itself not among them."""
        count = m - self.f - NEIGHBOURS[self.neighbours] - self.counts_self
        return min(max(1, count), m - 1)

    def __call__(self, squares: np.ndarray) -> np.ndarray:
        """Return the scores (m,) of rows with squared distances (m, m)."""
        distances = squares.copy() if self.squared else np.sqrt(squares)
        np.fill_diagonal(distances, np.inf)  # a row is no neighbour of its own: it comes last
        places = self.places(len(squares))
        distances.partition(places - 1, axis=1)
        # Sorted, so that the sum does not depend on how the partition left its elements.
        return np.sort(distances[:, :places], axis=1).sum(axis=1)

    def best(self, rows: np.ndarray, count: int = 1) -> list[int]:
        """Return which `count` of the rows (m, d) have the least scores, in this order; of equals the lowest."""
        gram = centred_gram(rows)
        scores, lengths = self(distances_of(gram)), np.diagonal(gram)
        errors = rounding_errors(lengths, self.places(len(rows)))
        if not self.squared:
            errors = np.sqrt(scores**2 + self.places(len(rows)) * errors) - scores
        left, chosen = np.arange(len(rows)), []
        for _ in range(min(count, len(rows))):
            at = lowest_of_least(scores[left], errors[left])
            chosen.append(int(left[at]))
            left = np.delete(left, at)
        return chosen


@dataclass(frozen=True)
class Krum(RowRule):
    """Krum: the update closest to its n - f - 2 nearest neighbours.

    The score of update i is the sum of squared distances to its n - f - 2 closest *other* updates (definition of
    Blanchard et al.). Ties go to the lowest index. Breakdown: n > 2 f + 2. Here n counts the present updates; if
    absent ones leave fewer than 2 f + 3, at least one neighbour is still counted. Input weights must be equal
    or zero.

    Parameters
    ----------
    f : int
        Number of Byzantine peers to tolerate.
    neighbours, counts_self, squared
        Other libraries' variants: ``n-f-1`` or ``n-f`` neighbours, oneself among them, unsquared distances.

    References
    ----------
    Blanchard, El Mhamdi, Guerraoui, Stainer, "Machine learning with adversaries", NIPS 2017, section 4.
    """

    f: int
    neighbours: Neighbours = "n-f-2"
    counts_self: bool = False
    squared: bool = True

    def __post_init__(self) -> None:
        self.score()

    def score(self) -> KrumScore:
        """Return how this rule scores rows."""
        return KrumScore(self.f, self.neighbours, self.counts_self, self.squared)

    def combine(self, rows: np.ndarray) -> np.ndarray:
        """Map the present rows (m, d) to (d,): a copy of one of them."""
        best = self.score().best(rows)[0]
        report((np.arange(len(rows)) == best).astype(np.float64))
        return rows[best]


@dataclass(frozen=True)
class MultiKrum(RowRule):
    """Return the mean of the `m` updates with the least Krum scores.

    ``m = 1`` is Krum; resilience is proved for m up to n - f - 2. All are scored once; choosing them one by one
    with new scores is Bulyan's first stage. The default m is n - f - 2, where n counts the present updates. A
    stated m stays, and if fewer are present, all are averaged. Input weights must be equal or zero.

    Parameters
    ----------
    f : int
        Number of Byzantine peers to tolerate.
    m : int
        Updates averaged; other codes average n - f.
    neighbours, counts_self, squared
        Other libraries' variants: ``n-f-1`` or ``n-f`` neighbours, oneself among them, unsquared distances.
    out_of : int, optional
        The number of updates for which `m` is meant; each one that is absent then lowers m by one, down to 1.

    References
    ----------
    Blanchard et al., NIPS 2017, section 4; Damaskinos et al., "AggregaThor", MLSys 2019, section 2.
    """

    f: int
    m: int
    neighbours: Neighbours = "n-f-2"
    counts_self: bool = False
    squared: bool = True
    out_of: int | None = field(default=None, compare=False)

    def __post_init__(self) -> None:
        self.score()
        if not isinstance(self.m, int) or self.m < 1:
            raise UserError(f"multi_krum needs m >= 1, got {self.m}")
        if self.out_of is not None and self.out_of < self.m:
            raise UserError(f"multi_krum needs out_of >= m = {self.m}, got {self.out_of}")

    def score(self) -> KrumScore:
        """Return how this rule scores rows."""
        return KrumScore(self.f, self.neighbours, self.counts_self, self.squared)

    def combine(self, rows: np.ndarray) -> np.ndarray:
        """Map the present rows (m, d) to (d,)."""
        absent = 0 if self.out_of is None else self.out_of - len(rows)
        return mean_of_kept(rows, np.array(self.score().best(rows, max(1, self.m - absent))))
