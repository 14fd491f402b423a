"""A folder of training data as one named file, and the files in such a folder or in its zip archive.

A small folder is packed into an archive in memory. It then travels like any small file: to workers, into the run
folder, and from there to an auditor. A large one is read in place, and known by the digests of its files.
"""

import hashlib
import io
import os
import time
import zipfile
import zlib
from collections.abc import Iterator, Sequence
from functools import lru_cache
from pathlib import Path

from simdfl.errors import UserError
from simdfl.inputs.named_files import COPIED_BYTES, Found, NamedFile, is_file, named_file, portable_name
from simdfl.limits import DATA_BYTES, DATA_ITEMS
from simdfl.units import format_bytes

PACKED = ".zip"
"""Ends the name of a folder that has been packed."""
ENTRY_BYTES = 76
"""What a zip archive needs for a file beside its content and twice its name."""
SETTLED_NS = 2 * 10**9
"""A file that has changed more recently could change again without a new time stamp."""
CLUTTER = ("__MACOSX", "Thumbs.db", "desktop.ini")

Listing = tuple[tuple[str, int, int], ...]
"""Each file's path in the folder, its size in bytes, and the time of its last change in ns."""


def look_for_data_folder(written: str, folders: Sequence[Path]) -> NamedFile | None:
    """Return the first folder of this name; None if there is none.

    Raises
    ------
    UserError
        If it is beyond the limits, or a file in it cannot be read.
    """
    paths = [Path(os.path.abspath(place / os.path.expanduser(written.replace("\\", "/")))) for place in folders]
    path = next(filter(os.path.isdir, paths), None)
    if path is None:
        return None
    try:
        listing = _listing(path, written)
        is_settled = all(time.time_ns() - changed_ns > SETTLED_NS for _, _, changed_ns in listing)
        digest, size_bytes, content = (_identify if is_settled else _identify.__wrapped__)(path, listing)
    except OSError as error:
        raise UserError(f"{error.filename} cannot be read ({error.strerror}); make it readable") from error
    name = portable_name(written).strip(".") or portable_name(path.name)
    return NamedFile(Found(name + PACKED * (content is not None), written, path, digest, size_bytes, content))


def named_folder(value: str, where: str, data: Path) -> NamedFile:
    """Return the folder or archive that a parameter names; a plain name must lie inside the `data` folder."""
    is_inside = portable_name(value) == value and value.removesuffix(PACKED).strip(".")
    if not isinstance(value, NamedFile) and is_inside and not is_file(data / value):
        value = look_for_data_folder(value.removesuffix(PACKED), [data]) or value
    return named_file(value, where, data)


def is_folder(file: NamedFile) -> bool:
    """Return whether a named file is a folder that is read in place."""
    return file.found.content is None and file.path is not None and os.path.isdir(file.path)


def names_in(file: NamedFile) -> list[str]:
    """Return the sorted paths of the visible files in a folder or a zip archive; none for another file."""
    if file.path is not None and is_folder(file):
        return [name for name, _, _ in _listing(file.path, file.written)]
    try:
        with file.open() as opened, zipfile.ZipFile(opened) as archive:
            return list(_members(archive))
    except OSError, ValueError, NotImplementedError, zipfile.BadZipFile:
        return []


def contents_of(file: NamedFile) -> dict[str, bytes]:
    """Return the visible files of a folder or a zip archive by their paths.

    Raises
    ------
    UserError
        If they are too large or damaged, or are no longer those that the scenario was read with.
    """
    try:
        if file.path is not None and is_folder(file):
            contents = {name: (file.path / name).read_bytes() for name in names_in(file)}
            if _digest(iter(contents.items())) != file.digest:
                raise UserError(f"{file.written} has changed since the scenario was read; start again")
            return contents
        with zipfile.ZipFile(io.BytesIO(file.read())) as archive:
            members = _members(archive)
            _check_limits(file.written, len(members), sum(member.file_size for member in members.values()))
            return {name: archive.read(member) for name, member in members.items()}
    except (OSError, EOFError, ValueError, RuntimeError, zlib.error, zipfile.BadZipFile) as error:
        raise UserError(
            f"{file.written}: cannot be read as a folder or a zip archive ({error}); unpack it, or get it again"
        ) from error


def _is_visible(name: str) -> bool:
    return not name.startswith(".") and name not in CLUTTER


def _members(archive: zipfile.ZipFile) -> dict[str, zipfile.ZipInfo]:
    by_name = {member.filename.replace("\\", "/").removeprefix("./"): member for member in archive.infolist()}
    files = [name for name in by_name if not name.endswith("/") and all(map(_is_visible, name.split("/")))]
    return {name: by_name[name] for name in sorted(files) if name}


def _listing(folder: Path, written: str) -> Listing:
    listed, size_bytes = [], 0
    for name, about in _walk(folder, "", (os.path.realpath(folder),)):
        listed.append((name, about.st_size, max(about.st_mtime_ns, about.st_ctime_ns)))
        size_bytes += about.st_size
        _check_limits(written, len(listed), size_bytes)
    return tuple(sorted(listed))


def _walk(folder: Path, prefix: str, above: tuple[str, ...]) -> Iterator[tuple[str, os.stat_result]]:
    """Yield the visible files. Links are followed, as splits are often made of them, but not in a circle."""
    with os.scandir(folder) as scanned:
        entries = [entry for entry in scanned if _is_visible(entry.name)]
    for entry in entries:
        if not entry.is_dir():
            about = entry.stat()  # a broken link is an error, and no sample that is quietly missing
            if entry.is_file():
                yield prefix + entry.name, about
        elif (real := os.path.realpath(entry)) not in above:
            yield from _walk(Path(entry), f"{prefix}{entry.name}/", (*above, real))


def _check_limits(written: str, n_files: int, size_bytes: int) -> None:
    if n_files > DATA_ITEMS or size_bytes > DATA_BYTES:
        raise UserError(
            f"{written}: holds more than the limit of {DATA_ITEMS:_} files or {format_bytes(DATA_BYTES)}; give a "
            "part of it"
        )


@lru_cache(maxsize=32)
def _identify(folder: Path, listing: Listing) -> tuple[str, int, bytes | None]:
    """Return a folder's digest, its size and, if it is small, its archive."""
    files = ((name, (folder / name).read_bytes()) for name, _, _ in listing)
    packed_bytes = sum(size + ENTRY_BYTES + 2 * len(os.fsencode(name)) for name, size, _ in listing) + ENTRY_BYTES
    if packed_bytes > COPIED_BYTES:
        return _digest(files), packed_bytes, None
    packed = io.BytesIO()
    with zipfile.ZipFile(packed, "w") as archive:
        for name, content in files:
            # Without a date or compression, the bytes depend on nothing but names and contents.
            archive.writestr(zipfile.ZipInfo(os.fsencode(name).decode(errors="backslashreplace")), content)
    content = packed.getvalue()
    return hashlib.sha256(content).hexdigest(), len(content), content


def _digest(files: Iterator[tuple[str, bytes]]) -> str:
    listed = [(name, hashlib.sha256(content).hexdigest()) for name, content in files]
    return hashlib.sha256(ascii(listed).encode()).hexdigest()
