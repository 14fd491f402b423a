"""From a text to rows of cells: separator and quotes."""

from __future__ import annotations

import csv
import io
import re
from collections import Counter
from collections.abc import Iterator
from itertools import islice

from simdfl.errors import UserError

SEPARATORS = ("\t", ";", "|", ",", " ")
"""In the order in which they are preferred; the blank stands for any run of white space."""
COMMENTS = ("#", "%", "//", "```")
SAMPLE_ROWS = 200
SEPARATOR_LINE = re.compile(r'"?sep=(.)"?[ \t]*\n')
QUOTED_WORD = re.compile(r'"([^"]*)"(?!\S)|(\S+)')

Row = tuple[int, list[str]]
"""The number of a row's first line, from 1, and its cells."""


def split_rows(text: str, separator: str, name: str) -> Iterator[Row]:
    r"""Yield the rows of a text that are not empty; cells are stripped, and may be quoted.

    >>> list(split_rows('a, "b, c"\n\n1,2', ",", "x.csv"))
    [(1, ['a', 'b, c']), (3, ['1', '2'])]
    """
    if separator == " ":
        for number, line in enumerate(io.StringIO(text), 1):
            cells = (
                [quoted or word for quoted, word in QUOTED_WORD.findall(line)] if '"' in line else line.split()
            )
            if cells:
                yield number, cells
        return
    reader, number = csv.reader(io.StringIO(text), delimiter=separator, skipinitialspace=True), 1
    try:
        for cells in reader:
            cells = list(map(str.strip, cells))
            if any(cells):
                yield number, cells
            number = reader.line_num + 1
    except csv.Error as error:
        raise UserError(f"{name}:{number}: cannot be split into cells ({error}); check its quotes") from error


def stated_separator(text: str) -> tuple[str | None, str]:
    """Return the separator that a first line ``sep=;`` states, and the text with that line emptied."""
    stated = SEPARATOR_LINE.match(text)
    return (None, text) if stated is None or stated[1] == '"' else (stated[1], "\n" + text[stated.end() :])


def is_comment(cells: list[str]) -> bool:
    """Return whether a row begins as comments do."""
    return cells[0].startswith(COMMENTS)


def find_separator(text: str, name: str) -> str:
    r"""Return the separator that cuts most of the first rows into the same number of cells, at least two.

    >>> [find_separator(text, "x") for text in ("a;b\n1,5;2\n", "a b\n1,5 2,5\n", "a,b\nNew York,2\n")]
    [';', ' ', ',']
    """
    text = text[:1_000_000]
    shares = {separator: _agreement(text, separator, name) for separator in SEPARATORS}
    # Titles split at blanks by chance, and decimal commas split most rows of other tables.
    enough = 0.6 * max(shares.values())
    return next((separator for separator, share in shares.items() if share > 0 and share >= enough), ";")


def _agreement(text: str, separator: str, name: str) -> float:
    """Return the share of the first rows that have the usual number of cells; 0 if it is no separator."""
    try:
        rows = [cells for _, cells in islice(split_rows(text, separator, name), SAMPLE_ROWS)]
    except UserError:
        return 0.0
    rows = [cells for cells in rows if not is_comment(cells)]
    widths = Counter(len(cells) for cells in rows if len(cells) > 1)
    if not widths:
        return 0.0
    width, count = widths.most_common(1)[0]
    if 3 * count < len(rows) or count == 1 < len(rows):
        return 0.0
    if separator == "," and all(re.fullmatch(r"[-+]?\d+( +[-+]?\d+)*", cell) for cell in rows[-1]):
        # Decimal commas leave cells that are two numbers, or a header that is narrower than the rows.
        torn = any(re.fullmatch(r"\d+( +[-+]?\d+)*( +[-+]?\d{1,2})", cell) for cell in rows[-1])
        if torn or (width == 2 and len(rows[0]) == 1 == len(rows) - count and " " not in rows[0][0]):
            return 0.0
    if separator == " " and len(rows[0]) == 1 and rows[-1][0].isalpha() and not rows[-1][-1][-1:].isdigit():
        return 0.0  # one column of texts
    return count / len(rows)
