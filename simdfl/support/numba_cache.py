"""Numba's cache of machine code, as an option: a full disk or a damaged file only costs the time to compile."""

import os
import threading
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from pickle import UnpicklingError
from typing import Any


def cached_if_possible[Compiled](compiled: Compiled) -> Compiled:
    """Let a function of ``njit`` keep its machine code, as ``cache=True`` does, but without its errors."""
    dispatcher: Any = compiled
    with suppress(RuntimeError, AttributeError):  # no folder is writable, or NUMBA_DISABLE_JIT is set
        dispatcher.enable_caching()
        load, save = dispatcher._cache.load_overload, dispatcher._cache.save_overload

        def load_if_possible(*arguments: Any) -> Any:
            try:
                return load(*arguments)
            except EOFError, UnpicklingError:
                with suppress(OSError):
                    dispatcher._cache.flush()  # an empty index, as saving reads that too
                return None

        def save_if_possible(*arguments: Any) -> None:
            with suppress(OSError, EOFError, UnpicklingError):
                save(*arguments)

        dispatcher._cache.load_overload = load_if_possible
        dispatcher._cache.save_overload = save_if_possible
    return compiled


def can_compile() -> bool:
    """Return whether numba is installed and switched on; this imports it, which takes a second."""
    try:
        import numba
    except ImportError:
        return False
    return not getattr(numba.config, "DISABLE_JIT", False)


def may_be_cached(package: Path) -> bool:
    """Return whether numba may have machine code of a package; this does not import numba, which takes long."""
    is_cached_there = "NUMBA_CACHE_DIR" not in os.environ and os.access(package, os.W_OK)
    return not is_cached_there or any(package.glob("__pycache__/*.nbi"))


def loads_without_compiling(call: Callable[[], object]) -> bool:
    """Make a call, but stop it where numba would have to compile; return whether it has come to its end."""
    from numba.core import event

    caller = threading.current_thread()

    class NotCached(Exception):
        pass

    class Refusal(event.Listener):
        def on_start(self, _: object) -> None:
            if threading.current_thread() is caller:
                raise NotCached

        def on_end(self, _: object) -> None:
            pass

    with suppress(NotCached), event.install_listener("numba:compile", Refusal()):
        call()
        return True
    return False
