"""The bounds of the cache folder, and the tidying after each run or sweep that keeps them."""

from __future__ import annotations

import math
import os
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from simdfl.support.folders import cache_folder, is_in_use, make_cache_folder
from simdfl.support.temporary_copies import COPIES, remove_abandoned

DAY_S = 86_400
_HEX = "[0-9a-f]"


@dataclass(frozen=True)
class Bound:
    """The total size and the age of the files that match a pattern; no other file is ever removed."""

    pattern: str
    most_bytes: int
    most_age_s: float = math.inf


BOUNDS = {
    "compiled": Bound(f"{_HEX * 16}*/*-cache", 2**30),
    "progress": Bound(f"{_HEX * 64}/*.store", 16 * 2**30, 30 * DAY_S),
    "vyper": Bound(f"{_HEX * 64}.json", 64 * 2**20),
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
            if files := _newest_first(cache_folder(purpose), bound.pattern):
                make_cache_folder(purpose)  # an earlier release may have left it open to others
                _trim(files, bound)


def _newest_first(folder: Path, pattern: str) -> list[tuple[Path, os.stat_result]]:
    files = []
    for file in folder.glob(pattern):
        with suppress(FileNotFoundError):  # another process tidies too
            files.append((file, file.lstat()))
    return sorted(files, key=lambda entry: -entry[1].st_mtime)


def _trim(files: list[tuple[Path, os.stat_result]], bound: Bound) -> None:
    oldest_s = time.time() - bound.most_age_s  # noqa: TID251
    total_bytes = 0
    for file, about in files:
        total_bytes += about.st_size
        if (total_bytes > bound.most_bytes or about.st_mtime < oldest_s) and not is_in_use(file):
            file.unlink(missing_ok=True)
