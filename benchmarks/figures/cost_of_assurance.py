"""The sweep ``cost_of_assurance``: the time of a step against the chance that an invalid gradient escapes.

Its runs are kept as ``simdfl sweep`` keeps them, so with ``--cache sweeps`` the page is made from that folder.
"""

from pathlib import Path
from typing import Any

import pandas as pd
from matplotlib.figure import Figure

from benchmarks.figures.claim import markdown, plan
from benchmarks.figures.cost_of_verification import runs_with_twins
from benchmarks.figures.style import DASHES, MARKERS, SHADES

NAME, PAGE = "cost_of_assurance", "results/cost"
TRIALS = 1
AXES = ["job", "assurance"]
JOBS = ["mostly computes", "open_training", "mostly sends", "tiny"]
"""The other rows of the sweep are conditions of ``open_training``."""


def compute(trials: int, seed: int, cache: Path) -> pd.DataFrame:
    """Return a row per point, with means over seeds; `cache` is the sweep's folder, and what it lacks is run."""
    rows = []
    for run, ours, twin in runs_with_twins(plan(NAME, trials, seed), cache):
        row = {axis: run.varied[f"variants.{axis}"] for axis in AXES}
        for prefix, result in (("", ours), ("twin_", twin)):
            row |= {prefix + name: result["figures"][name] for name in ("step_s", "speed_up")}
        row["step_ratio"] = row["step_s"] / row["twin_step_s"]
        row["work_ratio"] = _work_s(ours) / _work_s(twin)
        row["escape_probability"] = 1 - ours["figures"]["detection_probability"]
        rows.append(row | {"recomputed_share": ours["figures"]["recomputed_share"]})
    return pd.DataFrame(rows).groupby(AXES, sort=False).mean().reset_index()


def _work_s(result: dict[str, Any]) -> float:
    """Return how long an honest peer's device is busy in a step, checks included."""
    return float(result["figures"]["gradient_work_s"] + result["figures"]["extra_work_s"])


def draw(table: pd.DataFrame) -> Figure:
    """Return each job's ratio to its twin over the chance that an invalid gradient escapes."""
    figure = Figure(figsize=(6.4, 3.8), layout="constrained")
    axes = figure.subplots()
    for job, shade, dashes, marker in zip(JOBS, SHADES, DASHES, MARKERS):
        rows = table[table["job"] == job]
        escapes = 100 * rows["escape_probability"]
        axes.plot(escapes, rows["step_ratio"], color=shade, dashes=dashes, marker=marker, label=job)
    axes.set_xscale("symlog", linthresh=1, linscale=0.5)
    names = [f"{_percent(row.escape_probability)}\n{row.assurance}" for row in rows.itertuples()]
    axes.set_xticks(escapes, names)
    axes.set_yscale("log")
    axes.set_yticks([1, 2, 3, 5, 10, 20], ["1", "2", "3", "5", "10", "20"])
    axes.minorticks_off()
    axes.set(
        xlim=(150, -0.3),
        xlabel="chance that an invalid gradient escapes",
        ylabel="time of a step over the twin's",
    )
    figure.legend(loc="outside upper center", ncols=len(JOBS), frameon=False)
    return figure


def tables(table: pd.DataFrame) -> dict[str, str]:
    """Return what stands between this figure's markers in ``docs/results/cost.md``."""
    levels = list(table["assurance"].unique())
    jobs, conditions = [], []
    for job, rows in table.groupby("job", sort=False):
        points = rows.to_dict("records")
        twin = f"{points[0]['twin_step_s']:,.{0 if points[0]['twin_step_s'] > 10 else 2}f} s"
        if job in JOBS:
            jobs.append(
                [str(job), f"{twin}, speed-up {_speed_up(points[0]['twin_speed_up'])}", *map(_cell, points)]
            )
        else:
            conditions.append([str(job), twin, *(f"{point['step_ratio']:.2f} ×" for point in points)])
    shipped = table[table["job"] == "open_training"]
    work = [["an honest peer's work over the twin's", *(f"{ratio:.1f} ×" for ratio in shipped["work_ratio"])]]
    return {
        "work": markdown(["`open_training`", *levels], work),
        "assurance": markdown(["job", "the twin's step", *levels], jobs),
        "conditions": markdown(["condition", "the twin's step", *levels], conditions),
    }


def _cell(point: dict[Any, Any]) -> str:
    escapes = _percent(point["escape_probability"])
    return f"**{point['step_ratio']:.2f} ×**<br>speed-up {_speed_up(point['speed_up'])}<br>{escapes} escape"


def _speed_up(value: float) -> str:
    return f"{value:.1f}" if value >= 0.1 else "below 0.1"


def _percent(probability: Any) -> str:
    return f"{100 * probability:.2g} %"
