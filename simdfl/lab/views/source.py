"""The Python source of contracts, and which of its lines a transaction runs."""

import inspect
import re
import sys
import textwrap
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import cache
from types import CodeType, FrameType
from typing import Any

from contracts_model.runtime import Contract

DECLARATION = re.compile(r"^    (\w+) = \w+\(.*\)  # (.+)$", re.MULTILINE)
"""Storage that a contract declares, with the comment that says what it holds."""


@dataclass
class Path:
    """The lines that ran, by function in the order of their first call, and the line that reverted, if any."""

    lines: dict[CodeType, set[int]] = field(default_factory=dict)
    raised: tuple[CodeType, int] | None = None


def _classes(contract: Contract) -> list[type]:
    return [kind for kind in type(contract).__mro__ if issubclass(kind, Contract) and kind is not Contract]


def functions_of(contracts: Iterable[Contract]) -> frozenset[CodeType]:
    """Return the code of all methods of some contracts, and of their policy on absence."""
    kinds = [kind for each in contracts for kind in (*_classes(each), type(getattr(each, "absence", None)))]
    methods = (method for kind in kinds for method in vars(kind).values())
    return frozenset(inspect.unwrap(method).__code__ for method in methods if inspect.isfunction(method))


def comments_of(contract: Contract) -> dict[str, str]:
    """Return, by name, what the source says of a contract's storage."""
    return {name: text for kind in reversed(_classes(contract)) for name, text in _comments(kind)}


@cache
def _comments(kind: type) -> list[tuple[str, str]]:
    return DECLARATION.findall(inspect.getsource(kind))


@cache
def source_of(code: CodeType) -> dict[str, Any]:
    """Return a function's name, file, first line and text."""
    lines, first = inspect.getsourcelines(code)
    file = "/".join(re.split(r"[/\\]", code.co_filename)[-2:])
    return {"name": code.co_qualname, "file": file, "first": first, "text": textwrap.dedent("".join(lines))}


@contextmanager
def following(functions: frozenset[CodeType]) -> Iterator[Path]:
    """Record which lines of some functions run inside this context."""
    path = Path()

    def on_call(frame: FrameType, event: str, argument: Any) -> Any:
        if frame.f_code not in functions:
            return None
        path.lines.setdefault(frame.f_code, set())
        return on_line

    def on_line(frame: FrameType, event: str, argument: Any) -> Any:
        if event == "line":
            path.lines[frame.f_code].add(frame.f_lineno)
        elif event == "exception" and path.raised is None:
            path.raised = frame.f_code, frame.f_lineno
        return on_line

    before = sys.gettrace()
    sys.settrace(on_call)
    try:
        yield path
    finally:
        sys.settrace(before)
