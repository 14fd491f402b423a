"""What Hugging Face's data sets yield, as tables.

A ``Dataset`` stays the table that it stores if its first rows show that it yields just that, as Arrow converts a
table much faster than it yields rows. Any other is iterated into a DataFrame.
"""

import os
import sys
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from itertools import islice
from pathlib import Path
from typing import Any

from simdfl.data.libraries.global_draws import Place, read_seeded, seeded
from simdfl.data.libraries.yielded import (
    READING,
    WHERE,
    ImageInMode,
    Reading,
    as_nested_lists,
    bounded,
    in_memory,
    is_pil_image,
    is_tensor,
)
from simdfl.errors import UserError

ARRAY_FORMATS = ("torch", "numpy", "jax")
TABLE_FORMATS = ("arrow", "pandas", "polars")
PLAIN_MODES = ("L", "RGB")
"""Those in which an image's file gives the array that the library yields, but for its scale."""
COMPARED_ROWS = 4
READ_TOGETHER = 256

Row = dict[str, Any]


def read_table(dataset: Any, place: Place, keeps_tensors: bool = False) -> Any:
    """Return a ``Dataset`` that stores what it yields, or a DataFrame of that.

    For a torch module, one `keeps_tensors` into which the format ``torch`` turns images.
    """
    if dataset.format["type"] == "custom":
        return _iterated(dataset, place)
    dataset = with_files_read(_without_hidden_columns(dataset))
    if dataset.format["type"] in TABLE_FORMATS or not len(dataset):
        return dataset
    are_tensors_wanted = keeps_tensors and dataset.format["type"] == "torch" and _image_columns(dataset)
    if are_tensors_wanted or dataset.format["format_kwargs"] or not _yields_what_it_stores(dataset):
        return _iterated(dataset, place)
    return dataset


def read_stream(stream: Any, place: Place) -> Any:
    """Return the rows of an ``IterableDataset`` as a table."""
    with seeded(place):
        first = next(iter(stream), None)
    has_tensors = isinstance(first, Mapping) and any(map(is_tensor, first.values()))
    source = stream if has_tensors else stream.with_format(None)
    rows, notices = read_seeded(lambda count: _in_memory(islice(source, count)), place)
    features = stream.features or {}
    classes = {column: kind.names for column, kind in features.items() if hasattr(kind, "int2str")}
    return _as_frame(rows, features, Reading(notices, has_tensors, classes))


def stores_tensors(dataset: Any) -> bool:
    """Return whether a ``Dataset``'s table has the very arrays that it yields as torch's tensors."""
    return dataset.format["type"] == "torch" and not _image_columns(dataset)


def yields_pil_images(dataset: Any) -> bool:
    """Return whether a ``Dataset`` has images that no format turns into arrays."""
    return dataset.format["type"] is None and bool(_image_columns(dataset))


def _image_columns(dataset: Any) -> list[str]:
    return [column for column, kind in dataset.info.features.items() if type(kind).__name__ == "Image"]


def _without_hidden_columns(dataset: Any) -> Any:
    """Return a data set with only the columns that its format lets through."""
    shown = [column for column in dataset.column_names if column in dataset.format["columns"]]
    if dataset.format["output_all_columns"] or shown == dataset.column_names:
        return dataset
    return dataset.select_columns(shown)


def _yields_what_it_stores(dataset: Any) -> bool:
    """Return whether the first rows are those of the table; True if none can be yielded, as reading tells why."""
    try:
        with seeded(()):
            rows = _in_memory(islice(dataset, COMPARED_ROWS))
        stored = next(dataset.to_pandas(batch_size=COMPARED_ROWS, batched=True))
        if any(row.keys() != set(stored.columns) for row in rows):
            return False
        return all(
            _is_same_column([row[column] for row in rows], list(stored[column]), kind)
            for column, kind in dataset.info.features.items()
        )
    except Exception:  # whatever the decoder of an image or a sound raises
        return True


def _is_same_column(yielded: list[Any], stored: list[Any], kind: Any) -> bool:
    if type(kind).__name__ != "Image":
        return all(map(_is_same_cell, yielded, stored))
    if not hasattr(yielded[0], "ndim"):
        return True
    # An array keeps transparency and the indices of a palette, and a file is converted to grey or RGB.
    return any(kind.decode_example(cell).mode in PLAIN_MODES for cell in stored)


def _is_same_cell(yielded: Any, stored: Any) -> bool:
    """Compare texts, and numbers as float32; formats only change the types of other values."""
    import numpy as np

    if isinstance(yielded, str):
        return bool(yielded == stored)
    if type(yielded) is type(stored) and isinstance(yielded, (int, float)) and yielded == stored:
        return True
    numbers = np.asarray(yielded)
    if numbers.dtype.kind not in "biuf":
        return True
    with np.errstate(over="ignore"):
        return np.array_equal(
            numbers.astype(np.float32), np.array(as_nested_lists(stored), np.float32), equal_nan=True
        )


