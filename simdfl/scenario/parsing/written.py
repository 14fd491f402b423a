"""What a scenario that has not passed its checks says, as far as a cure needs it."""

from __future__ import annotations

from simdfl.scenario.catalogue import Parameters, catalogue_key, names_at
from simdfl.scenario.fields import Path
from simdfl.scenario.parsing.error_messages import default_at
from simdfl.scenario.parsing.locate import Tree
from simdfl.scenario.parsing.normalise import NAME_KEYS
from simdfl.support.trees import value_at


def names_for(section: Path) -> dict[str, Parameters]:
    """Return the registered names that a section can have, with their parameters."""
    return {
        name: params for key in NAME_KEYS for name, params in names_at(catalogue_key((*section, key))).items()
    }


def name_at(tree: Tree, section: Path) -> str:
    """Return the name that a section has, or its default."""
    written = (value_at(tree.value, (*section, key)) for key in NAME_KEYS)
    return str(next(filter(None, written), default_at((*section, "name"))))


def parameters_at(tree: Tree, section: Path) -> Parameters:
    """Return the parameters of what a section names; none of a user's own code."""
    return names_for(section).get(name_at(tree, section), {})


def peers_written(tree: Tree) -> int:
    """Return ``peers.count``, or its default."""
    count = value_at(tree.value, ("peers", "count"))
    return count if type(count) is int and count > 0 else int(default_at(("peers", "count")))
