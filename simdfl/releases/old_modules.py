"""Import paths of earlier releases, answered from :mod:`~simdfl.releases.old_names` when they are asked for."""

from __future__ import annotations

import sys
from collections.abc import Callable, Sequence
from importlib import import_module
from importlib.machinery import ModuleSpec
from importlib.util import find_spec
from types import CodeType, ModuleType
from typing import Any

from simdfl.notices import brief_warnings
from simdfl.releases.old_names import (
    ATTRIBUTES,
    COMMANDS,
    MODULES,
    PACKAGES,
    REPLACED_MODULES,
    SPLIT_MODULES,
    warn_once,
)


def successor_of(name: str) -> str | None:
    """Return the path that an old module has today, or None for any other name.

    >>> successor_of("simdfl.records.columns"), successor_of("simdfl.results")
    ('simdfl.results.metrics.columns', None)
    """
    package, _, module = name.rpartition(".")
    inside = f"{PACKAGES[package]}.{module}" if package in PACKAGES else None
    return MODULES.get(name) or PACKAGES.get(name) or (inside and MODULES.get(inside, inside))


def run_command(module: str, argv: Sequence[str] | None = None) -> int:
    """Do what ``python -m`` with an old module did; return the exit status."""
    from_process = argv is None
    words = sys.argv[1:] if argv is None else list(argv)
    words = words if words[:1] == ["verify-certificate"] else [COMMANDS[module], *words]
    with brief_warnings():
        warn_once(f"python -m {module} is now: simdfl {words[0]}")
    if from_process:  # only the command of a process has limits of time and memory
        sys.argv[1:] = words
    status: int = import_module("simdfl.cli").main(None if from_process else words)
    return status


def home_of(module: str, name: str) -> tuple[str, str]:
    """Return the module and the name of what a row of ``ATTRIBUTES`` stands for.

    >>> home_of("simdfl.scenario.contract_terms", "assumed_liars")
    ('simdfl.scenario.contract_terms', 'assumed_byzantine')
    """
    home, _, new_name = ATTRIBUTES[module][name].partition(":")
    return home or module, new_name or name


def moved_from(module: str) -> Callable[[str], Any]:
    """Return the ``__getattr__`` of a module or package from which names or modules have moved."""

    def find(name: str) -> Any:
        if f"{module}.{name}" in MODULES:
            return import_module(f"{module}.{name}")
        if name == "__all__" and "__path__" not in (own := vars(sys.modules[module])):  # for `import *`
            return [*(known for known in own if not known.startswith("_")), *ATTRIBUTES.get(module, ())]
        home, new_name = home_of(module, name) if name in ATTRIBUTES.get(module, ()) else (None, name)
        # `from package import module` asks for the attribute before it imports the module.
        if module in SPLIT_MODULES and not name.startswith("__") and find_spec(f"{module}.{name}") is None:
            home = SPLIT_MODULES[module]
        if home is None or not hasattr(import_module(home), new_name):
            raise AttributeError(f"module {module!r} has no attribute {name!r}")
        warn_once(f"{module}.{name} is now {home}.{new_name}")
        return getattr(import_module(home), new_name)

    return find


class _Facade(ModuleType):
    """An old package or command. It is an object of its own, as importing a module sets a name in its package."""

    def __getattr__(self, name: str) -> Any:
        if name == "main" and self.__name__ in COMMANDS:
            return lambda argv=None: run_command(self.__name__, argv)
        if name.startswith("__") or self.__name__ not in PACKAGES:
            raise AttributeError(f"module {self.__name__!r} has no attribute {name!r}")
        return getattr(import_module(PACKAGES[self.__name__]), name)

    def __setattr__(self, name: str, value: Any) -> None:
        # Importing the module simdfl.world.build must leave the function of that name in simdfl.world.
        if not (isinstance(value, ModuleType) and callable(getattr(self, name, None))):
            super().__setattr__(name, value)


class _Audit(_Facade):
    """``import simdfl.audit`` hides the function of that name, so this module is that function too."""

    def __call__(self, *arguments: Any, **options: Any) -> Any:
        return import_module("simdfl.api").audit(*arguments, **options)


class OldModules:
    """Finds and loads old modules; it stands first in ``sys.meta_path`` and knows no other names."""

    def find_spec(self, name: str, path: Any = None, target: Any = None) -> ModuleSpec | None:
        """Return how an old module is loaded, or None."""
        if name in REPLACED_MODULES:
            raise ModuleNotFoundError(f"{name} is gone; use: {REPLACED_MODULES[name]}", name=name)
        is_facade = name in COMMANDS or name in PACKAGES
        successor = None if is_facade else successor_of(name)
        if is_facade or (successor is not None and find_spec(successor) is not None):
            return ModuleSpec(name, self)  # type: ignore[arg-type]
        if successor is not None:
            raise ModuleNotFoundError(
                f"{name} was internal and has no successor of its own; see {successor.rpartition('.')[0]}",
                name=name,
            )
        return None

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        """Return the facade; that of a single module is replaced when it is executed."""
        return (_Audit if spec.name == "simdfl.audit" else _Facade)(spec.name)

    def exec_module(self, module: ModuleType) -> None:
        """Let an old module stand for its successor."""
        name, successor = module.__name__, successor_of(module.__name__)
        if successor is None:
            return
        if name.rpartition(".")[0] not in PACKAGES or name in MODULES:
            warn_once(f"{name} is now {successor}")
        if name in PACKAGES:
            module.__path__ = []
        else:
            sys.modules[name] = import_module(successor)

    def get_code(self, name: str) -> CodeType | None:
        """Return what ``python -m`` executes."""
        source = f"from {__name__} import run_command\nraise SystemExit(run_command({name!r}))"
        return compile(source, f"<frozen {name}>", "exec") if name in COMMANDS else None


def install() -> None:
    """Let Python find the old modules."""
    if not any(isinstance(finder, OldModules) for finder in sys.meta_path):
        sys.meta_path.insert(0, OldModules())
