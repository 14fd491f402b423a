"""Loading a CSV file of 500,000 × 20 as a data set: processor time, as a ratio to ``pandas.read_csv``.

``python tests/benchmarks/bench_csv.py`` takes five alternating turns and prints the medians. simdfl's time
includes hashing the file, holding out test rows and scaling the features. Each turn has a file name of its own,
so nothing is remembered; "again" is the second run of a process.
"""

from __future__ import annotations

import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from statistics import median

import numpy as np
import pandas as pd

from simdfl.data.loaders.tables import load_table
from simdfl.rng import Rng

ROWS, COLUMNS, TURNS = 500_000, 20, 5


def load(path: Path) -> None:
    """Make the data set of a file."""
    data = load_table(Rng(1).stream("dataset"), path.parent, file=path.name)
    assert data.x_train.shape == (0.8 * ROWS, COLUMNS - 1)


def cost_s(read: Callable[[Path], object], path: Path) -> float:
    """Return the processor time of reading a file, all threads together."""
    start_s = time.process_time()
    read(path)
    return time.process_time() - start_s


def main() -> None:
    """Print the times and their ratios."""
    table = pd.DataFrame(Rng(0).stream("table").normal(size=(ROWS, COLUMNS - 1)).round(4)).add_prefix("x")
    turns = []
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, "table.csv")
        table.assign(label=(table.x0 > 0) * 1).to_csv(path, index=False)
        for turn in range(TURNS):
            path = path.rename(path.with_stem(f"turn{turn}"))
            turns.append([cost_s(read, path) for read in (pd.read_csv, load, load)])
    times_s = np.array(turns).T
    for name, spent_s in zip(("pandas.read_csv", "simdfl", "simdfl, again"), times_s):
        ratios = spent_s / times_s[0]
        print(
            f"{name:16}{median(spent_s):6.2f} s  ratio {median(ratios):.2f} "
            f"({min(ratios):.2f} to {max(ratios):.2f})"
        )


if __name__ == "__main__":
    main()
