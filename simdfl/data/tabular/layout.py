"""Where the table is in a file: titles, comments, the header, and sums below it."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from itertools import islice
from statistics import median_high
from typing import TYPE_CHECKING

import numpy as np

from simdfl.data.files.packing import decode, unpack
from simdfl.data.files.parquet import is_parquet, labelled_columns, read_parquet
from simdfl.data.tabular.numerals import is_missing, is_quantity
from simdfl.data.tabular.quotes import quoted_comments, refuse_stray_quotes, with_literal_quotes
from simdfl.data.tabular.rows import (
    COMMENTS,
    SAMPLE_ROWS,
    Row,
    find_separator,
    is_comment,
    split_rows,
    stated_separator,
)
from simdfl.data.tabular.table import Table, from_columns, key_of
from simdfl.errors import UserError

if TYPE_CHECKING:
    from simdfl.data.tabular.cells import Grid

QUOTED_CELL = re.compile(r""" \(['"].*['"]\)""")
"""The form in which a table's notes quote a cell, so that it can be left out for private data."""
TITLE_ROWS = 30
"""The header is looked for among this many rows."""
NAME_WORDS = 2
"""A cell with more words may be a sentence, and not the name of a column."""
TOTALS = {"total", "totals", "sum", "grandtotal", "subtotal"}
"""First cells of a last row that sums up the others."""
RULE = re.compile(r"(?=.*(---|===))[-=:+|]+")
NO_DATA = r"^[-=:+|]*$"
"""A cell of a drawn line, or of an empty row."""
UNIT = re.compile(r"[(\[].*[)\]]|[mµun]?s|[kmg]?(bps|bit/s|b/s)|[kcm]?[mg]|%|-|", re.IGNORECASE)


def read_table(
    raw: bytes,
    name: str,
    *,
    header: bool | None = None,
    separator: str | None = None,
    encoding: str | None = None,
    decimal: str | None = None,
    expect: Iterable[str] = (),
    free_text: bool = False,
) -> Table:
    r"""Read a table from the bytes of a CSV, TSV, text or Parquet file.

    Parameters
    ----------
    name : str
        Of the file, for messages.
    header : bool, optional
        Whether the first row names the columns. Unless given, it does if it has a word above a column of
        numbers, one of the names in `expect`, or only words of which most do not recur below.
    separator, encoding, decimal : str, optional
        Found from the content unless given.
    expect : iterable of str
        Names of columns, by which the header is told from titles above it.
    free_text : bool
        Whether cells may hold sentences, which can begin with a stray quote or like a comment.

    Raises
    ------
    UserError
        If it is no table, has no rows, or a row has another number of cells than the others.

    Examples
    --------
    >>> table = read_table(b"Pings of May\n\nto;RTT\nOslo;1,5\nRome;n/a\n", "x.csv")
    >>> table.columns, table.numbers(table.find("rtt")).tolist(), table.lines
    (['to', 'RTT'], [1.5, nan], [4, 5])
    """
    raw = unpack(raw, name)
    if is_parquet(raw):
        return from_columns(name, read_parquet(raw, name, labelled_columns))
    stated, text = stated_separator(decode(raw, name, encoding))
    if separator is not None and len(separator) != 1:
        raise UserError(f"{name}: the separator {separator!r} is not one character; give one such as ';'")
    separator = separator or stated or find_separator(text)
    if free_text and separator == "\t":
        text = with_literal_quotes(text)
    expected = {key_of(word) for word in expect} - {""}
    head = [row for row in islice(split_rows(text, separator, name), 2 * SAMPLE_ROWS) if not is_rule(row[1])]
    quoted = quoted_comments(text) if free_text else set()
    if all(is_comment(cells) and line not in quoted for line, cells in head):
        raise UserError(f"{name}: is empty; give a table with a header and rows")
    width = _usual_width(head)
    first = _first_row([cells for _, cells in head[:SAMPLE_ROWS]], width, expected)
    has_texts = free_text and _begin_with_words(head[first + 1 :])

    def is_sample(row: Row) -> bool:
        return row[0] in quoted or (has_texts and len(row[1]) == width > 1 and all(row[1][1:]))

    if header is None:
        below = _rows_below(head[first], head, width, is_sample)
        header = _is_header(head[first][1], below, expected)
        header = header and not (free_text and _is_labelled_text(head[first][1], below, expected))
    while not header and first and head[first - 1][0] in quoted and filled(head[first - 1][1]) == width:
        first -= 1
    top, titles = head[first], [cells for _, cells in head[:first]]
    notes = []
    if any(not is_comment(cells) and filled(cells) > 1 for cells in titles):
        notes.append(f"{name}: the table begins in line {top[0]}; the lines above it are left out.")

    from simdfl.data.tabular.cells import read_grid  # it imports pyarrow

    grid = read_grid(text, separator, width, name)
    if free_text and separator != " " and grid.spans_lines:
        refuse_stray_quotes(text, separator, name)
    is_examined = _to_examine(grid, top[1] if header else [], head[-1][0])
    body = _rows_below(top, grid.rows(is_examined), width, is_sample)
    names, body = _take_header(top, body, name, notes) if header else ([], [top, *body])
    body = without_footer(body, name, notes)
    if not body:
        raise UserError(f"{name}: has a header and no rows; add the rows below line {top[0]}")
    lines, columns = grid.joined(~is_examined, body, _common_width(names, body, name))
    names, cells = _used_columns(names, columns)
    title = "\n".join(" ".join(cells).strip() for cells in titles)
    return Table(name, names, cells, lines, header, title, notes, separator, decimal)


def _to_examine(grid: Grid, header: list[str], last_of_head: int) -> np.ndarray:
    """Return which rows (n,) may be no data, or wrong; all others are taken as they are.

    These are the rows at both ends, comments, drawn lines, repeats of the header, and rows that go beyond it.
    """
    is_doubtful = (grid.lines <= last_of_head) | grid.columns[0].matching(f"^({'|'.join(COMMENTS)})")
    is_doubtful[-SAMPLE_ROWS:] = True
    index = next((index for index, cell in enumerate(header[: len(grid.columns)]) if cell), 0)
    is_doubtful |= grid.columns[index].matching(NO_DATA)
    if header:
        is_doubtful |= grid.columns[index].equal_to(header[index])
        for column in grid.columns[len(header) :]:
            is_doubtful |= ~column.equal_to("")
    return is_doubtful


def _begin_with_words(rows: list[Row]) -> bool:
    """Return whether the first column holds texts; in one of numbers, ``# 1.5`` is a row commented out."""
    firsts = [cells[0] for _, cells in rows if not is_comment(cells) and not is_missing(cells[0])]
    return 2 * sum(map(is_quantity, firsts)) <= len(firsts)


def _is_labelled_text(top: list[str], below: list[Row], expected: set[str]) -> bool:
    """Return whether a first row is a sentence beside a label that recurs in its column, and so no header."""
    others = [cells for _, cells in below[:SAMPLE_ROWS] if len(cells) == len(top) and cells != top]
    fresh = [cell for column, cell in enumerate(top) if all(cells[column] != cell for cells in others)]
    is_named = any(key_of(cell) in expected for cell in top)
    return not is_named and len(fresh) < len(top) and all(len(cell.split()) > NAME_WORDS for cell in fresh)


def _rows_below(top: Row, rows: list[Row], width: int, is_sample: Callable[[Row], bool]) -> list[Row]:
    """Return the rows below the first one of the table, without drawn lines and true comments."""
    return [
        (line, cells)
        for line, cells in rows
        if line > top[0] and not is_rule(cells) and (not _is_remark(cells, width) or is_sample((line, cells)))
    ]


def is_rule(cells: list[str]) -> bool:
    """Return whether a row is only a drawn line, as below the header in Markdown."""
    return (
        cells[0][:1] in "-=:+|" and any(len(cell) > 2 for cell in cells) and bool(RULE.fullmatch("".join(cells)))
    )


def filled(cells: Sequence[str]) -> int:
    """Return how many cells are not empty."""
    return len(cells) - cells.count("")


def _has_numbers(cells: list[str]) -> bool:
    return any(map(is_quantity, cells))


def _is_remark(cells: list[str], width: int) -> bool:
    """Return whether a row is a comment; ``#1,5`` is a row whose first cell is a name."""
    if not is_comment(cells):
        return False
    return len(cells) != width or cells[0].lstrip("#%/")[:1] in ("", " ") or filled(cells) == 1


def _usual_width(rows: list[Row]) -> int:
    widths = Counter(len(cells) for _, cells in rows[:SAMPLE_ROWS] if not is_comment(cells))
    return max(widths, key=lambda width: (widths[width] * min(width, 3), width), default=len(rows[-1][1]))


def _first_row(sample: list[list[str]], width: int, expected: set[str]) -> int:
    """Return the index of the row with which the table begins: its header, if it has one."""
    usual = [cells for cells in sample if len(cells) == width and not is_comment(cells)] or sample[-1:]
    full = median_high(map(filled, usual))
    fitting = [
        index
        for index, cells in enumerate(sample)
        if filled(cells) >= max(min(2, full), full // 2)
        and len(cells) >= min(width - 1, full)
        and (
            not _is_remark(cells, width)
            or (cells[0] == "#" and len(cells) == width and "".join(cells[1:]).isalnum())
        )
    ] or [sample.index(usual[0])]
    hits = {index: sum(key_of(cell) in expected for cell in sample[index]) for index in fitting[:TITLE_ROWS]}
    if any(hits.values()):
        return max(hits, key=hits.__getitem__)
    typical = usual[len(usual) * 2 // 3]
    data = next((index for index in hits if _is_like(sample[index], typical)), fitting[0])
    above = [index for index in hits if index < data and not are_units(sample[index])]
    if above and filled(sample[max(above, key=lambda index: filled(sample[index]))]) >= filled(sample[data]) - 1:
        return max(above, key=lambda index: (filled(sample[index]), index))
    before = sample[data - 1] if data > 0 else [""]
    words = [cell for cell in before if cell not in COMMENTS]
    is_header = is_comment(before) and len(words) == width > 1 and not _has_numbers(words)  # as savetxt writes it
    return data - 1 if is_header and _has_numbers(sample[data]) else min([*above, data])


def _is_like(cells: list[str], typical: list[str]) -> bool:
    """Return whether a row has numbers where a typical one has them."""
    numeric = [cell for cell, other in zip(cells, typical) if is_quantity(other)]
    if not numeric:
        return filled(cells) >= filled(typical) - 1
    is_numbering = [cell for cell in cells if cell] == [str(number) for number in range(filled(cells))]
    words = sum(not is_quantity(cell) and not is_missing(cell) for cell in numeric)
    return 2 * words < len(numeric) and (is_numbering or _has_numbers(cells) or filled(cells) == len(cells))


def are_units(cells: list[str]) -> bool:
    """Return whether a row holds nothing but units, as the second one of some headers does."""
    are_letters = all(len(cell) == 1 and cell.isalpha() for cell in cells)
    return all(UNIT.fullmatch(cell) for cell in cells) and not are_letters and set(cells) != {"-"}


def with_units(names: list[str], units: list[str]) -> list[str]:
    """Return the names of columns with their units from the row below, where they do not end in them already."""
    units = [unit.strip("()[]-") for unit in units] + [""] * len(names)
    ending = [re.search(rf"[\W_]{re.escape(unit)}\W*$", word, re.IGNORECASE) for word, unit in zip(names, units)]
    return [f"{word} ({unit})" if unit and not ends else word for word, unit, ends in zip(names, units, ending)]


def _is_header(top: list[str], body: list[Row], expected: set[str]) -> bool:
    if any(key_of(cell) in expected and not is_quantity(cell) for cell in top):
        return True
    below = [cells for _, cells in body[:SAMPLE_ROWS] if len(cells) >= len(top)]
    for column, cell in enumerate(top):
        present = [cells[column] for cells in below if not is_missing(cells[column])]
        if not is_quantity(cell) and not is_missing(cell) and present and all(map(is_quantity, present)):
            return True
    if not _has_numbers(top):
        return not _recurs(top, below)
    numbered = [cell for cell in top if cell]  # as pandas names columns that have no names
    return numbered == [str(number) for number in range(len(numbered))] and (len(numbered) > 3 or not top[0])


def _recurs(top: list[str], below: list[list[str]]) -> bool:
    """Return whether a row of words is one of the data: most of them stand again in their columns.

    A few exact copies do not count, since files that were joined repeat their header.
    """
    others = [cells for cells in below if cells != top]
    recurring = sum(any(cells[column] == cell for cells in others) for column, cell in enumerate(top) if cell)
    is_frequent = len(below) - len(others) > max(2, len(below) // 10) and not any(map(_has_numbers, others))
    return 2 * recurring > filled(top) or is_frequent


def _take_header(top: Row, body: list[Row], name: str, notes: list[str]) -> tuple[list[str], list[Row]]:
    """Return the names of the columns, with a row of units below them, and the other rows."""
    names = top[1]
    repeats = [] if _has_numbers(names) else [line for line, cells in body if cells == names]
    if repeats:
        notes.append(f"{name}: the header stands again in line {repeats[0]} and is left out there.")
        body = [row for row in body if row[1] != names]
    if not body:
        return names, body
    if names[0] in COMMENTS and len(names) > len(body[0][1]):
        names = names[1:]
    names = [names[0].removeprefix("# "), *names[1:]]
    if len(body) > 1 and are_units(body[0][1]) and _has_numbers(body[1][1]):
        names, body = with_units(names, body[0][1]), body[1:]
    is_numbered = all(cells[0] == str(row + 1) for row, (_, cells) in enumerate(body[:SAMPLE_ROWS]))
    lacks_one = all(len(cells) == len(names) + 1 and cells[-1] for _, cells in body)
    return (["", *names] if is_numbered and lacks_one else names), body  # R has no name above the rows' numbers


def without_footer(body: list[Row], name: str, notes: list[str]) -> list[Row]:
    """Return the rows without sums and lines of prose at the end; `notes` gets a sentence for each."""
    end = len(body)
    while end > 1:
        line, cells = body[end - 1]
        first, others = next(cell for cell in cells if cell), body[: min(end - 1, SAMPLE_ROWS)]
        is_sum = key_of(first) in TOTALS and not any(first in other for _, other in body[: end - 1])
        is_prose = filled(cells) == 1 and " " in first and median_high(filled(row) for _, row in others) > 1
        if not (is_sum or is_prose):
            break
        notes.append(f"{name}: line {line} ({first[:30]!r}) is taken for a footer and is left out.")
        end -= 1
    return body[:end]


def _common_width(names: list[str], body: list[Row], name: str) -> int:
    """Return the number of columns; a row may only lack, or add, empty cells without a name at its end."""
    width = len(names) or Counter(len(cells) for _, cells in body).most_common(1)[0][0]
    least = max((column + 1 for column, word in enumerate(names) if word), default=width)
    for line, cells in body:
        if len(cells) < least or any(cells[width:]):
            cause = "quote cells that hold the separator" if len(cells) > width else "fill in or remove the row"
            others = "the header has" if names else "other rows have"
            raise UserError(f"{name}:{line}: has {len(cells)} cells, and {others} {width}; {cause}")
    return width


def _used_columns(names: list[str], columns: Sequence[Sequence[str]]) -> tuple[list[str], list[Sequence[str]]]:
    """Return names and cells of the columns that have a name, or hold anything."""
    kept = [index for index, cells in enumerate(columns) if (names and names[index]) or cells[0] or any(cells)]
    found = [names[index] for index in kept] if names else [str(index) for index in range(len(kept))]
    return _distinct(found), [columns[index] for index in kept]


def _distinct(names: list[str]) -> list[str]:
    """Return names in which repeats are numbered as pandas numbers them: ``a``, ``a.1``."""
    seen: Counter[str] = Counter()
    distinct = []
    for name in names:
        distinct.append(f"{name}.{seen[name]}" if seen[name] else name)
        seen[name] += 1
    return distinct
