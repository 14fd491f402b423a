"""Which axes of a sweep matter to a figure, judged seed by seed within each subject.

Two values of an axis are compared by a paired t test. A seed is one observation: its gap, averaged over the other
axes. All tests of a figure share one chance of a false alarm, by Holm's procedure with weights. A pair's weight
follows from the root mean square of its gaps. Without an effect, that is independent of the t statistic, so wide
gaps can get more of the chance, and negligible ones none.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import combinations

import numpy as np
import pandas as pd

from simdfl.results.metrics.measures import MORE_IS_BETTER, SHARES
from simdfl.results.sweeps.design import Axis, Design
from simdfl.scenario.sweeps.sweep_file import BASE, FACTOR

FALSE_ALARM = 0.04
"""The chance of any false "clear" under normal noise; it leaves room below 5 % for other noise."""
LEAST_DIFFERENCE, LEAST_FACTOR = 0.01, 1.02
"""The margin below which a gap does not matter: in a share or in R², and in any other figure."""
LEAST_SPREAD, MOST_WEIGHT = 0.25, 50.0
"""In margins. Rounded figures can agree by chance, and one diverged setting must not take all the weight."""
LEAST_R2 = -1.0
"""How far below this a diverged model ends is noise, which would hide that it has diverged."""
MOST_LEVELS = 16
"""The values of a longer axis are compared only with its first and its last."""
CLEAR, UNCLEAR, SMALL = "clear", "unclear", "small"


@dataclass(frozen=True)
class Effect:
    """The gap between two values of an axis for one `subject`, which is None if subjects are compared.

    `name` is that of the axis, or of a factor of ``one_at_a_time``. `gap` is a difference or the logarithm of a
    factor, and `means` belong to the `worse` and the `better` value. It `is_partial` if some runs have no
    figure although their counterparts do. The verdict :data:`SMALL` is no test's: it says that no two
    runs that differ only along the axis are a margin apart.
    """

    subject: str | None
    axis: Axis
    name: str
    verdict: str = UNCLEAR
    is_partial: bool = False
    worse: str = ""
    better: str = ""
    means: tuple[float, float] = (np.nan, np.nan)
    gap: float = 0.0
    p: float = 1.0
    weight: float = 0.0

    @property
    def rank(self) -> tuple[bool, bool, float]:
        """Sorts clear effects above unclear ones, and wide above narrow."""
        return self.verdict == CLEAR, self.verdict == UNCLEAR, self.gap


def is_additive(column: str) -> bool:
    """Return whether gaps in a column are differences; all others are factors."""
    return column in SHARES or column.endswith("r2")


def margin_of(column: str) -> float:
    """Return the least gap that matters."""
    return LEAST_DIFFERENCE if is_additive(column) else float(np.log(LEAST_FACTOR))


def effects(design: Design, column: str) -> list[Effect]:
    """Return for each subject and axis the widest clear gap, or else the widest; the greatest effect first."""
    cells = [_pairs(design, column, *comparison) for comparison in _comparisons(design)]
    pairs = [(index, pair) for index, cell in enumerate(cells) for pair in cell if pair.weight]
    weight_left = sum(pair.weight for _, pair in pairs)
    for index, pair in sorted(pairs, key=lambda entry: entry[1].p / entry[1].weight):
        if pair.p > FALSE_ALARM * pair.weight / weight_left:
            break
        weight_left -= pair.weight
        if pair.gap >= margin_of(column):
            cells[index].append(replace(pair, verdict=CLEAR))
    widest = [max(cell, key=lambda pair: pair.rank) for cell in cells if cell]
    return sorted(widest, key=lambda effect: effect.rank, reverse=True)


def idle_names(found: list[Effect]) -> list[str]:
    """Return the names of the conditions whose effect is small for every subject."""
    names = dict.fromkeys(effect.name for effect in found if effect.subject is not None)
    return [name for name in names if all(one.verdict == SMALL for one in found if one.name == name)]


def _comparisons(design: Design) -> Iterator[tuple[Effect, np.ndarray, list[str]]]:
    """Yield what is compared, in which runs, and between which values; a factor has the base first."""
    runs, subjects = design.runs, design.subjects
    if len(subjects.levels) > 1:
        yield Effect(None, subjects, subjects.name), np.full(len(runs), True), subjects.levels
    for subject in subjects.levels:
        is_own = (subjects.labels == subject).to_numpy()
        for axis in design.conditions:
            if not axis.has_factors:
                yield Effect(subject, axis, axis.name), is_own, axis.levels
                continue
            for factor, labels in axis.labels[runs[FACTOR] != BASE].groupby(runs[FACTOR], sort=False):
                yield Effect(subject, axis, str(factor)), is_own, [BASE, *labels.unique()]


def _cube(design: Design, column: str, axis: Axis, chosen: np.ndarray, levels: list[str]) -> np.ndarray:
    """Return a column's values (levels, settings of the other axes, seeds); NaN where a run has none."""
    level = pd.Index(levels).get_indexer(pd.Index(axis.labels))
    chosen = chosen & (level >= 0)
    others = [other.labels.to_numpy()[chosen] for other in design.conditions if other is not axis]
    seeds = design.runs["seed"].to_numpy()[chosen]
    setting = pd.Series(list(zip(*others)) or 0, range(len(seeds))).factorize()[0]
    seed = pd.factorize(seeds)[0]
    cube = np.full((len(levels), setting.max(initial=0) + 1, seed.max(initial=0) + 1), np.nan)
    cube[level[chosen], setting, seed] = design.runs[column].to_numpy(dtype=float)[chosen]
    return cube


