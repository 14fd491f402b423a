"""The page says what the kept table says, and that table has the points of the shipped sweep."""

from __future__ import annotations

from pathlib import Path

import pandas as pd

from benchmarks.figures import network_conditions
from benchmarks.figures.style import fill
from simdfl.scenario.load import SHIPPED
from simdfl.scenario.sweeps.sweep_file import load_sweep

DOCS = Path(__file__).parents[2] / "docs"
KEPT = DOCS / "figures" / "network_conditions.csv"


def test_the_page_says_what_the_table_says() -> None:
    """Run ``python -m benchmarks.figures network_conditions`` if this fails."""
    page = (DOCS / "results" / "cost.md").read_text(encoding="utf-8")
    linked = (DOCS / "figures" / "network_conditions_breaks.txt").read_text(encoding="utf-8")
    tables = network_conditions.tables(pd.read_csv(KEPT))
    assert tables.pop("breaks") == linked.removesuffix("\n")
    assert fill(page, tables) == page


def test_the_table_has_the_points_of_the_shipped_sweep() -> None:
    sweep, _ = load_sweep(SHIPPED / "sweeps" / "network_conditions.yaml")
    conditions = [f"{factor} {level}" for factor, levels in sweep.one_at_a_time.items() for level in levels]
    points = pd.MultiIndex.from_product([["base", *conditions], *map(list, sweep.variants.values())])
    assert list(pd.read_csv(KEPT).set_index(["condition", "subject", "level"]).index) == list(points)
