"""Telling a user that a file of theirs has the name of a package that simdfl installs beside itself."""

from __future__ import annotations

import sys
from importlib.machinery import ModuleSpec, PathFinder
from importlib.util import find_spec
from pathlib import Path

from simdfl.errors import UserError

SIBLINGS = ("adversaries", "topologies", "contracts_model")
ROOT = Path(__file__).resolve().parents[2]


def check_siblings() -> None:
    """Make sure that Python finds simdfl's own packages; nothing is imported.

    Raises
    ------
    UserError
        That names the file which Python finds in place of one.
    """
    for name in SIBLINGS:
        spec = find_spec(name)
        if spec is not None and spec.origin is None and str(ROOT) not in sys.path:
            # A folder of data hides an editable install, but not a package on the path.
            sys.path.append(str(ROOT))
        _refuse_foreign(spec)


def check_named(name: str, folder: str) -> None:
    """Refuse a scenario's ``name:Object`` if both simdfl and the working `folder` have a module of that name."""
    if name in SIBLINGS:
        _refuse_foreign(PathFinder.find_spec(name, [folder]))


def _refuse_foreign(spec: ModuleSpec | None) -> None:
    if spec is None or spec.origin is None:
        return
    file = Path(spec.origin)
    place = file.parent if spec.submodule_search_locations else file
    is_ours = place.is_dir() and (place.parent / "simdfl" / "__init__.py").exists()
    if not is_ours:
        raise UserError(
            f"{place}: has the name of simdfl's package {spec.name}; rename it, as to my_{place.name}"
        )
