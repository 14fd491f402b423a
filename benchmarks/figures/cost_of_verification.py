"""The sweep ``cost_of_verification`` as a map of where verification is cheap, with one-off and recurring costs.

Its runs are kept as ``simdfl sweep`` keeps them, so with ``--cache sweeps`` the page is made from that folder.
"""

from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
from matplotlib.colors import BoundaryNorm, ListedColormap
from matplotlib.figure import Figure
from matplotlib.patches import Patch
from rich.console import Console

from benchmarks.figures.claim import markdown, plan
from simdfl.errors import UserError
from simdfl.execution.sweep import Done, run_sweep
from simdfl.results.metrics.overhead import given_target, ratios
from simdfl.results.sweeps.cost_split import COSTS, split_costs
from simdfl.results.sweeps.sweep_tables import collect_sweep, write_sweep
from simdfl.scenario.sweeps.points import Plan, PlannedRun

NAME, PAGE = "cost_of_verification", "results/cost"
TRIALS = 1
AXES = ["training", "updates", "peers", "links"]
CHEAP, COSTLY = 1.25, 2.0
BANDS = {f"below {CHEAP:g} times": "#9ecae1", f"{CHEAP:g} to {COSTLY:g} times": "#fdf0c4", "more": "#f4a582"}
COUNTS = ("byzantine_removed", "last_ban_step", "fallback_steps")
NAMES = {"verified": "verified, whole exchange", "partitioned": "verified, partitioned", "btard": "btard"}
UPDATES = {"whole": "uncompressed", "top-k": "top-k"}
TABULATED_LINKS = "100 Mbit/s"
LONG_TABLES = ("costs",)


def compute(trials: int, seed: int, cache: Path) -> pd.DataFrame:
    """Return a row per point, with means over seeds; `cache` is the sweep's folder, and what it lacks is run."""
    planned = plan(NAME, trials, seed)
    finished = runs_with_twins(planned, cache)
    rows = []
    for run, ours, twin in finished:
        row = {axis: run.varied[f"variants.{axis}"] for axis in AXES}
        row["time_ratio"] = ours["steps"][-1]["finished_s"] / twin["steps"][-1]["finished_s"]
        row["time_to_target_ratio"] = ratios(ours, twin, given_target(run.scenario.output))[
            "time_to_target_ratio"
        ]
        for prefix, result in (("", ours), ("twin_", twin)):
            row[f"{prefix}accuracy"] = result["figures"]["accuracy"]
            for unit, column in COSTS.items():
                costs = split_costs([step[column] or 0.0 for step in result["steps"]])
                row[f"{prefix}once_{unit}"], row[f"{prefix}round_{unit}"] = costs
        rows.append(row | {key: ours["figures"].get(key) for key in COUNTS})
    by_point = pd.DataFrame(rows).set_index(AXES).astype(float).groupby(AXES, sort=False)
    is_whole = by_point.count().eq(by_point.size(), axis=0)  # a mean of the lucky seeds would flatter
    return by_point.mean().where(is_whole).reset_index()


def runs_with_twins(planned: Plan, cache: Path) -> list[tuple[PlannedRun, Done, Done]]:
    """Complete a sweep in its folder; return each run with its result and its twin's. All must complete."""
    done = run_sweep(planned, cache, console=Console())
    write_sweep(cache, collect_sweep(planned, done))
    finished = []
    for run in planned.runs:
        ours, twin = done[run.key], done[planned.twins.of[run.key]]
        if not ours["outcome"] == twin["outcome"] == "completed":
            raise UserError(f"sweep {planned.sweep.name}, point {run.point}: {ours['reason'] or twin['reason']}")
        finished.append((run, ours, twin))
    return finished


def draw(table: pd.DataFrame) -> Figure:
    """Return the map: the job's time over its twin's by peers and links, for each protocol and kind of update."""
    figure = Figure(figsize=(7.2, 7.6), layout="constrained")
    panels = figure.subplots(table["training"].nunique(), table["updates"].nunique(), sharex=True, sharey=True)
    peers, links = table["peers"].unique(), table["links"].unique()
    colours, norm = ListedColormap(list(BANDS.values())), BoundaryNorm([0, CHEAP, COSTLY, 1e9], len(BANDS))
    for axes, ((training, updates), rows) in zip(panels.flat, table.groupby(AXES[:2], sort=False)):
        cells = rows.pivot_table("time_ratio", "peers", "links").loc[peers, links].to_numpy()
        axes.pcolormesh(cells, cmap=colours, norm=norm, edgecolors="white", linewidth=1.5)
        for (row, column), ratio in np.ndenumerate(cells):
            text, weight = f"{ratio:.{2 if ratio < COSTLY else 1}f}", "bold" if ratio < CHEAP else "normal"
            axes.text(column + 0.5, row + 0.5, text, ha="center", va="center", weight=weight)
        axes.set_xticks(np.arange(len(links)) + 0.5, links)
        axes.set_yticks(np.arange(len(peers)) + 0.5, peers)
        axes.set(
            title=f"{NAMES[str(training)]}\n{UPDATES[str(updates)]} updates", ylim=(len(peers), 0), frame_on=False
        )
        axes.tick_params(length=0)
    figure.supylabel("peers", size="medium")
    handles = [Patch(color=colour, label=label) for label, colour in BANDS.items()]
    title = "time of the whole job, as a multiple of unverified all-reduce"
    figure.legend(handles=handles, title=title, loc="outside lower center", ncols=len(BANDS), frameon=False)
    return figure


def tables(table: pd.DataFrame) -> dict[str, str]:
    """Return the table of one-off and recurring costs, which ``docs/results/cost.md`` links."""
    heads = ["protocol", "updates", "peers", "once: time", "once: gas", "a round: time", "the twin's"]
    heads += ["a round: work", "a round: bytes", "a round: gas"]
    return {"costs": markdown(heads, [*map(_line, table[table["links"] == TABULATED_LINKS].to_dict("records"))])}


def _line(row: dict[Any, Any]) -> list[str]:
    once, each = (
        f"{row[key] / 1e6:.1f} million" if row["round_gas"] else "–" for key in ("once_gas", "round_gas")
    )
    return [
        NAMES[row["training"]],
        UPDATES[row["updates"]],
        row["peers"],
        f"{round(row['once_s']):,} s",
        once,
        *(f"{row[key]:,.0f} s" for key in ("round_s", "twin_round_s")),
        *(f"{row[key] / row[f'twin_{key}']:.2f} ×" for key in ("round_busy_s", "round_bytes")),
        each,
    ]
