"""The one reader of users' Parquet and Arrow files, and of what pandas and Hugging Face note in them."""

import json
from collections.abc import Callable
from contextlib import suppress
from typing import Any, BinaryIO

from simdfl.data.files.sizes import PARQUET as PARQUET
from simdfl.data.files.sizes import UNPACKED_BYTES, column_chunks, too_large
from simdfl.errors import UserError

ARROW_FILE, ARROW_STREAM = b"ARROW1\0\0", b"\xff\xff\xff\xff"
MALFORMED = (LookupError, TypeError, ValueError, AttributeError, RecursionError)
"""What reading metadata that are absent, or have another form, raises."""


def is_parquet(raw: bytes) -> bool:
    """Return whether bytes are a Parquet file, whole or cut, and no text whose first word is ``PAR1``."""
    return raw.startswith(PARQUET) and (raw.endswith(PARQUET) or raw[4:5] == b"\x15" or b"\0" in raw[:1000])


def read_parquet[T](raw: bytes, name: str, convert: Callable[[Any], T]) -> T:
    """Return what `convert` makes of the Arrow table in a file's bytes; `name` is for messages.

    Raises
    ------
    UserError
        If the file is too large, or damaged, which may show only when its values are converted.
    """
    import pyarrow as pa
    from pyarrow import parquet

    try:
        if _repeated_bytes(raw) > UNPACKED_BYTES:
            raise too_large(name)
        return convert(parquet.ParquetFile(pa.BufferReader(raw)).read())
    except (pa.ArrowException, OSError, ValueError, OverflowError) as error:
        raise UserError(f"{name}: is a damaged Parquet file, or is cut short; write it again") from error


def is_arrow(raw: bytes) -> bool:
    """Return whether bytes are an Arrow file, as Feather is, or an Arrow stream, as Hugging Face saves them."""
    return raw.startswith((ARROW_FILE, ARROW_STREAM))


def read_arrow[T](raw: bytes, name: str, convert: Callable[[Any], T]) -> T:
    """Return what `convert` makes of the table in an Arrow file's bytes; errors are :func:`read_parquet`'s."""
    import pyarrow as pa

    try:
        if raw.startswith(ARROW_FILE):
            reader = pa.ipc.open_file(raw)
            stored = map(reader.get_batch, range(reader.num_record_batches))
        else:
            stored = reader = pa.ipc.open_stream(raw)
        batches, size_bytes = [], 0
        for batch in stored:
            batch.validate(full=True)
            batches.append(batch)
            size_bytes += batch.nbytes
            if size_bytes > UNPACKED_BYTES:
                raise too_large(name)
        return convert(pa.Table.from_batches(batches, reader.schema))
    except (pa.ArrowException, OSError, ValueError, OverflowError) as error:
        raise UserError(f"{name}: is a damaged Arrow file, or is cut short; write it again") from error


def _repeated_bytes(raw: bytes) -> int:
    """Return the size of the texts that a file stores once and refers to by number; its metadata omit that."""
    import pyarrow as pa
    import pyarrow.compute as pc
    from pyarrow import parquet

    chunks = column_chunks(parquet.read_metadata(pa.BufferReader(raw)))
    texts = {
        one.path_in_schema for one in chunks if one.physical_type == "BYTE_ARRAY" and one.has_dictionary_page
    }
    names = [name for name in parquet.read_schema(pa.BufferReader(raw)).names if name in texts]
    batches = parquet.ParquetFile(pa.BufferReader(raw), read_dictionary=names).iter_batches(columns=names)
    return sum(
        pc.sum(pc.binary_length(column.dictionary).take(column.indices)).as_py() or 0
        for batch in (batches if names else ())
        for column in batch.columns
        if pa.types.is_dictionary(column.type)
    )


def index_columns(table: Any) -> list[str]:
    """Return the columns of an Arrow table in which pandas has stored its index."""
    with suppress(*MALFORMED):
        return [name for name in table.schema.pandas_metadata["index_columns"] if name in table.column_names]
    return []


def class_names(table: Any) -> dict[str, list[str]]:
    """Return the names of the classes by column, for each ``ClassLabel`` of Hugging Face in an Arrow table."""
    with suppress(*MALFORMED):
        return {column: list(map(str, kind["names"])) for column, kind in _features(table, "ClassLabel").items()}
    return {}


def image_modes(table: Any) -> dict[str, str]:
    """Return Pillow's mode by column, for each ``Image`` of Hugging Face in an Arrow table that states one."""
    with suppress(*MALFORMED):
        return {
            column: str(kind["mode"]) for column, kind in _features(table, "Image").items() if kind.get("mode")
        }
    return {}


def _features(table: Any, wanted: str) -> dict[str, dict[str, Any]]:
    """Return what Hugging Face has noted of the columns of one type."""
    kinds = json.loads(table.schema.metadata[b"huggingface"])["info"]["features"]
    return {
        column: kind
        for column, kind in kinds.items()
        if isinstance(kind, dict) and kind.get("_type") == wanted and column in table.column_names
    }


def labelled_columns(table: Any) -> list[tuple[str, list[Any]]]:
    """Return the columns of an Arrow table with pandas' index first; mere row numbers are left out."""
    columns, index = table.to_pydict(), []
    for name in index_columns(table):
        labels, is_named = columns.pop(name), not name.startswith("__index_level_")
        is_matrix = set(map(str, labels)) == columns.keys()
        if is_named or is_matrix or not all(isinstance(label, int) for label in labels):
            index.append((name if is_named else "", labels))
    return [*index, *columns.items()]


def parquet_shape(file: BinaryIO) -> tuple[int, int]:
    """Return the rows and columns that a file's metadata state; none if it is damaged, which its reader tells."""
    import pyarrow as pa
    from pyarrow import parquet

    try:
        metadata = parquet.read_metadata(file)
    except pa.ArrowException, OSError, ValueError:
        return 0, 0
    return metadata.num_rows, metadata.num_columns


def parquet_head(file: BinaryIO, rows: int) -> bytes:
    """Return a file's first rows as CSV; nothing if it is damaged."""
    import pyarrow as pa
    from pyarrow import csv, parquet

    text = pa.BufferOutputStream()
    with suppress(pa.ArrowException, OSError, ValueError, StopIteration):
        csv.write_csv(next(parquet.ParquetFile(file).iter_batches(rows)), text)
    return bytes(text.getvalue())
