"""The sweep ``plan_a_job``: what each design of one job costs, calm and at worst, and how sure it is.

Its runs are kept as ``simdfl sweep`` keeps them, so with ``--cache sweeps`` the page is made from that folder.
"""

from __future__ import annotations

from fractions import Fraction
from pathlib import Path
from typing import Any

import pandas as pd
from matplotlib.figure import Figure

from benchmarks.figures.claim import markdown, plan
from benchmarks.figures.cost_of_verification import runs_with_twins
from benchmarks.figures.style import SHADES
from contracts_model.incentives import derive_deposit
from simdfl.units import ETHER

NAME, PAGE = "plan_a_job", "run/plan-a-job"
TRIALS = 1
GAIN_ETH = 10
"""What one invalid update is taken to be worth to an attacker."""
HOUR_S = 3600


def compute(trials: int, seed: int, cache: Path) -> pd.DataFrame:
    """Return a row per design, with means over seeds; `cache` is the sweep's folder, and what it lacks is run."""
    rows = []
    for run, ours, twin in runs_with_twins(plan(NAME, trials, seed), cache):
        figures = ours["figures"]
        found = Fraction(figures["detection_probability"])
        stake_wei = derive_deposit(GAIN_ETH * ETHER, found, run.scenario.contracts.reporter_percent)
        rows.append(
            {
                "design": run.varied["variants.design"],
                "twin_step_s": twin["figures"]["step_s"],
                "step_s": figures["step_s"],
                "twin_job_s": twin["steps"][-1]["finished_s"],
                "job_s": ours["steps"][-1]["finished_s"],
                "worst_step_s": figures["worst_step_s"],
                "escape_probability": float(1 - found),
                "stake_eth": stake_wei / ETHER,
                "fees_eth": figures["fees_eth"],
            }
        )
    return pd.DataFrame(rows).groupby("design", sort=False).mean().reset_index()


def draw(table: pd.DataFrame) -> Figure:
    """Return each design's calm round within its worst one."""
    figure = Figure(figsize=(6.4, 2.4), layout="constrained")
    axes = figure.subplots()
    axes.barh(table["design"], table["worst_step_s"] / HOUR_S, color="lightgrey", label="bound under stalling")
    axes.barh(table["design"], table["step_s"] / HOUR_S, color=SHADES[0], label="calm")
    axes.invert_yaxis()
    axes.set(xlabel="time of a round, hours")
    figure.legend(loc="outside upper center", ncols=2, frameon=False)
    return figure


def tables(table: pd.DataFrame) -> dict[str, str]:
    """Return what stands between this figure's markers in ``docs/run/plan-a-job.md``."""
    times = ["calm round", "calm job", "worst round"]
    headings = ["design", *times, "an invalid update escapes", "stake", "fees of the job"]
    return {"designs": markdown(headings, [_cells(design) for design in table.to_dict("records")])}


def _cells(design: dict[Any, Any]) -> list[str]:
    ratio = design["step_s"] / design["twin_step_s"]
    return [
        design["design"],
        f"{design['step_s'] / 60:.0f} min ({ratio:.2f} × the twin's)",
        f"{design['job_s'] / HOUR_S:.1f} h",
        f"{design['worst_step_s'] / HOUR_S:.0f} h",
        f"{100 * design['escape_probability']:.2g} %",
        f"{design['stake_eth']:.3g} ETH" if design["stake_eth"] else "any",
        f"{design['fees_eth']:.2g} ETH",
    ]
