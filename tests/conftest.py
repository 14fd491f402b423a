"""What all tests share. They use one part of the user's cache folder, ``tests``: what compilers have made.

It depends on nothing but what was compiled, so a fresh checkout need not wait for it again.
"""

from __future__ import annotations

import gc
import os
import signal
import sys
import time
from contextlib import suppress
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path
from typing import Any

import pytest
from hypothesis import settings

from tests.support.tiers import TESTS, mark_tiers, read_table

# Seeded and without deadlines. Hypothesis picks this profile by itself only where the variable CI is set.
settings.load_profile("ci")

# A shell starts background jobs with Ctrl-C ignored. Children would inherit that, and tests interrupt some.
if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
    signal.signal(signal.SIGINT, signal.default_int_handler)

# All workers share what JAX compiles. One that reads a half-written file compiles that program again.
IS_WORKER = "PYTEST_XDIST_WORKER" in os.environ
WORKERS = int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", "1"))
HERE = Path(__file__).parents[1] / ".pytest_cache"
COMPILED = HERE / "compiled"
os.environ["SIMDFL_COMPILATION_CACHE"] = str(COMPILED)
os.environ["JAX_PERSISTENT_CACHE_MIN_COMPILE_TIME_SECS"] = "0"
NEEDS_TORCH = Path(__file__).parent / "learning" / "modules" / "pytorch"
STARTED_S = time.time()
import_module("simdfl")  # it reads these settings, and must come before numpy
import_module("simdfl.support.machine").ALLOWANCE.sharers = lambda: WORKERS


def copy_missing(source: Path, target: Path, since_s: float = 0.0) -> None:
    """Copy files that are not there and not older, each whole or not at all; nothing if a folder is read-only."""
    from simdfl.support.folders import write_whole

    with suppress(OSError):
        for folder, _, names in os.walk(source):
            place = target / Path(folder).relative_to(source)
            place.mkdir(parents=True, exist_ok=True)
            for name in set(names).difference(os.listdir(place)):
                file = Path(folder, name)
                if not name.startswith(".") and file.stat().st_mtime >= since_s:
                    write_whole(place / name, file.read_bytes())


def pytest_configure(config: pytest.Config) -> None:
    """Name the tiers, and compute on the CPU unless tests/gpu runs alone: not every accelerator can be shared."""
    config.addinivalue_line("markers", "quick: runs with make test; tests/tiers.toml decides")
    config.addinivalue_line("markers", "extended: runs with make extended, and in part in continuous integration")
    asked = [(config.invocation_params.dir / word.partition("::")[0]).resolve() for word in config.args]
    if not all(path.is_relative_to(TESTS.resolve() / "gpu") for path in asked):
        os.environ["JAX_PLATFORMS"] = "cpu"  # for child processes too
        if "jax" in sys.modules:
            sys.modules["jax"].config.update("jax_platforms", "cpu")


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Leave out the tests that import torch where it is missing, and in the quick tier, which has none."""
    if collection_path == NEEDS_TORCH and (config.getoption("markexpr") == "quick" or not find_spec("torch")):
        return True
    return None


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Mark each test with its tier, before ``-m`` chooses among them."""
    mark_tiers(items, read_table())


def pytest_sessionstart() -> None:
    """Take what other checkouts have compiled."""
    from simdfl.support.folders import cache_folder

    if not IS_WORKER:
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
    from simdfl.support.folders import cache_folder

    if not IS_WORKER:
        copy_missing(COMPILED, cache_folder("tests") / "compiled", STARTED_S)
        copy_missing(HERE / "vyper", cache_folder("tests") / "vyper", STARTED_S)
    gc.freeze()  # pytest ends with several full collections, which take seconds


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log: Any) -> Any:
    """Let each worker begin with neighbouring folders, which share what is compiled, and help in the end."""
    from xdist.scheduler import WorkStealingScheduling

    return WorkStealingScheduling(config, log) if config.getvalue("dist") == "load" else None


@pytest.fixture
def own_sources(monkeypatch):
    """Keep the modules and artifacts of one test out of the sources of other tests' results and checkpoints."""
    from simdfl.plugins import own_code

    monkeypatch.setattr(own_code, "_loaded", {})
    monkeypatch.setattr(own_code, "_named", {})
    monkeypatch.setattr(own_code, "_others", {*own_code._others, *sys.modules})
    yield
    own_code.forget_named()


@pytest.fixture
def blank_pictures(monkeypatch):
    """Let reports build their figures, but not lay out and draw them, which takes most of a report's time."""
    monkeypatch.setattr("simdfl.results.report.drawing.Picture._render", lambda *_: b"blank")


def pytest_make_parametrize_id(val, argname):
    """Keep binary content out of a test's name: an archive holds the time, and workers must agree on names."""
    return argname if isinstance(val, bytes) and b"\0" in val else None
