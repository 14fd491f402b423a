"""The user's code that the settings ``learning`` name: its hashes for the manifest, and its framework."""

import hashlib
import inspect
import re
import sys
from collections.abc import Iterator, Mapping
from contextlib import suppress
from functools import partial
from importlib.util import find_spec
from pathlib import Path
from typing import Any

from simdfl.plugins.references import NAMELESS
from simdfl.plugins.registry import find

OWN_NAME = re.compile(r"([\w.]+):([A-Za-z]\w*)")
"""What an auditor can provide: a public name at the top of a module."""
TORCH_PACKAGES = ("torch", "torchvision", "timm")
Keys = tuple[str, ...]


def own_names(settings: Mapping[str, Any], above: Keys = ()) -> Iterator[tuple[Keys, str, str]]:
    """Yield key path, module and attribute of every name of the form ``module:Name`` that a file can hold.

    >>> list(own_names({"model": {"name": "mine:Net"}, "loss": {"name": "__main__:huber"}}))
    [(('model', 'name'), 'mine', 'Net')]
    """
    for key, value in settings.items():
        if isinstance(value, Mapping) and key != "params":
            yield from own_names(value, (*above, key))
        elif key == "name" and (found := OWN_NAME.fullmatch(value)) and found[1] not in ("__main__", NAMELESS):
            yield (*above, key), found[1], found[2]


def code_hashes(settings: Mapping[str, Any]) -> dict[str, str]:
    """Return the SHA-256 of the source file of every module that these settings name, by module."""
    hashes = {}
    for module in sorted({module for _, module, _ in own_names(settings)}):
        with suppress(ImportError, OSError, ValueError):  # it was sent to this process without its file
            hashes[module] = hashlib.sha256(_file_of(module).read_bytes()).hexdigest()
    return hashes


def is_own_jax_model(name: Any) -> bool:
    """Return whether ``learning.model`` names a model of the user's that is not written in PyTorch.

    simdfl knows the order of axes that its own models and torch modules take, but not that of any other.
    """
    return _is_own(name) and not is_torch_module(name)


def is_torch_module(name: Any) -> bool:
    """Return whether ``learning.model`` names a module of PyTorch, or a function that builds one."""
    return _is_own(name) and _uses_torch(find("learning.model.name", name, {}, ready=object), set())


def _is_own(name: Any) -> bool:
    return not isinstance(name, str) or ":" in name


def _uses_torch(value: Any, seen: set[int]) -> bool:
    """Return whether an object is of PyTorch, or is a function that refers to such an object."""
    if id(value) in seen:
        return False
    seen.add(id(value))
    if isinstance(value, partial):
        return _uses_torch(value.func, seen)
    if inspect.isfunction(value):
        refers = inspect.getclosurevars(value)
        objects = (*refers.globals.values(), *refers.nonlocals.values())
        is_named = any(name.partition(".")[0] in TORCH_PACKAGES for name in value.__code__.co_names)
        return is_named or any(_uses_torch(one, seen) for one in objects)
    kinds = (value if isinstance(value, type) else type(value)).__mro__
    modules = [value.__name__] if inspect.ismodule(value) else [kind.__module__ for kind in kinds]
    return any(module.partition(".")[0] in TORCH_PACKAGES for module in modules)


def _file_of(module: str) -> Path:
    """Return the source of a module, which a worker that got its objects by value has not imported."""
    if file := getattr(sys.modules.get(module), "__file__", None):
        return Path(file)
    spec = find_spec(module)
    if spec is None or spec.origin is None:
        raise ImportError(module)
    return Path(spec.origin)
