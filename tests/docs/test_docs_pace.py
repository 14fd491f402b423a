"""The page on the pace says what the kept runs say, and the study still gives these runs."""

from pathlib import Path

import pandas as pd
import pytest

from simdfl.execution.sweep import run_one
from simdfl.studies.figures import pace
from simdfl.studies.figures.style import fill

DOCS = Path(__file__).parents[2] / "docs"
KEPT = pd.read_csv(DOCS / "figures" / "pace.csv")


def test_the_page_says_what_the_table_says():
    """Run ``simdfl figures pace --seed 4101`` if this fails."""
    page = (DOCS / "protocol" / "pace.md").read_text(encoding="utf-8")
    assert fill(page, pace.tables(KEPT)) == page
    assert list(KEPT["case"].unique()) == list(pace.CASES)


def test_no_kept_run_is_unsafe_or_slower_than_its_bound():
    assert not KEPT[["honest_banned", "invalid_gradients_kept"]].any(axis=None)
    assert (KEPT[["pace_s", "step_s"]].max(axis="columns") <= KEPT["worst_step_s"]).all()


def test_a_slowdown_is_the_worst_over_the_seeds_of_each_against_its_own_calm_run():
    rows = [(pace.CALM, 1, 10.0), (pace.CALM, 2, 20.0), ("slow", 1, 30.0), ("slow", 2, 40.0)]
    table = pd.DataFrame(rows, columns=["case", "seed", "pace_s"]).assign(grace_percent=25)
    assert list(pace.slowdowns(table)[25]) == [1.0, 3.0]


@pytest.mark.slow
def test_the_worst_case_ends_as_the_kept_one():
    with_grace = KEPT[KEPT["grace_percent"] > 0]
    kept = with_grace.loc[with_grace["pace_s"].idxmax()]
    point = pace.Point(kept["case"], int(kept["grace_percent"]), int(kept["seed"]))
    assert run_one(point.scenario())["figures"]["step_s"] == pytest.approx(kept["step_s"], rel=0.01)
