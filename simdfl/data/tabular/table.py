"""A table that has been read: its cells as texts, and their numbers on demand."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING, Any

import numpy as np

from simdfl.data.tabular import numerals
from simdfl.errors import UserError

if TYPE_CHECKING:
    import pandas as pd

    from simdfl.data.tabular.cells import Cells

USUAL_LABELS = ("label", "labels", "target", "class", "y")
"""Names of the column that is to be predicted."""


def key_of(name: str) -> str:
    """Return what all spellings of a column's name share.

    >>> key_of("Uplink (Mbps)"), key_of("uplink_mbps")
    ('uplinkmbps', 'uplinkmbps')
    """
    return re.sub(r"[\W_]+", "", unicodedata.normalize("NFKC", name).casefold())


@dataclass(frozen=True, eq=False)
class Table:
    """Cells as texts, by column.

    Parameters
    ----------
    name : str
        Of the file, for messages.
    columns : list of str
        Names; ``"0"``, ``"1"``, … without a header.
    cells : list of sequence of str
        Of each column.
    lines : list of int
        The line of each row, from 1.
    title : str
        The lines above the header.
    notes : list of str
        Sentences about rows that were left out.
    decimal : str, optional
        The decimal mark, if the user has stated it.
    """

    name: str
    columns: list[str]
    cells: list[Sequence[str]]
    lines: list[int]
    has_header: bool = True
    title: str = ""
    notes: list[str] = field(default_factory=list)
    separator: str = ","
    decimal: str | None = None

    def __len__(self) -> int:
        return len(self.lines)

    def find(self, *names: str) -> int | None:
        """Return the column with the first of these names that is there, however it is spelt; or None."""
        keys = [key_of(column) for column in self.columns]
        for name in names:
            if name in self.columns:
                return self.columns.index(name)
            if key_of(name) and key_of(name) in keys:
                return keys.index(key_of(name))
        return None

    def texts(self, column: int) -> list[str]:
        """Return the cells of a column; a missing one is empty."""
        return list(self.cells[column])

    def is_numeric(self, column: int) -> bool:
        """Return whether most of the cells that are not missing are numbers; :meth:`numbers` refuses the rest."""
        counts = self._held[column].others
        present = len(self) - sum(count for cell, count in counts.items() if numerals.is_missing(cell))
        return 2 * sum(counts[word] for word in self.words(column)) < present or not present

    def words(self, column: int) -> set[str]:
        """Return the cells of a column that are neither numbers nor missing."""
        others = self._held[column].others
        return {cell for cell in others if not (numerals.is_missing(cell) or numerals.is_number(cell))}

    @cached_property
    def _held(self) -> list[Cells]:
        from simdfl.data.tabular.cells import Cells  # it imports pyarrow

        return list(map(Cells.of, self.cells))

    def numbers(self, column: int, scale: Callable[[str], float] | None = None) -> np.ndarray:
        """Return a column as float64, with NaN for missing values.

        Parameters
        ----------
        scale : callable, optional
            Gives the factor of the unit behind a number, such as ``"ms"`` or ``""``; it raises ``ValueError`` for
            one that it does not know. Without it, no cell may have a unit.

        Raises
        ------
        UserError
            For the first cell that is no number, or could be two.
        """
        cells = self._held[column]
        is_open = np.isnan(cells.plain)
        if any(mark != self._decimal_mark for mark in cells.marks):
            is_open |= cells.ambiguous()
        texts, values = list(cells.where(is_open)), {}
        for cell in dict.fromkeys(texts):
            try:
                values[cell] = numerals.read(cell, lambda: self._decimal_mark, scale)
            except ValueError as error:
                raise self.mistake(int(cells.equal_to(cell).argmax()), column, str(error)) from None
        numbers = cells.plain * (1.0 if scale is None else scale(""))
        numbers[is_open] = [values[cell] for cell in texts]
        return numbers

    def mistake(self, row: int, column: int, sentence: str) -> UserError:
        """Build the error about one cell; `sentence` follows its text."""
        place = f"{self.name}:{self.lines[row]}: in the column {self.columns[column]!r}"
        return UserError(f"{place}, {self.cells[column][row][:40]!r} {sentence}")

    @cached_property
    def _decimal_mark(self) -> str | None:
        if self.decimal is not None:
            return self.decimal
        telling = (cell for cells in self._held for cell in (*cells.others, *cells.marks.values()))
        return numerals.decimal_mark(telling, self.separator)

    def frame(self) -> pd.DataFrame:
        """Return the table with lines as its index: numeric columns as float64, others as texts or None."""
        import pandas as pd

        index = pd.Index(self.lines, name="line")
        columns = [
            pd.Series(self.numbers(column), index)
            if self.is_numeric(column)
            else pd.Series([cell or None for cell in cells], index, object)
            for column, cells in enumerate(self.cells)
        ]
        return pd.concat(columns, axis=1).set_axis(self.columns, axis=1)


def from_columns(name: str, columns: Iterable[tuple[Any, Iterable[Any]]]) -> Table:
    """Return the table of named columns of Python's values, such as a DataFrame's ``items()``.

    Raises
    ------
    UserError
        If they are not equally long.
    """
    texts = [(str(column), [_cell(value) for value in values]) for column, values in columns]
    lengths = {len(cells) for _, cells in texts}
    if len(lengths) != 1:
        told = ", ".join(f"{column} has {len(cells)}" for column, cells in texts) or "there are none"
        raise UserError(f"{name}: the columns must be equally long, but {told}")
    lines = list(range(1, lengths.pop() + 1))
    return Table(name, [column for column, _ in texts], [cells for _, cells in texts], lines, decimal=".")


def _cell(value: Any) -> str:
    text = "" if value is None else str(value).strip()
    return "" if not isinstance(value, str) and text in ("nan", "<NA>", "NaT") else text
