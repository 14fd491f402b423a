"""Numba's cache of machine code, as an option: a full or read-only disk only costs the time to compile."""

from __future__ import annotations

from contextlib import suppress
from typing import Any, TypeVar

_Compiled = TypeVar("_Compiled")


def cached_if_possible(compiled: _Compiled) -> _Compiled:
    """Let a function of ``njit`` keep its machine code, as ``cache=True`` does, but without its errors."""
    dispatcher: Any = compiled
    with suppress(RuntimeError, AttributeError):  # no folder is writable, or NUMBA_DISABLE_JIT is set
        dispatcher.enable_caching()
        save = dispatcher._cache.save_overload

        def save_if_possible(*arguments: Any) -> None:
            with suppress(OSError):
                save(*arguments)

        dispatcher._cache.save_overload = save_if_possible
    return compiled
