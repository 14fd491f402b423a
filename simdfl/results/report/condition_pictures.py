"""The figures of a sweep that varies conditions one at a time: a row per condition, a column per arm."""

from collections import Counter
from itertools import groupby, pairwise
from typing import Any

import numpy as np
import pandas as pd
from matplotlib import colormaps
from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.font_manager import FontProperties
from matplotlib.patches import Rectangle
from matplotlib.textpath import text_to_path

from simdfl.results.report.drawing import MUTED, RED, Picture
from simdfl.results.sweeps.conditions import BREAKS, RATIO, broken_seeds, how_broken, loses_honest
from simdfl.scenario.sweeps.sweep_file import CONDITION, FACTOR
from simdfl.support.formatting import format_duration, number

WORDS = {"failed": "cannot run", "aborted": "aborted", "unreached": "unreached"}
SHORT_WORDS = {"failed": "fail", "aborted": "abort", "unreached": "miss"}
SHORT_KEY = "miss: target unreached;  fail: cannot run;  2/3: in two of three seeds;  †: honest peers removed"
MOST_WIDE_ARMS = 12
"""With more columns, cells have the short words."""
FILLS = {"failed": "#d0d0d6", "aborted": RED, "unreached": "#f6c08a"}
SOME_SEEDS = "#fdeedd"
DARKEST = 10.0
"""The ratio that has the darkest blue."""
MOST_CONDITIONS, MOST_ARMS, MOST_CHARACTERS = 60, 24, 44
ROW_INCHES, COLUMN_INCHES = 0.215, 0.78
CELL_POINTS, NAME_POINTS, PADDING_INCHES = 9.0, 9.5, 0.08
KEY = (
    "Means over seeds; darker blue is slower. Where only some seeds break, the cell says how many. "
    "†: honest peers were ejected or banned."
)


def conditions_picture(cells: pd.DataFrame) -> Picture:
    """Return :func:`.condition_cells` as a figure of the report."""
    is_cut = cells[CONDITION].nunique() > MOST_CONDITIONS or len(_arms(cells)) > MOST_ARMS
    return Picture(
        "conditions",
        "Cost and failure by condition",
        KEY + (" Not all points are drawn; the figure's CSV file holds them all." if is_cut else ""),
        f"Time to {cells['target'].iloc[0]} over the twin's, from {number(cells[RATIO].min())} to "
        f"{number(cells[RATIO].max())}; {(how_broken(cells) != '').sum()} of {len(cells)} points break.",
        draw_conditions(cells),
        cells,
    )


def draw_conditions(cells: pd.DataFrame) -> Figure:
    """Return each point's time to the target over the twin's, or how it broke, beside the twin's own time."""
    looks = [_look(cell, broken) for cell, broken in zip(cells.to_dict("records"), broken_seeds(cells))]
    texts = [text + (" †" if loses else "") for (text, _), loses in zip(looks, loses_honest(cells))]
    whole = cells[cells["failed"] + cells["aborted"] == 0]  # the others have means over fewer seeds
    times_s = whole.groupby(CONDITION, sort=False)["twin_target_s"].agg(["min", "max"])
    # Arms with other data or models have twins of their own.
    shared = {
        name: "unreached" if np.isnan(low) else format_duration(low)
        for name, low, high in times_s.itertuples()
        if not high > 1.001 * low
    }
    title = f"Time to {cells['target'].iloc[0]}, as a multiple of the twin's under the same condition"
    drawn = cells.assign(text=texts, fill=[fill for _, fill in looks])
    return _table(drawn, title, shared if len(shared) == len(times_s) else {})


def _look(cell: dict[Any, Any], broken: int) -> tuple[str, Any]:
    """Return the text and the colour of a point."""
    if broken:
        way = max(BREAKS, key=cell.__getitem__)
        if broken == cell["seeds"]:
            return WORDS[way], FILLS[way]
        short = SHORT_WORDS[way]
        return f"{broken}/{cell['seeds']} {short}", FILLS[way] if 2 * broken > cell["seeds"] else SOME_SEEDS
    if np.isnan(cell[RATIO]):
        return "–", "white"
    return f"{cell[RATIO]:.2f}" if cell[RATIO] < 10 else number(cell[RATIO]), _blue(
        np.log(max(1.0, cell[RATIO])) / np.log(DARKEST)
    )


def _blue(darkness: float) -> Any:
    return colormaps["Blues"](0.05 + 0.9 * min(1.0, max(0.0, darkness)))


def _arms(cells: pd.DataFrame) -> list[tuple[str, str]]:
    return list(dict.fromkeys(zip(cells["subject"], cells["level"])))


