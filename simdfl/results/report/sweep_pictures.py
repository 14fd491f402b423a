"""The figures of a sweep: what was learned over seeds, and how every figure depends on what varies.

Bands and bars are Student's t intervals of the mean over seeds, 95 %.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace

import numpy as np
import pandas as pd
from matplotlib.figure import Figure
from scipy import stats

from simdfl.results.metrics.intervals import LEVEL
from simdfl.results.metrics.key_labels import key_measure
from simdfl.results.metrics.measures import measure_of
from simdfl.results.report.condition_pictures import accuracy_picture, conditions_picture
from simdfl.results.report.drawing import (
    Picture,
    canvas,
    cap_loss,
    label,
    legend,
    line_look,
    number_powers,
    stack,
)
from simdfl.results.report.sweep_axes import (
    MOST_SLANTED,
    cells_of,
    curves_of,
    draw_curves,
    draw_heat,
    draw_points,
    is_wide,
    points_of,
)
from simdfl.results.report.sweep_grid import Grid, name_lines
from simdfl.results.storage.tables import SweepTables
from simdfl.results.sweeps.conditions import condition_cells
from simdfl.results.sweeps.estimates import (
    STAR,
    as_shown,
    drawable,
    estimates,
    has_one_seed,
    has_values,
    twin_of,
    twin_timed_out,
    unreached_points,
    worst_of,
)
from simdfl.results.sweeps.facets import MOST_LINES, Facets, arranged
from simdfl.results.sweeps.point_labels import group_names, independent, is_quantity, short_names
from simdfl.scenario.sweeps.points import MAIN
from simdfl.scenario.sweeps.sweep_file import BASE, CONDITION
from simdfl.support.formatting import number

MOST_ROWS = 14
MOST_BARS = 24
MOST_PANELS = 16
FACETS = ("accuracy", "step_s", "assurance_bytes", "gas")
LEARNED = ("accuracy", "loss")
ROBUSTNESS = ("accuracy", "attack_success", "removed_share", "last_ban_s", "honest_removed")
REMOVED = ("removed_share", "honest_removed")
OVERHEADS = {
    "overhead_compute_s": "computing",
    "overhead_traffic_s": "sending",
    "overhead_chain_s": "chain",
    "overhead_waiting_s": "waiting",
}
COSTS = ("step_s", "gradient_bytes", "control_bytes", "beacon_bytes", "chain_bytes", "gas", "gradients_per_step")
MEANS = (
    f"Means over completed seeds; bars and bands are {100 * LEVEL:.0f} % t intervals within the possible values"
)


def sweep_pictures(tables: SweepTables) -> list[Picture]:
    """Return all figures of a sweep's report that have something to show; the first shows its findings."""
    made: tuple[Picture | None, ...]
    if len(cells := condition_cells(tables)):  # its conditions lie on no common axis
        learned = None if "r2" in drawable(tables) else accuracy_picture(cells)
        made = (conditions_picture(cells), learned, *_base_pictures(tables))
        return [_qualified(picture, tables) for picture in made if picture is not None]
    made = (
        findings_picture(tables),
        time_picture(tables),
        robustness_picture(tables),
        bands_picture(tables),
        facets_picture(tables),
        overhead_picture(tables),
        *(growth_picture(tables, key) for key in independent(tables.runs, tables.keys)),
    )
    return [_qualified(picture, tables) for picture in made if picture is not None]


def _qualified(picture: Picture, tables: SweepTables) -> Picture:
    """Return a figure of overhead with a caption that explains its gaps."""
    if picture.name not in ("findings", "overhead") or not twin_timed_out(tables.runs).any():
        return picture
    return replace(picture, caption=f"{picture.caption} No time is compared with that of a twin that timed out.")


def _base_pictures(tables: SweepTables) -> Iterator[Picture]:
    """Yield what was learned over simulated time at the base; by the last key, if the lines are too many."""
    base = tables.runs[tables.runs[CONDITION] == BASE]
    arms = independent(base, tables.keys)
    is_split = len(arms) > 1 and group_names(base, [*arms, "run"]).nunique() > MOST_LINES
    for index, (name, runs) in enumerate(
        base.groupby(group_names(base, arms[-1:] if is_split else []), sort=False)
    ):
        if index < MOST_ROWS and (picture := time_picture(replace(tables, runs=runs))):
            title = f"{picture.title}, at the base" + (f" with {name}" if is_split else "")
            yield replace(picture, name=picture.name + (f"-{index + 1}" if index else ""), title=title)


