"""The page on the pace says what the kept runs say, and the study still gives these runs."""

from pathlib import Path

import pandas as pd
import pytest

from benchmarks.figures import pace
from benchmarks.figures.style import fill
from simdfl.execution.sweep import run_one

DOCS = Path(__file__).parents[2] / "docs"
KEPT = pd.read_csv(DOCS / "figures" / "pace.csv")


def test_the_page_says_what_the_table_says():
    """Run ``python -m benchmarks.figures pace --seed 4101`` if this fails."""
    page = (DOCS / "protocol" / "pace.md").read_text(encoding="utf-8")
    assert fill(page, pace.tables(KEPT)) == page
    assert list(KEPT["case"].unique()) == list(pace.CASES)


def test_no_kept_run_is_unsafe_or_slower_than_its_bound():
    assert not KEPT[["honest_banned", "invalid_gradients_kept"]].any(axis=None)
    assert (KEPT[["pace_s", "update_s"]].max(axis="columns") <= KEPT["worst_step_s"]).all()


def test_the_pace_is_the_time_after_the_warm_up_for_each_applied_update():
    steps = {"first_finished_s": [5, 10, 30, 70, 100], "updates_used": [9, 0, 9, 0, 9]}
    row = pace.measured({"steps": steps, "figures": dict.fromkeys(pace.FIGURES)})
    assert (row["pace_s"], row["skipped_share"]) == (45, pytest.approx(1 / 3))


@pytest.mark.slow
def test_the_worst_case_ends_as_the_kept_one():
    with_grace = KEPT[KEPT["job"] != "no grace"]
    kept = with_grace.loc[with_grace["pace_s"].idxmax()]
    point = pace.Point(kept["case"], kept["job"], int(kept["seed"]))
    assert run_one(point.scenario())["figures"]["update_s"] == pytest.approx(kept["update_s"], rel=0.01)
