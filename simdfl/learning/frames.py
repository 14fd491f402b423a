"""Files and other libraries' tables as DataFrames, and which of their columns a user means."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import pandas as pd

from simdfl.errors import UserError, nearest
from simdfl.inputs.named_files import NamedFile
from simdfl.learning.features import OTHER_CURES
from simdfl.learning.labels import listed
from simdfl.learning.splitting import WHERE
from simdfl.notices import notify
from simdfl.tabular import Table, key_of, numerals, read_table, unpack
from simdfl.tabular.parquet import PARQUET, read_parquet

USUAL_LABELS = ("label", "labels", "target", "class", "y")
LISTED_COLUMNS = 20


@dataclass(frozen=True, eq=False)
class Source:
    """A table with texts as its column names; ``lines`` of its rows if it was a text file."""

    name: str
    frame: pd.DataFrame
    lines: Sequence[int] | None = None
    class_columns: tuple[str, ...] = ()
    """Those that Hugging Face marks as a ``ClassLabel``."""

    def place(self, row: int) -> str:
        """Return where a row stands, for a message."""
        return f"{self.name}:{self.lines[row]}" if self.lines else f"{WHERE}: row {row} of {self.name}"

    def is_filled(self) -> bool:
        """Return whether every column holds some value; the test splits of contests have no labels."""
        return bool(self.frame.notna().any().all())

    def column(self, name: str, key: str) -> str:
        """Return the column that a parameter names, whatever its letter case and blanks.

        Raises
        ------
        UserError
            If there is none.
        """
        columns = list(self.frame.columns)
        found = _matching(columns, [name])
        if not found:
            raise UserError(
                f"{WHERE}.params.{key}: {self.name} has no column {name!r}{nearest(name, columns)}; use one of "
                f"{listed(columns, LISTED_COLUMNS)}"
            )
        return found[0]

    def label_column(self) -> str:
        """Return the column that is evidently the label.

        Raises
        ------
        UserError
            If none is, or several.
        """
        columns = list(self.frame.columns)
        found = [column for column in columns if key_of(column) in USUAL_LABELS] or self.class_columns
        # Beside a column x, one called y is a coordinate.
        if len(found) != 1 or (key_of(found[0]) == "y" and "x" in map(key_of, columns) and len(columns) > 2):
            raise UserError(
                f"{WHERE}.params.label: is missing; name the column of {self.name} that is to be predicted, one "
                f"of {listed(columns[::-1], LISTED_COLUMNS)}"
            )
        return found[0]


@dataclass(frozen=True)
class Roles:
    """The columns that the parameters of :func:`~simdfl.learning.tables.load_table` name."""

    label: list[str]
    features: list[str]
    ignore: list[str]
    categorical: list[str]
    user: list[str]

    @classmethod
    def of(cls, *given: Any) -> Roles:
        """Return the roles of parameters that are each None, a column or a list of columns."""
        lists = ([] if one is None else one if isinstance(one, list) else [one] for one in given)
        return cls(*([str(name) for name in names] for names in lists))

    def within(self, source: Source) -> Roles:
        """Return the same roles with the names as a table spells them, and with its label if none is named."""
        found = {key: [source.column(name, key) for name in names] for key, names in vars(self).items()}
        return Roles(**found | {"label": found["label"] or [source.label_column()]})


def _matching(columns: Sequence[str], names: Sequence[str]) -> list[str]:
    """Return the columns that some names mean; a name that fits several means none."""
    found = (_fitting(columns, name) for name in names)
    return [fitting[0] for fitting in found if len(fitting) == 1]


def _fitting(columns: Sequence[str], name: str) -> Sequence[str]:
    """Return the columns that a name may mean: as it is written, counted from the end, or spelt otherwise."""
    if name in columns:
        return [name]
    if re.fullmatch(r"-[1-9][0-9]{0,8}", name):
        return columns[::-1][-int(name) - 1 : -int(name)]
    return [column for column in columns if key_of(column) == key_of(name) != ""]


def read_source(file: NamedFile, roles: Roles, layout: Mapping[str, Any]) -> Source:
    """Read a CSV, TSV or Parquet file; `layout` has arguments of :func:`~simdfl.tabular.read_table`."""
    name = file.name
    raw = unpack(file.read(), name)
    if raw.startswith(PARQUET):
        frame = read_parquet(raw, name, lambda table: table.to_pandas(ignore_metadata=True, date_as_object=False))
        return as_source(frame, name)
    named = [column for names in vars(roles).values() for column in names if not numerals.is_number(column)]
    expected = [word for word in (*named, *USUAL_LABELS) if len(word) > 1]  # y is a label as often as its name
    table = read_table(raw, name, expect=expected, **layout)
    for note in table.notes:
        notify(note)
    keys = _matching(table.columns, [*(roles.label or USUAL_LABELS), *roles.user])
    texts = set(_matching(table.columns, [*roles.ignore, *roles.categorical]))
    if roles.features:
        texts |= set(table.columns) - {*keys, *_matching(table.columns, roles.features)}
    columns = {
        column: _read_column(table, index, column in texts, column in keys)
        for index, column in enumerate(table.columns)
    }
    return Source(name, pd.DataFrame(columns), table.lines)


def _read_column(table: Table, index: int, is_text: bool, is_key: bool) -> pd.Series:
    """Return a column as numbers or texts; labels and users are texts if any of them is."""
    cells = table.texts(index)
    words = {cell for cell in set(cells) if not (numerals.is_number(cell) or numerals.is_missing(cell))}
    if is_text or not table.is_numeric(index) or (is_key and words):
        return pd.Series(cells, dtype=object).where(lambda column: column != "")
    if words:
        row = next(row for row, cell in enumerate(cells) if cell in words)
        raise table.mistake(row, index, f"stands among numbers; correct it, {OTHER_CURES}")
    return pd.Series(table.numbers(index))


def as_source(table: Any, name: str) -> Source:
    """Return a DataFrame, or a table of Hugging Face, Polars or Arrow; a ``ClassLabel`` keeps names and order."""
    frame = table if isinstance(table, pd.DataFrame) else table.to_pandas()
    if not isinstance(frame, pd.DataFrame) or frame.empty:
        raise UserError(f"{WHERE}: {name} is empty, or is streamed; give a table with rows and columns")
    frame = frame.reset_index(drop=True).rename(columns=str)
    if frame.columns.nlevels > 1 or frame.columns.has_duplicates:
        raise UserError(f"{WHERE}: {name} has two columns of one name, or names in levels; give each its own")
    kinds = {} if isinstance(table, pd.DataFrame) else getattr(table, "features", None) or {}
    classes = {column: kind.names for column, kind in kinds.items() if hasattr(kind, "int2str")}
    for column, names in classes.items():
        frame[column] = pd.Categorical.from_codes(frame[column].fillna(-1).astype(int), names)
    return Source(name, frame, class_columns=tuple(classes))
