"""Reading files and other libraries' tables as DataFrames, and resolving column names."""

import io
import re
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

import pandas as pd

from simdfl.data.dataset import IGNORED
from simdfl.data.doubts import MAY_GUESS, refuse_guess
from simdfl.data.files.packing import beginning_of, decode, unpack
from simdfl.data.files.parquet import (
    class_names,
    image_modes,
    index_columns,
    is_arrow,
    is_parquet,
    read_arrow,
    read_parquet,
)
from simdfl.data.files.records import Record, holds_records, read_records
from simdfl.data.labels import listed
from simdfl.data.libraries.loaded_samples import reading_of
from simdfl.data.libraries.yielded import ImageInMode
from simdfl.data.loaders.bag_of_words import are_texts
from simdfl.data.loaders.features import OTHER_CURES
from simdfl.data.loaders.pixels import is_image
from simdfl.data.splitting import WHERE, note_unused
from simdfl.data.tabular import Table, key_of, numerals, read_table
from simdfl.data.tabular.layout import QUOTED_CELL
from simdfl.data.tabular.rows import SAMPLE_ROWS
from simdfl.data.tabular.table import USUAL_LABELS as USUAL_LABELS
from simdfl.errors import UserError, nearest
from simdfl.inputs.named_files import NamedFile
from simdfl.notices import INPUT_NOTE, Notice, collecting, notify
from simdfl.support.memo import Memo

LISTED_COLUMNS = 20
DURATION = re.compile(r"-?\d+ days \+?\d\d:\d\d:\d\d(\.\d+)?")
"""As pandas writes one."""

ColumnReader = Callable[[Table, int], pd.Series]

