"""How a rule tells whom it has kept: the coefficient of each row in its aggregate.

A rule reports to whoever is :func:`listening`, and returns its aggregate as ever. So a report changes no result,
and costs nothing where nobody listens. Coefficients are (m,) for whole rows, or (m, c) in c columns if they
differ from coordinate to coordinate. A shipped rule that calls another reports after it, as the last one holds.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any, NamedTuple

import numpy as np

from simdfl.aggregation.span import combine_rows
from simdfl.errors import UserError
from simdfl.notices import is_collecting

SAMPLED_ENTRIES = 8192
"""Rows times columns in which a coordinate-wise rule's choice is looked at, in one step."""
LEAST_COLUMNS = 4
GOLDEN = (5**0.5 - 1) / 2

Mixing = Callable[[np.ndarray], np.ndarray]
"""Maps the coefficients (k, c) of a pre-aggregator's results to those (m, c) of its inputs."""


class Weights(NamedTuple):
    """Of each input (m,): its peer, its mean coefficient, and the share of coordinates in which that is zero."""

    peers: np.ndarray
    weight: np.ndarray
    dropped: np.ndarray


@dataclass
class Listener:
    """Takes the report of one call of a rule.

    Of a user's rule (`is_own`) only its own report counts, and none of the shipped rules that it may call. A
    coordinate-wise rule reports on about `entries` numbers, in columns that depend on the `step`.
    """

    is_own: bool = False
    entries: int = SAMPLED_ENTRIES
    step: int = 0
    heard: Any = None

    def columns(self, m: int, d: int) -> np.ndarray:
        """Return ascending columns (c,) of a matrix (m, d), evenly spread and with no period; all if few."""
        count = max(LEAST_COLUMNS, self.entries // m)
        if count >= d:
            return np.arange(d)
        turns = np.arange(self.step * count, (self.step + 1) * count) * GOLDEN
        return np.sort((turns % 1.0 * d).astype(np.intp))


_LISTENER: ContextVar[Listener | None] = ContextVar("listener", default=None)
_UNSET = Listener()
"""Tells a call outside of any aggregator from one to which the run has chosen not to listen."""


@contextmanager
def listening(listener: Listener | None) -> Iterator[None]:
    """Send the reports of a block of code to a listener, or to nobody."""
    token = _LISTENER.set(listener)
    try:
        yield
    finally:
        _LISTENER.reset(token)


def is_users(rule: object) -> bool:
    """Return whether a rule or pre-aggregator is a user's class, or wraps a user's function."""
    module = type(rule).__module__
    return not module.startswith(f"{__package__}.") or module == f"{__package__}.functions"


def listener_for(inner: object) -> Listener | None:
    """Return a listener for a rule within the present one, if anybody listens to that."""
    outer = _LISTENER.get()
    return None if outer is None else Listener(is_users(inner), outer.entries, outer.step)


def report_weights(weights: Any) -> None:
    """Tell the run, from within your aggregator, what weight each row has in the aggregate.

    The run writes them into its table ``aggregation``, and counts a row with weight 0 as dropped. Elsewhere in a
    run, as in a ``Node``'s own code, it is refused. Outside of a run, nothing happens.

    Parameters
    ----------
    weights : array of shape (m,) or (m, c)
        For each row that the aggregator got, its coefficient in the aggregate. A coordinate-wise aggregator gives
        these for all d coordinates, or for a sample of c. A pre-aggregator gives the factor (m,) on each row, or
        the matrix (k, m) that makes its k results of the rows.

    Raises
    ------
    UserError
        If these are not finite numbers in one or two dimensions, or the caller is no aggregator of updates.

    Examples
    --------
    >>> def shortest_half(rows):
    ...     norms = np.linalg.norm(rows, axis=1)
    ...     kept = norms <= np.median(norms)
    ...     report_weights(kept / kept.sum())
    ...     return rows[kept].mean(axis=0)
    >>> shortest_half(np.array([[1.0], [3.0], [90.0]]))
    array([2.])
    """
    if (listener := _LISTENER.get()) is None:
        if is_collecting() and _LISTENER.get(_UNSET) is _UNSET:
            raise UserError(
                "report_weights: records only what an aggregator of updates reports, and nothing of a gossip "
                "rule or of a Node's own code; remove the call, or make that code the protocol.rule of aggregate"
            )
        return
    try:
        numbers = np.array(weights, dtype=np.float64)
    except TypeError, ValueError:
        numbers = np.array(np.nan)
    if numbers.ndim not in (1, 2) or not numbers.size or not np.isfinite(numbers).all():
        raise UserError(
            f"protocol.rule: report_weights got {' '.join(repr(weights).split()):.60}; give a finite number for "
            "each row"
        )
    listener.heard = numbers


def report(coefficients: np.ndarray | Mixing) -> None:
    """Report for a shipped rule, or for a shipped pre-aggregator."""
    listener = _LISTENER.get()
    if listener is not None and not listener.is_own:
        listener.heard = coefficients


def report_by_column(rows: np.ndarray, coefficients_in: Callable[[np.ndarray], np.ndarray]) -> None:
    """Report for a shipped coordinate-wise rule; the function maps columns (c,) to their coefficients (m, c)."""
    listener = _LISTENER.get()
    if listener is not None and not listener.is_own:
        listener.heard = coefficients_in(listener.columns(*rows.shape))


def weighted_sum(coefficients: np.ndarray, rows: np.ndarray) -> np.ndarray:
    """Return ``sum_i coefficients[i] rows[i]`` (d,) float32, and report the coefficients (m,)."""
    report(coefficients)
    return combine_rows(coefficients, rows)


def mean_of_kept(rows: np.ndarray, kept: np.ndarray) -> np.ndarray:
    """Return the mean (d,) of the kept rows (a mask or indices), and report them."""
    coefficients = np.zeros(len(rows))
    coefficients[kept] = 1.0
    return weighted_sum(coefficients / coefficients.sum(), rows)


def window_coefficients(values: np.ndarray, ordered: np.ndarray, first: Any, count: int) -> np.ndarray:
    """Return the coefficients (m, c) of values whose columns are averaged over `count` ranks from `first` on.

    Equal values share their ranks, so that no peer's number decides a tie.

    >>> values = np.array([[5.0], [1.0], [2.0], [2.0]])
    >>> window_coefficients(values, np.sort(values, axis=0), 2, 2).ravel()
    array([0.5 , 0.  , 0.25, 0.25])
    """
    columns = np.arange(values.shape[1])
    low, high = ordered[first, columns], ordered[first + count - 1, columns]
    is_low, is_high = values == low, (values == high) & (high > low)
    is_inside = (values > low) & (values < high)
    n_low, n_high = is_low.sum(axis=0), is_high.sum(axis=0)
    ranks_low = np.minimum(count, (values < low).sum(axis=0) + n_low - first)
    ranks_high = count - ranks_low - is_inside.sum(axis=0)
    return (is_inside + is_low * (ranks_low / n_low) + is_high * (ranks_high / np.maximum(n_high, 1))) / count


def by_groups(groups: list[np.ndarray], m: int) -> Mixing:
    """Return the mixing of m rows into the means of disjoint groups, each given by its indices."""

    def mixing(coefficients: np.ndarray) -> np.ndarray:
        of_rows = np.zeros((m, coefficients.shape[1]))
        for members, of_group in zip(groups, coefficients, strict=True):
            of_rows[members] = of_group / len(members)
        return of_rows

    return mixing


def mixing_of(heard: np.ndarray | Mixing, m: int, k: int) -> Mixing:
    """Return what a pre-aggregator has reported, which makes k rows of m: factors, a matrix, or a mixing."""
    if callable(heard):
        return heard
    if heard.shape == (k, m):
        return lambda coefficients: heard.T @ coefficients
    if heard.shape == (m,) and k == m:
        return lambda coefficients: heard[:, None] * coefficients
    raise UserError(
        f"protocol.rule: report_weights got an array of shape {heard.shape} from a pre-aggregator; give the "
        f"factor on each row, or the matrix of shape {(k, m)} that mixes the rows"
    )


def of_all_rows(heard: np.ndarray, n: int, present: Callable[[], np.ndarray]) -> np.ndarray:
    """Return coefficients (n, c) from a report on all n rows, or on those that are `present` (n,) bool."""
    coefficients = heard.reshape(len(heard), -1)
    if len(coefficients) == n:
        return coefficients
    is_present = present()
    if len(coefficients) != is_present.sum():
        raise UserError(
            f"protocol.rule: report_weights got {len(coefficients)} weights for {is_present.sum()} rows; give "
            "one for each row"
        )
    spread = np.zeros((n, coefficients.shape[1]))
    spread[is_present] = coefficients
    return spread


def summarised(peers: Any, coefficients: np.ndarray) -> Weights:
    """Return the weights of peers whose rows have these coefficients, (m,) or (m, c)."""
    table = coefficients.reshape(len(coefficients), -1)
    columns = table.shape[1]
    return Weights(np.asarray(peers), table.sum(axis=1) / columns, (table == 0).sum(axis=1) / columns)
