"""Which gaps between settings the seeds bear out: paired t tests that borrow from the sweep's other settings.

Three seeds say little about their own spread. So each pair's variance is moderated by those of all pairs, as far
as these are alike, which also gains degrees of freedom.

References
----------
Smyth, "Linear models and empirical Bayes methods for assessing differential expression in microarray
experiments", Statistical Applications in Genetics and Molecular Biology 3 (2004).
"""

from __future__ import annotations

import warnings
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import NamedTuple

import numpy as np

FALSE_ALARM = 0.025
"""The chance of any false "clear" under normal noise; it leaves room below 5 % for other noise."""
LEAST_SPREAD = 0.25
"""In margins, as rounded figures can agree by chance."""
ALIKE = 0.5
"""Two pairs share their noise if their seeds' deviations differ by less than this share of their size."""
MOST_POOLED, PAIRS_AT_ONCE = 128, 1024
"""These bound the time and the memory for a large sweep."""


class Pairs(NamedTuple):
    """Pairs of settings: the seeds' `gaps` (pairs, seeds), their statistics, and :func:`_pooled_variances`."""

    gaps: np.ndarray
    seeds: np.ndarray
    mean: np.ndarray
    variance: np.ndarray
    pooled: np.ndarray


class Judged(NamedTuple):
    """For each pair, the standard error of its mean gap, its own p-value, and whether it passes among all."""

    error: np.ndarray
    p: np.ndarray
    passes: np.ndarray


@contextmanager
def with_gaps() -> Iterator[None]:
    """Let NumPy's means and variances of too few values be NaN without a warning."""
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", RuntimeWarning)
        yield


def paired(values: np.ndarray, ones: np.ndarray, others: np.ndarray) -> Pairs:
    """Return the pairs of some rows of `values` (settings, seeds), in which NaN stands for a missing run."""
    gaps = values[ones] - values[others]
    with with_gaps():
        pooled = _pooled_variances(values, ones, others)
        seeds = (~np.isnan(gaps)).sum(axis=1)
        return Pairs(gaps, seeds, np.nanmean(gaps, 1), np.nanvar(gaps, 1, ddof=1), pooled)


def _pooled_variances(values: np.ndarray, ones: np.ndarray, others: np.ndarray) -> np.ndarray:
    """Return for each pair the variance of a gap, by how the seeds of all settings vary within its range.

    If runs either learn or collapse, a pair's seeds can agree by luck, but other settings then show both
    outcomes. Noise beyond the pair's range, as of a setting that diverges, says nothing against it.
    """
    of_seed = np.nanmedian(values - np.nanmean(values, axis=1, keepdims=True), axis=0)
    values = values - np.nan_to_num(of_seed)
    pool = values[:: -(-len(values) // MOST_POOLED)]
    both = np.hstack([values[ones], values[others]])
    variances = []
    for some in np.array_split(both[:, None], 1 + len(both) // PAIRS_AT_ONCE):
        within = np.clip(pool, np.nanmin(some, axis=2, keepdims=True), np.nanmax(some, axis=2, keepdims=True))
        variances.append(2 * np.nanmean(np.nanvar(within, axis=2, ddof=1), axis=1))
    return np.concatenate(variances)


def judge(families: Sequence[Pairs], margin: float, settings: int) -> list[Judged]:
    """Test each family, which has the pairs along one axis, among so many `settings` in all.

    Within a family, p-values are adjusted by Benjamini and Hochberg's procedure. The families then share
    :data:`FALSE_ALARM` by Holm's procedure, each with its least adjusted p-value.
    """
    from scipy.special import stdtr

    least = (LEAST_SPREAD * margin) ** 2
    usual, weight = _prior(families, least, settings)
    errors, p_values = [], []
    for pairs in families:
        own_weight = np.where(pairs.seeds > 1, pairs.seeds - 1, np.nan)
        moderated = (weight * usual + own_weight * pairs.variance) / (weight + own_weight)
        errors.append(np.sqrt(np.maximum(moderated, np.fmax(pairs.pooled, least)) / pairs.seeds))
        p_values.append(np.nan_to_num(2 * stdtr(weight + own_weight, -abs(pairs.mean) / errors[-1]), nan=1.0))
    adjusted = [_adjusted(p) for p in p_values]
    level = _holm_level([p.min() for p in adjusted])
    return [Judged(error, p, among <= level) for error, p, among in zip(errors, p_values, adjusted)]


def _prior(families: Sequence[Pairs], least: float, settings: int) -> tuple[float, float]:
    """Return the usual variance of a gap, and its degrees of freedom: the fewer, the more the pairs differ."""
    from scipy.optimize import brentq
    from scipy.special import digamma, polygamma

    halves = np.concatenate([[], *((pairs.seeds[pairs.seeds > 1] - 1) / 2 for pairs in families)])
    variances = np.concatenate([[], *(pairs.variance[pairs.seeds > 1] for pairs in families)]).clip(min=least)
    lenders = min(settings - 2, _count_distinct(families, least) - 1)
    if lenders < 1:
        return 0.0, 0.0
    logs = np.log(variances) - digamma(halves) + np.log(halves)
    excess = logs.var(ddof=1) - polygamma(1, halves).mean()
    most = lenders * halves.mean()
    if polygamma(1, most) >= excess:
        return float(variances.mean()), 2 * most
    half = brentq(lambda half: polygamma(1, half) - excess, 1e-6, most)
    return float(np.exp(logs.mean() + digamma(half) - np.log(half))), 2 * half


def _count_distinct(families: Sequence[Pairs], least: float) -> int:
    """Return how many pairs have noise of their own, or none.

    Settings that differ in their links, say, often train alike. Their seeds then repeat one observation.
    """
    quiet, distinct = 0, 0
    noises = []
    for pairs in families:
        quiet += int((pairs.variance <= least).sum())
        noises += list(np.nan_to_num(pairs.gaps - pairs.mean[:, None])[pairs.variance > least])
    left = np.array(noises)
    while len(left) and distinct < MOST_POOLED:
        apart = np.minimum(*(np.linalg.norm(left - sign * left[0], axis=1) for sign in (1, -1)))
        left, distinct = left[apart > ALIKE * np.linalg.norm(left[0])], distinct + 1
    return quiet + distinct


def _adjusted(p: np.ndarray) -> np.ndarray:
    """Return p-values as Benjamini and Hochberg adjust them; ``scipy.stats`` would take a second to import."""
    order = np.argsort(-p)
    adjusted = np.empty_like(p)
    adjusted[order] = np.minimum.accumulate(p[order] * len(p) / np.arange(len(p), 0, -1))
    return adjusted


def _holm_level(p_values: Sequence[float]) -> float:
    """Return the level of the last test that passes in Holm's procedure; negative if none does."""
    passed = -1.0
    for rank, p in enumerate(sorted(p_values)):
        if p > (level := FALSE_ALARM / (len(p_values) - rank)):
            break
        passed = level
    return passed
