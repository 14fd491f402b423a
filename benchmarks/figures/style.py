"""How figures look: readable on paper and in grey, told apart by line and marker before colour."""

import io
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import matplotlib as mpl
import pandas as pd
from matplotlib.figure import Figure

from simdfl.errors import UserError, WrongPlace
from simdfl.results.report import drawing
from simdfl.results.storage.spreadsheets import csv_bytes
from simdfl.support.folders import write_whole

DPI = drawing.PNG_DPI
SHADES = tuple(drawing.PALETTE[index] for index in (0, 1, 2, 9, 8))
"""The report's colours without the pale ones, in which thin lines would be hard to see."""
DASHES = ((), (4, 1.5), (1, 1), (6, 1, 1, 1), (3, 1, 1, 1, 1, 1))
MARKERS = drawing.MARKERS[: len(SHADES)]


@contextmanager
def paper_style() -> Iterator[None]:
    """Apply the report's style for papers, but with formulas: no label here comes from an untrusted file."""
    with drawing.paper_style(), mpl.rc_context({"text.parse_math": True}):
        yield


def png_bytes(figure: Figure) -> bytes:
    """Return a figure as a PNG without a date or version in it."""
    picture = io.BytesIO()
    figure.savefig(picture, dpi=DPI, format="png", metadata={"Software": None})
    return picture.getvalue()


def write_figure(figure: Any, name: str, trials: int, seed: int, folder: Path, cache: Path) -> int:
    """Compute a figure and write it as PNG and CSV; return the rows of its table.

    If it has ``tables``, they are also written into its page next to `folder`, if that is there. The page has
    the figure's name, unless it names another ``PAGE``. The tables that it names in ``LONG_TABLES`` go into text
    files beside the CSV file instead, for the page to link.

    Parameters
    ----------
    figure : module
        One of :mod:`benchmarks.figures`.
    name : str
        Of the files.
    trials, seed : int
        Repetitions in the figure's own unit, and the root of their randomness.
    folder : Path
        Where the files go.
    cache : Path
        Where finished runs are kept, in a folder for each figure.

    Raises
    ------
    UserError
        If the folder cannot be written.
    """
    try:
        folder.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise WrongPlace(f"{folder}: cannot be written ({error.strerror}); choose another") from error
    table = figure.compute(trials, seed, cache / name)
    with paper_style():
        picture = png_bytes(figure.draw(table))
    content, page = csv_bytes(table, 6).decode(), folder.absolute().parent / f"{getattr(figure, 'PAGE', name)}.md"
    write_whole(folder / f"{name}.csv", content.encode())
    write_whole(folder / f"{name}.png", picture)
    if hasattr(figure, "tables") and page.is_file():
        kept = pd.read_csv(io.StringIO(content))  # anyone who reads the file later gets the same digits
        tables = figure.tables(kept)
        for key in getattr(figure, "LONG_TABLES", ()):
            write_whole(folder / f"{name}_{key}.txt", f"{tables.pop(key)}\n".encode())
        write_whole(page, fill(page.read_text(encoding="utf-8"), tables).encode())
    return len(table)


def fill(text: str, tables: Mapping[str, str]) -> str:
    """Return a page with each table between its markers.

    >>> print(fill("<!-- sizes -->old<!-- end -->", {"sizes": "new"}))
    <!-- sizes -->
    new
    <!-- end -->

    Raises
    ------
    UserError
        If a marker is missing.
    """
    for name, table in tables.items():
        before, begins, rest = text.partition(f"<!-- {name} -->")
        _, ends, after = rest.partition("<!-- end -->")
        if not ends:
            raise UserError(f"the page has no place for {name}; write <!-- {name} --> and <!-- end --> into it")
        text = f"{before}{begins}\n{table}\n{ends}{after}"
    return text
