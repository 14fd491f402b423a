"""Which runs of a sweep a figure shows, and which keys tell its lines and panels apart.

The words are seaborn's: ``hue`` for lines, ``col`` and ``row`` for panels. Unlike there, no key is averaged over.
"""

import json
import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

import pandas as pd

from simdfl.errors import UserError, unknown_name
from simdfl.results.sweeps.design import Axis, Design
from simdfl.results.sweeps.effects import CLEAR, SMALL, Effect
from simdfl.results.sweeps.estimates import other_keys
from simdfl.results.sweeps.point_labels import group_names, short_names

MOST_PANELS = 4
MOST_LINES = 8
"""More lines than this in one panel are hard to tell apart."""
Keys = str | Sequence[str] | None


@dataclass(frozen=True)
class Facets:
    """The keys whose combinations each get a line, a column of panels and a row of panels."""

    hue: Sequence[str] = ()
    col: Sequence[str] = ()
    row: Sequence[str] = ()


@dataclass(frozen=True)
class Layout:
    """The axis that runs `across` a figure, those of its `lines` (one at most) and `panels`, and the `rest`."""

    across: Axis
    lines: list[Axis]
    panels: list[Axis]
    rest: list[Axis]


def layout_of(design: Design, found: list[Effect], taken: Sequence[str] = ()) -> Layout | None:
    """Return where the axes go, given a column's effects and the keys that have a place; None without any axis.

    A condition runs across: one that changes something, numbers before names, and then the widest clear effect.
    The subjects get lines, and run across only if they are too many for that.
    """

    def is_idle(axis: Axis) -> bool:
        return axis is not design.subjects and {one.verdict for one in found if one.axis is axis} == {SMALL}

    def importance(axis: Axis) -> tuple[bool, float, int]:
        gaps = [one.gap for one in found if one.axis is axis and one.verdict == CLEAR]
        return not is_idle(axis), max(gaps, default=0.0), len(axis.levels)

    def is_free(axis: Axis) -> bool:
        return bool(axis.keys) and set(axis.keys).isdisjoint(taken)

    subjects = list(filter(is_free, [design.subjects]))
    conditions = sorted(filter(is_free, design.conditions), key=importance, reverse=True)
    if not (subjects or conditions):
        return None
    if subjects and (not conditions or len(design.subjects.levels) > MOST_LINES):
        across = design.subjects
    else:
        across = max(conditions, key=lambda axis: (not is_idle(axis), axis.has_factors, axis.is_quantity))
    layout = Layout(across, [], [], [])
    for axis in (axis for axis in [*subjects, *conditions] if axis is not across):
        if is_idle(axis):
            layout.rest.append(axis)
        elif not layout.lines and len(axis.levels) <= MOST_LINES:
            layout.lines.append(axis)
        else:
            panels = math.prod(len(one.levels) for one in [*layout.panels, axis])
            (layout.panels if panels <= MOST_PANELS else layout.rest).append(axis)
    return layout


def checked_keys(method: str, known: Sequence[str], **arguments: Keys) -> dict[str, list[str]]:
    """Return the keys of each argument as a list; refuse one that is unknown or stands twice."""
    found: dict[str, list[str]] = {}
    taken: dict[str, str] = {}
    for argument, given in arguments.items():
        found[argument] = [] if given is None else [str(key) for key in _alternatives(given)]
        for key in found[argument]:
            if key not in known:
                raise unknown_name(f"{method}, {argument}", key, known)
            if key in taken:
                raise UserError(f"{method}, {argument}: {key} is already in {taken[key]}; give each key once")
            taken[key] = argument
    return found


def selected(
    method: str, runs: pd.DataFrame, keys: Sequence[str], where: Mapping[str, Any] | None
) -> pd.DataFrame:
    """Return the runs that have, for each key of `where`, its value or one of its list of values."""
    if where is None:
        return runs
    if not isinstance(where, Mapping):
        raise UserError(f"{method}, where: got {where!r}; give a dict, such as {{{keys[0]!r}: VALUE}}")
    checked_keys(method, keys, where=list(where))
    is_kept = pd.Series(True, runs.index)
    for key, wanted in where.items():
        is_wanted = _equals(runs[key], wanted)  # a list can be one value, as of adversaries
        for value in () if is_wanted.any() else _alternatives(wanted):
            if not (is_equal := _equals(runs[key], value)).any():
                raise unknown_name(f"{method}, where, {key}", str(value), set(short_names(runs[key])))
            is_wanted |= is_equal
        is_kept &= is_wanted
    if not is_kept.any():
        raise UserError(f"{method}, where: no run has all these values; study.points lists the combinations")
    return runs[is_kept]


def _alternatives(given: Any) -> list[Any]:
    return list(given) if isinstance(given, Iterable) and not isinstance(given, str | Mapping) else [given]


def _equals(values: pd.Series, wanted: Any) -> pd.Series:
    """Return where a key has a value, given as it was varied, as it is stored or as a legend names it."""
    if isinstance(wanted, str):
        is_stored = values == wanted
        return is_stored if is_stored.any() else pd.Series(short_names(values), values.index) == wanted
    is_equal = values == json.dumps(wanted, sort_keys=True, default=str)
    if wanted is None:
        return is_equal | values.isna()
    return is_equal | (values.astype(object) == wanted) if pd.api.types.is_scalar(wanted) else is_equal


def arranged(
    runs: pd.DataFrame, keys: Sequence[str], given: Facets, across: Sequence[str] = (), may_split: bool = True
) -> Facets:
    """Return `given` with a place for every other key that varies, except for the one `across` the axis.

    Those keys make lines while these are few and no ``hue`` is given, and otherwise panels.
    """
    free = other_keys(runs, keys, [*across, *given.hue, *given.col, *given.row])
    if not may_split or (not given.hue and group_names(runs, free).nunique() <= MOST_LINES):
        return replace(given, hue=[*given.hue, *free])
    counts = {key: runs[key].nunique(dropna=False) for key in free}
    defences_first = sorted(free, key=lambda key: not key.startswith("protocol."))
    hue = given.hue or [key for key in defences_first if counts[key] <= MOST_LINES][:1]
    rest = sorted((key for key in free if key not in hue), key=lambda key: -counts[key])
    col = given.col or rest[:1]
    return Facets(hue, col, [*given.row, *(key for key in rest if key not in col)])
