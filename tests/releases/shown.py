"""What the manual shows as a way to use simdfl, one name a line. A release adds its names to the stored list:

python -m tests.releases.shown | LC_ALL=C sort -u -o tests/releases/shown.txt - tests/releases/shown.txt
"""

import argparse
import inspect
import json
import re
from annotationlib import Format
from pathlib import Path
from pkgutil import resolve_name

import simdfl
from simdfl.auditing.codes import Code
from simdfl.auditing.weaknesses import LIMITS
from simdfl.cli import make_parser
from simdfl.names import KINDS
from simdfl.notice_codes import MEANINGS
from simdfl.plugins.registry import parameters_of
from simdfl.results.metrics.columns import RUN_COLUMNS, TABLES
from simdfl.scenario import json_schema
from simdfl.scenario.sweeps.sweep_file import sweep_schema_text
from topologies.bandwidth import BANDWIDTHS
from topologies.regions import LATENCIES, SHARES

ROOT = Path(simdfl.__file__).parents[1]
PACKAGES = ("simdfl", "adversaries", "topologies", "contracts_model")
PUBLIC_CLASSES = (
    "contracts_model.classroom.Classroom",
    "simdfl.chain.profiles.ChainProfile",
    "simdfl.learning.devices.DeviceProfile",
    "simdfl.simulation.setups.base.Setup",
)
"""The Python reference calls them public, but does not list their members."""
PUBLIC_FUNCTIONS = tuple(f"contracts_model.runtime.{name}" for name in ("external", "payable", "require"))


def keys_of(schema):
    """Yield every key path of a JSON Schema with its node."""

    def below(node, path, seen):
        for choice in node.get("anyOf", [node]):
            name = choice.get("$ref", "").rpartition("/")[2]
            if name and seen.count(name) < 2:
                yield from below(schema["$defs"][name], path, (*seen, name))
            for key, inner in choice.get("properties", {}).items():
                yield path + key, inner
                yield from below(inner, f"{path}{key}.", seen)
            if isinstance(choice.get("items"), dict):
                yield from below(choice["items"], f"{path}0.", seen)

    return below(schema, "", ())


def settings(scenario_schema, sweep_schema):
    for key, node in keys_of(scenario_schema):
        yield f"scenario-key {key}"
        for choice in node.get("anyOf", [node]):
            values = [choice["const"]] if "const" in choice else choice.get("enum", ())
            yield from (f"scenario-value {key} {value}" for value in values)
    yield from (f"sweep-key {key}" for key, _ in keys_of(sweep_schema))


def registered():
    tables = {"latencies": LATENCIES, "shares": SHARES, "bandwidths": BANDWIDTHS}
    for kind, known in {**KINDS, **tables}.items():
        for name in known:
            yield f"{kind} {name}"
            if kind not in tables and callable(known[name]):
                yield from (f"{kind}-param {name} {parameter}" for parameter in parameters_of(known[name]))
    yield from (f"columns {table}.{column}" for table in TABLES for column in RUN_COLUMNS)


def flags():
    [commands] = [action for action in make_parser()._actions if isinstance(action, argparse._SubParsersAction)]
    for command, parser in commands.choices.items():
        yield f"command {command}"
        yield from (f"flag {command} {flag}" for action in parser._actions for flag in action.option_strings)


def in_the_reference():
    """Yield the full name of all that has a heading in the Python reference."""
    page, owner = (ROOT / "docs/reference/python.md").read_text("utf-8"), ""
    for level, name in re.findall(r"^(#{3,4}) `([\w.]+)", page, flags=re.M):
        if level == "###":
            owner = name
            yield name
        else:
            yield f"{owner}.{name.partition('.')[2]}"


def imported_in_examples():
    """Yield what the code in the manual and in the course imports from simdfl's packages."""
    statement = re.compile(rf"^\W*from ((?:{'|'.join(PACKAGES)})[\w.]*) import ([\w, ]+)", flags=re.M)
    for page in [ROOT / "README.md", *(ROOT / "docs").rglob("*.md"), *(ROOT / "simdfl/course").rglob("*.md")]:
        for module, names in statement.findall(page.read_text("utf-8")):
            yield from (f"{module}.{name.split()[0]}" for name in names.split(","))


def exported():
    """Yield the names in every package's ``__all__``."""
    for file in [file for package in PACKAGES for file in (ROOT / package).rglob("__init__.py")]:
        package = ".".join(file.parent.relative_to(ROOT).parts)
        yield from (f"{package}.{name}" for name in getattr(resolve_name(package), "__all__", ()))


def with_members(name):
    yield name
    yield from (f"{name}.{member}" for member in dir(resolve_name(name)) if not member.startswith("_"))


def described(name):
    """Yield a Python name's lines: itself, its parameters, and the place of each that needs no keyword."""
    thing = resolve_name(name)
    yield f"python {name}"
    function = thing.__init__ if inspect.isclass(thing) else thing
    if not inspect.isfunction(function):
        return
    parameters = [
        one
        for one in inspect.signature(function, annotation_format=Format.FORWARDREF).parameters.values()
        if one.name != "self"
    ]
    for index, parameter in enumerate(parameters):
        if parameter.kind in (parameter.POSITIONAL_OR_KEYWORD, parameter.KEYWORD_ONLY):
            yield f"python {name} {parameter.name}"
        if parameter.kind is parameter.POSITIONAL_OR_KEYWORD:
            yield f"python {name} {parameter.name} {index}"


def python_names():
    members = [member for name in PUBLIC_CLASSES for member in with_members(name)]
    return {*in_the_reference(), *imported_in_examples(), *exported(), *members, *PUBLIC_FUNCTIONS}


def other_names():
    """Return the lines of all that is no Python name."""
    return {
        *settings(json_schema(), json.loads(sweep_schema_text())),
        *registered(),
        *flags(),
        *(f"notice-code {code}" for code in MEANINGS),
        *(f"audit-code {code.value}" for code in Code),
        # A stored certificate is refused if it holds another sentence.
        *(f"certified-limit {sentence}" for sentence in LIMITS.values()),
    }


if __name__ == "__main__":
    python_lines = {line for name in python_names() for line in described(name)}
    print(*sorted(python_lines | other_names()), sep="\n")
