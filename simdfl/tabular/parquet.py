"""The one reader of users' Parquet files."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, TypeVar

from simdfl.errors import UserError

T = TypeVar("T")

PARQUET = b"PAR1"
"""The first and the last bytes of such a file."""


def read_parquet(raw: bytes, name: str, convert: Callable[[Any], T]) -> T:
    """Return what `convert` makes of the Arrow table in a file's bytes; `name` is for messages.

    Raises
    ------
    UserError
        If the file is damaged, which may show only when its values are converted.
    """
    import pyarrow as pa
    from pyarrow import parquet

    try:
        return convert(parquet.ParquetFile(pa.BufferReader(raw)).read())
    except (pa.ArrowException, OSError, ValueError) as error:
        raise UserError(f"{name}: is a damaged Parquet file; write it again") from error
