"""The picture of whom the aggregator kept, also from a folder that lacks the table."""

from __future__ import annotations

from pathlib import Path

import numpy as np

from simdfl.results.report import weights_picture as module
from simdfl.results.report.weights_picture import weights_picture
from simdfl.results.storage.folder_reader import read_folder
from tests.results.recorded_run import last_step, small_run, small_tables, write_small


def test_each_cell_is_an_updates_weight_with_the_attackers_last() -> None:
    result = small_run()[1]["main"]
    picture = weights_picture(small_tables().alone("main"))
    axes = picture.figure.axes[0]
    order = [row["peer"] for row in sorted(result.peers, key=lambda row: row["byzantine"])]
    expected = np.full((10, last_step() + 1), np.nan)
    for row in result.aggregation:
        count = sum(other["step"] == row["step"] for other in result.aggregation)
        expected[order.index(row["peer"]), row["step"]] = count * row["weight"]
    np.testing.assert_allclose(axes.images[0].get_array().filled(np.nan), expected)
    poisoned = {(row["step"], order.index(row["peer"])) for row in result.aggregation if row["poisoned"]}
    assert set(map(tuple, axes.lines[0].get_xydata())) == poisoned != set()


def test_a_large_run_is_thinned_out_and_says_so(monkeypatch) -> None:
    monkeypatch.setattr(module, "MOST_PEERS", 4)
    monkeypatch.setattr(module, "MOST_STEPS", 4)
    axes = weights_picture(small_tables()).figure.axes[0]
    assert axes.images[0].get_array().shape == (4, 4)
    assert "4 of 10" in axes.get_ylabel()


def test_a_folder_without_the_table_opens_and_has_no_picture(tmp_path: Path) -> None:
    folder = write_small(tmp_path / "run")
    assert weights_picture(read_folder(folder)) is not None
    (folder / "aggregation.parquet").unlink()
    assert weights_picture(read_folder(folder)) is None
