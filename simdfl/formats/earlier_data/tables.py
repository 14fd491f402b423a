"""Tables, in files, in folders of images or from a user's code, as they were read before ``AS_MEANT``."""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any

import numpy as np

from simdfl.data.dataset import Dataset
from simdfl.data.files.data_folders import named_folder
from simdfl.data.files.folder_layout import read_layout
from simdfl.data.files.packing import decode, unpack
from simdfl.data.files.parquet import is_parquet, read_parquet
from simdfl.data.loaders.frames import Roles, Source, as_source, numbers_or_texts, parse_source, source_of_cells
from simdfl.data.loaders.image_folders import load_image_folder, read_folders
from simdfl.data.loaders.table_records import Cleaning, make_dataset
from simdfl.data.loaders.tables import from_tables, load_table
from simdfl.data.named_splits import tests_by_site
from simdfl.data.tabular import Table, read_table
from simdfl.data.tabular.numerals import is_quantity
from simdfl.data.tabular.rows import stated_separator
from simdfl.errors import UserError
from simdfl.formats.earlier_data.images import read_pooled_layout, with_earlier_images
from simdfl.formats.earlier_data.separators import earlier_separator
from simdfl.formats.earlier_data.stored import Params, StoredRun, arguments_of, files_of, in_utf8
from simdfl.formats.revisions import AS_IN_SCRIPTS, AS_LIBRARIES_DO, AS_YIELDED, NAMED_SPLITS
from simdfl.inputs.named_files import NamedFile

FILE_KEYS = ("file", "test_file")


def read_table_files(run: StoredRun, params: Params) -> Dataset:
    """Return the data set ``table``."""
    given = arguments_of(load_table, params)
    layout = {key: given[key] for key in ("header", "separator", "decimal", "encoding")}
    parts, tests = (
        {site: _read_file(run, file, given, layout) for site, file in files_of(given, key).items()}
        for key in FILE_KEYS
    )
    return _of_tables(run, parts, tests, given)


def read_image_folders(run: StoredRun, params: Params) -> Dataset:
    """Return the data set ``image_folder``."""
    given = arguments_of(load_image_folder, params)
    lay_out = read_pooled_layout if run.is_before(AS_YIELDED) else read_layout
    parts, tests = (
        read_folders(files_of(given, key, named_folder), _roles(given), given["class_folders"], lay_out, _parse)
        for key in FILE_KEYS
    )
    dataset = _of_tables(run, parts, tests, given | {"scale": "standard", "scale_target": None})
    names = dataset.feature_names
    return replace(dataset, name="image_folder", feature_names=names if len(names) > 1 else ())


def of_frames(run: StoredRun, data: Any, params: Params) -> Dataset:
    """Return the data set of a user's table, or of a list or dict of tables."""
    given = arguments_of(from_tables, params)
    parts = data if isinstance(data, (Mapping, list, tuple)) else {"": data}
    return _of_tables(run, parts, tests_by_site(given["test"]), given)


def _roles(given: Params) -> Roles:
    return Roles.of(*map(given.get, ("label", "features", "ignore", "categorical", "user")))


def _read_file(run: StoredRun, file: NamedFile, given: Params, layout: dict[str, Any]) -> Source:
    """Read a table. At first, Parquet had no metadata, and any other file was separated text, even JSON Lines."""
    name, raw, roles = file.name, unpack(file.read(), file.name), _roles(given)
    is_first = run.is_before(AS_LIBRARIES_DO)
    if is_first and is_parquet(raw):
        frame = read_parquet(raw, name, lambda table: table.to_pandas(ignore_metadata=True, date_as_object=False))
        return as_source(frame, name)
    if not is_first:
        return _parse(raw, name, roles, layout)
    if layout["encoding"] is None:
        raw = in_utf8(raw, name)
    if layout["header"] is None:  # a first row without numbers was the header, even if its words recur
        table = _read_cells(raw, name, roles, layout)
        if not table.has_header and not any(is_quantity(cells[0]) for cells in table.cells):
            layout = {**layout, "header": True}
    return _read_separated(raw, name, roles, layout)


def _read_cells(raw: bytes, name: str, roles: Roles, layout: Mapping[str, Any]) -> Table:
    text = decode(raw, name, layout.get("encoding"))
    separator = layout.get("separator") or stated_separator(text)[0] or earlier_separator(text, name)
    given = {**layout, "separator": separator, "encoding": "utf-8", "expect": roles.header_words()}
    with suppress(UserError):
        return read_table(text.encode(), name, **given)
    return read_table(f'{text}"'.encode(), name, **given)  # an open quote reached to the end of the file


def _parse(raw: bytes, name: str, roles: Roles, layout: Mapping[str, Any]) -> Source:
    return parse_source(raw, name, roles, layout, _read_separated)


def _read_separated(raw: bytes, name: str, roles: Roles, layout: Mapping[str, Any]) -> Source:
    """Read a CSV file whose users are numbers if they can be, and whose durations are texts."""
    table = _read_cells(raw, name, roles, layout)
    return source_of_cells(table, roles, dict.fromkeys(table.columns, numbers_or_texts))


def _of_tables(run: StoredRun, parts: Any, tests: Mapping[Any, Any], given: Params) -> Dataset:
    roles, is_first = _roles(given), run.is_before(AS_LIBRARIES_DO)

    def source_of(table: Any, roles: Roles | None = None) -> Source:
        if is_first and hasattr(type(table), "schema"):  # Arrow's names of classes were not read
            table = table.to_pandas()
        return table if isinstance(table, Source) else as_source(table, "a table", roles)

    def has_labels(table: Any) -> bool:
        source = source_of(table)
        return source.is_filled() if run.is_before(NAMED_SPLITS) else source.has_labels(roles)

    trained, tested = run.divide(parts, tests, has_labels)
    sources = [source_of(table, roles) for table in (*trained.values(), *(one.part for one in tested))]
    if run.is_before(AS_YIELDED):
        sources, roles = with_earlier_images(run, sources, roles)
    if tested and roles.user:
        sources[: len(trained)] = [_with_float_users(source, roles.user[0]) for source in sources[: len(trained)]]
    cleaning = Cleaning(
        unifies_spellings=not is_first,
        drops_row_counters=not is_first,
        checks_test_labels=not is_first,
        drops_ignored_labels=not run.is_before(AS_IN_SCRIPTS),
        drops_masks_and_dates=not run.is_before(AS_IN_SCRIPTS),
        refuses_dirty_cells=False,
        keeps_durations=False,
        reads_sentences=False,
    )
    return make_dataset(
        dict(zip(map(str, trained), sources)),
        sources[len(trained) :],
        roles,
        run.rng,
        run.classes,
        test_names=[one.owner for one in tested],
        cleaning=cleaning,
        **{key: given[key] for key in ("test_fraction", "scale", "scale_target", "size")},
    )


def _with_float_users(source: Source, user: str) -> Source:
    """Return a table whose users are floats, as integers became beside test rows; long ones then merged."""
    if not source.has_column(user):
        return source
    column = source.column(user, "user")
    dtype = source.frame[column].dtype
    is_plain = isinstance(dtype, np.dtype) and dtype.kind in "iu"
    return replace(source, frame=source.frame.astype({column: float})) if is_plain else source
