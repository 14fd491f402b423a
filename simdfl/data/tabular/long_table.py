"""A table whose columns Arrow holds. Plain numbers are converted in bulk, other cells as in any table."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import cached_property
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from simdfl.data.tabular.numerals import decimal_mark, is_missing
from simdfl.data.tabular.rows import SAMPLE_ROWS
from simdfl.data.tabular.table import Table

DECIMAL = r"^[-+]?([0-9]+[{0}]?[0-9]*|[{0}][0-9]+)([eE][-+]?[0-9]+)?$"
"""A plain number, given its decimal mark: it has no unit, and no grouped digits."""
AMBIGUOUS = r"^[-+]?[1-9][0-9]{0,2}[.,][0-9]{3}$"
"""A fraction, or grouped thousands."""


def are_plain(cells: Iterable[str]) -> bool:
    """Return whether each cell is missing, or a plain number without a comma."""
    pattern = re.compile(DECIMAL.format("."))
    return all(pattern.match(cell) or is_missing(cell) for cell in cells)


class Cells(Sequence[str]):
    """The texts of a column.

    Parameters
    ----------
    head : sequence of str
        The first cells.
    rest : Arrow array
        The others as texts; or as finite numbers and nulls, if all cells :func:`are_plain`.
    rest_as_texts : callable, optional
        Returns the texts of these numbers, which are rarely needed.
    """

    def __init__(self, head: Sequence[str], rest: Any, rest_as_texts: Callable[[], Any] = tuple) -> None:
        self.head, self._rest, self._rest_as_texts = head, rest, rest_as_texts
        self._is_converted = pa.types.is_floating(rest.type)
        self.mark = "," if any("," in cell for cell in head) else "."

    def __len__(self) -> int:
        return len(self.head) + len(self._rest)

    def __getitem__(self, row: Any) -> Any:
        if not isinstance(row, slice):
            return self.texts[row].as_py()
        return self.head[row] if row == slice(SAMPLE_ROWS) else self.texts[row].to_pylist()

    def __iter__(self) -> Iterator[str]:
        return iter(self.texts.to_numpy())

    @cached_property
    def texts(self) -> Any:
        """All cells, as an Arrow array."""
        rest = self._rest_as_texts() if self._is_converted else self._rest
        return pa.chunked_array([self.head, *rest.chunks], pa.string())

    @cached_property
    def plain(self) -> np.ndarray:
        """The plain numbers (n,) with the decimal mark of the head; NaN for the other cells."""
        if self._is_converted:
            head = [np.nan if is_missing(cell) else float(cell) for cell in self.head]
            return np.concatenate([head, *(chunk.to_numpy(zero_copy_only=False) for chunk in self._rest.chunks)])
        numerals = pc.if_else(pc.match_substring_regex(self.texts, DECIMAL.format(self.mark)), self.texts, None)
        return np.asarray(pc.replace_substring(numerals, ",", ".").cast(pa.float64()))

    @cached_property
    def unusual(self) -> Counter[str]:
        """The counts of the cells that are not :attr:`plain`; missing ones may count as empty."""
        rows = np.isnan(self.plain)
        if self._is_converted:
            return Counter({"": int(np.count_nonzero(rows))})
        return Counter(self.texts.filter(rows).to_numpy())

    def telling(self) -> list[str]:
        """Return a plain cell with a decimal mark, if there is any; if possible one that is not ambiguous."""
        for end in (len(self.head), len(self)):
            texts = self.texts[:end]
            marked = texts.filter(pc.match_substring(texts, self.mark).to_numpy() & ~np.isnan(self.plain[:end]))
            if len(found := marked.filter(pc.invert(pc.match_substring_regex(marked, AMBIGUOUS)))):
                return [found[0].as_py()]
        return list(marked[:1].to_pylist())


class LongTable(Table):
    """A table whose plain numbers are converted a column at a time."""

    @cached_property
    def _held(self) -> list[Cells]:
        return [
            cells
            if isinstance(cells, Cells)
            else Cells(cells[:SAMPLE_ROWS], pa.chunked_array([cells[SAMPLE_ROWS:]], pa.string()))
            for cells in self.cells
        ]

    def numbers(self, column: int, scale: Callable[[str], float] | None = None) -> np.ndarray:
        """Return what :meth:`Table.numbers` does; the caller must not change the array."""
        if scale is not None:
            return super().numbers(column, scale)
        cells = self._held[column]
        has_other_mark = cells.mark != self._decimal_mark
        if not has_other_mark and all(map(is_missing, cells.unusual)):
            return cells.plain
        numbers, is_open = cells.plain.copy(), np.isnan(cells.plain)
        if has_other_mark:
            is_open |= pc.match_substring_regex(cells.texts, AMBIGUOUS).to_numpy()
        numbers[is_open] = self._read(cells.texts.filter(is_open).to_pylist(), column, None)
        return numbers

    def _unread(self, column: int) -> Counter[str]:
        return self._held[column].unusual

    def _telling_cells(self) -> Iterable[str]:
        found = [cell for cells in self._held for cell in (*cells.head[:10], *cells.unusual)]
        found += [cell for cells in self._held if cells.mark == "," for cell in cells.telling()]
        if decimal_mark(found, self.separator) != ".":  # else further points could only confirm it
            found += [cell for cells in self._held if cells.mark == "." for cell in cells.telling()]
        return found
