"""From the bytes of a file to its content and its text: compression and encoding."""

import bz2
import gzip
import io
import lzma
import zipfile
import zlib
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, BinaryIO

from simdfl.data.files.other_formats import refuse_other_archive, refuse_other_format
from simdfl.data.files.sizes import GZIP, XZ, ZIP, check_size, too_large
from simdfl.data.files.sizes import UNPACKED_BYTES as UNPACKED_BYTES
from simdfl.errors import UserError
from simdfl.support import decoding

KEPT_BYTES = 100_000_000
"""Longer content is measured before it is kept, so that refusing it takes little memory."""
PIECE_BYTES = 1 << 20
COMPRESSIONS: dict[bytes, Callable[..., Any]] = {
    GZIP: gzip.open,
    XZ: lzma.open,
    **{b"BZh%d1AY" % level: bz2.open for level in range(1, 10)},
}
"""What opens a compressed stream, by its first bytes."""
DAMAGE = (OSError, EOFError, ValueError, RuntimeError, zlib.error, lzma.LZMAError, zipfile.BadZipFile)
"""What unpacking a damaged file can raise."""


def unpack(raw: bytes, name: str, most_bytes: int = UNPACKED_BYTES) -> bytes:
    """Return the content of a gzip, bzip2, xz or zip file, and anything else as it is.

    Raises
    ------
    UserError
        If it is damaged, a workbook, an archive of several files, or grows beyond `most_bytes`.
    """
    packed = io.BytesIO(raw)
    check_size(packed, name, most_bytes)
    with unpacking(packed, name) as file:
        if file is packed:
            return raw
        content = file.read(min(KEPT_BYTES, most_bytes))
        while file.read(PIECE_BYTES):
            if file.tell() > most_bytes:
                raise too_large(name, most_bytes)
        if file.tell() == len(content):
            return content
        file.seek(0)
        return file.read()


@contextmanager
def unpacking(file: BinaryIO, name: str) -> Iterator[BinaryIO]:
    """Open the content of a compressed file; any other file is its own content. Errors are :func:`unpack`'s."""
    openers = COMPRESSIONS | {ZIP: lambda packed: _only_member(zipfile.ZipFile(packed), name)}
    file.seek(0)
    first = file.read(8)
    file.seek(0)
    if first.startswith(b"\xd0\xcf\x11\xe0"):
        raise UserError(f"{name}: is a workbook; save the sheet as CSV")
    opener = next((opener for magic, opener in openers.items() if first.startswith(magic)), None)
    try:
        with file if opener is None else opener(file) as content:
            yield content
    except DAMAGE as error:
        raise UserError(f"{name}: cannot be unpacked ({error}); get the whole file again") from error


def beginning_of(file: BinaryIO, name: str) -> str:
    """Return the ASCII characters at the beginning of a file in any packing and encoding, to tell its format."""
    with unpacking(file, name) as content:
        return content.read(PIECE_BYTES).replace(b"\0", b"").decode("ascii", errors="ignore")


def _only_member(archive: zipfile.ZipFile, name: str) -> Any:
    members = [member for member in archive.namelist() if not member.endswith("/") and "__MACOSX" not in member]
    if {"[Content_Types].xml", "mimetype"} & set(members):
        raise UserError(f"{name}: is a workbook; save the sheet as CSV")
    refuse_other_archive(members, name)
    if len(members) != 1:
        raise UserError(f"{name}: is an archive of {len(members)} files; unpack it and name one")
    return archive.open(members[0])


def decode(raw: bytes, name: str, encoding: str | None = None) -> str:
    r"""Return the text of a file, compressed or not, with ``\n`` between its lines.

    >>> decode("a\r\nü".encode("utf-16"), "x.csv")
    'a\nü'

    Raises
    ------
    UserError
        If it is no text, or not in the `encoding` that is given.
    """
    raw = unpack(raw, name)
    refuse_other_format(raw, name)
    if encoding is None and _ends_within_a_character(raw):
        raise UserError(f"{name}: is cut short within a character; get the whole file again")
    try:
        text = decoding.decode(raw) if encoding is None else raw.decode(encoding)
    except (ValueError, LookupError) as error:
        what = "no text" if encoding is None else f"no text in the encoding {encoding}"
        raise UserError(f"{name}: is {what}; save it as UTF-8 text") from error
    if not decoding.is_text(text):
        raise UserError(f"{name}: is no text; save it as UTF-8 text")
    return decoding.with_line_feeds(text.lstrip("\ufeff").rstrip("\x1a"))


def _ends_within_a_character(raw: bytes) -> bool:
    """Return whether evident UTF-8 is cut, which would otherwise be taken for Windows-1252."""
    try:
        if not raw[-1:].isascii():
            raw.decode()
    except UnicodeDecodeError as error:
        return error.reason == "unexpected end of data" and not raw[: error.start].isascii()
    return False
