"""Notices: what the user should know about a run that goes on nevertheless.

Code anywhere below a run calls :func:`notify`. The sentence is stored with the run, and shown in its summary, its
report, the tables of a sweep and ``run.notices``. Outside a run it becomes a Python warning.
"""

from __future__ import annotations

import sys
import warnings
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any

from simdfl.errors import on_one_line
from simdfl.releases.old_names import OldNameWarning

EXPLODED_UNDER_ATTACK = (
    "The test loss exploded to over ten times its start; a run without adversaries shows whether the attack or "
    "the learning rate has done it."
)
"""Not repeated for a baseline: to show an attack's damage is what most are for."""

_collected: ContextVar[list[str] | None] = ContextVar("notices", default=None)


class SimdflNotice(UserWarning):
    """A notice that no run has collected."""


def notify(sentence: str) -> None:
    """Tell the user something, once however often it is said.

    Parameters
    ----------
    sentence : str
        A whole sentence that names the key or the file.
    """
    collected = _collected.get()
    if collected is None:
        warnings.warn(sentence, SimdflNotice, stacklevel=2)
    elif sentence not in collected:
        collected.append(sentence)


@contextmanager
def collecting(into: list[str] | None = None) -> Iterator[list[str]]:
    """Collect the notices of a block, in a new list or at the end of `into`.

    >>> with collecting() as said:
    ...     notify("Twice."), notify("Twice.")
    (None, None)
    >>> said
    ['Twice.']
    """
    collected = [] if into is None else into
    token = _collected.set(collected)
    try:
        yield collected
    finally:
        _collected.reset(token)


@contextmanager
def brief_warnings() -> Iterator[None]:
    """Print simdfl's own warnings as a command does: the sentence on one line, without a place in the source."""
    with warnings.catch_warnings():
        usual = warnings.showwarning

        def show(message: Warning | str, category: type[Warning], *place: Any, **more: Any) -> None:
            if issubclass(category, SimdflNotice | OldNameWarning):
                print(f"simdfl: note: {on_one_line(str(message))}", file=sys.stderr)
            else:
                usual(message, category, *place, **more)

        warnings.showwarning = show
        for category in (SimdflNotice, OldNameWarning):
            warnings.simplefilter("default", category)
        yield
