"""Which axes of a sweep matter to a figure.

Two values of an axis are compared in each setting of all other axes, and nothing is averaged but seeds. So every
mean is one of the sweep's table, and effects that cancel, or that need each other, are found like any other.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from itertools import combinations

import numpy as np
import pandas as pd

from simdfl.results.metrics.measures import MORE_IS_BETTER, SHARES
from simdfl.results.sweeps.design import Axis, Design
from simdfl.results.sweeps.significance import FALSE_ALARM, Judged, judge, paired, with_gaps
from simdfl.scenario.sweeps.sweep_file import BASE, FACTOR

LEAST_DIFFERENCE, LEAST_FACTOR = 0.01, 1.02
"""The margin below which a gap does not matter: in a share or in R², and in any other figure."""
LEAST_R2 = -1.0
"""How far below this a diverged model ends is noise, which would hide that it has diverged."""
MOST_LEVELS = 32
"""The values of a longer axis are compared only with its first and its last."""
ERRORS_APART = 3.0
"""Two gaps differ if they are this many standard errors apart."""
LARGE = 10.0
"""A gap of this many margins is large."""
CLEAR, UNCLEAR, SMALL = "clear", "unclear", "small"


@dataclass(frozen=True)
class Effect:
    """The gap between two values of an axis for one `subject`, which is None if subjects are compared.

    Parameters
    ----------
    name : str
        That of the axis, or of a factor of ``one_at_a_time``.
    verdict : str
        :data:`SMALL` is no test's: it says that no two runs that differ only along the axis are a margin apart.
    is_partial : bool
        Whether some runs have no figure although their counterparts do.
    at : mapping
        The setting of each other axis in which the `worse` and the `better` value are compared.
    along : mapping
        The mean of each value of the axis in that setting; NaN without one.
    runs : tuple
        Where in the design's runs one of the worse and one of the better value stand.
    gap : float
        The difference of the two means, or the logarithm of their ratio.
    reach : float
        The widest gap in any setting, clear or not.
    is_alike : bool
        Whether no two runs that differ only along the axis, and that both have a figure, are a margin apart.
    of_seeds : tuple
        The gap on each seed that both values have.
    is_uneven : bool
        Whether the compared means cover different seeds.
    lead : Effect, optional
        The gap between the two best subjects in that setting, if they have a common seed.
    elsewhere : Effect, optional
        A setting in which the better value clearly loses, or else one in which it gains far less.
    """

    subject: str | None
    axis: Axis
    name: str
    verdict: str = UNCLEAR
    is_partial: bool = False
    worse: str = ""
    better: str = ""
    at: Mapping[Axis, str] = field(default_factory=dict)
    along: Mapping[str, float] = field(default_factory=dict)
    runs: tuple[int, ...] = ()
    gap: float = 0.0
    p: float = 1.0
    reach: float = 0.0
    is_alike: bool = False
    of_seeds: tuple[float, ...] = ()
    is_uneven: bool = False
    lead: Effect | None = None
    elsewhere: Effect | None = None

    @property
    def means(self) -> tuple[float, float]:
        """Those of the worse and of the better value."""
        return self.along[self.worse], self.along[self.better]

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
    compared = [_Comparison(design, column, *comparison) for comparison in _comparisons(design)]
    tested = [one for one in compared if not one.is_small and len(one.worse)]
    settings = design.runs.groupby(["point", "run"])[column].count().astype(bool).sum()
    verdicts = dict(zip(tested, judge([one.pairs for one in tested], margin_of(column), settings)))
    found = [one.widest(verdicts[one]) if one in verdicts else one.about for one in compared if one.has_values]
    return sorted(found, key=lambda effect: effect.rank, reverse=True)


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


class _Comparison:
    """The pairs along one axis. A *cell* is a value of that axis in one setting of the others."""

    def __init__(self, design: Design, column: str, about: Effect, chosen: np.ndarray, levels: list[str]) -> None:
        self._margin, self._sign = margin_of(column), -1 if column in MORE_IS_BETTER else 1
        self._others = [axis for axis in design.conditions if axis is not about.axis]
        self._names = [one.removeprefix(f"{about.name} ") for one in levels] if about.axis.has_factors else levels
        values = self._arrange(design, column, pd.Index(levels).get_indexer(pd.Index(about.axis.labels)), chosen)
        badness = _badness(values, column)
        is_missing = self._is_missing = np.isnan(badness)
        is_partial = bool((is_missing.any(axis=0) & ~is_missing.all(axis=0)).any())
        self.has_values = not is_missing.all()
        with with_gaps():
            widest = np.nanmax(np.fmax.reduce(badness) - np.fmin.reduce(badness))
            self._means = np.nanmean(values, axis=2)
        self.is_small = not is_partial and widest < self._margin
        verdict = SMALL if self.is_small else UNCLEAR
        self.about = replace(about, verdict=verdict, is_partial=is_partial, is_alike=widest < self._margin)
        self._pair_up(badness, _badness(self._means, column))

    def _arrange(self, design: Design, column: str, level: np.ndarray, chosen: np.ndarray) -> np.ndarray:
        """Return a column's values (levels, settings, seeds), with NaN where a run has none."""
        rows = np.flatnonzero(chosen & (level >= 0))
        labels = [axis.labels.to_numpy()[rows] for axis in self._others]
        setting, self._settings = pd.Series(list(zip(*labels)) or [()] * len(rows), dtype=object).factorize()
        seed, seeds = pd.factorize(design.runs["seed"])
        values = np.full((len(self._names), setting.max(initial=0) + 1, len(seeds)), np.nan)
        values[level[rows], setting, seed[rows]] = design.runs[column].to_numpy(dtype=float)[rows]
        self._rows = np.zeros(values.shape[:2], dtype=int)
        self._rows[level[rows], setting] = rows
        return values

    def _pair_up(self, badness: np.ndarray, of_means: np.ndarray) -> None:
        """Find for each pair of cells with a common seed its ``setting``, its levels and its ``gap``."""
        levels, settings, seeds = badness.shape
        ones, others = np.array(_compared(levels, self.about.axis.has_factors), dtype=int).reshape(-1, 2).T
        gaps = of_means[ones] - of_means[others]
        pair, self.setting = np.nonzero(~np.isnan(badness[ones] - badness[others]).all(axis=2) & ~np.isnan(gaps))
        ones, others, gaps = ones[pair], others[pair], gaps[pair, self.setting]
        self.worse, self.better = np.where(gaps > 0, [ones, others], [others, ones])
        self.gap = abs(gaps)
        cells = [level * settings + self.setting for level in (self.worse, self.better)]
        self.pairs = paired(badness.reshape(-1, seeds), *cells)

    def widest(self, judged: Judged) -> Effect:
        """Return the widest clear gap, or else the widest. One at the base of ``one_at_a_time`` leads."""
        is_clear = judged.passes & (np.minimum(self.gap, self.pairs.mean) >= self._margin)
        factors = [place for place, axis in enumerate(self._others) if axis.has_factors]
        is_base = np.array([any(labels[place] == BASE for place in factors) for labels in self._settings])
        matters = self.gap >= self._margin
        first = np.lexsort((-np.arange(len(matters)), self.gap, is_base[self.setting] & matters, is_clear))[-1]
        is_sure = is_clear & (judged.p * len(judged.p) <= FALSE_ALARM)  # a second claim needs Bonferroni's level
        other = self._exception(first, is_sure, judged)
        elsewhere = None if other is None else self._effect(other, is_sure, judged)
        lead = next((self._effect(pair, is_clear, judged) for pair in self._leading(first)), None)
        return replace(self._effect(first, is_clear, judged), lead=lead, elsewhere=elsewhere)

    def _leading(self, first: int) -> np.ndarray:
        """Return the pair of the two best subjects in the setting of the `first` pair, or none."""
        best = np.argsort(self._sign * self._means[:, self.setting[first]], kind="stable")[:2]
        is_best = np.isin(self.worse, best) & np.isin(self.better, best) & (self.about.subject is None)
        return np.flatnonzero(is_best & (self.setting == self.setting[first]))

    def _exception(self, first: int, is_clear: np.ndarray, judged: Judged) -> int | None:
        """Return the pair that speaks most against taking the `first` one for the rule, if any does."""
        is_same = (self.worse == self.worse[first]) & (self.better == self.better[first])
        is_beaten = (self.worse == self.better[first]) & (self.setting != self.setting[first])
        is_reversed = is_beaten & (self.better == self.worse[first])
        if (reversals := is_clear & (is_beaten if self.about.subject is None else is_reversed)).any():
            return int(np.argmax(self.gap * reversals))
        gains = np.select([is_same, is_reversed], [self.gap, -self.gap], np.inf)
        least = int(np.argmin(gains))
        noise = ERRORS_APART * np.nan_to_num(np.hypot(*judged.error[[first, least]]))
        return least if gains[first] - gains[least] > max(gains[first] / 2, noise, self._margin) else None

    def _effect(self, pair: int, is_clear: np.ndarray, judged: Judged) -> Effect:
        levels, setting = [self.worse[pair], self.better[pair]], self.setting[pair]
        gaps, missing = self.pairs.gaps[pair], self._is_missing[:, setting]
        missing = missing[~missing.all(axis=1) if self.about.subject is None else levels]
        return replace(
            self.about,
            verdict=CLEAR if is_clear[pair] else UNCLEAR,
            worse=self._names[levels[0]],
            better=self._names[levels[1]],
            at=dict(zip(self._others, self._settings[setting])),
            along=dict(zip(self._names, self._means[:, setting])),
            runs=tuple(self._rows[levels, setting]),
            gap=float(self.gap[pair]),
            p=float(judged.p[pair]),
            reach=float(self.gap.max()),
            of_seeds=tuple(gaps[~np.isnan(gaps)]),
            is_uneven=bool((missing != missing[0]).any()),
        )


def _badness(values: np.ndarray, column: str) -> np.ndarray:
    """Return values on the scale on which they are compared, and on which more is worse."""
    scaled = values.clip(min=LEAST_R2) if is_additive(column) else np.log(np.where(values > 0.0, values, np.nan))
    return -scaled if column in MORE_IS_BETTER else scaled


def _compared(count: int, has_base: bool) -> list[tuple[int, int]]:
    if not has_base and count <= MOST_LEVELS:
        return list(combinations(range(count), 2))
    with_last = [] if has_base else [(level, count - 1) for level in range(1, count - 1)]
    return [(0, level) for level in range(1, count)] + with_last
