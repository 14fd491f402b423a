"""The variables outside a module in which its code could keep a state: globals, closures and classes."""

import dis
from collections.abc import Iterator
from functools import lru_cache
from types import CodeType, FrameType, ModuleType
from typing import Any

import torch

from simdfl.plugins.own_code import is_own_file


class OuterVariables:
    """Collects, in one pass, the global and enclosed variables that the user's functions name."""

    def __init__(self) -> None:
        self._values: dict[str, Any] = {}
        self._made_in_pass: set[CodeType] = set()

    def note(self, frame: FrameType, event: str) -> None:
        """Take an event of :func:`sys.setprofile`."""
        code = frame.f_code
        if event not in ("call", "return") or not is_own_file(code.co_filename):
            return
        if event == "call":
            self._made_in_pass.update(one for one in code.co_consts if isinstance(one, CodeType))
            return
        enclosed = () if code in self._made_in_pass else code.co_freevars  # else they end with the pass
        for scope, names in ((frame.f_globals, _global_names(code)), (frame.f_locals, enclosed)):
            self._values.update({name: scope[name] for name in names if name in scope})

    def items(self, module: torch.nn.Module) -> Iterator[tuple[str, Any]]:
        """Yield the variables by name, and the attributes of the classes among them and of all layers."""
        classes = [type(layer) for layer in module.modules()]
        for name, value in self._values.items():
            if isinstance(value, type):
                classes.append(value)
            elif not isinstance(value, ModuleType):
                yield name, value
        for kind in dict.fromkeys(classes):
            for name, value in vars(kind).items():
                if not name.startswith("__"):
                    yield f"{kind.__name__}.{name}", value


@lru_cache(maxsize=1024)
def _global_names(code: CodeType) -> tuple[str, ...]:
    """Return the globals that a function reads or writes; ``co_names`` has those of attributes too."""
    return tuple(one.argval for one in dis.get_instructions(code) if one.opname.endswith("_GLOBAL"))
