"""Time to equal loss of verified rounds, as a ratio to the twin, which keeps AdamW's moments.

The job is ``open_model`` without attackers, cut to eight peers with one validator and to a context of 16. Each
method gets its best learning rate out of one grid. Times are simulated, and include the job's set-up.
"""

from collections.abc import Iterable
from itertools import product
from pathlib import Path
from typing import Any, NamedTuple

import pandas as pd
from matplotlib.figure import Figure
from rich.console import Console

from benchmarks.figures.style import DASHES, SHADES
from simdfl.execution.jobs import run_jobs
from simdfl.execution.result_cache import ResultCache
from simdfl.results.metrics.overhead import Target, reached
from simdfl.scenario import Scenario, load
from simdfl.scenario.schema import scenario_digest
from simdfl.scenario.twin import unverified_twin
from simdfl.simulation.build import build

TRIALS = 5
"""Seeds; curves are means over them."""
WIDTHS = (16, 32)
RATES = (0.003, 0.006, 0.012, 0.024)
TWIN = "twin"
ROUNDS = {TWIN: 20, "rescaled": 28}
"""By method, which is the twin or a value of ``learning.local_steps.moments``."""
TARGET_ROUNDS = (11, 20)
"""The targets are the twin's mean losses after these rounds, in both of which it is evaluated."""
TUNING_SEEDS = 1
"""Seeds that run the whole grid. The rate with the lowest mean loss between the target rounds wins."""


class Point(NamedTuple):
    """One run."""

    width: int
    method: str
    rate: float
    seed: int


def compute(trials: int, seed: int, cache: Path) -> pd.DataFrame:
    """Return one row per run and evaluation."""
    seeds = range(seed, seed + trials)
    tuning = _run(map(Point._make, product(WIDTHS, ROUNDS, RATES, seeds[:TUNING_SEEDS])), cache)
    best = best_rates(tuning)
    others = [Point(*which, rate, number) for which, rate in best.items() for number in seeds[TUNING_SEEDS:]]
    return pd.concat([tuning, _run(others, cache)], ignore_index=True) if others else tuning


def _run(points: Iterable[Point], cache: Path) -> pd.DataFrame:
    plan = {point: plan_run(point) for point in points}
    keys = {point: scenario_digest(run)[:24] for point, run in plan.items()}
    with ResultCache(cache / "finished.sqlite") as kept:
        jobs = {keys[point]: run for point, run in plan.items()}
        found = run_jobs(measure, jobs, title="runs", kept=kept, console=Console())
    return pd.DataFrame(point._asdict() | row for point, key in keys.items() for row in found[key]["evaluated"])


def plan_run(point: Point) -> Scenario:
    """Return the scenario of a run."""
    changes = {
        "adversaries": "[]",
        "beacon.paired": "true",
        "network.host": "ideal",
        "peers.count": 8,
        "protocol.validators": 1,
        "protocol.steps": ROUNDS[point.method],
        "learning.dataset.params": "{context: 16, n_test: 512}",
        "learning.model.params.width": point.width,
        "learning.local_steps.optimiser.learning_rate": point.rate,
        "learning.local_steps.moments": "auto" if point.method == TWIN else point.method,
        "learning.evaluate_every": 2,
    }
    scenario = load("open_model", [f"{key}={value}" for key, value in changes.items()], seed=point.seed).scenario
    return unverified_twin(scenario) if point.method == TWIN else scenario


def measure(scenario: Scenario) -> dict[str, Any]:
    """Run one scenario; return step, simulated time and loss of each evaluation."""
    rows = [row for row in build(scenario).run().steps if row["loss"] is not None]
    return {"evaluated": [{key: row[key] for key in ("step", "finished_s", "loss")} for row in rows]}


def best_rates(table: pd.DataFrame) -> dict[tuple[int, str], float]:
    """Return the best learning rate by width and method."""
    is_tuning = table["seed"] < table["seed"].min() + TUNING_SEEDS
    judged = table[is_tuning & (table["step"] + 1).between(*TARGET_ROUNDS)]
    losses = judged.groupby(["width", "method", "rate"])["loss"].mean().sort_values(ascending=False)
    return {(width, method): rate for width, method, rate in losses.index}  # the last one stays


def mean_curves(table: pd.DataFrame) -> dict[tuple[int, str], pd.DataFrame]:
    """Return step, time and loss at the best rate as means over the seeds, by width and method."""
    runs = table.groupby(["width", "method", "rate"])
    return {
        which: runs.get_group((*which, rate)).groupby("step")[["finished_s", "loss"]].mean().reset_index()
        for which, rate in best_rates(table).items()
    }


def time_ratios(table: pd.DataFrame) -> dict[tuple[int, str, int], float | None]:
    """Return the time to equal loss over the twin's, by width, method and target round; None if unreached."""
    curves: dict[tuple[int, str], Any] = {
        which: curve.to_dict("records") for which, curve in mean_curves(table).items()
    }
    ratios: dict[tuple[int, str, int], float | None] = {}
    for (width, method), rounds in product(curves, TARGET_ROUNDS):
        twin = curves[width, TWIN]
        target = Target("loss", max(row["loss"] for row in twin if row["step"] + 1 >= rounds))
        ours, theirs = reached(curves[width, method], target), reached(twin, target)
        ratios[width, method, rounds] = ours.time_s / theirs.time_s if ours and theirs else None
    return ratios


def draw(table: pd.DataFrame) -> Figure:
    """Return the figure: loss over simulated time for each model, with rates and ratios in the legend."""
    figure = Figure(figsize=(6.4, 3.2), layout="constrained")
    curves, rates, ratios = mean_curves(table), best_rates(table), time_ratios(table)
    for axes, width in zip(figure.subplots(1, len(WIDTHS), sharey=True), WIDTHS):
        for style, method in enumerate(ROUNDS):
            curve, label = curves[width, method], f"{method}, rate {rates[width, method]:g}"
            if method != TWIN:
                found = (ratios[width, method, rounds] for rounds in TARGET_ROUNDS)
                label += ": " + ", ".join("not reached" if one is None else f"{one:.2f}" for one in found)
            minutes = curve["finished_s"] / 60
            axes.plot(minutes, curve["loss"], color=SHADES[style], dashes=DASHES[style], label=label)
        twin = curves[width, TWIN]
        targets = twin[(twin["step"] + 1).isin(TARGET_ROUNDS)]
        axes.plot(targets["finished_s"] / 60, targets["loss"], "o", color=SHADES[0], ms=4)
        axes.set(xlabel="simulated time (min)", title=f"transformer of width {width}")
        axes.legend(frameon=False, fontsize=7, title="time to each dot's loss, twin = 1", title_fontsize=7)
    figure.axes[0].set_ylabel("test loss (nats)")
    return figure
