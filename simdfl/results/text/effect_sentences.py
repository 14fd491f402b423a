"""A sweep's effects in sentences. Each number in them is the mean over the seeds of one setting."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

import pandas as pd

from simdfl.results.metrics.measures import MORE_IS_BETTER, SHARES, measure_of
from simdfl.results.sweeps.design import Design
from simdfl.results.sweeps.effects import CLEAR, SMALL, Effect, idle_names, is_additive, margin_of
from simdfl.results.sweeps.estimates import has_one_seed
from simdfl.scenario.sweeps.sweep_file import BASE, VARIANTS
from simdfl.support.formatting import NONE, listed, number

MOST_CONDITIONS, MOST_SUBJECTS = 3, 5
"""How many of each get their numbers in the sentences of one answer."""
MINOR = 0.25
"""An effect below this share of the largest one is only named."""
OF_TWIN = "times the twin's"
OWN_FIGURES = {"step_ratio": "step_s", "time_to_target_ratio": "target_s", "bytes_ratio": "honest_bytes"}
"""For each ratio to the twin, its numerator."""


@dataclass(frozen=True)
class Narrator:
    """Tells the effects that were `found` on a column."""

    design: Design
    column: str
    found: list[Effect]

    def sentences(self) -> list[str]:
        """Return how the subjects compare, then which conditions matter, and last which do not."""
        said = [*self._of_subjects(), *self._of_conditions()] or [self._range()]
        if idle := idle_names(self.found):
            axes = listed(dict.fromkeys(_axis_words(one) for one in self.found if one.name in idle), last="or")
            figure = f"{self._name}, relative to the twin's," if self.column in OWN_FIGURES else self._name
            said.append(f"Changing {axes} moves the {figure} by {small(self.column)} in every run.")
        return said

    @property
    def _name(self) -> str:
        return measure_of(self.column).name

    def _range(self) -> str:
        runs, subjects = self.design.runs, self.design.subjects
        having = subjects.labels[runs[self.column].notna()].unique()
        only = f" for {listed(map(quoted, having))}" if len(having) < len(subjects.levels) else ""
        return f"The {self._name} is {_with_unit(span(runs, self.column), self.column)}{only}."

    def _of_subjects(self) -> Iterator[str]:
        for effect in (one for one in self.found if one.subject is None):
            if effect.verdict == SMALL:
                subjects = listed(map(quoted, self.design.subjects.levels), most=MOST_SUBJECTS)
                yield f"{self._range()[:-1]}: {subjects} differ by {small(self.column)} in every setting."
            elif effect.along:
                yield self._ranking(effect) + self._twins_part(effect) + self._exception(effect)

    def _ranking(self, effect: Effect) -> str:
        """Return the subjects' means in the effect's setting, from the best to the worst."""
        means = pd.Series(effect.along).dropna().sort_values(ascending=self.column not in MORE_IS_BETTER)
        if len(effect.along) == 2:
            return _capital(f"{self._fact(effect)}; this difference is {self._verdict(effect)}.")
        named = {*means.index[: MOST_SUBJECTS - 2], effect.better, effect.worse, means.index[-1]}
        shown = means[means.index.isin(named)]
        values = [f"{value} for {quoted(name)}" for value, name in zip(self._values(shown), shown.index)]
        between = f", with {len(means) - len(shown)} more between" if len(means) > len(shown) else ""
        having = self.design.subjects.labels[self.design.runs[self.column].notna()].unique()
        lacking = [quoted(name) for name in having if name not in means]
        absent = f" (no value for {listed(lacking, most=MOST_SUBJECTS)})" if lacking else ""
        return _capital(
            f"{self._where(effect)}the {self._name} is {listed(values)}{between}{absent}; "
            f"the gap between {quoted(effect.better)} and {quoted(effect.worse)} is {self._verdict(effect)}."
        )

    def _of_conditions(self) -> Iterator[str]:
        """Yield the widest effect of each condition that has a clear one; with one seed, of each that has any."""
        widest: dict[str, Effect] = {}
        for effect in self.found:
            if effect.subject is not None and effect.gap >= margin_of(self.column):
                widest.setdefault(effect.name, effect)
        told = [one for one in widest.values() if one.verdict == CLEAR or has_one_seed(self.design.runs)]
        major = [one for one in told if one.gap >= MINOR * told[0].gap][:MOST_CONDITIONS]
        for place, effect in enumerate(major or list(widest.values())[:1]):
            if effect.verdict != CLEAR:
                opening = f"The effect of {_axis_words(effect)} is {self._verdict(effect)}"
            elif place:
                opening = f"The effect of {_axis_words(effect)} is clear too"
            else:
                opening = f"Among the conditions, the largest clear effect comes from {_axis_words(effect)}"
            yield f"{opening}: {self._fact(effect)}.{self._twins_part(effect)}{self._exception(effect)}"
        if rest := told[len(major) :]:
            yield f"The {self._name} moves less with {listed(map(_axis_words, rest))}."

    def _verdict(self, effect: Effect) -> str:
        if has_one_seed(self.design.runs):
            return "unclear with one seed"
        if effect.verdict != CLEAR and effect.may_be_luck:
            return "the same on all seeds, but needs more of them, as seeds end far apart in other settings"
        return effect.verdict

    def _fact(self, effect: Effect) -> str:
        return f"{self._where(effect)}the {self._name} is {self._against(effect, effect.worse, effect.better)}"

    def _against(self, effect: Effect, *levels: str) -> str:
        place = "{} for {}" if effect.subject is None else "{} at {}" if effect.axis.is_quantity else "{} ({})"
        name = quoted if effect.subject is None else str
        values = self._values(effect.along[level] for level in levels)
        return " against ".join(map(place.format, values, map(name, levels)))

    def _values(self, means: Iterable[float]) -> list[str]:
        """Return some means with their unit; only the first says that it is a multiple of the twin's."""
        first, *rest = (_with_unit(number(measure_of(self.column).factor * mean), self.column) for mean in means)
        return [first, *(value.replace(OF_TWIN, "times") for value in rest)]

    def _where(self, effect: Effect, beside: Effect | None = None) -> str:
        """Return the clause that names an effect's setting, as far as it differs from that of one `beside` it."""
        subject = f"for {quoted(effect.subject)}" if effect.subject and beside is None else ""
        words = " ".join(filter(None, [subject, self.setting(effect, beside)]))
        return words and f"{words}, "

    def setting(self, effect: Effect, beside: Effect | None = None) -> str:
        """Return such as ``with latency 10 ms``; axes that move no run are left out."""
        idle, at_base, named = idle_names(self.found), [], []
        for axis, label in effect.at.items():
            if beside is not None and beside.at[axis] == label:
                continue
            if axis.has_factors and label == BASE:
                at_base.append("at the base")
            elif axis.name not in idle or beside is not None:
                named.append(axis.setting(label))
        return " ".join([*at_base, *([f"with {listed(named)}"] if named else [])])

    def _exception(self, effect: Effect) -> str:
        if (other := effect.elsewhere) is None or not (effect.verdict == CLEAR or has_one_seed(self.design.runs)):
            return ""
        where = self._where(other, effect)
        if other.verdict == CLEAR and other.worse == effect.better:
            return f" But {where}the order reverses: {self._against(other, other.better, other.worse)}."
        values = self._values(other.along[level] for level in (effect.worse, effect.better))
        return f" But {where}it is {' against '.join(values)}."

    def _twins_part(self, effect: Effect) -> str:
        if not (own := self.unmoved_figure(effect)):
            return ""
        figure = OWN_FIGURES[self.column]
        measure = measure_of(figure)
        worse, better = (_with_unit(number(measure.factor * mean), figure) for mean in own)
        return f" That comes mostly from the twin: the run's own {measure.name} is {worse} against {better}."

    def unmoved_figure(self, effect: Effect) -> list[float]:
        """Return the two means of a ratio's numerator, if that explains under half of the ratio's gap."""
        runs = self.design.runs
        if (figure := OWN_FIGURES.get(self.column, "")) not in runs or effect.gap < margin_of(self.column):
            return []
        means = runs.groupby(["point", "run"])[figure].transform("mean").iloc[list(effect.runs)].tolist()
        return means if means[0] < math.exp(effect.gap / 2) * means[1] else []


def quoted(name: object) -> str:
    """Return a subject's name, in quotes if its commas would run into those of a sentence."""
    return f'"{name}"' if "," in str(name) else str(name)


def _capital(sentence: str) -> str:
    return sentence[0].upper() + sentence[1:]


def _with_unit(value: str, column: str) -> str:
    unit = OF_TWIN if column in OWN_FIGURES else measure_of(column).unit
    return f"{value} {unit}".rstrip()


def _axis_words(effect: Effect) -> str:
    """Return the name of an effect's axis. One that the user chose is quoted, as it need not fit a sentence."""
    is_chosen = effect.axis.has_factors or any(key.startswith(f"{VARIANTS}.") for key in effect.axis.keys)
    return f'"{effect.name}"' if is_chosen else effect.name


def small(column: str) -> str:
    """Return the margin of a column in words."""
    return "under 1 point" if column in SHARES else "under 0.01" if is_additive(column) else "under 2 %"


def span(runs: pd.DataFrame, column: str) -> str:
    """Return from where to where the settings' means go."""
    means = measure_of(column).factor * runs.groupby(["point", "run"])[column].mean().dropna()
    return " to ".join(dict.fromkeys(map(number, (means.min(), means.max())))) if len(means) else NONE
