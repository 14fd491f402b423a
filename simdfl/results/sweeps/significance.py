"""Which gaps between settings the seeds bear out: paired t tests that borrow from the sweep's other settings.

Three seeds say little about their own spread. So each pair's variance is moderated by those of all pairs, as far
as these are alike, which also gains degrees of freedom. A second test borrows only from the settings within the
pair's range, so that noisy ones elsewhere hide no steady effect.

References
----------
Smyth, "Linear models and empirical Bayes methods for assessing differential expression in microarray
experiments", Statistical Applications in Genetics and Molecular Biology 3 (2004).
"""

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
"""Settings or pairs share their noise if their deviations differ by at most this share of their size."""
SECOND_CHANCE = 2.0
"""The p-value of the second test counts this many times."""
SLACK = 0.25
"""A run is within a pair's range if it lies outside by less than this share of that range."""
MOST_POOLED, PAIRS_AT_ONCE = 128, 1024
"""These bound the time and the memory for a large sweep."""


class Pairs(NamedTuple):
    """Pairs of settings: the seeds' `gaps` (pairs, seeds), their statistics, and :func:`_pooled_variances`."""

    gaps: np.ndarray
    seeds: np.ndarray
    mean: np.ndarray
    variance: np.ndarray
    pooled: np.ndarray
    neighbours: np.ndarray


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
        return Pairs(gaps, seeds, np.nanmean(gaps, 1), np.nanvar(gaps, 1, ddof=1), *pooled)


def _pooled_variances(values: np.ndarray, ones: np.ndarray, others: np.ndarray) -> np.ndarray:
    """Return for each pair the variance of a gap, by the settings within its range, and their number.

    If runs either learn or collapse, a pair's seeds can agree by luck, but other settings then show both
    outcomes. Noise beyond the pair's range, as of a setting that diverges, says nothing against it,
    and nothing about what each seed adds to all settings. Settings that share their noise count once.
    """
    pool = values[:: -(-len(values) // MOST_POOLED)]
    noises = np.nan_to_num(_deviations(pool) - np.nanmedian(_deviations(pool), axis=0))
    is_repeated_by = np.triu([_repeats(noises, noise) for noise in noises], 1).astype(np.float32)
    both = np.hstack([values[ones], values[others]])
    variances = []
    for some in np.array_split(both[:, None], 1 + len(both) // PAIRS_AT_ONCE):
        low, high = np.nanmin(some, axis=2, keepdims=True), np.nanmax(some, axis=2, keepdims=True)
        within = np.clip(pool, low, high)
        within[abs(within - pool) > SLACK * (high - low)] = np.nan
        is_within = (~np.isnan(within)).sum(axis=2) > 1
        within[~is_within | (is_within @ is_repeated_by > 0)] = np.nan
        of_seed = np.nanmedian(_deviations(within), axis=1, keepdims=True)
        own = np.nanvar(within - of_seed, axis=2, ddof=1)
        count = (~np.isnan(own)).sum(axis=1)
        free = np.maximum(count - 1, 1)  # what each seed adds is estimated from these same settings
        variances.append([2 * np.nansum(own, axis=1) / free, count])
    return np.hstack(variances)


def _deviations(values: np.ndarray) -> np.ndarray:
    """Return how far each seed lies from the mean of its setting."""
    return values - np.nanmean(values, axis=-1, keepdims=True)


def _repeats(noises: np.ndarray, noise: np.ndarray) -> np.ndarray:
    """Return which rows of `noises` are nearly the same as `noise`."""
    return np.linalg.norm(noises - noise, axis=1) <= ALIKE * np.linalg.norm(noise)


def judge(families: Sequence[Pairs], margin: float, settings: int) -> list[Judged]:
    """Test each family, which has the pairs along one axis, among so many `settings` in all.

    Within a family, p-values are adjusted by Benjamini and Hochberg's procedure. The families then share
    :data:`FALSE_ALARM` by Holm's procedure, each with its least adjusted p-value.
    """
    from scipy.special import stdtr

    least = (LEAST_SPREAD * margin) ** 2
    lenders = min(settings - 2, _count_distinct(families, least) - 1)
    usual, weight = _prior(families, least, lenders)
    errors, p_values = [], []
    for pairs in families:
        own_weight = np.where(pairs.seeds > 1, pairs.seeds - 1, np.nan)
        moderated = (weight * usual + own_weight * pairs.variance) / (weight + own_weight)
        error = np.sqrt(np.maximum([moderated, pairs.variance], np.fmax(pairs.pooled, least)) / pairs.seeds)
        lent = [np.full(len(own_weight), weight), np.minimum(pairs.neighbours - 2, lenders).clip(min=0)]
        by_all, by_neighbours = np.nan_to_num(2 * stdtr(lent + own_weight, -abs(pairs.mean) / error), nan=1.0)
        errors.append(error[0])
        p_values.append(np.minimum(by_all, SECOND_CHANCE * by_neighbours))
    adjusted = [_adjusted(p) for p in p_values]
    level = _holm_level([p.min() for p in adjusted])
    return [Judged(error, p, among <= level) for error, p, among in zip(errors, p_values, adjusted)]


def _prior(families: Sequence[Pairs], least: float, lenders: int) -> tuple[float, float]:
    """Return the usual variance of a gap, and its degrees of freedom: the fewer, the more the pairs differ."""
    from scipy.optimize import brentq
    from scipy.special import digamma, polygamma

    halves = np.concatenate([[], *((pairs.seeds[pairs.seeds > 1] - 1) / 2 for pairs in families)])
    variances = np.concatenate([[], *(pairs.variance[pairs.seeds > 1] for pairs in families)]).clip(min=least)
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
        left, distinct = left[~(_repeats(left, left[0]) | _repeats(left, -left[0]))], distinct + 1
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
