"""What a column's record declares reaches the stored tables, the headings and the intervals."""

import math

import pyarrow as pa
import pytest

from simdfl.results.metrics.column_record import FACTORS
from simdfl.results.metrics.columns import (
    BREAKDOWN,
    DISCLOSURE,
    FIGURES,
    LEAKAGE,
    METRICS,
    OF_TABLE,
    TABLES,
    unit_of,
)
from simdfl.results.metrics.figure_columns import OF_PRIVACY
from simdfl.results.metrics.measures import Measure, measure_of, possible
from simdfl.results.metrics.run_metrics import run_figures
from simdfl.results.sweeps.sweep_tables import collect_sweep
from simdfl.results.text.sweep_sheets import DETAILS, MEASURES, RESULTS
from simdfl.scenario.from_python import plan_given
from tests.results.recorded_run import small_run, small_tables


def test_names_are_unique_and_refer_to_declared_columns():
    assert all(len(columns) == len(TABLES[table]) for table, columns in OF_TABLE.items())
    totals = {column.part_of for column in METRICS.values() if column.part_of}
    assert totals.union(MEASURES, RESULTS, *(shown for _, shown in DETAILS.values())) <= set(METRICS)


@pytest.mark.parametrize(
    ("column", "shown", "bounds"),
    [
        ("validation_share", Measure("validation share", "%", 100.0), (0.0, 1.0)),
        ("peer_accuracy_std", Measure("deviation among peers", "points", 100.0), (0.0, math.inf)),
        ("control_bytes", Measure("control traffic", "kB", 0.001), (0.0, math.inf)),
        ("waiting_s", Measure("other waiting", "s"), (-math.inf, math.inf)),
        ("recorded_kept_percent", Measure("recorded kept", "%"), (0.0, math.inf)),
    ],
)
def test_a_column_is_scaled_to_its_unit_and_bounded(column, shown, bounds):
    assert (measure_of(column, alone=True), possible(column)) == (shown, bounds)


def test_a_sweep_keeps_the_declared_types_without_any_value():
    plan = plan_given("quick", {"name": "empty", "grid": {"peers.count": [6]}, "seeds": 1})
    steps = [dict.fromkeys(TABLES["steps"])]
    result = {"outcome": "failed", "reason": "", "protocol": "verified", "figures": {}, "steps": steps}
    tables = collect_sweep(plan, {run.key: result for run in plan.runs})
    assert tables.runs["skipped_steps"].dtype == "Int64"
    assert tables.runs["step_s"].dtype == tables.steps["loss"].dtype == "float64"
    assert tables.runs["fees_wei"].tolist() == [""]


@pytest.mark.extended
def test_an_empty_column_of_a_run_is_stored_as_numbers():
    column = small_tables().tables["steps"]["epsilon"]
    assert (column.null_count, column.type) == (len(column), pa.float64())


@pytest.mark.extended
def test_every_figure_is_computed_under_its_declared_name():
    """A figure that the summary spells differently would be empty in every run."""
    result = small_run()[1]["main"]
    computed = {name for name, value in run_figures(result).items() if value is not None}
    optional = {"attack_success", "last_ban_s", "last_ban_step", *BREAKDOWN, *DISCLOSURE, *LEAKAGE}
    optional |= {column.name for column in OF_PRIVACY}
    optional |= {"honest_net_tokens", "byzantine_net_tokens"}  # tests/chain/compiled has runs with tokens
    assert set(FIGURES) - optional - computed - set(result.summary) == set()


def test_a_shown_unit_is_the_stored_one_or_has_a_factor():
    """Else seconds would be printed under the heading ms."""
    same = {"nats": "nat", "× twin": "1"}
    for name, column in METRICS.items():
        assert same.get(column.unit, column.unit) in ("", unit_of(name), *FACTORS), name