def _table(cells: pd.DataFrame, title: str, twin_times: dict[Any, str]) -> Figure:
    """Return the cells' ``text`` on their ``fill``; gaps part factors and subjects."""
    conditions = cells.drop_duplicates(CONDITION).head(MOST_CONDITIONS)
    arms = _arms(cells)[:MOST_ARMS]
    down = dict(zip(conditions[CONDITION], _places(list(conditions[FACTOR]), 0.25)))
    if is_short := len(arms) > MOST_WIDE_ARMS:
        cells = cells.assign(
            text=cells["text"].replace({WORDS[way]: SHORT_WORDS[way] for way in WORDS}, regex=True)
        )
    widths = _widths(cells, arms)
    gaps = np.array(_places([subject for subject, _ in arms], 0.1)) - np.arange(len(arms))
    across = dict(zip(arms, gaps + np.cumsum([0.0, *widths.values()])[:-1]))
    height, width = max(down.values()) + 1, across[arms[-1]] + widths[arms[-1]]
    left_inches = max(_inches(name[:MOST_CHARACTERS], NAME_POINTS) for name in down) + 0.8 * bool(twin_times)
    size = (max(10.0, 0.1 + left_inches + width), 0.45 + ROW_INCHES * (height + 2 + is_short))
    figure = Figure(figsize=size, layout="constrained")
    axes = figure.subplots()
    for condition, subject, level, text, fill in cells[
        [CONDITION, "subject", "level", "text", "fill"]
    ].to_numpy():
        if condition in down and (subject, level) in across:
            _cell(axes, (across[subject, level], down[condition]), widths[subject, level], text, fill)
    for subject, group in groupby(arms, key=lambda arm: arm[0]):
        own = list(group)
        _write(axes, (across[own[0]] + across[own[-1]] + widths[own[-1]]) / 2, -1.5, subject, weight="bold")
    for arm, place in across.items():
        _write(axes, place + widths[arm] / 2, -0.5, arm[1])
    axes.set_xlabel(SHORT_KEY if is_short else "", fontsize=CELL_POINTS, color=MUTED)
    for condition, text in twin_times.items():
        if condition in down:
            _write(axes, -0.4, down[condition] + 0.5, text, color=MUTED)
    if twin_times:
        _write(axes, -0.4, -1.5, "twin", weight="bold", color=MUTED)
    names = [cells["level_name"].iloc[0], *down]
    axes.set_yticks([-0.5, *(place + 0.5 for place in down.values())], [name[:MOST_CHARACTERS] for name in names])
    axes.get_yticklabels()[0].set(style="italic")
    axes.set(xlim=(-0.8 if twin_times else 0.0, width), ylim=(height, -2.0), xticks=[], title=title)
    axes.tick_params(length=0, labelsize=9.5)
    axes.grid(visible=False)
    axes.spines[:].set_visible(False)
    return figure


def _inches(text: str, points: float) -> float:
    """Return the width that a text needs, with its padding."""
    width, _, _ = text_to_path.get_text_width_height_descent(text, FontProperties(size=points), ismath=False)
    return float(width) / 72 + PADDING_INCHES


def _widths(cells: pd.DataFrame, arms: list[tuple[str, str]]) -> dict[tuple[str, str], float]:
    """Return the inches of each column: enough for its cells, its level and its share of the bold subject."""
    least = COLUMN_INCHES if len(arms) <= MOST_WIDE_ARMS else 0.0
    texts, levels = cells.groupby(["subject", "level"])["text"], Counter(subject for subject, _ in arms)
    return {
        (subject, level): max(
            least,
            _inches(level, NAME_POINTS),
            1.15 * _inches(subject, NAME_POINTS) / levels[subject],
            *(_inches(text, CELL_POINTS) for text in set(texts.get_group((subject, level)))),
        )
        for subject, level in arms
    }


def _places(groups: list[str], gap: float) -> list[float]:
    """Return consecutive places, with a gap wherever the group changes."""
    changes = np.cumsum([0, *(before != group for before, group in pairwise(groups))])
    return [index + gap * float(count) for index, count in enumerate(changes)]


def _cell(axes: Axes, corner: tuple[float, float], width: float, text: str, fill: Any) -> None:
    x, y = corner
    patch = axes.add_patch(Rectangle(corner, width, 1.0, facecolor=fill, edgecolor="white", linewidth=0.8))
    is_dark = np.dot(patch.get_facecolor()[:3], (0.3, 0.59, 0.11)) < 0.5
    _write(axes, x + width / 2, y + 0.53, text, color="white" if is_dark else "black", fontsize=CELL_POINTS)


def _write(axes: Axes, x: float, y: float, text: str, **look: Any) -> None:
    axes.text(x, y, text, ha="center", va="center", in_layout=False, **{"fontsize": 9.5, **look})
