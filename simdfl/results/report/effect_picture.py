"""One figure of a sweep over the condition that matters, with a dot for each seed."""

from dataclasses import replace

import numpy as np
import pandas as pd
from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.lines import Line2D
from matplotlib.ticker import FuncFormatter, LogLocator, NullFormatter

from simdfl.results.metrics.key_labels import key_measure
from simdfl.results.metrics.measures import SHARES, measure_of
from simdfl.results.report.drawing import PHONE_INCHES, Picture, line_look
from simdfl.results.report.fitting import wrapped
from simdfl.results.report.sweep_axes import DODGE, scale_numbers
from simdfl.results.sweeps.design import Design
from simdfl.results.sweeps.effects import LEAST_R2, Effect
from simdfl.results.sweeps.estimates import estimates, worst_of
from simdfl.results.sweeps.facets import Layout, layout_of
from simdfl.results.sweeps.point_labels import short_names
from simdfl.support.formatting import capitalised, number

PANEL_INCHES, ROW_INCHES, CHARACTER_INCHES = 2.2, 0.21, 0.085
LOGARITHMIC = 20.0
"""Values that span more than this factor stand on a logarithmic axis."""


def effect_picture(design: Design, column: str, found: list[Effect]) -> Picture | None:
    """Return a column as :func:`.layout_of` arranges it; None if only the seed varies."""
    if (layout := layout_of(design, found)) is None:
        return None
    seeds, measure = _seeds(design, column, layout), measure_of(column, alone=True)
    caption = "Large marks are means, and dots are seeds."
    if seeds["value"].hasnans:
        caption += " A cross at the edge marks runs without a value."
    if len(layout.across.keys) > 1:
        caption += f" Along the axis, {layout.across.name} vary together."
    if layout.rest:
        caption += f" Each mean is the worst case over {' and '.join(axis.name for axis in layout.rest)}."
    low, high = (number(end) for end in seeds["value"].agg(["min", "max"]))
    alt = f"{measure.heading}, over {layout.across.name}: from {low} to {high}."
    title = capitalised(measure.name)
    drawn = seeds.assign(value=seeds["value"].clip(lower=LEAST_R2))
    if (seeds["value"] < LEAST_R2).any():
        caption += f" Values below {LEAST_R2:g} are drawn there."
    wide, narrow = (_draw(drawn, column, layout, is_narrow) for is_narrow in (False, True))
    picture = Picture(column, title, caption, alt, wide, seeds[["panel", "line", "x", "seed", "value"]])
    return replace(picture, narrow=replace(picture, figure=narrow))


def _seeds(design: Design, column: str, layout: Layout) -> pd.DataFrame:
    """Return the drawn runs: their ``panel``, ``line``, ``x`` with its ``tick`` and ``place``, and ``value``."""
    runs, across = design.runs, layout.across
    lines = [axis.labels if axis is design.subjects else axis.settings for axis in layout.lines]
    seeds = runs[["point", "run", "seed"]].assign(
        panel=["\n".join(words) for words in zip(*(axis.settings for axis in layout.panels))] or "",
        line=lines[0] if lines else "",
        x=across.labels,
        tick=short_names(runs[across.keys[0]]) if across.is_quantity else across.labels,
        place=runs[across.keys[0]] if across.is_quantity else across.labels.map(across.levels.index),
        value=measure_of(column).factor * runs[column],
    )
    if layout.rest:
        shown = [key for axis in (across, *layout.lines, *layout.panels) for key in axis.keys if key != "run"]
        seeds = seeds.merge(worst_of(estimates(runs, column, shown), column, shown)[["point", "run"]])
    return seeds[seeds.groupby("run")["value"].transform("count") > 0]  # a twin has no overhead


