"""What all tests share. They use one part of the user's cache folder, ``tests``: what compilers have made.

It depends on nothing but what was compiled, so a fresh checkout need not wait for it again.
"""

from __future__ import annotations

import gc
import os
import time
from contextlib import suppress
from importlib import import_module
from pathlib import Path
from typing import Any

import pytest
from hypothesis import settings

settings.register_profile("simdfl", deadline=None)  # a busy machine is no fault
settings.load_profile("simdfl")

# Each worker has a folder of its own: JAX does not lock its files.
worker = os.environ.get("PYTEST_XDIST_WORKER", "alone")
HERE = Path(__file__).parents[1] / ".pytest_cache"
COMPILED = HERE / "compiled" / worker
os.environ["SIMDFL_COMPILATION_CACHE"] = str(COMPILED)
os.environ["JAX_PERSISTENT_CACHE_MIN_COMPILE_TIME_SECS"] = "0"
STARTED_S = time.time()
import_module("simdfl")  # it reads these settings, and must come before numpy


def copy_missing(source: Path, target: Path, since_s: float = 0.0) -> None:
    """Copy files that are not there and not older, each whole or not at all; nothing if a folder is read-only."""
    from simdfl.folders import write_whole

    with suppress(OSError):
        for file in source.rglob("[!.]*"):
            place = target / file.relative_to(source)
            if file.is_file() and not place.exists() and file.stat().st_mtime >= since_s:
                place.parent.mkdir(parents=True, exist_ok=True)
                write_whole(place, file.read_bytes())


def pytest_sessionstart() -> None:
    """Take what other checkouts have compiled."""
    from simdfl.folders import cache_folder

    copy_missing(cache_folder("tests") / "compiled", COMPILED)
    copy_missing(cache_folder("tests") / "vyper", HERE / "vyper")
    gc.disable()


def pytest_collection_finish() -> None:
    """Let Python look for garbage less often, and not among the modules and tests, which stay."""
    gc.freeze()
    gc.set_threshold(10_000, 10, 10)
    gc.enable()


def pytest_sessionfinish() -> None:
    """Give others what has been compiled; a file from before may be half of one, if its process was killed."""
    from simdfl.folders import cache_folder

    copy_missing(COMPILED, cache_folder("tests") / "compiled", STARTED_S)
    copy_missing(HERE / "vyper", cache_folder("tests") / "vyper", STARTED_S)


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log: Any) -> Any:
    """Let each worker begin with neighbouring folders, which share what is compiled, and help in the end."""
    from xdist.scheduler import WorkStealingScheduling

    return WorkStealingScheduling(config, log) if config.getvalue("dist") == "load" else None
