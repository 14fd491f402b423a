"""The tables in ``benchmarks/data``: measured and published values that the simulator is compared with."""

import csv
from pathlib import Path

DATA = Path(__file__).parent / "data"


def read_table(file: str) -> list[dict[str, str]]:
    """Return the rows of one of the CSV files."""
    return list(csv.DictReader((DATA / file).read_text(encoding="utf-8").splitlines()))
