"""The page says what the kept runs say, and these are the runs of the shipped sweep."""

from __future__ import annotations

from pathlib import Path

import pandas as pd
import pytest

import simdfl
from benchmarks.figures import open_training
from benchmarks.figures.benefit_of_verification import ATTACK, DEFENCE, NAME, STEADY, tables
from benchmarks.figures.style import fill
from simdfl.scenario.sweeps.points import Plan, load_plan

DOCS = Path(__file__).parents[2] / "docs"
KEPT = pd.read_csv(DOCS / "figures" / f"{NAME}.csv")
RUNS = KEPT.set_index([DEFENCE, ATTACK, "seed"]).sort_index()


@pytest.fixture(scope="module")
def plan() -> Plan:
    return load_plan(NAME)


def test_the_page_says_what_the_table_says() -> None:
    """Run ``python -m benchmarks.figures benefit_of_verification`` if this fails."""
    page = (DOCS / "results" / "benefit.md").read_text(encoding="utf-8")
    assert fill(page, tables(KEPT)) == page


def test_the_page_has_the_kept_seeds_of_open_training() -> None:
    """Run ``python -m benchmarks.figures open_training`` if this fails."""
    kept = pd.read_csv(DOCS / "figures" / "open_training.csv")
    page = (DOCS / "results" / "benefit.md").read_text(encoding="utf-8")
    assert fill(page, open_training.tables(kept)) == page
    checked = kept[kept["job"] == open_training.CHECKERS]
    assert list(checked["byzantine_removed"]) == [6] * 5
    assert not checked[["honest_banned", "honest_unseated"]].any(axis=None)


def test_the_runs_bear_out_the_conclusions() -> None:
    means = KEPT[KEPT[ATTACK].isin(STEADY)].groupby([DEFENCE, ATTACK])[["accuracy", "attack_success"]].mean()
    loses = ((means["accuracy"] < 0.9) | (means["attack_success"] > 0.05)).groupby(DEFENCE).any()
    assert list(loses.index[~loses]) == ["verified, checks", "verified, rollback"]
    worst = KEPT.groupby([DEFENCE, ATTACK])["attack_success"].mean().groupby(DEFENCE).max()
    assert list(worst.index[worst < 0.05]) == ["Phocas, IID", "verified, checks"]
    assert RUNS["undone_steps"]["verified, checks", "flips in turn"].max() < 50
    assert list(KEPT.loc[KEPT["honest_banned"] > 0, DEFENCE]) == ["committee"] * 7
    assert RUNS["undone_steps"]["verified, rollback", "flips in turn"].min() > 100
    assert not RUNS["byzantine_removed"]["verified, private", "poisoned data"].any()


@pytest.mark.extended
def test_every_point_of_the_sweep_is_valid_and_kept(plan) -> None:
    assert not plan.refused
    assert sorted((run.varied[DEFENCE], run.varied[ATTACK], run.seed) for run in plan.runs) == list(RUNS.index)


@pytest.mark.slow
@pytest.mark.parametrize("defence", ["verified, rollback", "verified, private", "committee"])
def test_a_run_on_poisoned_data_ends_as_the_kept_one(plan, defence) -> None:
    run = next(run for run in plan.runs if run.varied == {ATTACK: "poisoned data", DEFENCE: defence})
    scenario = run.scenario.model_dump(mode="json", exclude_unset=True)
    figures = simdfl.simulate(scenario, baselines=False).figures
    for column in ("accuracy", "attack_success", "byzantine_removed"):
        assert figures[column] == pytest.approx(RUNS[column][defence, "poisoned data", run.seed], abs=0.03)
