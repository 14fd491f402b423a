"""Tables, in files, in folders of images or from a user's code, as they were read before ``AS_IN_SCRIPTS``."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from simdfl.data.dataset import Dataset
from simdfl.data.files.data_folders import named_folder
from simdfl.data.files.folder_layout import read_layout
from simdfl.data.files.packing import unpack
from simdfl.data.files.parquet import is_parquet, read_parquet
from simdfl.data.loaders.frames import Roles, Source, as_source, read_separated, read_source
from simdfl.data.loaders.image_folders import load_image_folder, read_folders
from simdfl.data.loaders.table_records import Cleaning, make_dataset
from simdfl.data.loaders.tables import from_tables, load_table
from simdfl.data.named_splits import tests_by_site
from simdfl.data.tabular import read_table
from simdfl.data.tabular.numerals import is_quantity
from simdfl.formats.earlier_data.images import read_pooled_layout, with_earlier_images
from simdfl.formats.earlier_data.stored import Params, StoredRun, arguments_of, files_of, in_utf8
from simdfl.formats.revisions import AS_LIBRARIES_DO, AS_YIELDED, NAMED_SPLITS
from simdfl.inputs.named_files import NamedFile

FILE_KEYS = ("file", "test_file")


def read_table_files(run: StoredRun, params: Params) -> Dataset:
    """Return the data set ``table``."""
    given = arguments_of(load_table, params)
    layout = {key: given[key] for key in ("header", "separator", "decimal", "encoding")}
    read = _read_as_at_first if run.is_before(AS_LIBRARIES_DO) else read_source
    parts, tests = (
        {site: read(file, _roles(given), layout) for site, file in files_of(given, key).items()}
        for key in FILE_KEYS
    )
    return _of_tables(run, parts, tests, given)


def read_image_folders(run: StoredRun, params: Params) -> Dataset:
    """Return the data set ``image_folder``."""
    given = arguments_of(load_image_folder, params)
    lay_out = read_pooled_layout if run.is_before(AS_YIELDED) else read_layout
    parts, tests = (
        read_folders(files_of(given, key, named_folder), _roles(given), given["class_folders"], lay_out)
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


def _read_as_at_first(file: NamedFile, roles: Roles, layout: Mapping[str, Any]) -> Source:
    """Read Parquet without its metadata, and any other file as separated text, even JSON Lines."""
    name, raw = file.name, unpack(file.read(), file.name)
    if is_parquet(raw):
        frame = read_parquet(raw, name, lambda table: table.to_pandas(ignore_metadata=True, date_as_object=False))
        return as_source(frame, name)
    if layout["encoding"] is None:
        raw = in_utf8(raw, name)
    if layout["header"] is None:  # a first row without numbers was the header, even if its words recur
        table = read_table(raw, name, expect=roles.header_words(), **layout)
        if not table.has_header and not any(is_quantity(cells[0]) for cells in table.cells):
            layout = {**layout, "header": True}
    return read_separated(raw, name, roles, layout)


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
    cleaning = Cleaning(
        unifies_spellings=not is_first,
        drops_row_counters=not is_first,
        checks_test_labels=not is_first,
        drops_ignored_labels=False,
        drops_masks_and_dates=False,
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