def _iterated(dataset: Any, place: Place) -> Any:
    """Return the rows that a format or a transform yields, which ``to_pandas`` would pass over."""
    has_tensors = dataset.format["type"] == "torch"

    def rows_of(count: int | None) -> Iterator[Row]:
        nonlocal has_tensors
        is_plain = type(dataset) is sys.modules["datasets"].Dataset and dataset.format["type"] in ARRAY_FORMATS
        rows = _in_batches(dataset, count or READ_TOGETHER) if is_plain else dataset
        for row in islice(rows, count):
            has_tensors = has_tensors or any(is_tensor(value) and value.ndim for value in row.values())
            yield row

    rows, notices = read_seeded(lambda count: _in_memory(rows_of(count)), place)
    return frame_of_rows(dataset, rows, Reading(notices, has_tensors))


def frame_of_rows(dataset: Any, rows: list[Row], reading: Reading) -> Any:
    """Return the rows of a ``Dataset`` as a DataFrame; labels that are as it stores them keep their names."""
    classes = {}
    for column, kind in dataset.info.features.items():
        if hasattr(kind, "int2str") and rows and column in rows[0]:
            stored = dataset.with_format("arrow", columns=[column])[:][column].to_pylist()
            if all(_is_same_label(row[column], label) for row, label in zip(rows, stored)):
                classes[column] = kind.names
    return _as_frame(rows, dataset.info.features, replace(reading, classes=classes))


def _is_same_label(yielded: Any, stored: int | None) -> bool:
    return stored is None or (not getattr(yielded, "ndim", 0) and yielded == stored)


def _in_batches(dataset: Any, size: int) -> Iterator[Row]:
    """Yield the rows of a format that converts a batch faster than its single rows."""
    for batch in dataset.iter(size):
        columns = in_memory(batch)
        for cells in zip(*columns.values()):
            yield dict(zip(columns, cells))


def _in_memory(rows: Iterable[Row]) -> list[Row]:
    return list(bounded(map(in_memory, rows)))


def _as_frame(rows: list[Row], features: Mapping[str, Any], reading: Reading) -> Any:
    import pandas as pd

    columns, has_images = {}, False
    for column in rows[0] if rows else ():
        cells = [row.get(column) for row in rows]
        if any(map(is_pil_image, cells)):
            mode = getattr(features.get(column), "mode", None)
            cells = [
                ImageInMode(cell, mode) if mode and getattr(cell, "mode", "") == mode else cell for cell in cells
            ]
            columns[column], has_images = pd.Series(cells, dtype=object), True
        elif isinstance(cells[0], dict) and cells[0].keys() == {"bytes", "path"}:
            columns[column], has_images = pd.Series(list(map(_read_image, cells))), True
        else:
            columns[column] = pd.Series([_plain(cell) for cell in cells])
    frame = pd.DataFrame(columns)
    frame.attrs[READING] = Reading(reading.notices, reading.are_tensors and not has_images, reading.classes)
    return frame


def _plain(cell: Any) -> Any:
    return cell.item() if getattr(cell, "ndim", None) == 0 else cell


def with_files_read(dataset: Any) -> Any:
    """Return a data set with the bytes of the local images of which it has only the paths."""
    import pyarrow as pa

    form = dataset.format
    for column in _image_columns(dataset):
        table = dataset.with_format("arrow")[:]
        if not any(chunk.field("bytes").null_count for chunk in table[column].chunks):
            continue
        cells = table[column].to_pylist()
        if all(cell is None or cell["bytes"] is not None for cell in cells):
            continue
        read = pa.array(list(bounded(map(_read_image, cells))), table[column].type)
        table = table.set_column(table.column_names.index(column), table.field(column), read)
        # Its fingerprint would be part of the scenario's digest, and may be drawn at random.
        dataset = type(dataset)(table, fingerprint="read")
        if form["type"] is not None:
            dataset.set_format(form["type"], form["columns"], form["output_all_columns"], **form["format_kwargs"])
    return dataset


def _read_image(cell: dict[str, Any] | None) -> dict[str, Any] | None:
    if cell is None or cell["bytes"] is not None:
        return cell
    if not os.path.isfile(cell["path"]):
        raise UserError(
            f"{WHERE}: the image {cell['path']} is no file on this machine; download or unpack it, or give what "
            "save_to_disk writes"
        )
    return {"bytes": Path(cell["path"]).read_bytes(), "path": "/".join(Path(cell["path"]).parts[-2:])}