def findings_picture(tables: SweepTables) -> Picture | None:
    """Return what was learned beside what it costs: over the only key, or as heat maps over several."""
    runs, varied = drawable(tables), independent(tables.runs, tables.keys)
    main = runs[runs["run"] == MAIN]
    ratios = ("time_to_target_ratio", "step_ratio")
    # On one seed that time is noisy. But a point that never reaches the target must not look cheap.
    is_noisy = has_one_seed(main) and not unreached_points(main, ratios[0])
    choices = (as_shown(runs, LEARNED), (*(ratios[::-1] if is_noisy else ratios), "step_s"))
    shown = [found[0] for names in choices if (found := [name for name in names if has_values(main, name)])]
    if not varied or not shown:
        return None
    if len(varied) == 1:
        return _panels(runs, varied, shown, "findings", "Learning and cost")
    if has_values(main, "attack_success"):  # a backdoor does not show in the accuracy
        shown.insert(1, "attack_success")
    shown = [shown[0], *(column for column in shown[1:] if _differs(main, column))]
    across, rows = varied[0], varied[1:]
    hidden = rows[1:] if group_names(main, rows).nunique() > MOST_BARS else []
    rows = rows[: len(rows) - len(hidden)]
    width, height = main[across].nunique(), group_names(main, rows).nunique()
    is_stacked = width > 7 or len(shown) > 2
    size = (
        max(10.0, 3.0 + 0.5 * width),
        0.9 + _room_below(main[across]) + (0.8 + 0.3 * height) * (len(shown) if is_stacked else 1),
    )
    figure = Figure(figsize=size, layout="constrained")
    frames = []
    for index, column in enumerate(shown):
        axes = figure.add_subplot(*((len(shown), 1) if is_stacked else (1, len(shown))), index + 1)
        worst = worst_of(estimates(main, column, varied), column, [across, *rows])
        cells = cells_of(worst, column, across, rows, unreached_points(main, column))
        draw_heat(axes, cells, column, across, rows, bool(hidden))
        if index and not is_stacked:
            axes.set(ylabel="", yticks=[])
        if is_stacked and index < len(shown) - 1:
            axes.set(xlabel="", xticks=[])
        frames.append(cells.assign(measure=column))
    data = pd.concat(frames)
    return Picture(
        "findings",
        "Learning and cost",
        "Means over completed seeds; darker is worse."
        + (f" Each cell is the worst case over {_names(hidden)}." if hidden else "")
        + (f" {STAR}" if (data["mean"].notna() & (data["completed"] < data["seeds"])).any() else ""),
        f"Heat maps over {_names(varied)}: {_spans(data)}.",
        figure,
        data,
    )


def _differs(runs: pd.DataFrame, column: str) -> bool:
    """Return whether the points' means of a column differ as they are printed."""
    return runs.groupby("point")[column].mean().map(number).nunique() > 1


def _room_below(values: pd.Series) -> float:
    """Return the inches that the names of these values take when they are turned."""
    return 0.04 * min(60, max(map(len, short_names(values))))


def _names(keys: Sequence[str]) -> str:
    return " and ".join(key_measure(key).name for key in keys)


def _spans(data: pd.DataFrame) -> str:
    spans = data.groupby("measure", sort=False)["mean"].agg(["min", "max"])
    return "; ".join(
        f"{measure_of(name).name} from {number(low)} to {number(high)} {measure_of(name).unit}".rstrip()
        for name, low, high in spans.itertuples()
    )


def bands_picture(tables: SweepTables) -> Picture | None:
    """Return accuracy and loss over steps: a line per group of seeds, a band for its spread."""
    return _curves(tables, "bands", "over steps", over_time=False)


def time_picture(tables: SweepTables) -> Picture | None:
    """Return accuracy and loss over simulated time, where a slower protocol shows its price."""
    has_time = has_values(tables.steps, "finished_s")
    return _curves(tables, "time", "over simulated time", over_time=True) if has_time else None


def _curves(tables: SweepTables, name: str, over: str, over_time: bool) -> Picture | None:
    shown = as_shown(drawable(tables), LEARNED)
    title = f"{measure_of(shown[0]).name.capitalize()} and loss {over}"
    found = {column: curves for column in shown if len(curves := curves_of(tables, column))}
    if not found:
        return None
    figure, drawn = _draw_curves(tables, found, shown[-1], over_time)
    data = pd.concat(
        curves.assign(
            figure=column, **{end: curves[end] / measure_of(column).factor for end in ("mean", "low", "high")}
        )
        for column, curves in found.items()
    )
    groups = data["group"].nunique()
    return Picture(
        name,
        title,
        f"On the test set. {MEANS}."
        + (" A step stands at the mean time of its end." if over_time else "")
        + (
            f" {drawn} of {groups} groups, from the worst to the best; the figure's CSV file holds all."
            if groups > drawn
            else ""
        ),
        f"Line charts with bands for {groups} groups of runs.",
        figure,
        data[["group", "figure", "step", "mean", "low", "high", "time_s", "attack_step", "attack_s"]],
    )


