"""Splitting a long text with pyarrow, where that gives the same rows, notes and errors as Python's reader."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import cached_property, partial
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from pyarrow import csv

from simdfl.data.tabular.long_table import Cells, LongTable, are_plain
from simdfl.data.tabular.numerals import MISSING
from simdfl.data.tabular.rows import COMMENTS, SAMPLE_ROWS, Row, split_rows
from simdfl.data.tabular.table import Table
from simdfl.errors import UserError

LayOut = Callable[[Iterable[Row]], Table]

HEAD_LINES = 2 * SAMPLE_ROWS
"""The layout is found from these lines."""
HEAD = re.compile(rb"(?:[^\n]*\n){%d}(?!\xef\xbb\xbf)" % HEAD_LINES)  # pyarrow would drop a byte order mark
DOUBTFUL = f"^({'|'.join(COMMENTS)}|[-=:+|]*$)"
"""The first cell of a comment, of a drawn line or of an empty row."""
NULLS = sorted({*MISSING, *map(str.upper, MISSING), "NaN", "None"})


class IrregularError(Exception):
    """The lines below the head are not one row each of the same width, or end in a footer."""


def read_long(raw: bytes, separator: str, name: str, lay_out: LayOut) -> Table:
    """Return the table that `lay_out` makes of the rows of a text in UTF-8."""
    with suppress(IrregularError, pa.ArrowInvalid, UserError):  # reading row by row names the first wrong line
        return LongTable(**vars(_read_regular(raw, separator, name, lay_out)))
    return LongTable(**vars(lay_out(split_rows(raw.decode(), separator, name))))


def _require(condition: bool) -> None:
    if not condition:
        raise IrregularError


def _read_regular(raw: bytes, separator: str, name: str, lay_out: LayOut) -> Table:
    """Return the table; `lay_out` sees only the head, the last row, and rows that it might leave out."""
    lines = HEAD.match(raw)
    if lines is None or not separator.isascii() or separator in ' "\n\r\0':
        raise IrregularError
    *head, sentinel = split_rows(f"{lines[0].decode()}end", separator, name)
    _require(sentinel[0] == HEAD_LINES + 1)  # else the head ends within quotes
    top = lay_out(head)
    _require(len(top) > SAMPLE_ROWS and top.lines[-1] == head[-1][0] and len(head[-1][1]) == len(top.columns))
    body = Body(raw, lines.end(), separator, len(top.columns))
    columns = body.converted({column for column, cells in enumerate(top.cells) if are_plain(cells)})
    is_asked = _doubtful(columns[0], [cells[0] for line, cells in head if line < top.lines[0]])
    numbers = np.arange(len(is_asked)) + HEAD_LINES + 1
    asked = zip(numbers[is_asked].tolist(), body.lines(is_asked))
    table = lay_out(
        [*head, *((at, cells) for at, line in asked for _, cells in split_rows(line, separator, name))]
    )
    _require(table.lines[-1] == numbers[-1] and table.columns == top.columns)
    is_kept = ~is_asked | np.isin(numbers, table.lines)

    def kept(cells: Any) -> Any:
        return cells if is_kept.all() else cells.filter(is_kept)

    def texts(column: int) -> Any:
        return kept(body.texts[column])

    joined: list[Sequence[str]] = [
        Cells(cells, kept(columns[column]), partial(texts, column)) for column, cells in enumerate(top.cells)
    ]
    return replace(table, cells=joined, lines=top.lines + numbers[is_kept].tolist())


def _doubtful(first: Any, headers: list[str]) -> np.ndarray:
    """Return which rows (n,) may be no data, by their first cells and those above the table; also the last."""
    if pa.types.is_floating(first.type):
        found = np.array(first.is_null())
    else:
        found = np.array(
            pc.or_(pc.match_substring_regex(first, DOUBTFUL), pc.is_in(first, pa.array(headers, pa.string())))
        )
    found[-1] = True
    return found


class Body:
    """The lines of a text in UTF-8 from the byte `start` on, each with `width` cells."""

    def __init__(self, raw: bytes, start: int, separator: str, width: int) -> None:
        end = len(raw)
        while end > start and raw[end - 1] == ord("\n"):
            end -= 1
        self._raw, self._start, self._end, self._separator, self._width = raw, start, end, separator, width
        self._has_quotes = raw.find(b'"', start) >= 0
        # Python skips the spaces before an opening quote, pyarrow does not.
        _require(not self._has_quotes or all(f'{before} "'.encode() not in raw for before in f"{separator}\n "))

    def lines(self, is_wanted: np.ndarray) -> list[str]:
        """Return some lines, of which the last is one."""
        if not is_wanted[:-1].any():
            return [self._raw[self._raw.rfind(b"\n", 0, self._end) + 1 : self._end].decode()]
        lines = self._raw[self._start : self._end].split(b"\n")
        return [lines[row].decode() for row in np.flatnonzero(is_wanted)]

    @cached_property
    def texts(self) -> list[Any]:
        """The stripped cells of each column."""
        return self._split(())

    def converted(self, numeric: Collection[int]) -> list[Any]:
        """Return the columns, the `numeric` ones as numbers if all their cells are finite or missing."""
        with suppress(pa.ArrowInvalid):
            columns = self._split(numeric)
            if all(pc.all(pc.is_finite(columns[column]), min_count=0).as_py() for column in numeric):
                return columns
        return self.texts

    def _split(self, numeric: Collection[int]) -> list[Any]:
        types = {str(column): pa.float64() if column in numeric else pa.string() for column in range(self._width)}
        table = csv.read_csv(
            pa.BufferReader(pa.py_buffer(self._raw)[self._start : self._end]),
            csv.ReadOptions(column_names=list(types), use_threads=False),
            csv.ParseOptions(
                delimiter=self._separator, ignore_empty_lines=False, newlines_in_values=self._has_quotes
            ),
            csv.ConvertOptions(column_types=types, null_values=NULLS, check_utf8=False),
        )
        _require(not self._has_quotes or len(table) == self._raw.count(b"\n", self._start, self._end) + 1)
        return [
            cells if column in numeric else pc.utf8_trim_whitespace(cells)
            for column, cells in enumerate(table.columns)
        ]
