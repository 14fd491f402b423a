"""Square matrices, with or without labels for their rows and columns."""

import csv
import io
from dataclasses import replace
from itertools import islice

from simdfl.data.tabular.layout import TITLE_ROWS, are_units, filled, is_rule, without_footer
from simdfl.data.tabular.numerals import is_missing, is_quantity
from simdfl.data.tabular.rows import Row, find_separator, is_comment, split_rows, stated_separator
from simdfl.data.tabular.table import Table, key_of
from simdfl.errors import UserError

Square = tuple[str, list[str], list[Row]]
"""The cell in the corner, the labels, and the rows of values."""


def read_matrix(text: str, name: str) -> Table | None:
    r"""Return the square matrix that a text holds, or None if it holds something else.

    The table's columns are in the order of its rows, and named by the labels if there are any (``has_header``).
    Its title includes the cell in the corner.

    Raises
    ------
    UserError
        If the label of one row is not among those of the columns.

    Examples
    --------
    >>> matrix = read_matrix("rtt,b,a\na,7,0\nb,0,9\n", "x.csv")
    >>> matrix.title, matrix.columns, matrix.cells
    ('rtt', ['a', 'b'], [('0', '9'), ('7', '0')])
    """
    stated, text = stated_separator(text)
    separator = stated or find_separator(text)
    stream = (row for row in split_rows(text, separator, name) if not is_rule(row[1]) and not is_comment(row[1]))
    rows = list(islice(stream, TITLE_ROWS))
    most = max((len(cells) for _, cells in rows), default=0) + TITLE_ROWS
    rows += islice(stream, most)  # a long list is not read to its end
    notes: list[str] = []
    rows = _without_margins(without_footer(rows, name, notes))
    if not rows or next(stream, None) is not None:
        return None
    rows = [row for row in rows if not are_units(row[1])]
    found = (_labelled(rows, name, notes) or _unlabelled(rows)) if rows else None
    if found is None:
        return None
    corner, labels, body = found
    above = [line for line in text.split("\n", body[0][0])[: body[0][0] - 1] if not _has_all(line, labels)]
    columns = labels or [str(index) for index in range(len(body))]
    cells = list(zip(*(cells for _, cells in body)))
    title = "\n".join([*above, corner]).strip()
    return Table(name, columns, list(cells), [line for line, _ in body], bool(labels), title, notes, separator)


def matrix_in(table: Table) -> Table | None:
    """Return the square matrix that a table of typed columns holds, as that of a Parquet file; else None."""
    if len(table) > len(table.columns):
        return None
    text = io.StringIO()
    csv.writer(text, delimiter="\t", lineterminator="\n").writerows([table.columns, *zip(*table.cells)])
    matrix = read_matrix(text.getvalue(), table.name)
    return matrix and replace(matrix, lines=[line - 1 for line in matrix.lines], decimal=".")


def _has_all(line: str, labels: list[str]) -> bool:
    return bool(labels) and all(label in line for label in labels[:3])


def _without_margins(rows: list[Row]) -> list[Row]:
    """Return the rows without the columns that are empty in all of them."""
    width = max((len(cells) for _, cells in rows), default=0)
    used = [any(cell for _, cells in rows for cell in cells[column : column + 1]) for column in range(width)]
    return [(line, [cell for cell, is_used in zip(cells, used) if is_used]) for line, cells in rows]


def _words(cells: list[str]) -> int:
    """Return how many different cells are neither numbers nor missing."""
    return sum(not (is_quantity(cell) or is_missing(cell)) for cell in set(cells))


def _key(label: str) -> str:
    return key_of(label) or label


def _labelled(rows: list[Row], name: str, notes: list[str]) -> Square | None:
    """Return the matrix in which a column repeats the labels of the header, in any order."""
    width = len(rows[-1][1])
    for index, (_, top) in enumerate(rows[: min(TITLE_ROWS, len(rows) - 2)]):
        body, top = rows[index + 1 :], [""] * (width - len(top)) + top  # R has no cell in the corner
        if len(top) != width or not width - 4 <= len(body) < width or any(len(row) != width for _, row in body):
            continue
        for column in dict.fromkeys((0, width - 1, 1)):
            labels = [cells[column] for _, cells in body]
            places = {_key(cell): place for place, cell in enumerate(top) if place != column}
            order = [places.get(_key(label), -1) for label in labels]
            others = [place for place in range(width) if place != column and place not in order]
            are_texts = all(not is_quantity(cells[place]) for place in others for _, cells in body)
            if (
                column == 0
                and len(body) == width - 1 > 2
                and order.count(-1) == 1
                and _words(labels) == len(body)
            ):
                line, cells = body[order.index(-1)]
                raise UserError(
                    f"{name}:{line}: no column is called {cells[0][:40]!r}; label rows and columns alike"
                )
            if -1 not in order and len(set(order)) == len(body) and are_texts and not is_quantity(top[column]):
                notes += [f"{name}: no use is made of the column {top[place]!r}." for place in others]
                return top[column], labels, [(line, [cells[place] for place in order]) for line, cells in body]
    return None


def _unlabelled(rows: list[Row]) -> Square | None:
    """Return the square of numbers that ends with the last row, with labels beside it, above it, or none."""
    width = len(rows[-1][1])
    for size, is_beside in ((width - 1, True), (width, False)):
        body = rows[len(rows) - size :]
        if not 2 <= size <= len(rows) or any(len(cells) != width for _, cells in body):
            continue
        values = [(line, cells[is_beside:]) for line, cells in body]
        if sum(_words(cells) for _, cells in values) > (size > 3):  # one word is a mistake that is told later
            continue
        labels, top = [cells[0] for _, cells in body], rows[-size - 1][1] if len(rows) > size else []
        if is_beside:
            if _words(labels) == size and filled(top) < size:
                return "", labels, values
        elif filled(top) == size == len(set(top)):
            if _words(top) or set(top) in ({str(first + index) for index in range(size)} for first in (0, 1)):
                return "", top, values
        elif filled(top) < size or _words(top):
            return "", [], values
    return None
