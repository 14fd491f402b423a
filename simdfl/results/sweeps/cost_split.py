"""A job's one-off and recurring costs, from the cumulative columns of its steps."""

from collections.abc import Sequence

import pandas as pd

from simdfl.results.storage.tables import SweepTables
from simdfl.scenario.sweeps.points import MAIN

FEWEST_STEPS = 20
"""In a shorter job, disputes and first transcripts reach into the second half."""
COSTS = {"s": "finished_s", "busy_s": "busy_s", "bytes": "sent_bytes", "gas": "gas"}
"""The cumulative columns of ``steps``, by the ending of their names here."""


def split_costs(cumulative: Sequence[float]) -> tuple[float, float]:
    """Return the one-off part of a cost, and that of a step, which is the mean over the job's second half.

    >>> split_costs([70, 100, 110, 120])
    (80.0, 10.0)
    """
    later = len(cumulative) // 2
    recurring = (cumulative[-1] - cumulative[-1 - later]) / later
    return cumulative[-1] - len(cumulative) * recurring, recurring


def costs_by_point(tables: SweepTables) -> pd.DataFrame:
    """Return ``once_s``, ``round_s`` and their like, as means over the completed seeds of each long job."""
    if not set(COSTS.values()) <= set(tables.steps):
        return pd.DataFrame()
    same = ["point", "seed", "run"]
    completed = tables.runs.loc[(tables.runs["outcome"] == "completed") & (tables.runs["run"] == MAIN), same]
    steps, rows = completed.merge(tables.steps, on=same), []
    steps.attrs = {}  # pandas would copy them for every group
    for _, own in steps.groupby(same):
        if len(own) >= FEWEST_STEPS:
            row = {"point": own["point"].iloc[0]}
            for unit, column in COSTS.items():
                row[f"once_{unit}"], row[f"round_{unit}"] = split_costs(own[column].astype(float).tolist())
            rows.append(row)
    return pd.DataFrame(rows).groupby("point").mean() if rows else pd.DataFrame()