_parsed = Memo(2)
"""The tables of the latest training and test files, with their notices."""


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

    def has_labels(self, roles: Roles) -> bool:
        """Return whether it can be tested on, which a feature that a site has not measured does not prevent."""
        try:
            labels = [self.column(name, "label") for name in roles.label] or [self.label_column()]
        except UserError:
            return self.is_filled()
        return bool(self.frame[labels].notna().any().all())

    def has_column(self, name: str) -> bool:
        """Return whether :meth:`column` finds one."""
        return bool(_matching(list(self.frame.columns), [name]))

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
            numbered = ", or set params.header: false if the first row is a sample" if name.isdecimal() else ""
            raise UserError(
                f"{WHERE}.params.{key}: {self.name} has no column {name!r}{nearest(name, columns)}; use one of "
                f"{listed(columns, LISTED_COLUMNS)}{numbered if self.lines else ''}"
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
        if not found and columns == ["0", "1"]:  # without a header, what stands beside texts is their label
            found = [column for column in columns if not are_texts(self.frame[column])]
        # Beside a column x, one called y is a coordinate.
        if len(found) != 1 or (key_of(found[0]) == "y" and "x" in map(key_of, columns) and len(columns) > 2):
            raise UserError(
                f"{WHERE}.params.label: is missing; name the column of {self.name} that is to be predicted, one "
                f"of {listed(columns[::-1], LISTED_COLUMNS)}"
            )
        return found[0]


@dataclass(frozen=True)
class Roles:
    """The columns that the parameters of :func:`~simdfl.data.loaders.tables.load_table` name."""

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

    def names(self) -> list[str]:
        """Return all names that the parameters hold."""
        return [name for names in vars(self).values() for name in names]

    def header_words(self) -> list[str]:
        """Return the words that show a row to be the header."""
        named = [column for column in self.names() if not numerals.is_number(column)]
        return [word for word in (*named, *USUAL_LABELS) if len(word) > 1]  # y is a label as often as its name

    def features_in(self, source: Source) -> list[str]:
        """Return the columns to learn from, given the roles :meth:`within` that table."""
        others = {*self.label, *self.user}
        features = list(dict.fromkeys(self.features)) or [
            name for name in source.frame.columns if name not in others
        ]
        return [name for name in features if name not in self.ignore]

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


def read_sources(files: Sequence[NamedFile], roles: Roles, layout: Mapping[str, Any]) -> list[Source]:
    """Read files, with a cache by content and options; callers must not modify the tables."""

    def read() -> tuple[list[Source], list[str]]:
        with collecting() as notices:
            return [parse_source(file.read(), file.name, roles, layout) for file in files], notices

    key = (tuple(file.found for file in files), repr((roles, layout)), MAY_GUESS.get())
    sources, notices = _parsed.get(key, read)
    for notice in notices:
        notify(notice)
    return sources


def parse_source(
    content: bytes,
    name: str,
    roles: Roles,
    layout: Mapping[str, Any],
    read_cells: Callable[..., Source] | None = None,
) -> Source:
    """Return the table in the bytes of a CSV, TSV, JSON, Parquet or Arrow file.

    `layout` has arguments of :func:`~simdfl.data.tabular.read_table`, and `read_cells` replaces
    :func:`read_separated`.
    """
    raw = unpack(content, name)
    stated = [key for key, value in layout.items() if value is not None]
    if is_parquet(raw):
        source = read_parquet(raw, name, lambda table: _of_parquet(table, name, roles))
    elif is_arrow(raw):
        source = read_arrow(raw, name, lambda table: _of_parquet(table, name, roles))
    elif holds_records(beginning_of(io.BytesIO(raw), name), name):
        lines, records = zip(*read_records(decode(raw, name, layout.get("encoding")), name))
        source = replace(as_source(frame_of_records(records), name), lines=lines)
        stated = [key for key in stated if key != "encoding"]
    else:
        return (read_cells or read_separated)(raw, name, roles, layout)
    for key in stated:
        note_unused(key, f" on {name}, which is no CSV file")
    return source


def joined(shards: Sequence[Source]) -> Source:
    """Return the table that some files hold together.

    Raises
    ------
    UserError
        If their columns differ.
    """
    first, *others = shards
    for other in others:
        if set(other.frame.columns) != set(first.frame.columns):
            raise UserError(f"{other.name}: has other columns than {first.name}; leave one of them out")
    if not others:
        return first
    frame = pd.concat([shard.frame for shard in shards], ignore_index=True)
    return Source(f"{first.name} and its further shards", frame, class_columns=first.class_columns)


def frame_of_records(records: Sequence[Record]) -> pd.DataFrame:
    """Return records as rows; the fields of an inner object become columns such as ``address.town``."""
    values = (value for record in records for value in record.values())
    is_nested = any(isinstance(value, dict) and not is_image(value) for value in values)
    return pd.json_normalize(list(records), max_level=20) if is_nested else pd.DataFrame(list(records))


def _of_parquet(table: Any, name: str, roles: Roles) -> Source:
    frame = table.to_pandas(ignore_metadata=True, date_as_object=False)
    index = index_columns(table)
    source = as_source(frame.set_index(index) if index else frame, name, roles)
    return _with_classes(_with_modes(source, image_modes(table)), class_names(table))


def read_separated(raw: bytes, name: str, roles: Roles, layout: Mapping[str, Any]) -> Source:
    """Return the table in the unpacked bytes of a CSV or TSV file."""
    expected = roles.header_words()
    table = read_table(raw, name, expect=expected, free_text=True, **layout)
    for note in table.notes:
        cell = QUOTED_CELL.search(note)
        notify(Notice(note, INPUT_NOTE, WHERE).quoting(cell[0] if cell else ""))
    if layout.get("header") is None and table.find(*expected) is None:
        _note_doubtful_header(table)
    if not raw.rstrip(b"\0").endswith((b"\n", b"\r")):
        _refuse_cut_cell(table)
    return source_of_cells(table, roles, dict.fromkeys(_matching(table.columns, roles.user), _identifiers))


def source_of_cells(table: Table, roles: Roles, readers: Mapping[str, ColumnReader]) -> Source:
    """Return a table's columns as their roles ask for them, unless one of the `readers` is given for a column."""
    labels = _matching(table.columns, roles.label or USUAL_LABELS)
    texts = set(_matching(table.columns, [*roles.ignore, *roles.categorical]))
    if roles.features:
        texts |= set(table.columns) - {*labels, *_matching(table.columns, [*roles.features, *roles.user])}
    chosen = dict.fromkeys(labels, numbers_or_texts) | dict(readers) | dict.fromkeys(texts, cell_texts)
    columns = {name: chosen.get(name, _feature)(table, index) for index, name in enumerate(table.columns)}
    return Source(table.name, pd.DataFrame(columns, copy=False), table.lines)


def _note_doubtful_header(table: Table) -> None:
    """Say how the first row was taken if there are only texts; refuse it unless most columns bear that out."""
    if any(numerals.is_number(cell) for cells in table.cells for cell in cells[:SAMPLE_ROWS]):
        return
    key = f"{WHERE}.params.header"
    if 2 * sum(votes := _votes_for_first_row(table)) <= len(votes):
        refuse_guess(f"{key}: is missing, and the first row of {table.name} may be names or a sample; state it")
    taken = "the names of the columns" if table.has_header else "a sample"
    notify(f"{table.name}: the first row is taken for {taken}; {key} states which it is.", "header_guessed", key)


def _votes_for_first_row(table: Table) -> list[bool]:
    """Return of each column of categories whether it agrees: a sample's cell recurs, a name does not."""
    votes = []
    for name, cells in zip(table.columns, table.cells, strict=True):
        first, *below = [name, *cells[:SAMPLE_ROWS]] if table.has_header else cells[:SAMPLE_ROWS]
        counts = Counter(below)
        if 2 * sum(count == 1 for count in counts.values()) < len(below):
            votes.append((first in counts) != table.has_header)
    return votes


def _refuse_cut_cell(table: Table) -> None:
    """Refuse a file without a final line end whose last cell only begins one of the texts above."""
    if not table.is_numeric(-1) and (last := table.cells[-1][-1]):
        above = set(table.cells[-1][:-1])
        if last not in above and any(cell.startswith(last) for cell in above):
            refuse_guess(
                f"{table.name}:{table.lines[-1]}: ends with {last!r:.40}, so the file seems cut short; get it "
                "again, or end it with a line break if it is whole"
            )


def cell_texts(table: Table, index: int) -> pd.Series:
    """Return a column as texts, which are missing where a cell is empty."""
    return pd.Series(table.texts(index), dtype=object).where(lambda column: column != "")


def numbers_or_texts(table: Table, index: int) -> pd.Series:
    """Return a column as numbers, unless it holds a word."""
    return cell_texts(table, index) if table.words(index) else pd.Series(table.numbers(index), copy=False)


def _identifiers(table: Table, index: int) -> pd.Series:
    """Return users as they are written, but without the ending of integers that were saved as ``7.0``."""
    texts = cell_texts(table, index)
    if table.words(index):
        return texts
    texts = texts.mask(texts.str.lower().isin(numerals.MISSING))
    are_integers = texts.str.fullmatch(r"-?\d+([.,]0)?", na=True).all()
    return texts.str.replace(r"[.,]0$", "", regex=True) if are_integers else texts


def _feature(table: Table, index: int) -> pd.Series:
    """Return a column as numbers if most cells are, or as durations; else as texts."""
    first = [cell for cell in table.cells[index][:SAMPLE_ROWS] if not numerals.is_missing(cell)]
    if table.is_numeric(index):
        wrong, what = table.words(index), "numbers"
        column = numbers_or_texts(table, index)
    elif 2 * sum(map(bool, map(DURATION.fullmatch, first))) > len(first):
        texts = cell_texts(table, index)
        column = pd.to_timedelta(texts.where(texts.str.fullmatch(DURATION, na=False)), errors="coerce")
        wrong, what = (
            {cell for cell in texts[column.isna()].dropna() if not numerals.is_missing(cell)},
            "durations",
        )
    else:
        return cell_texts(table, index)
    if wrong:
        row = next(row for row, cell in enumerate(table.cells[index]) if cell in wrong)
        raise table.mistake(row, index, f"stands among {what}; correct it, {OTHER_CURES}")
    return column


def as_source(table: Any, name: str, roles: Roles | None = None) -> Source:
    """Return a DataFrame, or a table of Hugging Face, Polars or Arrow; a ``ClassLabel`` keeps names and order.

    A level of the index becomes a column only if one of the `roles` names it.
    """
    frame = table if isinstance(table, pd.DataFrame) else table.to_pandas()
    if not isinstance(frame, pd.DataFrame) or frame.empty:
        raise UserError(f"{WHERE}: {name} is empty, or is streamed; give a table with rows and columns")
    if roles is not None:
        columns = list(map(str, frame.columns))
        lacking = [one for one in roles.names() if not _fitting(columns, one)]
        if not roles.label and not _matching(columns, USUAL_LABELS):
            lacking += USUAL_LABELS
        levels = _matching([level for level in frame.index.names if isinstance(level, str)], lacking)
        frame = frame.reset_index(list(dict.fromkeys(levels))) if levels else frame
    frame = frame.reset_index(drop=True).rename(columns=str)
    frame.attrs = {}  # pandas would copy them with every column
    if frame.columns.nlevels > 1 or frame.columns.has_duplicates:
        raise UserError(f"{WHERE}: {name} has two columns of one name, or names in levels; give each its own")
    for column, dtype in frame.dtypes.items():
        if type(dtype).__module__.startswith(
            "datasets."
        ):  # pandas cannot join columns of its Array2D and Array3D
            frame[column] = pd.Series(list(frame[column]), dtype=object)
    kinds = {} if isinstance(table, pd.DataFrame) else getattr(table, "features", None) or {}
    classes = {column: kind.names for column, kind in kinds.items() if hasattr(kind, "int2str")}
    modes = {column: kind.mode for column, kind in kinds.items() if getattr(kind, "mode", None)}
    if hasattr(type(table), "schema"):
        classes, modes = classes or class_names(table), modes or image_modes(table)
    return _with_classes(_with_modes(Source(name, frame), modes), classes or reading_of(table).classes)


def _with_modes(source: Source, modes: Mapping[str, str]) -> Source:
    """Return a table whose images carry the mode that Hugging Face's ``Image`` states for their column."""
    if not modes:
        return source
    frame = source.frame.copy(deep=False)
    for column, mode in modes.items():
        if column in frame:
            cells = [ImageInMode(cell, mode) if is_image(cell) else cell for cell in frame[column]]
            frame[column] = pd.Series(cells, dtype=object)
    return replace(source, frame=frame)


def _with_classes(source: Source, classes: Mapping[str, Sequence[str]]) -> Source:
    """Return a table with the names of classes in place of their numbers; -1 and -100 stand for no label."""
    frame = source.frame.copy(deep=False)
    numbered = [column for column in classes if column in frame and frame[column].dtype.kind in "iuf"]
    for column in numbered:
        codes, names = frame[column].fillna(-1).replace(IGNORED, -1), list(classes[column])
        is_unknown = ~codes.between(-1, len(names) - 1).to_numpy()
        if is_unknown.any() or len(set(names)) < len(names):
            raise UserError(
                f"{source.place(int(is_unknown.argmax()))}: the column {column!r} does not fit the names of its "
                f"ClassLabel, {listed(names)}; give each class a name of its own"
            )
        frame[column] = pd.Categorical.from_codes(codes.astype(int), pd.Index(names))
    return replace(source, frame=frame, class_columns=tuple(numbered))
