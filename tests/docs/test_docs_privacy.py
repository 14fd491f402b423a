"""The page on privacy says what the kept table says, which is what the shipped sweep gives."""

from pathlib import Path

import pandas as pd
import pytest

from benchmarks.figures import privacy
from benchmarks.figures.claim import plan
from benchmarks.figures.style import fill
from simdfl.simulation import build

DOCS = Path(__file__).parents[2] / "docs"
KEPT = pd.read_csv(DOCS / "figures" / "privacy.csv")
POINTS = KEPT.set_index(["training", "attackers"])
ON_ARRAYS = {
    ("plain", "none"): 93,
    ("clipped", "none"): 88,
    ("DP", "none"): 87,
    ("clipped, trimmed mean", "three"): 78,
    ("DP, trimmed mean", "three"): 71,
    ("clipped, CAF", "three"): 87,
    ("DP, CAF", "three"): 86,
    ("secure buckets, median", "one"): 93,
    ("secure buckets, median", "two"): 10,
}
"""Accuracies, %, of the same job as a loop in NumPy. It starts from zero weights, which gains up to 6 points."""


def test_the_page_says_what_the_table_says():
    """Run ``python -m benchmarks.figures privacy`` if this fails."""
    page = (DOCS / "simulator" / "privacy.md").read_text(encoding="utf-8")
    assert fill(page, privacy.tables(KEPT)) == page


def test_the_table_agrees_with_a_loop_on_arrays():
    assert {point: 100 * POINTS["accuracy"][point] for point in ON_ARRAYS} == pytest.approx(ON_ARRAYS, abs=5)


@pytest.mark.slow
def test_the_shipped_sweep_has_the_points_of_the_table_and_repeats_one():
    pytest.importorskip("dp_accounting", reason="needs the extra privacy")
    points, chosen = {}, ("DP, trimmed mean", "three")
    for run in plan(privacy.NAME, 1, 1).runs:
        points.setdefault(tuple(run.varied.values()), []).append(run.scenario)
    assert list(points) == list(POINTS.index)
    results = [build(scenario).run() for scenario in points[chosen]]
    found = sum(result.accuracy for result in results) / len(results), results[0].summary["epsilon"]
    assert found == pytest.approx((POINTS["accuracy"][chosen], POINTS["epsilon"][chosen]), abs=0.005)
