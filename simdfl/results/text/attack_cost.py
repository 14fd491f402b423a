"""The cost of verification apart from the cost of an attack, where a baseline is the job without attackers."""

from __future__ import annotations

from typing import Any

from simdfl.results.storage.tables import RunTables
from simdfl.support.formatting import format_duration, number


def attack_free_run(tables: RunTables) -> str | None:
    """Return the completed baseline that differs from an attacked main run only in having no attackers."""
    if not tables.figures(tables.main)["byzantine"] or not (job := _job(tables, tables.main)):
        return None
    for run in tables.runs[1:]:
        is_calm = tables.about(run)["outcome"] == "completed" and not tables.figures(run)["byzantine"]
        if is_calm and _job(tables, run) == job:
            return run
    return None


def _job(tables: RunTables, run: str) -> dict[str, Any]:
    """Return a run's settings without those that are in effect only with attackers."""
    of_attack = ("adversaries", "learning.partition.among")
    return {key: value for key, value in tables.settings(run).items() if not key.startswith(of_attack)}


def twin_step_s(tables: RunTables) -> float:
    """Return the time of a step in the twin, of which a folder may keep only the ratios."""
    return float(tables.figures(tables.main)["step_s"] / tables.overhead["step_ratio"])


def attack_cost(tables: RunTables, calm: str) -> str:
    """Return a step's time in the :func:`attack_free_run` beside the twin's, and what the attack adds."""
    step_s = tables.figures(calm)["step_s"]
    calm_s = tables.rows(calm, "steps")[-1]["finished_s"]
    added_s = tables.rows(tables.main, "steps")[-1]["finished_s"] - calm_s
    change = f"adds {format_duration(added_s)} to" if added_s > 0 else f"takes {format_duration(-added_s)} off"
    return (
        f"Without attackers, a step takes {format_duration(step_s)}, {number(step_s / twin_step_s(tables))} "
        f"times as long as in the twin, the same training without verification. The attack "
        f"{change if added_s else 'adds nothing to'} the job's {format_duration(calm_s)}."
    )