def _draw(seeds: pd.DataFrame, column: str, layout: Layout, is_narrow: bool) -> Figure:
    """Draw panels side by side, or for a phone one below the other. Names without room run down the side."""
    panels, lines = seeds.groupby("panel", sort=False), list(seeds["line"].unique())
    ticks = seeds.drop_duplicates("place").set_index("place")["tick"].sort_index()
    rows, columns = (len(panels), 1) if is_narrow else (1, len(panels))
    width = PHONE_INCHES if is_narrow else min(7.6, 3.6 + PANEL_INCHES * columns)
    room = int((width - 0.7) / columns / len(ticks) / CHARACTER_INCHES)
    longest_word = max(len(word) for name in ticks for word in name.split(" "))
    is_turned = not layout.across.is_quantity and (longest_word >= room or ticks.str.len().max() > 2 * room)
    height = 0.7 + ROW_INCHES * len(ticks) * (1.5 if is_narrow else 1.0) if is_turned else PANEL_INCHES
    if is_turned and not is_narrow:
        width = 2.8 + PANEL_INCHES * columns
    figure = Figure(figsize=(width, 0.4 + rows * height), layout="constrained")
    grid = figure.subplots(rows, columns, sharex=not is_narrow, sharey=True, squeeze=False)
    handles = {}
    for axes, (title, own) in zip(grid.flat, panels):
        for line, dots in own.groupby("line", sort=False):
            index = lines.index(line)
            shift = 0.0 if layout.across.is_quantity else DODGE * ((index + 0.5) / len(lines) - 0.5)
            shifted = dots.assign(place=dots["place"] + shift)
            handles[str(line)] = _draw_line(axes, shifted, index, layout.across.is_quantity, is_turned)
        axes.set_title(wrapped(str(title), int(width / columns / CHARACTER_INCHES)), fontsize="medium")
        _mark_values(axes, seeds["value"], column, is_turned)
        if layout.across.is_quantity:
            kept = scale_numbers(axes, ticks.index, int(2 * (width - 0.7) / columns))
            axes.set_xticks(kept, ticks[kept])
            axes.set_xticks([], minor=True)
            axes.set_xlabel(key_measure(layout.across.keys[0]).heading)
        elif is_turned:
            axes.set_yticks(ticks.index, [wrapped(name, 20 if is_narrow else 40) for name in ticks], fontsize=9)
            axes.set_ylim(len(ticks) - 0.5, -0.5)
        else:
            axes.set_xticks(ticks.index, [wrapped(name, room) for name in ticks])
            axes.set(xlim=(-0.5, len(ticks) - 0.5), xlabel=layout.across.name)
        if not is_narrow:
            axes.label_outer()
    if len(lines) > 1:
        per_row = max(1, int(width / CHARACTER_INCHES / (3 + max(map(len, lines)))))
        names = [wrapped(name, int(width / CHARACTER_INCHES) - 6) for name in handles]
        figure.legend(
            handles.values(), names, loc="outside upper center", ncols=per_row, fontsize=9, columnspacing=1
        )
    return figure


def _draw_line(axes: Axes, dots: pd.DataFrame, index: int, is_joined: bool, is_turned: bool) -> Line2D:
    means, look = dots.groupby("place")["value"].mean(), line_look(index)
    look["markersize"] = 5.5
    lacking = dots.loc[dots["value"].isna(), "place"].unique()
    order = slice(None, None, -1 if is_turned else 1)
    edge = axes.get_yaxis_transform() if is_turned else axes.get_xaxis_transform()
    if not is_joined:
        look["linestyle"] = "none"  # between two names there is nothing
    [line] = axes.plot(*(means.index, means)[order], label=dots["line"].iloc[0], **look)
    axes.plot(*(dots["place"], dots["value"])[order], ".", color=look["color"], alpha=0.4, markersize=4)
    crosses = (lacking, np.ones(len(lacking)))[order]
    axes.plot(*crosses, "x", color=look["color"], mew=1.6, transform=edge, clip_on=False, in_layout=False)
    return line


def _mark_values(axes: Axes, values: pd.Series, column: str, is_turned: bool) -> None:
    """Give the axis of the values its scale, limits and heading."""
    axis, letter = (axes.xaxis, "x") if is_turned else (axes.yaxis, "y")
    low, high = values.min(), values.max()
    scale, limits = "linear", (0.0, 1.12 * high or 1.0)
    if column in SHARES:
        limits = (-3.0, 105.0)
    elif column == "r2":
        limits = (min(0.0, low) - 0.05, 1.05)
    elif 0.0 < LOGARITHMIC * low < high:
        scale, limits = "log", (low / 1.3, 1.5 * high)
    axes.set(**{f"{letter}scale": scale})
    axes.set(**{f"{letter}lim": limits, f"{letter}label": measure_of(column, alone=True).heading})
    if scale == "log" and high < 1e3 * low:
        axis.set_major_locator(LogLocator(subs=(1.0, 3.0)))
    axis.set_major_formatter(FuncFormatter(lambda value, _: number(value)))
    axis.set_minor_formatter(NullFormatter())