def _pairs(design: Design, column: str, about: Effect, chosen: np.ndarray, levels: list[str]) -> list[Effect]:
    """Return the tests along one axis; none if no run has a value."""
    from scipy.special import stdtr

    sign, margin = -1.0 if column in MORE_IS_BETTER else 1.0, margin_of(column)
    values = _cube(design, column, about.axis, chosen, levels)
    scaled = _scaled(values, column)
    if np.isnan(scaled).all():
        return []
    if not _is_partial(scaled) and np.nanmax(np.fmax.reduce(scaled) - np.fmin.reduce(scaled)) < margin:
        return [replace(about, verdict=SMALL)]
    if design.is_judged_at_base(about.axis):
        values = _cube(design, column, about.axis, chosen & (design.runs[FACTOR] == BASE).to_numpy(), levels)
    scaled = _scaled(values.clip(min=LEAST_R2), column)
    about, is_known = replace(about, is_partial=_is_partial(scaled)), ~np.isnan(scaled)
    names = [level.removeprefix(f"{about.name} ") for level in levels] if about.axis.has_factors else levels
    pairs = []
    for one, other in _compared(len(levels), about.axis.has_factors):
        both = is_known[one] & is_known[other]
        if not both.any():
            continue
        gaps = sign * _by_seed(scaled[one] - scaled[other], both)
        worse, better = (one, other) if gaps.mean() > 0.0 else (other, one)
        means = (_by_seed(values[worse], both).mean(), _by_seed(values[better], both).mean())
        gap, size = abs(gaps.mean()), np.sqrt(np.mean(gaps**2)) / margin
        pair = replace(about, worse=names[worse], better=names[better], means=means, gap=gap)
        means_agree = sign * (means[0] - means[1]) > 0.0  # else a sentence would contradict its verdict
        if len(gaps) > 1 and size >= 1.0:
            error = max(gaps.std(ddof=1), LEAST_SPREAD * margin) / np.sqrt(len(gaps))
            p = 2.0 * stdtr(len(gaps) - 1, -gap / error) if means_agree else 1.0
            pair = replace(pair, p=p, weight=min(size, MOST_WEIGHT))
        pairs.append(pair)
    return pairs or [about]


def _scaled(values: np.ndarray, column: str) -> np.ndarray:
    return values if is_additive(column) else np.log(np.where(values > 0.0, values, np.nan))


def _is_partial(cube: np.ndarray) -> bool:
    return bool((np.isnan(cube).any(axis=0) & ~np.isnan(cube).all(axis=0)).any())


def _compared(count: int, has_base: bool) -> list[tuple[int, int]]:
    if not has_base and count <= MOST_LEVELS:
        return list(combinations(range(count), 2))
    with_last = [] if has_base else [(level, count - 1) for level in range(1, count - 1)]
    return [(0, level) for level in range(1, count)] + with_last


def _by_seed(values: np.ndarray, is_counted: np.ndarray) -> np.ndarray:
    """Return the means of (settings, seeds) over the settings, for the seeds that have any."""
    has_any = is_counted.any(axis=0)
    return np.mean(values[:, has_any], axis=0, where=is_counted[:, has_any])
