"""One panel of a sweep, drawn into given axes: a figure over a key, over time, or as a heat map."""

from collections.abc import Collection, Mapping, Sequence
from typing import Any

import numpy as np
import pandas as pd
from matplotlib.axes import Axes
from matplotlib.ticker import MaxNLocator

from simdfl.results.metrics.measures import IN_REGRESSION, MORE_IS_BETTER, SHARES, measure_of
from simdfl.results.metrics.overhead import TO_TARGET
from simdfl.results.metrics.snapshots import frame_over_time
from simdfl.results.report.drawing import (
    MUTED,
    TIME_AXIS,
    falls_within,
    line_look,
    mark_attack,
    number_powers,
    step_start_s,
)
from simdfl.results.report.fitting import SLANTED, wrapped
from simdfl.results.storage.tables import SweepTables
from simdfl.results.sweeps.estimates import as_shown, counted, estimate
from simdfl.results.sweeps.point_labels import group_names, is_quantity, short_names
from simdfl.results.sweeps.presentation import USUAL, Presentation
from simdfl.results.sweeps.sweep_tables import ATTACK_STARTS
from simdfl.support.formatting import number

MOST_SLANTED = 6
"""More names than this along a narrow panel would overlap unless they stand upright."""
TALL_ROWS = 12
"""A heat map with more rows ends below the first screen, so its columns are named above it too."""
ROW_CHARACTERS, TICK_CHARACTERS = 40, 32
"""Longer names of a heat map's rows, and along an axis, are wrapped."""
SPREAD = 10.0
"""Numeric values whose largest is more than this times the smallest stand on a logarithmic axis."""
MOST_TICKS = 16
DIVERGED = 100.0
"""Curves whose largest value is more than this times their smallest stand on a logarithmic axis."""
ROUNDING = 0.005
"""Differences smaller than this part of a value do not fill an axis."""
DODGE = 0.5
"""The part of the room between two names over which their lines' points are spread."""


def _shown(runs: pd.DataFrame, column: str, style: Presentation) -> tuple[float, ...]:
    """Return mean and interval in the unit shown; of one value the interval is the value."""
    found = estimate(runs, column, style.errorbar)
    return tuple(measure_of(column).factor * (found.estimate if np.isnan(end) else end) for end in found)


def points_of(
    runs: pd.DataFrame,
    column: str,
    across: str,
    lines: list[str],
    panels: pd.Series,
    style: Presentation = USUAL,
) -> pd.DataFrame:
    """Return a row per drawn point: its line, its place, the name of its panel, mean and interval."""
    names = short_names(runs[across])
    order = {name: float(place) for place, name in enumerate(dict.fromkeys(names))}
    places = runs[across].astype(float) if is_quantity(runs[across]) else [order[name] for name in names]
    drawn = pd.DataFrame({"line": group_names(runs, lines), "x": names, "place": places}, index=runs.index)
    drawn["row"] = panels
    groups = runs.groupby([drawn[name] for name in drawn.columns], sort=False)
    rows = [(*where, *_shown(members, column, style)) for where, members in groups]
    return pd.DataFrame(rows, columns=["line", "x", "place", "row", "mean", "low", "high"])


def draw_points(axes: Axes, points: pd.DataFrame, column: str, row: str, names: Mapping[str, str]) -> None:
    """Draw the points of one panel; places and looks are the same in all, and a missing value leaves a gap.

    `names` has what to write along the axis in place of ``x``.
    """
    is_number = pd.to_numeric(points["x"], errors="coerce").eq(points["place"]).all()
    lines = list(points.groupby("line", sort=False))
    for index, (line, members) in enumerate(lines):
        members = members[members["row"] == row].sort_values("place")
        if members["mean"].isna().all():
            continue
        reach = np.array([members["mean"] - members["low"], members["high"] - members["mean"]]).clip(min=0.0)
        look, places = line_look(index), members["place"]
        if not is_number:
            look["linestyle"] = "none"  # between two names there is nothing
            places = places + DODGE * ((index + 0.5) / len(lines) - 0.5)
        bars = reach if (reach > 0.0).any() else None
        drawn = axes.errorbar(places, members["mean"], bars, label=line, capsize=2, **look)
        drawn[0].set_clip_on(False)  # a marker at 0 or 100 % stays whole
        for edge in (1.0 - ROUNDING, 1.0 + ROUNDING):  # else an axis could be as narrow as errors of rounding
            axes.update_datalim(np.stack([places, edge * members["mean"]], axis=1))
    if points.loc[points["row"] == row, "mean"].isna().all():
        _say_empty(axes)
    ticks = points.drop_duplicates("place")
    if is_number:
        ticks = ticks[ticks["place"].isin(scale_numbers(axes, ticks["place"]))]
    written = [wrapped(name, TICK_CHARACTERS) for name in ticks["x"].map(names)]
    axes.set_xticks(ticks["place"], written, **_turned(written, len(axes.figure.axes) > 2))
    axes.minorticks_off()
    if not is_number:
        axes.set_xlim(-0.5, len(ticks) - 0.5)
    if column in SHARES:
        axes.set_ylim(0.0, 100.0)
    elif column in ("step_ratio", "work_ratio", "bytes_ratio", *TO_TARGET):
        axes.axhline(1.0, color=MUTED, linewidth=0.8)
    elif column == "honest_removed":
        axes.set_ylim(0.0, max(1.0, 1.05 * points["high"].max()))
        axes.yaxis.set_major_locator(MaxNLocator(integer=True))


