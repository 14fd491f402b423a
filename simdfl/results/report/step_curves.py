"""Curves over the steps of a run and its baselines, with the attack's start and the undone steps."""

from typing import Any

import numpy as np
from matplotlib.axes import Axes
from matplotlib.ticker import MaxNLocator

from simdfl.results.metrics.snapshots import frame_over_time
from simdfl.results.report.drawing import (
    BLUE,
    PALETTE,
    RED,
    TIME_AXIS,
    falls_within,
    label,
    line_look,
    mark_attack,
    step_start_s,
)
from simdfl.results.storage.tables import RunTables
from simdfl.results.text.model_sheets import is_regression, is_tested_on_training

ATTACKED_COLOURS = (RED, PALETTE[1], PALETTE[9])
CALM_COLOURS = (PALETTE[6], PALETTE[8], PALETTE[3], PALETTE[5])
"""For baselines with attackers, and without. None is green, which would vouch for a run that may be ruined."""
STEP_FIGURES = {
    "accuracy": ("Accuracy on the test set", "accuracy, %", 100.0),
    "loss": ("Loss on the test set", "mean cross-entropy, nats", 1.0),
    "attack_success": ("Attack success", "attack success rate, %", 100.0),
    "accuracy_worst": ("Accuracy of the worst honest peer", "accuracy, %", 100.0),
    "removed": ("Removed peers so far", "peers", 1.0),
}
"""Columns of ``steps`` with a title, a unit and its factor; the others are drawn as they are."""
REGRESSION_FIGURES = STEP_FIGURES | {
    "accuracy": ("R² on the test set", "R²", 1.0),
    "loss": ("Loss on the test set", "mean loss", 1.0),
    "accuracy_worst": ("R² of the worst honest peer", "R²", 1.0),
}


def draw_steps(axes: Axes, tables: RunTables, column: str, over_time: bool = False) -> None:
    """Draw a column of ``steps`` over the steps or simulated time, a line for each run that has it."""
    figures = REGRESSION_FIGURES if is_regression(tables) else STEP_FIGURES
    title, unit, factor = figures.get(column, (column, column, 1.0))
    if tables.figures(tables.main).get("shared_accuracy") is not None:
        title = title.replace("on the test set", "of the clients' own models")
    elif is_tested_on_training(tables):
        title = title.replace("test set", "training set")
    starts = {}
    evaluated = tables.frames["steps"].dropna(subset=[column])["step"]
    is_stairs = any(falls_within(attack_step(tables, run), evaluated) for run in tables.runs)
    for run in tables.runs:
        steps, look = tables.of(run, "steps"), run_look(tables, run)
        look["drawstyle"] = "steps-post" if is_stairs else "default"
        rows = (frame_over_time(steps, column) if over_time else steps).dropna(subset=[column])
        if len(rows):
            look["markevery"] = max(1, len(rows) // 12)
            axes.plot(rows["finished_s" if over_time else "step"], factor * rows[column], label=run, **look)
            start = attack_step(tables, run)
            if start <= steps["step"].max():
                ends_s = steps.set_index("step")["finished_s"]
                starts[look["color"]] = step_start_s(ends_s, start) if over_time else start
    shade_undone(axes, tables, over_time)
    mark_attack(axes, starts)
    label(axes, title, TIME_AXIS if over_time else "step", unit)
    if not over_time:
        axes.xaxis.set_major_locator(MaxNLocator("auto", integer=True, steps=[1, 2, 5, 10]))
    if factor == 100.0:
        axes.set_ylim(0.0, 100.0)
    elif unit == "R²" and tables.frames["steps"][column].min() < -1.0:  # a ruined run would flatten the others
        axes.set_yscale("symlog", linthresh=1.0, linscale=3.0)
        axes.set_ylim(top=1.0)
    elif tables.frames["steps"][column].dtype.kind == "i":
        axes.yaxis.set_major_locator(MaxNLocator(integer=True))


def shade_undone(axes: Axes, tables: RunTables, over_time: bool) -> None:
    """Shade the steps of the main run that rollbacks have undone."""
    rows = tables.rows(tables.main, "steps")
    lasts = {row["rolled_back_to"]: row["step"] for row in rows if row.get("rolled_back_to") is not None}
    ends_s = {row["step"]: row["finished_s"] for row in rows}
    for number, (first, last) in enumerate(lasts.items()):
        span = (ends_s.get(first - 1, 0.0), ends_s[last]) if over_time else (first, last + 1)
        axes.axvspan(*span, color=BLUE, alpha=0.12, linewidth=0, label=None if number else "undone steps")


def run_look(tables: RunTables, run: str) -> dict[str, Any]:
    """Return the look of a run's line, the same in every figure; the main run lies on top of its baselines."""
    look = line_look(tables.runs.index(run))
    if run == tables.main:
        return look | {"zorder": 2.4}
    attacked = [other for other in tables.runs[1:] if tables.figures(other)["byzantine"]]
    calm = [other for other in tables.runs[1:] if other not in attacked]
    alike, colours = (attacked, ATTACKED_COLOURS) if run in attacked else (calm, CALM_COLOURS)
    return look | {"color": colours[alike.index(run) % len(colours)]}


def attack_step(tables: RunTables, run: str) -> float:
    """Return the first step in which a peer attacks; infinite if none does."""
    setting = tables.about(run)["setting"]
    byzantine = {row["peer"] for row in tables.rows(run, "peers") if row["byzantine"]}
    starts = [attack["start_step"] for attack in setting["attacks"] if attack["peers"]]
    return float(
        min(starts + [turn["step"] for turn in setting["turns"] if turn["peer"] in byzantine], default=np.inf)
    )
