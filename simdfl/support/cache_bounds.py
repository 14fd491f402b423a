"""The bounds of the cache folder, and the tidying after each run or sweep that keeps them."""

import math
import os
import stat
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from simdfl.support.folders import cache_folder, close_to_others, is_in_use
from simdfl.support.store import MAGIC
from simdfl.support.temporary_copies import COPIES, remove_abandoned

DAY_S = 86_400
_HEX = "[0-9a-f]"


@dataclass(frozen=True)
class Bound:
    """The total size and age of simdfl's files, which a `pattern` and their `first_bytes` tell from others."""

    pattern: str
    most_bytes: int
    most_age_s: float = math.inf
    first_bytes: bytes = b""


BOUNDS = {
    "compiled": Bound(f"{_HEX * 16}*/*-{_HEX * 64}-cache", 2**30),
    "progress": Bound(f"{_HEX * 64}/*.store", 16 * 2**30, 30 * DAY_S, MAGIC),
    "vyper": Bound(f"{_HEX * 64}.json", 64 * 2**20, first_bytes=b'{"bytecode": '),
}
"""By folder in the cache. ``data`` has none: it holds a fixed list of downloads, and the user's own files."""


@contextmanager
def tidying() -> Iterator[None]:
    """Run a block; however it ends, remove its temporary copies and bring the cache within its bounds."""
    try:
        with COPIES.during_run():
            yield
    finally:
        tidy()


def tidy() -> None:
    """Remove abandoned copies and the oldest cached files beyond the bounds, as far as the disk allows."""
    remove_abandoned()
    for purpose, bound in BOUNDS.items():
        with suppress(OSError):
            folder = cache_folder(purpose)
            files = _newest_first(folder, bound)
            for inner in {file.parent for file, _ in files} - {folder}:
                close_to_others(inner)
            _trim(files, bound)


def _newest_first(folder: Path, bound: Bound) -> list[tuple[Path, os.stat_result]]:
    """Return the files that simdfl has cached for this user; no link inside the folder is followed."""
    files = []
    for file in folder.glob(bound.pattern):
        with suppress(OSError):  # another process tidies too
            about = file.lstat()
            is_inside = file.parent == folder or not file.parent.is_symlink()
            is_own_file = stat.S_ISREG(about.st_mode) and about.st_uid == os.getuid()
            if is_inside and is_own_file and _begins_with(file, bound.first_bytes):
                files.append((file, about))
    return sorted(files, key=lambda entry: -entry[1].st_mtime)


def _begins_with(file: Path, first_bytes: bytes) -> bool:
    if not first_bytes:
        return True
    with file.open("rb") as opened:
        return opened.read(len(first_bytes)) == first_bytes


def _trim(files: list[tuple[Path, os.stat_result]], bound: Bound) -> None:
    oldest_s = time.time() - bound.most_age_s  # noqa: TID251
    total_bytes = 0
    for file, about in files:
        total_bytes += about.st_size
        if (total_bytes > bound.most_bytes or about.st_mtime < oldest_s) and not is_in_use(file):
            file.unlink(missing_ok=True)
