"""What a sweep varies: the *subjects* that it compares, such as protocols, and the conditions that they meet."""

from collections.abc import Sequence
from dataclasses import dataclass

import pandas as pd

from simdfl.results.metrics.key_labels import key_measure
from simdfl.results.storage.tables import SweepTables
from simdfl.results.sweeps.point_labels import group_names, independent, is_quantity, short_names
from simdfl.results.sweeps.sweep_setup import SETUP
from simdfl.scenario.sweeps.sweep_file import CONDITION, FACTOR, VARIANTS

SELF_EXPLAINING = ("run", "protocol", "aggregator")
"""Names of keys whose values need no name beside them."""


@dataclass(frozen=True, eq=False)
class Axis:
    """Keys that vary together. ``labels`` has each run's value in words, and ``levels`` each of these once."""

    keys: list[str]
    name: str
    labels: pd.Series
    levels: list[str]
    is_quantity: bool
    has_factors: bool
    """Whether it is that of ``one_at_a_time``."""

    @property
    def settings(self) -> pd.Series:
        """The labels with the axis's name, unless they have it already."""
        return self.labels.map(self.setting)

    def setting(self, label: str) -> str:
        """Return one of the :attr:`settings`."""
        return label if len(self.keys) != 1 or self.has_factors else f"{self.name} {label}"


@dataclass(frozen=True)
class Design:
    """Some :func:`.drawable` `runs`, with one axis of `subjects`, which are never pooled, and all others."""

    runs: pd.DataFrame
    subjects: Axis
    conditions: list[Axis]


def design_of(tables: SweepTables, runs: pd.DataFrame) -> Design:
    """Return the axes along which some of a sweep's runs vary. A named twin is a subject too."""
    keys = [key for key in tables.keys if key != FACTOR and independent(runs, [key])]
    groups = _moving_together(runs, keys)
    of_subjects = [key for group in groups if _chooses_protocol(tables, runs, group) for key in group]
    conditions = [_axis(runs, group) for group in groups if group[0] not in of_subjects]
    return Design(runs, _axis(runs, [*of_subjects, *independent(runs, ["run"])]), conditions)


def sections_of(tables: SweepTables, key: str) -> set[str]:
    """Return the sections of the scenario that a varied key changes."""
    of_variants = tables.runs.attrs.get(SETUP, {}).get("sections", {})
    return set(of_variants.get(key, [key.partition(".")[0]]))


def _moving_together(runs: pd.DataFrame, keys: Sequence[str]) -> list[list[str]]:
    """Group zipped or drawn keys, of which one fixes another: no run tells their effects apart."""

    def are_tied(one: str, other: str) -> bool:
        return any(len(independent(runs, pair)) == 1 for pair in ([one, other], [other, one]))

    groups: list[list[str]] = []
    for key in keys:
        tied = [group for group in groups if any(are_tied(key, other) for other in group)]
        groups = [group for group in groups if group not in tied]
        groups.append([*(other for group in tied for other in group), key])
    return groups


def _chooses_protocol(tables: SweepTables, runs: pd.DataFrame, group: list[str]) -> bool:
    if CONDITION in group:
        return False
    if any("protocol" in sections_of(tables, key) and not is_quantity(runs[key]) for key in group):
        return True
    if "protocol" not in runs:
        return False
    started = runs[runs["protocol"].astype(bool)]  # the tables may not record what a variant changes
    others = [started[key].map(str) for key in [*tables.keys, "run"] if key not in group]
    return bool((started["protocol"].groupby(others).nunique() > 1).any())


def _axis(runs: pd.DataFrame, keys: list[str]) -> Axis:
    words = [_words(runs, key, len(keys) > 1) for key in keys]
    labels = pd.Series([", ".join(parts) for parts in zip(*words)] or "", runs.index)
    is_number = bool(keys) and is_quantity(runs[keys[0]]) and runs[keys[0]].nunique() == labels.nunique()
    order = runs[keys[0]].sort_values(kind="stable").index if is_number else runs.index
    name = " and ".join(key_measure(key).name for key in keys)
    return Axis(
        keys, name, labels, list(labels[order].unique()), is_number, keys == [CONDITION] and FACTOR in runs
    )


def _words(runs: pd.DataFrame, key: str, is_among_others: bool) -> list[str]:
    measure, names = key_measure(key), short_names(runs[key])
    if measure.name in SELF_EXPLAINING or key.startswith(f"{VARIANTS}."):
        return names
    if is_among_others or (key.startswith("protocol.") and not is_quantity(runs[key])):
        return list(group_names(runs, [key]))
    return [name if name == "none" else f"{name} {measure.unit}".rstrip() for name in names]
