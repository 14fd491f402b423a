"""Where in the user's code something happens, for the sentence that refuses it."""

import inspect
import re
import traceback
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import Any

import torch

from simdfl.errors import UserError, on_one_line
from simdfl.learning.modules.adapter import Refusal
from simdfl.plugins.own_code import is_own_file, shown_file

FRAME = re.compile(r'File "(.+?)", line (\d+)')
MODULE = "the module"
"""Stands for a place that is not known."""


@contextmanager
def refusing(where: str) -> Iterator[None]:
    """Put the scenario's key in front of a refusal."""
    try:
        yield
    except Refusal as refusal:
        raise type(refusal)(f"{where}: {str(refusal).removeprefix(f'{where}: ')}") from refusal.__cause__


@contextmanager
def blaming_batch(size: int, is_training: bool) -> Iterator[None]:
    """Refuse a module that has run before, and now fails with a batch or in a mode that it has not seen yet."""
    try:
        yield
    except UserError:
        raise
    except Exception as error:  # whatever the module does
        mode = "training" if is_training else "evaluation"
        reason = f"{type(error).__name__}: {on_one_line(str(error)):.200}"
        other_cure = ", or set learning.local_steps.drop_last: true" if is_training and size == 1 else ""
        raise Refusal(
            f"{place_of_error(error)} fails on a batch of {size} in {mode} "
            f"({reason}); let it take every size in both modes{other_cure}"
        ) from error


def _innermost(frames: Iterable[tuple[str, Any]]) -> str | None:
    """Return the last of the files and lines that is the user's; torch's generated code has no file."""
    own = [(file, line) for file, line in frames if is_own_file(file) and not file.startswith("<eval_with_key")]
    return f"{shown_file(own[-1][0])}:{own[-1][1]}" if own else None


def current_place() -> str:
    """Return the user's line that is being executed inside the current call of simdfl."""
    frames = []
    for frame, line in traceback.walk_stack(inspect.currentframe()):
        if frame.f_globals.get("__name__") == "simdfl.learning.modules.making":
            break
        frames.append((frame.f_code.co_filename, line))
    return _innermost(reversed(frames)) or MODULE


def place_of_error(error: BaseException) -> str:
    """Return the user's line that has raised an error."""
    frames = traceback.walk_tb(error.__traceback__)
    return _innermost((frame.f_code.co_filename, line) for frame, line in frames) or MODULE


def place_of_function(function: Any) -> str:
    """Return the line at which a function begins, or its name if it is not the user's."""
    code = getattr(inspect.unwrap(function), "__code__", None)
    line = _innermost([(code.co_filename, code.co_firstlineno)]) if code else None
    return line or str(getattr(function, "__qualname__", MODULE))


def place_of_node(node: torch.fx.Node) -> str:
    """Return the user's line that calls an operator, and the layer of torch that it belongs to, if any."""
    line = _innermost(FRAME.findall(node.meta.get("stack_trace") or ""))
    path, kind = [("", ""), *(node.meta.get("nn_module_stack") or {}).values()][-1]
    name = path.partition(".")[2]
    if not name or not str(kind).startswith("torch."):
        return line or MODULE
    layer = f"layer {name} ({str(kind).rpartition('.')[2]})"
    return f"{line}, in {layer}," if line else layer
