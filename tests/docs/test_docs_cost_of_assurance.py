"""The prices of checks: the page says what the table says, and that table what arithmetic and today's code do."""

from importlib import import_module
from math import comb
from pathlib import Path

import pandas as pd
import pytest

from benchmarks.figures import NAMES
from benchmarks.figures import cost_of_assurance as figure
from benchmarks.figures.claim import plan
from benchmarks.figures.style import fill
from simdfl.rng import Rng
from simdfl.simulation import build

DOCS = Path(__file__).parents[2] / "docs"
KEPT = pd.read_csv(DOCS / "figures" / "cost_of_assurance.csv")
CELLS = KEPT.set_index(figure.AXES)
CHECKERS = {"sampling alone": 0, "1 checker": 1, "2 checkers": 2, "3 checkers": 3, "all": 6}
SLOWNESS = Rng(1).stream("slowness").lognormal(0, 0.05, 20)
JOBS = {"mostly computes": (60, 100), "open_training": (10, 100), "mostly sends": (10, 20)}
"""The seconds of a gradient, and the Mbit/s of a link."""


def test_the_page_says_what_the_table_says():
    """Run ``python -m benchmarks.figures cost_of_assurance`` if this fails."""
    page = (DOCS / "results" / "cost.md").read_text(encoding="utf-8")
    assert fill(page, figure.tables(KEPT)) == page


@pytest.mark.parametrize("name", NAMES)
def test_every_figure_with_tables_names_the_page_that_has_them(name):
    module = import_module(f"benchmarks.figures.{name}")
    assert not hasattr(module, "tables") or (DOCS / f"{module.PAGE}.md").is_file()


@pytest.mark.parametrize("job", JOBS)
@pytest.mark.parametrize("assurance", CHECKERS)
def test_a_step_takes_a_gradient_and_the_longer_of_the_exchange_and_the_checks(job, assurance):
    """A peer uploads 19/20 of 100 MB twice, and waits about two blocks. Two validators replace the checkers."""
    gradient_s, mbps = JOBS[job]
    slowest_s, exchange_s = gradient_s * SLOWNESS.max(), 2 * 19 / 20 * 800 / mbps
    cell = CELLS.loc[job, assurance]
    assert cell["twin_step_s"] == pytest.approx(slowest_s + exchange_s, rel=0.02)
    assert cell["step_s"] == pytest.approx(
        slowest_s + max(exchange_s + 4, CHECKERS[assurance] * slowest_s), rel=0.1
    )
    included = 20 if CHECKERS[assurance] else 18
    assert cell["speed_up"] * cell["step_s"] == pytest.approx(included * gradient_s * SLOWNESS.min(), rel=1e-4)
    assert cell["work_ratio"] == pytest.approx(1 + CHECKERS[assurance], rel=0.06)


@pytest.mark.parametrize(("assurance", "checkers"), CHECKERS.items())
def test_a_gradient_escapes_if_it_meets_neither_an_honest_validator_nor_an_honest_checker(assurance, checkers):
    escapes = comb(5, checkers) / comb(19, checkers) if checkers else 1 - 2 / 18 * 14 / 19
    assert CELLS.loc[("tiny", assurance), "escape_probability"] == pytest.approx(escapes, abs=1e-5)


@pytest.mark.slow
def test_a_cell_is_that_of_todays_code():
    point = {"variants.job": "open_training", "variants.assurance": "2 checkers"}
    run = next(run for run in plan(figure.NAME, 1, 1).runs if run.varied == point)
    kept_s = CELLS.loc[("open_training", "2 checkers"), "step_s"]
    assert build(run.scenario).run().summary["step_s"] == pytest.approx(kept_s, rel=0.02)
