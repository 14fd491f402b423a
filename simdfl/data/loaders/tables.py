"""Data sets from tables: CSV, TSV, JSON Lines and Parquet files, DataFrames, and Hugging Face's datasets.

pandas is imported only when a table is used, by :mod:`simdfl.data.loaders.frames`.
"""

from collections.abc import Mapping
from pathlib import Path
from typing import Any, Literal

import numpy as np

from simdfl.data.dataset import Dataset
from simdfl.data.loaders.pixels import Size
from simdfl.data.named_splits import check_apart, divide, files_by_site, tests_by_site
from simdfl.data.splitting import WHERE
from simdfl.errors import UserError
from simdfl.inputs.named_files import NamedFile

Scale = Literal["standard", "min_max", "none"]
Column = str | int
Columns = Column | list[Column] | None


def load_table(
    rng: np.random.Generator,
    folder: Path,
    classes: bool = True,
    *,
    file: Any,
    label: Columns = None,
    test_file: Any = None,
    test_fraction: float | None = None,
    features: Columns = None,
    ignore: Columns = None,
    categorical: Columns = None,
    user: Column | None = None,
    scale: Scale = "standard",
    scale_target: bool | None = None,
    size: Size = None,
    header: bool | None = None,
    separator: str | None = None,
    decimal: Literal[".", ","] | None = None,
    encoding: str | None = None,
) -> Dataset:
    """Return the rows of a CSV, TSV, JSON Lines, Parquet or Arrow file as samples.

    Parameters
    ----------
    rng : np.random.Generator
        Draws the test samples.
    folder : Path
        The data folder.
    classes : bool
        Whether the targets are classes.
    file, test_file : str, or list or dict of str
        Training and test rows. Several training files, as from ``sites/*.csv``, are one for each peer.
    header, separator, decimal, encoding : optional
        Found from the content unless given. Without a header, columns are numbered from 0; -1 is the last.
    label : str, optional
        The column to predict, or several for a regression; by default label, target, class or y.
    test_fraction : float, optional
        Part of the rows that is held out if there are no test rows; 0.2 unless given.
    features, ignore : list of str, optional
        The only columns to learn from, and columns to leave out.
    categorical : list of str, optional
        Columns of numbers that are one-hot encoded like texts.
    user : str, optional
        The column that says whose a row is. Each value's rows go to one peer unless another partition is chosen.
    scale : str
        Of numeric columns: ``standard`` (mean 0, deviation 1), ``min_max`` (0 to 1) or ``none``.
    scale_target : bool, optional
        Whether the targets of a regression are standardised. Unless given, they are with the loss
        ``squared_error``, if `scale` is not ``none``.
    size : int or list of int, optional
        Side, or height and width, in pixels, to which a column of images is resized.
    """
    from simdfl.data.loaders.frames import Roles, as_source, read_sources
    from simdfl.data.loaders.table_records import make_dataset

    roles = Roles.of(label, features, ignore, categorical, user)
    layout = {"header": header, "separator": separator, "decimal": decimal, "encoding": encoding}

    file_of: dict[int, NamedFile] = {}

    def sources(key: str, given: Any) -> dict[str, Any]:
        if _is_table(given):
            return {"": as_source(given, "the table" if key == "file" else "the test table", roles)}
        named = files_by_site(given, key, folder)
        files = list(named.values())
        read = read_sources(files, roles, layout)
        file_of.update(zip(map(id, read), files))
        return dict(zip(named, read))

    tests = {} if test_file is None else sources("test_file", test_file)
    trained, tested = divide(sources("file", file), tests, lambda source: source.has_labels(roles))
    if not _is_table(file) and not _is_table(test_file):
        check_apart(*([file_of[id(source)] for source in some.values()] for some in (trained, tests)))
    owners = [one.owner for one in tested]
    parts = [one.part for one in tested]
    return make_dataset(trained, parts, roles, rng, classes, test_fraction, scale, scale_target, owners, size)


def _is_table(data: Any) -> bool:
    """Return whether data are a DataFrame or can become one, as those of Hugging Face, Polars and Arrow can."""
    return hasattr(data, "to_pandas") or (hasattr(data, "iloc") and hasattr(data, "columns"))


def is_tables(data: Any) -> bool:
    """Return whether data are a table, or a list or dict of tables."""
    parts = list(data.values()) if isinstance(data, Mapping) else data
    return _is_table(data) or (isinstance(parts, (tuple, list)) and len(parts) > 0 and all(map(_is_table, parts)))


def from_tables(
    data: Any,
    rng: np.random.Generator,
    classes: bool = True,
    *,
    label: Columns = None,
    test: Any = None,
    test_fraction: float | None = None,
    features: Columns = None,
    ignore: Columns = None,
    categorical: Columns = None,
    user: Column | None = None,
    scale: Scale = "standard",
    scale_target: bool | None = None,
    size: Size = None,
) -> Dataset:
    """Return the rows of tables in memory as samples.

    Parameters
    ----------
    data : table, or list or dict of tables
        One table; a training and a test table, as a pair or by the names of a ``DatasetDict``; or one for each
        peer.
    rng : np.random.Generator
        Draws the test samples.
    classes : bool
        Whether the targets are classes.
    test : table or dict of tables, optional
        Test rows, of all or by site.
    label, test_fraction, features, ignore, categorical, user, scale, scale_target, size : optional
        See :func:`load_table`.
    """
    from simdfl.data.loaders.frames import Roles, as_source
    from simdfl.data.loaders.table_records import make_dataset

    roles = Roles.of(label, features, ignore, categorical, user)
    given = tests_by_site(test)
    if not all(map(_is_table, given.values())):
        raise UserError(f"{WHERE}.params.test: must be a table, got a {type(test).__name__}")
    parts, tested = divide(
        {"": data} if _is_table(data) else data, given, lambda part: as_source(part, "a split").has_labels(roles)
    )
    trained = {
        str(key): as_source(part, "the table" if key == "" else f"the table {key!r}", roles)
        for key, part in parts.items()
    }
    tests = [
        as_source(part, "the test table" if key == "" else f"the table {key!r}", roles) for key, part, _ in tested
    ]
    owners = [one.owner for one in tested]
    return make_dataset(trained, tests, roles, rng, classes, test_fraction, scale, scale_target, owners, size)
