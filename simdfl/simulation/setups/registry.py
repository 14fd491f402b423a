"""From ``protocol.name`` and ``protocol.params`` to a setup."""

from collections.abc import Mapping
from copy import deepcopy
from pkgutil import resolve_name
from typing import Any

from simdfl.errors import UserError
from simdfl.plugins.protocols import REGISTERED, traits_of
from simdfl.plugins.registry import bind, check_methods, find, is_own
from simdfl.protocols.node import Node
from simdfl.simulation.setups.base import Setup
from simdfl.simulation.setups.node import NodeSetup

SETUPS: Mapping[str, type[Setup | Node]] = {name: resolve_name(path) for name, (path, _) in REGISTERED.items()}


def make_setup(name: str, params: Mapping[str, Any]) -> Setup:
    """Return the setup of a protocol.

    Parameters
    ----------
    name : str
        A name in ``SETUPS``; or one's own :class:`~simdfl.protocols.node.Node` or :class:`Setup`, a class or an
        object, as ``module:Name`` or as a :class:`~simdfl.plugins.references.Reference`.
    params : mapping
        Arguments of the class.

    Raises
    ------
    UserError
        If the name stands for no protocol, or a parameter is refused.
    """
    traits = traits_of(name)
    found: Any = find("protocol.name", name, SETUPS, ready=object)
    kind = found if isinstance(found, type) else type(found)
    base = Node if issubclass(kind, Node) else Setup
    if not issubclass(kind, base):
        raise UserError(f"protocol.name: {name} must be a subclass of simdfl.protocols.node.Node, or of Setup")
    if is_own(name) and kind not in SETUPS.values():
        hooks = ("run", "check_scenario", "extra_work_s", *(["serve"] if traits.has_server else []))
        check_methods("protocol.name", kind, base, hooks if base is Node else ())
    if found is not kind and params:
        raise UserError(f"protocol.params: {name} is an object and takes none; give its class, or remove them")

    def make() -> Any:
        return bind("protocol.params", kind, params) if found is kind else deepcopy(found)

    return NodeSetup(make) if base is Node else make()
