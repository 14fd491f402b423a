"""The cells of a table in Arrow's columns: split by pyarrow, and converted a column at a time."""

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from pyarrow import csv

from simdfl.data.files.packing import PIECE_BYTES
from simdfl.data.tabular.rows import SAMPLE_ROWS, Row, split_rows
from simdfl.errors import UserError

BLOCK_BYTES = 1 << 24
"""pyarrow parses this much at a time, and no row can be longer."""
MOST_SLICES = 100
"""A column in more pieces is slower to work on than to copy."""
UNIT_SEPARATOR = "\x1f"
"""It stands in for a separator that pyarrow does not take."""
BLANKS = ' \t\v\f\x1c\x1d\x1e\x1f"'
"""Without these, no cell in ASCII needs stripping. Quotes can hold a line end."""
WORD = re.compile(r'[^\S\n]*("[^"\n]*"(?!\S)|\S+)[^\S\n]*')
PLAIN = r"^[-+]?([0-9]+[.,]?[0-9]*|[.,][0-9]+)([eE][-+]?[0-9]+)?$"
"""A number without a unit and without grouped digits."""
AMBIGUOUS = r"^[-+]?[1-9][0-9]{0,2}[.,][0-9]{3}$"
"""A fraction, or grouped thousands."""


class Cells(Sequence[str]):
    """The `texts` of a column, as an Arrow array."""

    def __init__(self, texts: Any) -> None:
        self.texts = texts

    @classmethod
    def of(cls, cells: Sequence[str]) -> Cells:
        """Return the column of any texts; one from JSON can hold half of a surrogate pair."""
        if isinstance(cells, Cells):
            return cells
        return cls(pa.array([cell.encode(errors="replace") for cell in cells], pa.string()))

    def __len__(self) -> int:
        """Return the number of rows."""
        return len(self.texts)

    def __getitem__(self, row: Any) -> Any:
        """Return a cell, or a list of cells."""
        return self.texts[row].to_pylist() if isinstance(row, slice) else self.texts[row].as_py()

    def __iter__(self) -> Iterator[str]:
        """Yield the cells."""
        return iter(self.texts.to_numpy(zero_copy_only=False))

    def matching(self, pattern: str) -> np.ndarray:
        """Return which cells (n,) match a regular expression."""
        return np.array(pc.match_substring_regex(self.texts, pattern), bool)

    def equal_to(self, text: str) -> np.ndarray:
        """Return which cells (n,) are a text."""
        return np.array(pc.equal(self.texts, text), bool)

    def ambiguous(self) -> np.ndarray:
        """Return which cells (n,) are :data:`AMBIGUOUS`."""
        return self.matching(AMBIGUOUS)

    def where(self, is_wanted: np.ndarray) -> Cells:
        """Return some of the cells."""
        return Cells(self.texts.filter(is_wanted) if is_wanted.any() else self.texts[:0])

    @cached_property
    def _floats(self) -> np.ndarray | None:
        """The numbers (n,), if all cells are finite and written as programs write them; these need no pattern."""
        with suppress(pa.ArrowInvalid):
            self.texts[:SAMPLE_ROWS].cast(pa.float64())  # failing takes long for a whole column of words
            numbers = np.asarray(self.texts.cast(pa.float64()))
            return numbers if np.isfinite(numbers).all() else None
        return None

    @cached_property
    def plain(self) -> np.ndarray:
        """The :data:`PLAIN` numbers (n,), with a point or a comma as their decimal mark; NaN for other cells."""
        if self._floats is not None:
            return self._floats
        numerals = pc.if_else(self.matching(PLAIN), self.texts, None)
        return np.asarray(pc.replace_substring(numerals, ",", ".").cast(pa.float64()))

    @cached_property
    def others(self) -> Counter[str]:
        """The counts of the cells that are not :attr:`plain`."""
        return Counter(self.where(np.isnan(self.plain)))

    @cached_property
    def marks(self) -> dict[str, str]:
        """By decimal mark, a plain cell that has it; if possible one that is not :data:`AMBIGUOUS`."""
        examples = {}
        for mark in ".," if self._floats is None else ".":
            for end in (SAMPLE_ROWS, len(self)):
                texts = self.texts[:end]
                marked = Cells(texts).where(
                    np.array(pc.match_substring(texts, mark), bool) & ~np.isnan(self.plain[:end])
                )
                is_ambiguous = marked.ambiguous()
                if len(marked):
                    examples[mark] = marked[int(is_ambiguous.argmin())]
                if not is_ambiguous.all():
                    break
        return examples