def _say_empty(axes: Axes) -> None:
    axes.text(0.5, 0.5, "no run has a value", ha="center", color=MUTED, transform=axes.transAxes)


def _turned(names: Sequence[str], is_narrow: bool = False) -> dict[str, Any]:
    is_crowded = len(names) * max(map(len, names)) > 24
    if is_crowded and is_narrow and len(names) > MOST_SLANTED:
        return {"rotation": 90}
    return SLANTED if is_crowded else {}


def scale_numbers(axes: Axes, values: Collection[float], most_ticks: int = MOST_TICKS) -> list[float]:
    """Give the x axis the scale that suits some values; return those that are far enough apart for a tick."""
    ordered = np.unique(list(values))
    positive = ordered[ordered > 0]
    if ordered[0] >= 0 and len(positive) and positive[-1] > SPREAD * positive[0]:
        if ordered[0] > 0:
            axes.set_xscale("log")
        else:
            axes.set_xscale("symlog", linthresh=positive[0], linscale=0.7)
    axes.autoscale(axis="x")
    places = axes.xaxis.get_transform().transform(ordered)
    kept = [0]
    for index, place in enumerate(places):
        if place - places[kept[-1]] > np.ptp(places) / most_ticks:
            kept.append(index)
    return list(ordered[kept])


def curves_of(
    tables: SweepTables, column: str, style: Presentation = USUAL, over_time: bool = False
) -> pd.DataFrame:
    """Return a row per group of completed seeds and step: a column of ``steps``, and when the step ended.

    ``attack_step`` and ``attack_s`` tell when the group's attack starts; they are NaN without one.
    """
    names = ["group", "step", "time_s", "mean", "low", "high", "attack_step", "attack_s"]
    runs, rows = counted(tables), []
    stored_as = dict(zip(as_shown(runs, IN_REGRESSION), IN_REGRESSION)).get(column, column)
    if stored_as not in tables.steps or tables.steps.empty:
        return pd.DataFrame(columns=names)
    runs["group"] = group_names(runs, [*tables.keys, "run"])
    same = ["point", "seed", "run"]
    steps = (frame_over_time(tables.steps, stored_as) if over_time else tables.steps).reindex(
        columns=list(dict.fromkeys([*same, "step", "finished_s", "rolled_back_to", stored_as]))
    )
    steps[column] = steps[stored_as]
    steps.attrs = {}
    steps = runs.loc[runs["completed"], [*same, "group"]].merge(steps, on=same)
    stored = tables.runs.attrs.get(ATTACK_STARTS, {})
    starts = {(run, point): int(step) for run in stored for step in stored[run] for point in stored[run][step]}
    for group, of_group in steps.groupby("group", sort=False):
        members = _with_common_end(of_group)
        ends = members.groupby("step")["finished_s"].mean()
        start = starts.get((members["run"].iloc[0], members["point"].iloc[0]), np.nan)
        attack = (start, step_start_s(ends, start)) if start <= members["step"].max() else (np.nan, np.nan)
        # A rollback adds an evaluation to its own run, which is no mean of the group.
        known = members[column].notna()
        is_regular = (known & members["rolled_back_to"].isna()).groupby(members["step"]).transform("any")
        is_shared = known.groupby(members["step"]).transform("all")
        for step, part in members[known & (is_regular | is_shared)].groupby("step"):
            rows.append((group, step, ends[step], *_shown(part, column, style), *attack))
    return pd.DataFrame(rows, columns=names).dropna(subset=["mean"])


def _with_common_end(steps: pd.DataFrame) -> pd.DataFrame:
    """Return the steps that all runs of a group have, and each run's last one under their mean number.

    Runs that repeat lost steps differ in length, and the longest alone would pass for the group's mean.
    """
    last = steps.groupby(["point", "seed", "run"])["step"].transform("max")
    is_last = steps["step"] == last
    numbered = steps.assign(step=steps["step"].mask(is_last, round(last[is_last].mean())))
    return numbered[is_last | (steps["step"] < last.min())]


