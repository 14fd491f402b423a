"""A sweep's effects in sentences. Each number in them is the mean over the seeds of one setting."""

import math
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

import pandas as pd

from simdfl.results.metrics.measures import MORE_IS_BETTER, SHARES, measure_of
from simdfl.results.sweeps.design import Design
from simdfl.results.sweeps.effects import CLEAR, LARGE, SMALL, UNCLEAR, Effect, idle_names, is_additive, margin_of
from simdfl.results.sweeps.estimates import has_one_seed
from simdfl.scenario.sweeps.sweep_file import BASE, VARIANTS
from simdfl.support.formatting import NONE, capitalised, listed, number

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

    def _having(self) -> list[str]:
        """Return the subjects that have any value."""
        return list(self.design.subjects.labels[self.design.runs[self.column].notna()].unique())

    def _range(self) -> str:
        runs, having = self.design.runs, self._having()
        only = f" for {listed(map(quoted, having))}" if len(having) < len(self.design.subjects.levels) else ""
        return f"The {self._name} is {_with_unit(span(runs, self.column), self.column)}{only}."

    def _of_subjects(self) -> Iterator[str]:
        for effect in (one for one in self.found if one.subject is None):
            if effect.verdict == SMALL or (effect.is_alike and effect.along):
                subjects = listed(map(quoted, self._having()), most=MOST_SUBJECTS)
                where = (
                    "wherever they have a value for the same seed" if effect.is_partial else "in every setting"
                )
                yield f"{self._range()[:-1]}: {subjects} differ by {small(self.column)} {where}."
            elif effect.along:
                yield self._ranking(effect) + self._reservations(effect)

    def _ranking(self, effect: Effect) -> str:
        """Return the subjects' means in the effect's setting from the best to the worst, and judge the best."""
        if len(effect.along) == 2:
            return capitalised(f"{self._fact(effect)}; this difference is {self._verdict(effect)}.")
        ascending = self.column not in MORE_IS_BETTER
        means = pd.Series(effect.along).dropna().sort_values(ascending=ascending, kind="stable")
        named = {*means.index[: MOST_SUBJECTS - 2], effect.better, effect.worse, means.index[-1]}
        shown = means[means.index.isin(named)]
        values = [f"{value} for {quoted(name)}" for value, name in zip(self._values(shown), shown.index)]
        between = f", with {len(means) - len(shown)} more between" if len(means) > len(shown) else ""
        lacking = [quoted(name) for name in self._having() if name not in means]
        absent = f" (no value for {listed(lacking, most=MOST_SUBJECTS)})" if lacking else ""
        best = means.index[:2]
        gaps = f"the gap between {listed(map(quoted, best))} is {self._verdict(effect.lead)}"
        if {effect.better, effect.worse} != {*best}:
            pair = listed(map(quoted, (effect.better, effect.worse)))
            gaps += f", and that between {pair} is {self._verdict(effect)}"
        return capitalised(f"{self._where(effect)}the {self._name} is {listed(values)}{between}{absent}; {gaps}.")

    def _of_conditions(self) -> Iterator[str]:
        """Yield the widest effects, clear ones first, and name every other condition that reaches the margin."""
        margin, widest = margin_of(self.column), dict[str, Effect]()
        for effect in self.found:
            if effect.subject is not None and effect.gap >= margin:
                widest.setdefault(effect.name, effect)
        told = [one for one in widest.values() if one.verdict == CLEAR or has_one_seed(self.design.runs)]
        unclear, largest = list(widest.values())[len(told) :], told[0].gap if told else 0.0
        major = [one for one in told if one.gap >= MINOR * largest][:MOST_CONDITIONS]
        doubted = [one for one in unclear[:1] if one.gap >= MINOR * largest]
        tied = [_axis_words(one) for one in told if largest - one.gap < margin]
        for place, effect in enumerate([*major, *doubted]):
            if effect.verdict != CLEAR:
                opening = f"The effect of {_axis_words(effect)} is {self._verdict(effect)}"
            elif place:
                opening = f"The effect of {_axis_words(effect)} is clear too"
            elif tied[1:]:
                opening = f"The conditions {listed(tied)} tie for the largest clear effect. As to {tied[0]}"
            else:
                opening = f"Among the conditions, the largest clear effect comes from {tied[0]}"
            yield f"{opening}: {self._fact(effect)}.{self._reservations(effect)}"
        if rest := told[len(major) :]:
            reach = max(one.reach for one in self.found if one.name in {other.name for other in rest})
            moves = "moves less" if reach <= major[-1].gap - margin else "also moves"
            yield f"The {self._name} {moves} with {listed(map(_axis_words, rest))}."
        if rest := unclear[len(doubted) :]:
            axes = listed(map(_axis_words, rest), last="or")
            yield f"It is unclear whether the {self._name} moves with {axes}."

    def _verdict(self, effect: Effect | None) -> str:
        margin = margin_of(self.column)
        if effect and effect.gap < margin:
            return small(self.column)
        if has_one_seed(self.design.runs):
            return "unclear with one seed"
        if effect and effect.verdict != CLEAR and effect.of_seeds[1:] and min(effect.of_seeds) >= LARGE * margin:
            return "large on every seed, but needs more seeds to rule out chance"
        return effect.verdict if effect else UNCLEAR

    def _reservations(self, effect: Effect) -> str:
        return self._seeds_part(effect) + self._twins_part(effect) + self._exception(effect)

    def _seeds_part(self, effect: Effect) -> str:
        if not effect.is_uneven:
            return ""
        is_reversed = max(effect.of_seeds) <= -margin_of(self.column)
        pair = f"{quoted(effect.worse)} does better than {quoted(effect.better)}"
        return f" These means cover different seeds{f'; on their common ones, {pair}' if is_reversed else ''}."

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
        figure = f"the {self._name} is " if self.unmoved_figure(effect) else ""  # another one stands between
        if other.verdict == CLEAR and other.worse == effect.better:
            said = f"the order reverses: {figure}{self._against(other, other.better, other.worse)}"
        else:
            said = f"{figure or 'it is '}{self._against(other, effect.worse, effect.better)}"
        return f" But {self._where(other, effect)}{said}.{self._seeds_part(other)}"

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