@dataclass(frozen=True)
class Grid:
    """The rows of a text: the `columns` and `lines` of those that have the usual width, and the `ragged` ones."""

    columns: list[Cells]
    lines: np.ndarray
    ragged: list[Row]
    spans_lines: bool
    """Whether a quoted cell holds a line end."""

    def rows(self, is_wanted: np.ndarray) -> list[Row]:
        """Return some rows and all ragged ones in the file's order, without those that are empty."""
        wanted = zip(self.lines[is_wanted].tolist(), *(column.where(is_wanted) for column in self.columns))
        return sorted([*((line, cells) for line, *cells in wanted if any(cells)), *self.ragged])

    def joined(self, is_kept: np.ndarray, rows: list[Row], width: int) -> tuple[list[int], list[Cells]]:
        """Return the lines, and `width` columns, of some rows together with further `rows`."""
        lines = np.concatenate([self.lines, [line for line, _ in rows]]).astype(int)
        places = np.flatnonzero(np.pad(is_kept, (0, len(rows)), constant_values=True))
        order = places[np.argsort(lines[places], kind="stable")]
        starts = np.flatnonzero(np.diff(order, prepend=-2) != 1)
        columns = []
        for index in range(width):
            own = (
                self.columns[index].texts.chunks
                if index < len(self.columns)
                else [pa.repeat("", len(self.lines))]
            )
            further = pa.array([cells[index] if index < len(cells) else "" for _, cells in rows], pa.string())
            columns.append(Cells(_taken(pa.chunked_array([*own, further]), order, starts)))
        return lines[order].tolist(), columns


def _taken(texts: Any, order: np.ndarray, starts: np.ndarray) -> Any:
    """Return texts in an `order` that has runs of adjacent rows from `starts` on; a few runs are not copied."""
    if len(starts) > MOST_SLICES:
        return texts.take(order)
    runs = map(texts.slice, order[starts], np.diff(starts, append=len(order)))
    return pa.chunked_array([chunk for run in runs for chunk in run.chunks], pa.string())


def read_grid(text: str, separator: str, width: int, name: str) -> Grid:
    r"""Return the stripped cells of a text whose rows usually have `width` cells.

    >>> grid = read_grid('Title\n"a\nb",1\nc,2', ",", 2, "x.csv")
    >>> grid.rows(grid.lines > 0)
    [(1, ['Title']), (2, ['a\nb', '1']), (4, ['c', '2'])]

    Raises
    ------
    UserError
        If a quote is never closed, or a row is too long.
    """
    text, delimiter = _for_arrow(text, separator)
    ragged: dict[int, str] = {}

    def put_aside(row: Any) -> str:
        ragged[row.number - 1] = row.text
        return "skip"

    names = list(map(str, range(width)))
    try:
        table = csv.read_csv(
            pa.BufferReader(_between_empty_rows(text)),
            csv.ReadOptions(column_names=names, use_threads=False, block_size=BLOCK_BYTES),
            csv.ParseOptions(
                delimiter=delimiter,
                newlines_in_values=True,
                ignore_empty_lines=False,
                invalid_row_handler=put_aside,
            ),
            csv.ConvertOptions(column_types=dict.fromkeys(names, pa.string()), check_utf8=False),
        )
    except pa.ArrowInvalid as error:
        raise UserError(f"{name}: cannot be split into cells ({error}); check its quotes") from error
    heights = np.ones(len(table) + len(ragged), int)
    regular = np.delete(np.arange(len(heights)), list(ragged))
    heights[list(ragged)] += np.array([row.count("\n") for row in ragged.values()], int)
    for column in table.columns if '"' in text else ():
        heights[regular] += np.asarray(pc.count_substring(column, "\n"))
    lines = np.cumsum(heights) - heights
    if heights[-1] > 1:  # the last row has swallowed the empty line that was added
        raise UserError(f"{name}:{lines[-1]}: opens a quote that is never closed; close it, or remove it")
    has_blanks = not text.isascii() or any(blank in text for blank in BLANKS)
    return Grid(
        [Cells(pc.utf8_trim_whitespace(column) if has_blanks else column) for column in table.columns],
        lines[regular],
        [(int(lines[at]), cells) for at, row in ragged.items() for _, cells in split_rows(row, delimiter, name)],
        bool(heights.max() > 1),
    )


def _between_empty_rows(text: str) -> bytearray:
    """Return a text in UTF-8 with an empty row 0 and one at the end; in pieces, it is copied only once."""
    raw = bytearray(b"\n")
    for start in range(0, len(text), PIECE_BYTES):
        raw += text[start : start + PIECE_BYTES].encode(errors="replace")
    raw += b"\n\n"
    return raw


def _for_arrow(text: str, separator: str) -> tuple[str, str]:
    """Return a text and its separator as pyarrow needs them: one byte, and no blank before an opening quote."""
    if separator == " ":
        return WORD.sub(rf"\1{UNIT_SEPARATOR}", text + "\n").replace(f"{UNIT_SEPARATOR}\n", "\n"), UNIT_SEPARATOR
    if '"' in text and ' "' in text:
        text = re.sub(rf'(?m)(^|{re.escape(separator)}) *("(?:[^"]++|"")*+")', r"\1\2", text)
    if separator.isascii() and separator not in '"\n\r\0':
        return text, separator
    return text.replace(separator, UNIT_SEPARATOR), UNIT_SEPARATOR
