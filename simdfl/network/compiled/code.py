"""The fidelity ``kernel``: how its functions become machine code, and how Python calls it."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

from numba import njit, typeof


def forget_old_code(folder: Path) -> None:
    """Delete kept machine code that is older than any module in `folder`.

    Numba itself compares a function only with its own module, not with those whose functions it calls.
    """
    changed = max((module.stat().st_mtime for module in folder.glob("*.py")), default=0.0)
    for index in (folder / "__pycache__").glob("*.nbi"):
        with suppress(OSError):  # numba keeps its code elsewhere if this folder is read-only
            if index.stat().st_mtime < changed:
                index.unlink()


forget_old_code(Path(__file__).parent)

PLAIN = {"_nrt": False, "forceinline": True, "no_cfunc_wrapper": True}
entry_point = njit(**PLAIN, cache=True)  # type: ignore[call-overload]
"""Compile what Python calls, and keep it on disk.

No function makes an array, so references need no counting, half of the time. LLVM writes callees into their
callers: the state is two dozen arrays of seven words, which a call would put on the stack each time. (Numba's own
``inline`` gives the same speed and compiles three times as long.)
"""

machine_code = njit(**PLAIN, no_cpython_wrapper=True)  # type: ignore[call-overload]
"""The same for what only compiled functions call, and so is part of what is kept of them.

To take the state from Python as well would double the time.
"""


class Called:
    """A compiled function as Python calls it: at once, without asking for the types of its arguments.

    They are always the same, and numba's look at two dozen arrays takes 5 microseconds a call, the call itself
    0.7.

    Parameters
    ----------
    function : numba dispatcher
        What :data:`entry_point` has made.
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
