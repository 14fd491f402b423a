"""Unpacking of data files: gzip, bzip2, xz, zip and tar."""

import io
import tarfile
import zipfile
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Any

from simdfl.data.files.packing import COMPRESSIONS, DAMAGE
from simdfl.data.files.sizes import ZIP

MOST_BYTES = 1 << 28
"""Of one unpacked file; the largest published one, CIFAR-10's tar, has 184 MB."""
MOST_LAYERS = 3


def unpack(raw: bytes, layers: int = MOST_LAYERS) -> Iterator[bytes]:
    """Yield the content of every file in `raw`, which is its own content unless it is packed; none if damaged.

    >>> import bz2
    >>> list(unpack(bz2.compress(b"abc"))), list(unpack(b"abc"))
    ([b'abc'], [b'abc'])
    """
    inner = _inside(raw) if layers else None
    if inner is None:
        yield raw
        return
    with suppress(*DAMAGE, tarfile.TarError):
        for content in inner:
            yield from unpack(content, layers - 1)


def _inside(raw: bytes) -> Iterator[bytes] | None:
    """Return the files one layer down, or None if `raw` is not packed."""
    for magic, opener in COMPRESSIONS.items():
        if raw.startswith(magic):
            return _decompressed(opener, raw)
    if raw.startswith(ZIP):
        return _zipped(raw)
    return _archived(raw) if raw[257:262] == b"ustar" else None


def _decompressed(opener: Callable[..., Any], raw: bytes) -> Iterator[bytes]:
    with opener(io.BytesIO(raw)) as stream:
        yield stream.read(MOST_BYTES)


def _zipped(raw: bytes) -> Iterator[bytes]:
    with zipfile.ZipFile(io.BytesIO(raw)) as archive:
        for member in archive.infolist():
            with archive.open(member) as stream:
                yield stream.read(MOST_BYTES)


def _archived(raw: bytes) -> Iterator[bytes]:
    with tarfile.open(fileobj=io.BytesIO(raw), mode="r:") as archive:
        for member in archive:
            stream = archive.extractfile(member) if member.isfile() else None
            if stream is not None:
                yield stream.read(MOST_BYTES)
