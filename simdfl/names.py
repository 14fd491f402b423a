"""Everything that a scenario can name, and what it says of itself; ``simdfl list`` prints it."""

import inspect
import re
import shutil
from collections.abc import Iterator, Mapping
from dataclasses import fields, is_dataclass
from functools import partial
from pathlib import Path
from typing import Any

import yaml

from adversaries.families import FAMILIES
from simdfl.aggregation.rules import PRE_AGGREGATORS, RULES
from simdfl.catalogue import DOCUMENTED, GIVEN
from simdfl.errors import UserError, nearest
from simdfl.plugins.registry import parameters_of
from simdfl.plugins.spelling import match
from simdfl.results.metrics.columns import SWEEP_TABLES, TABLES
from simdfl.results.text.plain_text import (
    INDENT,
    beside,
    entries,
    grouped,
    section_lines,
    sections,
    without_markup,
    wrapped,
)
from simdfl.scenario.catalogue import KINDS_AT
from simdfl.scenario.keys import GROUPS, allowed, default_at, schema_at
from simdfl.scenario.load import SHIPPED
from simdfl.scenario.schema import json_schema


def _described(folder: Path) -> dict[str, str]:
    """Return what each scenario or sweep in a folder says of itself, by name."""
    read = {file.stem: yaml.safe_load(file.read_text(encoding="utf-8")) for file in sorted(folder.glob("*.yaml"))}
    return {name: content["description"] for name, content in read.items()}


_COLUMNS = {
    f"Table {table} of a {owner}": {f"{table}.{name}": about for name, about in names.items()}
    for owner, tables in (("run", TABLES), ("sweep", SWEEP_TABLES))
    for table, names in tables.items()
}
KINDS: Mapping[str, Mapping[str, Any]] = {
    "scenarios": _described(SHIPPED),
    "sweeps": _described(SHIPPED / "sweeps"),
    **DOCUMENTED,
    "columns": {name: about for table in _COLUMNS.values() for name, about in table.items()},
}
NOT_THE_USERS = GIVEN | {"lanes", "steps", "labels", "n_peers", "dataset", "classes", "initial", "block_time_s"}
"""Parameters that a run gives itself, or that have a scenario key of their own."""
COMMANDS = {"scenarios": "simdfl run", "sweeps": "simdfl sweep"}
"""The command that takes a name of each of these kinds."""
EXAMPLES = 3
FIRST_TO_TRY = {
    "scenarios": ["quick", "byzantine_30pct", "cross_device"],
    "sweeps": ["validators", "network_conditions"],
    "attacks": ["sign_flip", "alie", "label_flip"],
    "rules": ["mean", "median", "krum"],
    "columns": ["steps.accuracy", "runs.time_to_target_ratio"],
}
"""What the overview shows of a kind; of the others, the first :data:`EXAMPLES`."""


def listing(what: str | None, width: int | None = None) -> Iterator[str]:
    """Yield lines about a kind of names, about one name, or about keys of a scenario.

    The lines are plain text, wrapped to `width`, which defaults to that of the terminal.

    Raises
    ------
    UserError
        If there is nothing of this name.
    """
    width = width or shutil.get_terminal_size().columns
    what = "rules" if what in ("aggregators", "pre_aggregators") else what
    every_key = [row for section in json_schema()["properties"] for row in keys(section)]
    if what is None:
        yield from _overview(width)
    elif what in KINDS:
        yield from _kind(what, width)
    elif settings := [row for row in every_key if what == "keys" or f"{row[0]}.".startswith(f"{what}.")]:
        for key, *about in settings:
            yield from wrapped(without_markup(" ".join([f"{key}:", *about])), width, "", 2 * INDENT)
    elif found := _meanings(what):
        for place, (kind, name) in enumerate(found):
            yield from [""] if place else []
            yield from _one(kind, name, KINDS[kind][name], width)
    else:
        every = [*KINDS, *json_schema()["properties"], *(name for known in KINDS.values() for name in known)]
        every += [key for key, *_ in every_key]
        raise UserError(f"list: there is no {what!r}{nearest(what, every)}; see what there is with: simdfl list")


def _meanings(what: str) -> list[tuple[str, str]]:
    """Return kind and name of all that `what` means: as written, else as a scenario reads it, or as a column."""
    exact = [(kind, what) for kind, known in KINDS.items() if what in known]
    respelled = [(kind, name) for kind, known in KINDS.items() if (name := match(what, known))]
    return exact or respelled + [("columns", name) for name in KINDS["columns"] if name.endswith(f".{what}")]


