"""How a figure or a table presents a sweep: its error bars, and the display names of keys, columns and values."""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

import pandas as pd

from simdfl.errors import UserError, on_one_line
from simdfl.results.metrics.error_bars import ErrorBar, ErrorBarChoice, error_bar
from simdfl.results.metrics.key_labels import key_measure
from simdfl.results.metrics.measures import measure_of
from simdfl.results.sweeps.point_labels import group_names, independent, short_names

NAME = re.compile(r"[^\W\d][\w.:]*")
"""A name within a composite value, such as ``krum`` in ``nnm + krum``."""


@dataclass(frozen=True)
class Presentation:
    """The arguments ``errorbar`` and ``labels`` of :class:`~simdfl.results.study.Study`'s methods."""

    errorbar: ErrorBar = field(default_factory=ErrorBar)
    labels: Mapping[Any, str] = field(default_factory=dict)

    def key(self, key: str) -> str:
        """Return the heading of a varied key."""
        return self.labels.get(key, key_measure(key).heading)

    def column(self, column: str, alone: bool = True) -> str:
        """Return the heading of a figure; `alone` where no total stands beside it."""
        return self.labels.get(column, measure_of(column, alone).heading)

    def values(self, runs: pd.DataFrame, key: str) -> list[str]:
        """Return the name of each run's value of a key.

        >>> runs = pd.DataFrame({"rule": ["mean", '{"name": "nnm", "then": {"name": "krum"}}']})
        >>> Presentation(labels={"nnm": "NNM", "krum": "Krum"}).values(runs, "rule")
        ['mean', 'NNM + Krum']

        Raises
        ------
        UserError
            If two values would get one name, and so one line or cell.
        """
        usual = short_names(runs[key])
        if not self.labels:
            return usual
        shown = {name: self._value(key, value, name) for name, value in dict(zip(usual, runs[key])).items()}
        owners: dict[str, str] = {}
        for name, label in shown.items():
            if owners.setdefault(label, name) != name:
                raise UserError(
                    f"labels: {owners[label]} and {name} of {key} would both be {label!r}; give each its own name"
                )
        return [shown[name] for name in usual]

    def _value(self, key: str, value: Any, name: str) -> str:
        for known_as in ((key, value), (key, name), value, name):
            if known_as in self.labels:
                return self.labels[known_as]
        return NAME.sub(lambda word: self.labels.get(word[0], word[0]), name)

    def groups(self, runs: pd.DataFrame, keys: Iterable[str]) -> pd.Series:
        """Return what tells each run apart, as :func:`~simdfl.results.sweeps.point_labels.group_names` does."""
        kept = independent(runs, list(keys))
        if not self.labels or not kept:
            return group_names(runs, kept)
        parts = [self._settings(runs, key) for key in kept]
        return pd.Series([", ".join(words) for words in zip(*parts)], runs.index)

    def _settings(self, runs: pd.DataFrame, key: str) -> list[str]:
        """Return each run's value with its key; a display name is taken to speak for itself."""
        settings = []
        for usual, name, shown in zip(group_names(runs, [key]), short_names(runs[key]), self.values(runs, key)):
            if shown != name:
                settings.append(shown)
            elif key in self.labels:
                settings.append(f"{self.labels[key]} = {name}")
            else:
                settings.append(usual)
        return settings


USUAL = Presentation()


def presented(method: str, errorbar: ErrorBarChoice, labels: Mapping[Any, str] | None) -> Presentation:
    """Return the presentation that a method's arguments ask for, or raise a :class:`.UserError`."""
    if not isinstance(labels, Mapping | None):
        raise UserError(f"{method}, labels: got {labels!r}; give a dict, such as {{'krum': 'Krum'}}")
    names = {}
    for usual, shown in (labels or {}).items():
        if not isinstance(shown, str):
            raise UserError(
                f"{method}, labels, {usual}: got {shown!r}; give a text, and for a value of one key only, "
                "{(key, value): text}"
            )
        names[usual] = on_one_line(shown)
    return Presentation(error_bar(f"{method}, errorbar", errorbar), names)
