"""The figures of a sweep's report: those of its answers, learning curves, and the components of its costs.

Bands are Student's t intervals of the mean over seeds, 95 %.
"""

from dataclasses import replace

import numpy as np
import pandas as pd
from matplotlib.figure import Figure

from simdfl.results.metrics.intervals import LEVEL
from simdfl.results.metrics.measures import measure_of
from simdfl.results.report.condition_pictures import conditions_picture
from simdfl.results.report.drawing import Picture, canvas, cap_loss, label, legend, stack
from simdfl.results.report.effect_picture import effect_picture
from simdfl.results.report.sweep_axes import curves_of, draw_curves
from simdfl.results.report.sweep_grid import Grid, name_lines
from simdfl.results.storage.tables import SweepTables
from simdfl.results.sweeps.conditions import condition_cells
from simdfl.results.sweeps.design import design_of
from simdfl.results.sweeps.effects import effects
from simdfl.results.sweeps.estimates import as_shown, drawable, has_values, twin_of, twin_timed_out
from simdfl.results.sweeps.facets import MOST_LINES, Facets, arranged
from simdfl.results.sweeps.point_labels import group_names
from simdfl.results.text.sweep_findings import answers
from simdfl.scenario.sweeps.points import MAIN
from simdfl.scenario.sweeps.sweep_file import BASE, CONDITION

MOST_BARS = 24
MOST_PANELS = 16
LEARNED = ("accuracy", "loss")
FURTHER = ("assurance_bytes", "gas", "removed_share", "last_ban_s", "honest_removed")
"""Figures that answer no question, and are drawn as those that do."""
OVERHEADS = {
    "overhead_compute_s": "computing",
    "overhead_traffic_s": "sending",
    "overhead_chain_s": "chain",
    "overhead_waiting_s": "waiting",
}
MEANS = f"Means over completed seeds; bands are {100 * LEVEL:.0f} % t intervals within the possible values"


def sweep_pictures(tables: SweepTables) -> list[Picture]:
    """Return the figures of a sweep's answers, and then all others that have something to show."""
    design, cells = design_of(tables, drawable(tables)), condition_cells(tables)
    made = [effect_picture(one.design, one.column, one.effects) for one in answers(tables) if one.column]
    made += [
        conditions_picture(cells) if len(cells) else None,
        time_picture(tables),
        bands_picture(tables),
        overhead_picture(tables),
    ]
    shown = [column for column in FURTHER if has_values(design.runs, column)]
    made += [effect_picture(design, column, effects(design, column)) for column in shown]
    return [picture for picture in made if picture is not None]


def bands_picture(tables: SweepTables) -> Picture | None:
    """Return accuracy and loss over steps: a line per group of seeds, a band for its spread."""
    return _curves(tables, "bands", "over steps", over_time=False)


def time_picture(tables: SweepTables) -> Picture | None:
    """Return accuracy and loss over simulated time, where a slower protocol shows its price."""
    has_time = has_values(tables.steps, "finished_s")
    return _curves(tables, "time", "over simulated time", over_time=True) if has_time else None


def _curves(tables: SweepTables, name: str, over: str, over_time: bool) -> Picture | None:
    if CONDITION in tables.keys:
        tables, over = replace(tables, runs=tables.runs[tables.runs[CONDITION] == BASE]), f"{over}, at the base"
    shown = as_shown(drawable(tables), LEARNED)
    title = f"{measure_of(shown[0]).name.capitalize()} and loss {over}"
    found = {column: curves for column in shown if len(curves := curves_of(tables, column, over_time=over_time))}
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
        + (" No time is compared with that of a twin that timed out." if twin_timed_out(runs).any() else "")
        + (f" The first {MOST_BARS} of {len(data)} settings." if len(data) > MOST_BARS else ""),
        f"Stacked bars for {len(data)} points: {total.min():.3g} to {total.max():.3g} s a step.",
        figure,
        data,
    )
