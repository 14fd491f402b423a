"""The sweep ``network_conditions`` in the manual: its figure, and where each protocol breaks.

Its runs are kept as ``simdfl sweep`` keeps them, so with ``--cache sweeps`` the page is made from that folder.
"""

from pathlib import Path

import pandas as pd
from matplotlib.figure import Figure
from rich.console import Console

from benchmarks.figures.breaks import break_rows
from benchmarks.figures.claim import markdown, plan
from simdfl.execution.sweep import run_sweep
from simdfl.results.report.condition_pictures import draw_conditions
from simdfl.results.report.drawing import report_style
from simdfl.results.storage.tables import SweepTables
from simdfl.results.sweeps.conditions import broken_seeds, condition_cells
from simdfl.results.sweeps.sweep_tables import collect_sweep, write_sweep

NAME, PAGE = "network_conditions", "results/cost"
TRIALS = 1
"""Times the sweep's own number of seeds."""
LONG_TABLES = ("breaks",)
STALLING = "stall"
"""The attackers that send only valid updates."""
NOT_DRAWN = ("verified, pausing", "all-reduce")


def compute(trials: int, seed: int, cache: Path) -> pd.DataFrame:
    """Return a row per point; `cache` is the sweep's folder, and only what it lacks is run."""
    return condition_cells(swept(NAME, trials, seed, cache))


def swept(name: str, trials: int, seed: int, folder: Path) -> SweepTables:
    """Complete a shipped sweep in its folder, and return its tables."""
    planned = plan(name, trials, seed)
    found = collect_sweep(planned, run_sweep(planned, folder, console=Console()))
    write_sweep(folder, found)
    return found


def draw(table: pd.DataFrame) -> Figure:
    """Return the report's map of the conditions, without the columns that would crowd a page."""
    with report_style():
        return draw_conditions(table[~table["subject"].isin(NOT_DRAWN)])


def tables(table: pd.DataFrame) -> dict[str, str]:
    """Return the table that ``docs/results/cost.md`` links, and the sentences between its markers, by name."""
    return {"breaks": breaks_list(table), "removals": removal_sentence(table)}


def breaks_list(table: pd.DataFrame) -> str:
    """Return a table of where each protocol breaks in most seeds."""
    return markdown(["training", "condition", "what happens", "why"], break_rows(table).to_numpy().tolist())


def removal_sentence(table: pd.DataFrame) -> str:
    """Return how the protocol that removes peers treats both sides, over all points."""
    own = table[table["subject"] == table["subject"].iloc[0]]
    attacked = own[(own["byzantine"] > 0) & (own["level"] != STALLING) & (broken_seeds(own) == 0)]
    share = attacked["byzantine_removed"].sum() / attacked["byzantine"].sum()
    banned = round((own["honest_banned"] * own["seeds"]).sum())
    started = (own["seeds"] - own["failed"]).sum()
    return (
        "In the settings in which every seed reaches the target, "
        f"the protocol with checkers removes {100 * share:.0f} % of the peers that poison, "
        f"and the last ban comes in round {attacked['last_ban_step'].mean():.0f} on average. "
        f"Over all its {started} runs, it slashes {banned or 'no'} honest peers."
    )
