"""How large a data file is when unpacked, from its size and metadata alone."""

import io
import struct
import zipfile
from collections.abc import Iterator
from contextlib import suppress
from typing import Any, BinaryIO

from simdfl.errors import UserError
from simdfl.limits import DATA_BYTES
from simdfl.units import format_bytes

UNPACKED_BYTES = DATA_BYTES
"""Bound on the content of a data file."""
GZIP, XZ, ZIP, PARQUET = b"\x1f\x8b", b"\xfd7zXZ", b"PK\x03\x04", b"PAR1"
"""The first bytes of such files."""
DEFLATE_RATIO = 1032
"""No gzip file unpacks to a larger multiple of its size."""
XZ_INDEX_BYTES = 1_000_000
VALUE_BYTES = {"BOOLEAN": 1, "INT32": 4, "FLOAT": 4, "BYTE_ARRAY": 4}
"""What a value of these Parquet types takes in memory at least; the others count as 8."""


def check_size(file: BinaryIO, name: str, most_bytes: int = UNPACKED_BYTES) -> None:
    """Refuse a file that is larger than `most_bytes`, or states that its content is.

    Raises
    ------
    UserError
        With the limit.
    """
    size_bytes = file.seek(0, io.SEEK_END)
    if size_bytes > most_bytes:
        raise UserError(
            f"{name}: has {format_bytes(size_bytes)}, and the limit is {format_bytes(most_bytes)}; "
            "give a part of it"
        )
    file.seek(0)
    magic = file.read(8)
    with suppress(OSError, ValueError, NotImplementedError, struct.error, zipfile.BadZipFile):  # its reader tells
        if _stated_bytes(file, magic, size_bytes) > most_bytes:
            raise too_large(name, most_bytes, may_be_cut=magic.startswith(GZIP))


def too_large(name: str, most_bytes: int = UNPACKED_BYTES, may_be_cut: bool = False) -> UserError:
    """Build the error for content beyond the limit. The end of a cut gzip file reads as an arbitrary size."""
    limit = f"unpacks to more than the limit of {format_bytes(most_bytes)}"
    if may_be_cut:
        return UserError(f"{name}: is cut short, or {limit}; get the whole file again, or give a part of it")
    return UserError(f"{name}: {limit}; give a part of it")


def _stated_bytes(file: BinaryIO, magic: bytes, size_bytes: int) -> int:
    """Return a lower bound on the unpacked size: gzip states it modulo 4 GiB, and bzip2 not at all."""
    if magic.startswith(GZIP):
        file.seek(-4, io.SEEK_END)
        stated = int.from_bytes(file.read(4), "little")
        return stated if stated <= DEFLATE_RATIO * size_bytes else 0
    if magic.startswith(ZIP):
        with zipfile.ZipFile(file) as archive:
            return max((member.file_size for member in archive.infolist()), default=0)
    if magic.startswith(XZ):
        return _xz_bytes(file)
    if magic.startswith(PARQUET):
        from pyarrow import parquet

        return sum(
            max(chunk.total_uncompressed_size, chunk.num_values * VALUE_BYTES.get(chunk.physical_type, 8))
            for chunk in column_chunks(parquet.read_metadata(file))
        )
    return 0


def column_chunks(metadata: Any) -> Iterator[Any]:
    """Yield a Parquet file's metadata on each column of each row group."""
    for group in map(metadata.row_group, range(metadata.num_row_groups)):
        yield from map(group.column, range(group.num_columns))


def _xz_bytes(file: BinaryIO) -> int:
    """Sum up the index before the footer: a zero, the number of blocks, and each one's two sizes, in base 128."""
    file.seek(-12, io.SEEK_END)
    words, magic = struct.unpack("<4xI2x2s", file.read(12))
    if magic != b"YZ" or 4 * words > XZ_INDEX_BYTES:
        return 0
    file.seek(-16 - 4 * words, io.SEEK_END)
    numbers, shift = [0], 0
    for byte in file.read(4 * words):
        numbers[-1] |= (byte & 0x7F) << shift
        shift = min(shift + 7, 63) if byte & 0x80 else 0
        if shift == 0:
            numbers.append(0)
    return sum(numbers[3::2])
