"""The map of costs: its page says what its table says, and that table what arithmetic and today's code do."""

from itertools import product
from pathlib import Path

import pandas as pd
import pytest

from benchmarks.figures import cost_of_verification as figure
from benchmarks.figures.claim import plan
from simdfl.rng import Rng
from simdfl.simulation import build

DOCS = Path(__file__).parents[2] / "docs"
KEPT = pd.read_csv(DOCS / "figures" / "cost_of_verification.csv")
CELLS = KEPT.set_index(figure.AXES)
SLOWEST_S = {13: 64, 32: 68, 64: 68}
MEGABYTES = {"whole": 100, "top-k": 25 / 64 * (8 * (6 + 4) / 8 + 4)}


def test_the_page_says_what_the_table_says():
    """Run ``python -m benchmarks.figures cost_of_verification`` if this fails."""
    linked = (DOCS / "figures" / "cost_of_verification_costs.txt").read_text(encoding="utf-8")
    assert figure.tables(KEPT) == {"costs": linked.removesuffix("\n")}
    assert (KEPT["accuracy"] - KEPT["twin_accuracy"]).abs().max() < 0.014
    assert KEPT["last_ban_step"].max() < 25
    assert KEPT.query("training == 'btard' and updates == 'whole'")["time_ratio"].max() < 1.1


@pytest.mark.parametrize(("n", "updates", "mbps"), list(product(SLOWEST_S, MEGABYTES, (20, 100))))
def test_a_round_takes_its_computing_and_its_uploads(n, updates, mbps):
    cell, size = CELLS.loc["verified", updates, str(n), f"{mbps} Mbit/s"], MEGABYTES[updates]
    assert 0 < cell["round_s"] - SLOWEST_S[n] - (n - 1) * size * 8 / mbps < 4.5  # at most two blocks
    sums = 100 if updates == "whole" else 25  # a dense sum of top-k updates has 8 bits a value
    twins_s = SLOWEST_S[n] + min((n - 1) * size, (n - 1) / n * (size + sums)) * 8 / mbps
    assert cell["twin_round_s"] == pytest.approx(twins_s, abs=0.5)


@pytest.mark.parametrize(("n", "mbps"), list(product(SLOWEST_S, (20, 100, 1000))))
def test_a_calm_partitioned_job_costs_little_more_than_all_reduce(n, mbps):
    links = "1 Gbit/s" if mbps == 1000 else f"{mbps} Mbit/s"
    cell, whole = (CELLS.loc[training, "whole", str(n), links] for training in ("partitioned", "verified"))
    assert 0 < cell["round_s"] - SLOWEST_S[n] - 2 * (n - 1) / n * 800 / mbps < 7  # at most three blocks
    assert 1.035 < cell["time_ratio"] < 1.115
    assert cell["round_bytes"] / cell["twin_round_bytes"] == pytest.approx((2 * n - 2) / (2 * n), abs=0.01)
    assert cell["round_gas"] / whole["round_gas"] == pytest.approx(1.25, abs=0.03)


def test_only_the_saboteur_causes_fallbacks_and_with_top_k_on_slow_links_a_costly_partitioned_job():
    rows = KEPT.query("training == 'partitioned'")
    is_sabotaged = rows["peers"].str.contains("saboteur")
    has_a_leaner_twin = (rows["updates"] == "top-k") & (rows["links"] == "20 Mbit/s")
    assert list(rows["fallback_steps"] > 0) == list(is_sabotaged)
    assert list(rows["time_ratio"] > figure.CHEAP) == list(is_sabotaged | has_a_leaner_twin)


@pytest.mark.parametrize("n", SLOWEST_S)
def test_the_slowest_peer_follows_from_the_scenario(n):
    computing_s = 7.5e12 * 16 * 2 / 4e12  # operations of a sample, batch, local steps, speed
    assert round(computing_s * Rng(1).stream("slowness").lognormal(0, 0.05, n).max()) == SLOWEST_S[n]


def test_one_off_and_recurring_costs_add_up_to_the_maps_ratio():
    ours, twins = (KEPT[f"{whose}once_s"] + 60 * KEPT[f"{whose}round_s"] for whose in ("", "twin_"))
    assert list(ours / twins) == pytest.approx(list(KEPT["time_ratio"]), rel=1e-4)


@pytest.mark.extended
@pytest.mark.parametrize("training", ["verified", "partitioned"])
def test_the_table_is_that_of_the_shipped_sweep(training):
    runs = {
        tuple(run.varied[f"variants.{axis}"] for axis in figure.AXES): run for run in plan(figure.NAME, 1, 1).runs
    }
    assert list(runs) == list(CELLS.index)
    cell = training, "top-k", "13", "20 Mbit/s"
    once_s, round_s = figure.split_costs([row["finished_s"] for row in build(runs[cell].scenario).run().steps])
    assert round_s == pytest.approx(CELLS.loc[cell, "round_s"], abs=0.5)
    assert once_s == pytest.approx(CELLS.loc[cell, "once_s"], abs=20)
    assert len(figure.draw(KEPT).axes) == 6