def _draw_curves(
    tables: SweepTables, found: dict[str, pd.DataFrame], loss: str, over_time: bool
) -> tuple[Figure, int]:
    """Return a figure of each column's curves, and how many groups it shows: all, if a page has the room."""
    runs = drawable(tables)
    keys = [*tables.keys, "run"]
    facets = arranged(runs, keys, Facets())
    grids = [Grid(tables, runs, column, "time" if over_time else "step", facets) for column in found]
    rows, columns = grids[0].shape
    if 1 < rows * columns <= MOST_PANELS:
        figure = Figure(figsize=(10.0, 0.6 + len(grids) * (0.4 + 1.9 * rows)), layout="constrained")
        for part, grid in zip(figure.subfigures(len(grids), squeeze=False).flat, grids):
            panels = grid.draw(part)
            if grid.column == loss:
                for axes in panels:
                    cap_loss(axes, [means for _, means in found[loss].groupby("group")["mean"]])
        name_lines(figure, runs, facets.hue)
        return figure, pd.concat(found)["group"].nunique()
    figure, panels = canvas(len(found), height=4.2, width=10.0)
    drawn = _spread_groups(next(iter(found.values())))
    for axes, (column, curves) in zip(panels, found.items()):
        some = curves[curves["group"].isin(drawn)]
        draw_curves(axes, some, column, over_time)
        if column == loss:
            cap_loss(axes, [means for _, means in some.groupby("group")["mean"]])
    name_lines(figure, runs, keys)
    return figure, len(drawn)


def _spread_groups(curves: pd.DataFrame) -> pd.Index:
    """Return as many groups as a panel holds, evenly spaced by the rank of their last value."""
    ranked = curves.groupby("group", sort=False)["mean"].last().sort_values(kind="stable").index
    return ranked[np.linspace(0, len(ranked) - 1, min(MOST_LINES, len(ranked))).round().astype(int)]


def facets_picture(tables: SweepTables) -> Picture | None:
    """Return the main figures over the first varied key, a row of panels for each value of the second.

    None where nothing varies.
    """
    runs = drawable(tables)
    shown = [column for column in as_shown(runs, FACETS) if has_values(runs, column)]
    return _panels(runs, independent(runs, tables.keys), shown, "facets", "Figures by setting")


def robustness_picture(tables: SweepTables) -> Picture | None:
    """Return accuracy, what attacks achieved and who was removed; None without Byzantine or removed peers."""
    runs = drawable(tables)
    if not has_values(runs, "byzantine") and not has_values(runs, "honest_removed"):
        return None
    shown = [column for column in as_shown(runs, ROBUSTNESS) if column in runs and runs[column].notna().any()]
    if not any(has_values(runs, column) for column in REMOVED) and len(shown) > len(REMOVED):
        shown = [column for column in shown if column not in REMOVED]  # the findings say that nobody was
    return _panels(runs, independent(runs, tables.keys), shown, "robustness", "Robustness", most_lines=MOST_LINES)


def _panels(
    runs: pd.DataFrame, varied: list[str], shown: list[str], name: str, title: str, most_lines: int = 0
) -> Picture | None:
    """Return a panel for each column over the first key; the second has rows unless `most_lines` suffice."""
    if not varied or not shown:
        return None
    across, lines = varied[0], [*varied[1:], *independent(runs, ["run"])]
    down = varied[1:2] if group_names(runs, lines).nunique() > most_lines else []
    lines = lines[len(down) :]
    row_names = pd.Series(short_names(runs[down[0]]) if down else "all", runs.index)
    titles = dict(zip(row_names, group_names(runs, down)))
    with_values = set(row_names[runs[shown].notna().any(axis="columns")])
    lacking = [titles.pop(row) for row in list(titles) if row not in with_values]
    rows = list(titles)[:MOST_ROWS]
    below_inches = _room_below(runs[across]) * (2 if runs[across].nunique() > MOST_SLANTED else 1)
    figure = Figure(
        figsize=(max(10.0, 2.9 * len(shown)), 1.2 + below_inches + 2.2 * len(rows)),
        layout="constrained",
    )
    grid = figure.subplots(len(rows), len(shown), squeeze=False, sharex=True, sharey="col")
    frames = []
    for index, column in enumerate(shown):
        points = points_of(runs, column, across, lines, row_names)
        frames.append(points.assign(measure=column).dropna(subset=["mean"]))
        for axes, row in zip(grid[:, index], rows):
            draw_points(axes, points, column, is_wide(runs[across]), row)
            below = key_measure(across).heading if row == rows[-1] else ""
            label(axes, titles[row] if down and not index else "", below, measure_of(column, alone=True).heading)
    name_lines(figure, runs, lines)
    data = pd.concat(frames)
    left_out = len(titles) > MOST_ROWS or data["line"].nunique() > MOST_LINES
    return Picture(
        name,
        title,
        f"{MEANS}."
        + (" Not all settings are drawn; the figure's CSV file holds them all." if left_out else "")
        + (
            " A point that misses the target has no time."
            if any(unreached_points(runs, one) for one in shown)
            else ""
        )
        + (f" No run has a value with {'; '.join(lacking)}." if lacking else ""),
        f"{len(rows)} by {len(shown)} panels over {_names([across])}: {_spans(data)}.",
        figure,
        data[["measure", "row", "line", "x", "mean", "low", "high"]],
    )


