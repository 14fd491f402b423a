"""All numbers of the page come from the kept table, and that table from the shipped sweeps."""

from __future__ import annotations

from pathlib import Path

import pandas as pd
import pytest

from benchmarks.figures import claim
from benchmarks.figures.style import fill
from simdfl.scenario import load

DOCS = Path(__file__).parents[2] / "docs"


@pytest.fixture(scope="module")
def kept() -> pd.DataFrame:
    return pd.read_csv(DOCS / "figures" / "claim.csv")


def test_the_page_says_what_the_table_says(kept: pd.DataFrame) -> None:
    """Run ``python -m benchmarks.figures claim`` if this fails: it writes the page's table and numbers."""
    page = (DOCS / "results" / "cost.md").read_text(encoding="utf-8")
    assert fill(page, claim.tables(kept)) == page


@pytest.mark.parametrize("name", claim.SWEEPS)
def test_the_table_has_the_points_of_the_shipped_sweeps(name: str, kept: pd.DataFrame) -> None:
    found = claim.plan(name, claim.TRIALS, 1)
    settings = pd.DataFrame([claim.setting(run.scenario) for run in found.runs if run.run == "main"])
    rows = kept[kept["sweep"] == name].reset_index(drop=True)
    expected = settings.drop_duplicates(ignore_index=True)
    pd.testing.assert_frame_equal(rows[list(expected)], expected, check_dtype=False, rtol=1e-5)


def test_the_ratios_are_those_of_the_shipped_conditions(kept: pd.DataFrame) -> None:
    conditions = dict.fromkeys(run.varied["condition"] for run in claim.plan(claim.OVERHEAD, 1, 1).runs)
    assert list(kept["condition"].dropna()) == list(conditions)


def test_the_sweeps_on_the_page_are_shipped() -> None:
    shipped = (DOCS.parent / "scenarios" / "sweeps").glob("*.yaml")
    assert {path.stem for path in shipped} >= set(claim.SWEEPS)


def test_a_tenth_is_reached_where_what_is_added_is_a_tenth_of_the_round() -> None:
    """Rounds that take 60 s longer, however long they compute, and exchange for 100 s."""
    computing_s = pd.Series([60.0, 300.0, 1000.0])
    rows = pd.DataFrame({"computing_s": computing_s, "unverified_s": computing_s + 100.0})
    rows["verified_s"] = rows["unverified_s"] + 60.0
    assert claim.small_from_s(rows) == pytest.approx(500.0, rel=0.01)
    assert claim.small_from_s(rows[:2]) == float("inf")
    assert claim.small_from_s(rows.assign(verified_s=rows["unverified_s"] + 1.0)) == 0.0


def test_a_round_of_the_scenario_computes_for_half_an_hour_on_a_million_tokens_a_step() -> None:
    found = claim.setting(load("assurance").scenario)
    assert found["computing_s"] == pytest.approx(claim.HALF_HOUR_S)
    assert found["tokens"] / found["local_steps"] == pytest.approx(1.056e6)
