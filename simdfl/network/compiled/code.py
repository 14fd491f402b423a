"""Numba's options and cache for the compiled engine, and fast calls from Python."""

from collections.abc import Callable, Collection
from contextlib import suppress
from hashlib import sha256
from inspect import isfunction
from pathlib import Path
from types import FunctionType, ModuleType
from typing import Any

from numba import njit, typeof
from numba.extending import register_jitable

from simdfl.network import links, streams, tcp, throughput
from simdfl.support.numba_cache import cached_if_possible

SHARED = ("clock.py", "links.py", "streams.py", "tcp.py", "throughput.py")
"""The modules of the parent package whose functions and constants are compiled too."""


def _sources(folder: Path) -> list[Path]:
    """Return the modules that a package's machine code is made of."""
    return sorted([*folder.glob("*.py"), *(module for name in SHARED for module in folder.parent.glob(name))])


def forget_old_code(folder: Path) -> None:
    """Delete the machine code in a package's folder that is older than any of its sources."""
    changed = max((module.stat().st_mtime for module in _sources(folder)), default=0.0)
    for file in (folder / "__pycache__").glob("*.nb[ic]"):
        with suppress(OSError):  # numba keeps its code elsewhere if this folder is read-only
            if file.stat().st_mtime < changed:
                file.unlink()


def named_by_sources(function: Any) -> Any:
    """Return a copy of a function whose name, and so its file in numba's cache, has a hash of its sources.

    Numba itself compares a function only with its own module, not with those whose functions it calls.
    """
    sources = _sources(Path(function.__code__.co_filename).parent)
    version = sha256(b"\0".join(module.read_bytes() for module in sources)).hexdigest()[:12]
    copy = FunctionType(function.__code__, function.__globals__, argdefs=function.__defaults__)
    copy.__qualname__ = f"{function.__qualname__}_{version}"
    return copy


forget_old_code(Path(__file__).parent)

PLAIN = {"_nrt": False, "forceinline": True, "no_cfunc_wrapper": True}


def entry_point(function: Any) -> Any:
    """Compile a function that Python calls; its machine code is cached on disk.

    No function allocates arrays, so reference counting is off, which halves the run time. LLVM inlines callees,
    since a call would push two dozen arrays of seven words on the stack. (Numba's own ``inline`` gives the same
    speed, and takes three times as long to compile.)
    """
    return cached_if_possible(njit(**PLAIN)(named_by_sources(function)))  # type: ignore[call-overload]


machine_code = njit(**PLAIN, no_cpython_wrapper=True)  # type: ignore[call-overload]
"""Decorator for functions that only compiled code calls; they are cached as part of their callers.

They get no Python wrapper, which would double the compile time.
"""


def make_callable(*modules: ModuleType, allocating: Collection[object] = ()) -> None:
    """Let compiled code call the plain functions of some modules; only the `allocating` ones count references."""
    for module in modules:
        for function in vars(module).values():
            if isfunction(function) and function.__module__ == module.__name__:
                register_jitable(_nrt=function in allocating, no_cfunc_wrapper=True)(function)


make_callable(links, streams, tcp, throughput)


class Called:
    """Calls a compiled function directly, bypassing numba's type dispatch.

    The argument types never change. Dispatching on two dozen arrays takes 5 microseconds, and the call itself
    0.7.

    Parameters
    ----------
    function : numba dispatcher
        What :func:`entry_point` has made.
    """

    def __init__(self, function: Any) -> None:
        self._function = function
        self._code: Callable[..., Any] | None = None

    def __call__(self, *arguments: Any) -> Any:
        """Call; the first time by numba, which compiles it for the types."""
        if self._code is not None:
            return self._code(*arguments)
        result = self._function(*arguments)
        self._code = self._function.overloads[tuple(map(typeof, arguments))].entry_point
        return result