def draw_curves(axes: Axes, curves: pd.DataFrame, column: str, over_time: bool, row: str | None = None) -> None:
    """Draw :func:`curves_of` over steps or simulated time, with bands, and mark where attacks start.

    `row` selects one panel's curves by that column; looks and limits are the same in all panels.
    """
    along, attack = ("time_s", "attack_s") if over_time else ("step", "attack_step")
    is_stairs = any(falls_within(start, curves["step"]) for start in curves["attack_step"].unique())
    starts = {}
    for index, (group, rows) in enumerate(curves.groupby("group", sort=False)):
        rows = rows if row is None else rows[rows["row"] == row]
        if rows.empty:
            continue
        look = line_look(index)
        look["drawstyle"] = "steps-post" if is_stairs else "default"
        axes.plot(rows[along], rows["mean"], label=group, markevery=max(1, len(rows) // 12), **look)
        axes.fill_between(
            rows[along],
            rows["low"],
            rows["high"],
            color=look["color"],
            alpha=0.12,
            linewidth=0,
            step="post" if is_stairs else None,
        )
        starts[look["color"]] = float(rows[attack].iloc[0])
    if not starts:
        _say_empty(axes)
    mark_attack(axes, starts)
    axes.set(
        xlabel=TIME_AXIS if over_time else "step",
        ylabel=measure_of(column, alone=True).heading,
    )
    if not over_time:
        axes.xaxis.set_major_locator(MaxNLocator("auto", integer=True, steps=[1, 2, 5, 10]))
    means = curves["mean"]
    if column == "r2":
        axes.set_ylim(max(-1.0, min(0.0, means.min())), 1.0)
    elif column not in SHARES and 0.0 < DIVERGED * means.min() < means.max():
        axes.set_yscale("log")
        axes.set_ylim(means.min() / 2.0, 2.0 * means.max())
        number_powers(axes.yaxis)
    else:
        axes.set_ylim(0.0, 100.0 if column in SHARES else 1.05 * max(0.0, curves["high"].max()) or None)


def cells_of(
    found: pd.DataFrame,
    column: str,
    x: str,
    rows: Sequence[str],
    unreached: Collection[int] = (),
    style: Presentation = USUAL,
) -> pd.DataFrame:
    """Return the cells of a heat map of estimates, with `x` along it and a row for each combination of `rows`.

    `unreached` has the points that lack a mean because they miss the target.
    """
    names = style.values(found, rows[0]) if len(rows) == 1 else style.groups(found, rows) if rows else ""
    shown = {name: measure_of(column).factor * found[name] for name in ("mean", "low", "high")}
    counts = {name: found[name] for name in ("completed", "seeds")}
    if unreached:
        counts["unreached"] = found["point"].isin(unreached)
    return pd.DataFrame({"row": names, "x": style.values(found, x), **shown, **counts}, index=found.index)


def _row_names(names: Sequence[str]) -> list[str]:
    """Return the names of a heat map's rows; if any is long, each key gets a line."""
    if max(map(len, names)) <= ROW_CHARACTERS:
        return list(names)
    return [wrapped(name.replace(", ", ",\n"), ROW_CHARACTERS) for name in names]


def draw_heat(
    axes: Axes,
    cells: pd.DataFrame,
    column: str,
    x: str,
    rows: Sequence[str],
    is_worst: bool,
    style: Presentation = USUAL,
) -> None:
    """Draw :func:`cells_of` with their numbers, darker where worse; a star marks means that lack some seeds."""
    across, down = (list(dict.fromkeys(cells[name])) for name in ("x", "row"))
    grid = cells.pivot(index="row", columns="x", values="mean").loc[down, across].to_numpy(dtype=float)
    low, high = (0.0, 100.0) if column in SHARES else (min(0.0, cells["mean"].min()), cells["mean"].max())
    colours = "YlGnBu_r" if column in MORE_IS_BETTER else "YlGnBu"
    mesh = axes.pcolormesh(
        grid, cmap=colours, vmin=low, vmax=high if high > low else low + 1.0, edgecolors="white"
    )
    told = cells.reindex(columns=["row", "x", "mean", "completed", "seeds", "unreached"], fill_value=False)
    for row, name, mean, completed, seeds, is_unreached in told.to_numpy():
        text, is_dark = "failed" if not completed else "unreached" if is_unreached else "–", False
        if not np.isnan(mean):
            text = number(mean) + ("*" if completed < seeds else "")
            is_dark = bool(np.dot(mesh.to_rgba(np.array([mean]))[0, :3], (0.3, 0.59, 0.11)) < 0.5)
        place = (across.index(name) + 0.5, down.index(row) + 0.5)
        axes.text(*place, text, ha="center", va="center", fontsize="small", color="white" if is_dark else "black")
    across = [wrapped(name, TICK_CHARACTERS) for name in across]
    axes.set_xticks(np.arange(len(across)) + 0.5, across, **_turned(across))
    if len(down) > TALL_ROWS:
        above = axes.secondary_xaxis("top")
        above.set_xticks(np.arange(len(across)) + 0.5, across, rotation=90 if _turned(across) else 0)
        above.set_xlabel(style.column(column))
        above.tick_params(length=0)
    axes.set_yticks(np.arange(len(down)) + 0.5, _row_names(down))
    axes.set_ylim(len(down), 0)
    axes.set(xlabel=style.key(x), ylabel=style.key(rows[0]) if len(rows) == 1 else "")
    axes.grid(visible=False)
    axes.tick_params(length=0)
    axes.spines[:].set_visible(False)
    worst = "worst " if is_worst and column not in style.labels else ""
    axes.figure.colorbar(mesh, ax=axes, label=worst + style.column(column))
