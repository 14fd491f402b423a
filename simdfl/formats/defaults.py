"""Stored settings, completed with the defaults of their own release and never with today's.

Until revision 0.10.0.dev0, a manifest listed only what differed from the defaults, and no default ever changed.
``defaults.yaml`` has them. A key that was added since then says on its field which value stored runs had.
"""

from collections.abc import Mapping
from copy import deepcopy
from functools import cache
from pathlib import Path
from typing import Any

import yaml

from simdfl.support.trees import value_at

Settings = dict[str, Any]


@cache
def frozen() -> dict[str, Any]:
    """Return the content of ``defaults.yaml``; callers must not modify it."""
    return yaml.safe_load(Path(__file__).with_suffix(".yaml").read_bytes())


def complete_keys(settings: Settings, table: str) -> None:
    """Add the keys of the table ``job`` or ``simulation`` that the sections of stored settings lack."""
    for key, defaults in frozen()[table].items():
        found = value_at(settings, key.split(".")) if key else settings
        for section in found if isinstance(found, list) else [found]:
            if isinstance(section, dict):
                section.update({name: deepcopy(defaults[name]) for name in defaults if name not in section})


def add_later_keys(settings: Settings, former: Mapping[str, Any]) -> None:
    """Give stored settings the keys that did not exist yet, with their `former` values by dotted key."""
    for key, value in former.items():
        *path, name = key.split(".")
        section = value_at(settings, path)
        if isinstance(section, dict):  # an optional section that the run did not have stays absent
            section.setdefault(name, deepcopy(value))


def complete_parameters(learning: Settings) -> None:
    """Add the parameters that the shipped data sets, models and optimisers of ``learning`` took by default."""
    for key, by_name in frozen()["parameters"].items():
        section = value_at(learning, key.split("."))
        if isinstance(section, dict):
            section["params"] = deepcopy(by_name.get(section["name"], {})) | section["params"]


def recorded_parameters(learning: Settings, in_effect: Mapping[str, Any]) -> None:
    """Add those parameters to ``learning`` as a run's provenance has recorded them, by dotted key."""
    for key in frozen()["parameters"]:
        section, prefix = value_at(learning, key.split(".")), f"learning.{key}.params."
        if section is not None and ":" not in section["name"]:
            names = [name.removeprefix(prefix) for name in in_effect if name.startswith(prefix)]
            recorded = {name: in_effect[prefix + name] for name in names if "." not in name}
            section["params"] = recorded | section["params"]


def fill_empty_shares(learning: Any) -> None:
    """Let a Dirichlet partition fill an empty share, as it did unless it asked for more than one sample."""
    partition = value_at(learning, ["partition"])
    params = value_at(partition, ["params"])
    if (
        value_at(partition, ["name"]) == "dirichlet"
        and isinstance(params, dict)
        and params.get("min_samples", 1) == 1
    ):
        params["min_samples"] = 0
