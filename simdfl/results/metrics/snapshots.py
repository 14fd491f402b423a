"""Figures over time where peers are out of step: a step's row then mixes models of different times.

Gossip therefore also evaluates all models at one moment. Whatever is drawn or measured over time
takes these snapshots in place of the figures by step.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    import pandas as pd

FIGURES = ("accuracy", "loss", "accuracy_worst", "attack_success")
SNAPSHOTS = {"finished_s": "snapshot_s"} | {name: f"snapshot_{name}" for name in FIGURES}
"""The columns of ``steps`` that have a snapshot, and its column."""


def rows_over_time(steps: Sequence[dict[str, Any]]) -> Sequence[dict[str, Any]]:
    """Return the rows of one run's steps, with its snapshots if it has any."""
    taken = [row for row in steps if row.get("snapshot_s") is not None]
    return [row | {name: row[snapshot] for name, snapshot in SNAPSHOTS.items()} for row in taken] or steps


def frame_over_time(steps: pd.DataFrame, column: str) -> pd.DataFrame:
    """Return a table of steps in which `column` and ``finished_s`` are the snapshots', in rows that have one."""
    if column not in FIGURES or "snapshot_s" not in steps:
        return steps
    is_taken = steps["snapshot_s"].notna()
    names = (column, "finished_s")
    return steps.assign(**{name: steps[name].mask(is_taken, steps[SNAPSHOTS[name]]) for name in names})