def fit_exponent(x: np.ndarray, y: np.ndarray) -> tuple[float, float] | None:
    """Return the exponent k of y ~ x^k by least squares on logarithms, and half its interval; None if undefined.

    >>> k, half = fit_exponent(np.array([1.0, 2.0, 4.0, 8.0]), np.array([3.0, 12.0, 48.0, 192.0]))
    >>> round(k, 6), half < 1e-6
    (2.0, True)
    """
    usable = (x > 0) & (y > 0)
    if len(np.unique(x[usable])) < 3:
        return None
    if np.ptp(np.log(y[usable])) < 1e-9:  # a constant has no correlation, and so no standard error
        return 0.0, 0.0
    fit = stats.linregress(np.log(x[usable]), np.log(y[usable]))
    half = stats.t.ppf(0.5 + LEVEL / 2, usable.sum() - 2) * fit.stderr
    return float(fit.slope), float(half)


def overhead_picture(tables: SweepTables) -> Picture | None:
    """Return what assurance adds to a step of every point, by component; None where no twin was run."""
    runs = drawable(tables)
    if not set(OVERHEADS) <= set(runs) or not any(has_values(runs, part) for part in OVERHEADS):
        return None
    mine = runs[runs["run"] == MAIN]
    means = mine.groupby(group_names(mine, tables.keys), sort=False)[list(OVERHEADS)].mean().dropna(how="all")
    data = means.assign(overhead_step_s=means.sum(axis=1)).rename_axis("point").reset_index()
    shown, total = data.head(MOST_BARS), data["overhead_step_s"]
    figure, [axes] = canvas(1, height=1.6 + 0.32 * len(shown), width=10.0)
    stack(axes, shown, "point", OVERHEADS)
    label(axes, "", f"time of a step beyond the twin {twin_of(runs) or ''}".rstrip() + ", s", "")
    legend(axes, loc="center left", bbox_to_anchor=(1.0, 0.5))
    return Picture(
        "overhead",
        "Overhead by component",
        "Means over completed seeds. A component left of zero is smaller than the twin's, and is subtracted."
        + (f" The first {MOST_BARS} of {len(data)} settings." if len(data) > MOST_BARS else ""),
        f"Stacked bars for {len(data)} points: {total.min():.3g} to {total.max():.3g} s a step.",
        figure,
        data,
    )


def growth_picture(tables: SweepTables, key: str) -> Picture | None:
    """Return how costs grow with one numeric parameter; None unless one varies over three positive points."""
    runs = drawable(tables)
    runs = runs[runs["run"] == MAIN]
    if not is_quantity(runs[key]):
        return None
    x = runs[key].to_numpy(dtype=float)
    fits = {
        cost: fit for cost in COSTS if cost in runs and (fit := fit_exponent(x, runs[cost].to_numpy(dtype=float)))
    }
    if not any(_differs(runs, cost) for cost in fits):
        return None
    figure, [axes] = canvas(1, height=3.8, width=10.0)
    rows, measure = [(cost, *fit) for cost, fit in fits.items()], key_measure(key)
    names = [f"{measure_of(cost, alone=True).name}: exponent {k:z.2f} ± {half:.2f}" for cost, k, half in rows]
    for index, (cost, name) in enumerate(zip(fits, names)):
        means = runs.groupby(key)[cost].mean()
        means = means[(means > 0) & (means.index > 0)]
        axes.plot(means.index, means / means.iloc[0], label=name, **line_look(index))
    axes.set_xscale("log")
    axes.set_yscale("log")
    number_powers(axes.yaxis)
    ticks = runs.loc[x > 0, key].drop_duplicates()
    axes.set_xticks(ticks, short_names(ticks))
    axes.set_xticks([], minor=True)
    label(axes, "", measure.heading, "cost, relative to the first point")
    legend(axes, loc="center left", bbox_to_anchor=(1.0, 0.5))
    return Picture(
        "growth-" + re.sub(r"\W", "-", key),  # a stranger's key can hold the way to another folder
        f"Growth with {measure.name}",
        f"Means over all other settings, both axes logarithmic; exponents by least squares with {LEVEL:.0%} "
        f"intervals.",
        "; ".join(names),
        figure,
        pd.DataFrame(rows, columns=["cost", "exponent", "half_interval"]),
    )