def _overview(width: int) -> Iterator[str]:
    """Yield every kind with its number of names and some of these, and how to see more."""
    kinds = {}
    for kind, known in KINDS.items():
        some = FIRST_TO_TRY.get(kind, list(known)[:EXAMPLES])
        kinds[f"{kind} ({len(known)})"] = ", ".join([*some, "…"] if len(known) > len(some) else some)
    forms = {
        "simdfl list attacks": "all names of a kind, each with a sentence",
        "simdfl list krum": "what one name does, and its parameters",
        "simdfl list network": f"one key, or those of a section: {', '.join(json_schema()['properties'])}",
        "simdfl list keys": "all keys of a scenario",
    }
    yield from grouped({"What there is": kinds, "To see more": forms}, width)


def _groups(kind: str) -> dict[str, list[str]]:
    """Return the names of a kind by heading; a list without groups has the heading ``""``."""
    known = KINDS[kind]
    groups: dict[str, list[str]] = {
        "attacks": FAMILIES,
        "rules": {"Aggregators": [*RULES], "Pre-aggregators, followed by protocol.rule.then": [*PRE_AGGREGATORS]},
        "columns": {heading: [*table] for heading, table in _COLUMNS.items()},
    }.get(kind, {})
    placed = {name for names in groups.values() for name in names}
    others = [name for name in known if name not in placed]
    return groups | ({"Other" if groups else "": others} if others else {})


def _kind(kind: str, width: int) -> Iterator[str]:
    """Yield all names of a kind, each with a sentence."""
    for place, (heading, names) in enumerate(_groups(kind).items()):
        indent = INDENT if heading else ""
        if heading:
            yield from ([""] if place else []) + wrapped(f"{heading}:", width)
        name_width = len(indent) + max(map(len, names))
        for name in names:
            yield from beside(indent + name, _in_a_line(KINDS[kind][name]), name_width, width)


def _one(kind: str, name: str, thing: Any, width: int) -> Iterator[str]:
    """Yield how a name is used, and all that it says of itself."""
    if kind in COMMANDS:
        yield f"{COMMANDS[kind]} {name}"
    elif _is_profile(thing):
        yield from wrapped(f"{name}: {_in_a_line(thing)}", width, "", INDENT)
    elif kind == "columns":
        yield name
    else:
        params = ", ".join(map(_unbroken, offered(thing)))
        yield from wrapped(f"{{name: {name}, params: {{{params}}}}}", width, "", INDENT)
    if place := _place(kind):
        yield ""
        yield from wrapped(place, width)
    for heading, body in sections(documentation(thing)).items():
        if heading == "Parameters":
            body = "\n".join(f"{head}\n    {text}" for head, text in _parameters(thing, body))
        if body:
            yield ""
            yield from section_lines(heading, without_markup(body, _users_names()), width)


def _place(kind: str) -> str:
    """Return where a name of this kind stands in a scenario."""
    key = next((key for key, kinds in KINDS_AT.items() if kind in kinds), "").removesuffix(".name")
    if key in GROUPS:
        return f"Write it as an entry of the list {key}, and add fraction, count or peers."
    return key and f"Write it as the value of {key}."


def _parameters(thing: Any, section: str) -> Iterator[tuple[str, str]]:
    """Yield the entries of a section Parameters; a mere pointer to a base class gives way to that one's."""
    for head, text in entries(section):
        pointer = re.fullmatch(r"See :class:`[~\w.]*?(\w+)`\.", text)
        bases = [base for base in getattr(thing, "__mro__", ())[1:] if pointer and base.__name__ == pointer[1]]
        inherited = [
            entry
            for base in bases
            for entry in _parameters(base, sections(documentation(base)).get("Parameters", ""))
            if _named(entry[0]) & _named(head)
        ]
        yield from inherited or [(head, text)]


def _named(head: str) -> set[str]:
    """Return the parameters that the first line of an entry is about."""
    return set(re.findall(r"\w+", head.partition(":")[0]))


def _users_names() -> dict[str, str]:
    """Return the registered name of each class and function, by its name in Python."""
    things = [(name, thing) for known in KINDS.values() for name, thing in known.items()]
    return {thing.__name__: name for name, thing in reversed(things) if hasattr(thing, "__name__")}


def _is_profile(thing: Any) -> bool:
    return is_dataclass(thing) and not isinstance(thing, type)


def _unbroken(text: str) -> str:
    """Return a text that is kept on one line."""
    return text.replace(" ", "\N{NO-BREAK SPACE}")


def _in_a_line(thing: Any) -> str:
    """Return the summary of a thing as plain text; of a profile, its values."""
    if _is_profile(thing):
        values = {field.name: getattr(thing, field.name) for field in fields(thing)}
        numbers = {key: value for key, value in values.items() if isinstance(value, (int, float))}
        return ", ".join(_unbroken(f"{key} {value:g}") for key, value in numbers.items())
    summary = without_markup(documentation(thing).partition("\n\n")[0], _users_names())
    # A list says what a data set or a graph is, not that a function returns it.
    return re.sub(r"^Return (.)", lambda match: match[1].upper(), summary)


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
