"""Telling a user that a file of theirs has the name of a package that simdfl installs beside itself.

The file is refused only once simdfl needs that package. Until then the user's script may import it.
"""

import sys
import traceback
from collections.abc import Iterable
from importlib.machinery import ModuleSpec, PathFinder
from pathlib import Path

from simdfl.errors import UserError

SIBLINGS = {"adversaries": "families.py", "topologies": "regions.py", "contracts_model": "abi.py"}
"""Each package, and a file that tells it, or a user's edited copy of it, from a namesake."""
ROOT = Path(__file__).resolve().parents[2]


class SiblingCheck:
    """An entry of ``sys.meta_path`` that finds nothing, and checks a package before simdfl imports it."""

    def find_spec(self, name: str, path: object = None, target: object = None) -> None:
        """Leave the import to the other finders, unless it would give simdfl a namesake."""
        if name == "simdfl.simulation":  # Python asks no finder for a namesake that the user has imported
            check_siblings()
        elif name in SIBLINGS and _importing_package() in ("simdfl", *SIBLINGS):
            check_siblings([name])


def install() -> None:
    """Check simdfl's imports from now on."""
    if not any(isinstance(finder, SiblingCheck) for finder in sys.meta_path):
        sys.meta_path.insert(1, SiblingCheck())


def check_siblings(names: Iterable[str] = SIBLINGS) -> None:
    """Make sure that Python finds simdfl's own packages; nothing is imported.

    Raises
    ------
    UserError
        That names the file which Python finds in place of one.
    """
    for name in names:
        spec = getattr(sys.modules.get(name), "__spec__", None) or PathFinder.find_spec(name)
        if spec is not None and spec.origin is None and str(ROOT) not in sys.path:
            # A folder of data hides an editable install, but not a package on the path.
            sys.path.append(str(ROOT))
        _refuse_foreign(spec)


def check_named(module: str, folder: str) -> None:
    """Refuse a scenario's ``module:Object`` if that may be in the working `folder` as well as in simdfl."""
    package, _, inner = module.partition(".")
    spec = PathFinder.find_spec(package, [folder]) if package in SIBLINGS else None
    if spec is not None and (spec.submodule_search_locations or not inner):
        _refuse_foreign(spec)


def _importing_package() -> str:
    for frame, _ in traceback.walk_stack(sys._getframe()):
        module = str(frame.f_globals.get("__name__"))
        if not module.startswith((__name__, "importlib")):
            return module.partition(".")[0]
    return ""


def _refuse_foreign(spec: ModuleSpec | None) -> None:
    if spec is None or spec.origin is None:
        return
    file = Path(spec.origin)
    place = file.parent if spec.submodule_search_locations else file
    if not (place / SIBLINGS[spec.name]).exists():
        raise UserError(
            f"{place}: has the name of simdfl's package {spec.name}; rename it, as to my_{place.name}"
        )
