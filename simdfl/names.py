"""Everything that a scenario can name, and what it says of itself; ``simdfl list`` prints it."""

from __future__ import annotations

import inspect
from collections.abc import Iterator, Mapping
from dataclasses import fields, is_dataclass
from functools import partial
from pathlib import Path
from typing import Any

import yaml

import topologies
from adversaries import ADVERSARIES, ALWAYS, FAULTS
from simdfl.aggregation.gossip import GOSSIP_RULES
from simdfl.aggregation.rules import PRE_AGGREGATORS, RULES
from simdfl.chain.profiles import PROFILES
from simdfl.chain.sources import SOURCES
from simdfl.errors import UserError, nearest
from simdfl.learning.compression import COMPRESSIONS
from simdfl.learning.datasets import DATASETS
from simdfl.learning.devices import DEVICES
from simdfl.learning.models import MODELS
from simdfl.learning.optimisers import OPTIMISERS
from simdfl.learning.schedules import SCHEDULES
from simdfl.network.strategies import STRATEGIES
from simdfl.registry import parameters_of
from simdfl.results.columns import TABLES
from simdfl.scenario.load import SHIPPED
from simdfl.scenario.schema import json_schema
from simdfl.scenario.sentences import allowed, default_at, schema_at


def _described(folder: Path) -> dict[str, str]:
    """Return what each scenario or sweep in a folder says of itself, by name."""
    read = {file.stem: yaml.safe_load(file.read_text(encoding="utf-8")) for file in sorted(folder.glob("*.yaml"))}
    return {name: content["description"] for name, content in read.items()}


KINDS: Mapping[str, Mapping[str, Any]] = {
    "scenarios": _described(SHIPPED),
    "sweeps": _described(SHIPPED / "sweeps"),
    "attacks": ADVERSARIES,
    "faults": FAULTS,
    "rules": {**RULES, **PRE_AGGREGATORS},
    "gossip_rules": GOSSIP_RULES,
    "datasets": DATASETS,
    "models": MODELS,
    "optimisers": OPTIMISERS,
    "schedules": SCHEDULES,
    "compressions": COMPRESSIONS,
    "devices": DEVICES,
    "topologies": topologies.TOPOLOGIES,
    "gossip": STRATEGIES,
    "chains": PROFILES,
    "block_sources": SOURCES,
    "columns": {f"{table}.{name}": about for table, names in TABLES.items() for name, about in names.items()},
}
NOT_THE_USERS = {*ALWAYS, "rng", "n", "input_shape", "n_classes", "lanes", "learning_rate", "steps"}
"""Parameters that a run gives itself, or that have a scenario key of their own."""


def listing(what: str | None) -> Iterator[str]:
    """Yield lines about a kind of names, about one name, or about keys of a scenario.

    Raises
    ------
    UserError
        If there is nothing of this name.
    """
    found = [(name, known[name]) for known in KINDS.values() for name in known if name == what]
    every_key = [row for section in json_schema()["properties"] for row in keys(section)]
    if what is None:
        yield f"simdfl list KIND, with one of these kinds: {', '.join(KINDS)}"
        yield "simdfl list NAME, with a name that such a list has: its parameters, and what it does"
        yield f"simdfl list SECTION, with a section of a scenario: {', '.join(json_schema()['properties'])}"
        yield "simdfl list KEY, such as protocol.validators: what it means; simdfl list keys prints all"
    elif what in KINDS:
        width = max(map(len, KINDS[what]))
        for name, thing in KINDS[what].items():
            yield f"{name:<{width}}  {_in_a_line(thing)}".strip()
    elif settings := [row for row in every_key if what == "keys" or f"{row[0]}.".startswith(f"{what}.")]:
        yield from (" ".join([f"{key}:", *filter(None, about)]) for key, *about in settings)
    elif found:
        for name, thing in found:
            yield f"{{name: {name}, params: {{{', '.join(offered(thing))}}}}}\n\n{documentation(thing)}"
    else:
        every = [*KINDS, *json_schema()["properties"], *(name for known in KINDS.values() for name in known)]
        every += [key for key, *_ in every_key]
        raise UserError(f"list: there is no {what!r}{nearest(what, every)}; see what there is with: simdfl list")


def _in_a_line(thing: Any) -> str:
    """Return the first sentence about a thing; of a profile, its values."""
    if not is_dataclass(thing) or isinstance(thing, type):
        return documentation(thing).partition("\n")[0]
    values = {field.name: getattr(thing, field.name) for field in fields(thing) if field.name != "name"}
    return ", ".join(f"{key} {value:g}" for key, value in values.items() if isinstance(value, (int, float)))


def keys(section: str) -> Iterator[tuple[str, str, str]]:
    """Yield every key below a section of a scenario with its meaning, and what it takes."""
    for path in _leaves((section,)):
        default = default_at(path)
        usual = "" if default is None else f", {in_yaml(default)} unless given"
        meaning = "" if path == (section,) else schema_at(path)["description"]
        yield ".".join(map(str, path)), meaning, f"Takes {allowed(path)}{usual}."


def _leaves(path: tuple[str | int, ...]) -> Iterator[tuple[str | int, ...]]:
    """Yield the paths of the values below a path; of a list, those of its first entry."""
    schema = schema_at(path)
    if "items" in schema and "properties" in schema_at((*path, 0)):
        yield from _leaves((*path, 0))
    elif "properties" in schema and "then" not in path:  # what follows a rule has the same keys again
        for key in schema["properties"]:
            yield from _leaves((*path, key))
    else:
        yield path


def documentation(thing: Any) -> str:
    """Return what a class or function says of itself; a partial speaks through what it calls."""
    if isinstance(thing, str):
        return thing
    thing = inspect.unwrap(thing.func if isinstance(thing, partial) else thing)
    owner = thing if isinstance(thing, type) or inspect.isfunction(thing) else type(thing)
    return inspect.cleandoc(owner.__doc__ or "")


def offered(thing: Any) -> list[str]:
    """Return the parameters that a user can set, as a scenario has them."""
    if not callable(thing):
        return []
    return [
        f"{key}: {'…' if parameter.default is parameter.empty else in_yaml(parameter.default)}"
        for key, parameter in parameters_of(thing).items()
        if key not in NOT_THE_USERS
    ]


def in_yaml(value: Any) -> str:
    """Write a value as a scenario has it."""
    value = list(value) if isinstance(value, tuple) else value
    if not isinstance(value, (bool, int, float, str, list, dict, type(None))):
        return "…"
    return yaml.safe_dump(value, default_flow_style=True, width=10**6).removesuffix("\n...\n").strip()
