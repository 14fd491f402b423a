"""Every name that this checkout offers, one a line. A release stores them:

python -m tests.releases.offered > tests/releases/RELEASE/names.txt
"""

import argparse
import inspect
import json
from importlib import import_module
from pathlib import Path

import simdfl
from simdfl.auditing.weaknesses import LIMITS
from simdfl.cli import make_parser
from simdfl.names import KINDS
from simdfl.notice_codes import MEANINGS
from simdfl.plugins.registry import parameters_of
from simdfl.results.metrics.columns import RUN_COLUMNS, TABLES
from simdfl.scenario import Scenario, json_schema
from simdfl.scenario.sweeps.sweep_file import sweep_schema_text
from topologies.bandwidth import BANDWIDTHS
from topologies.regions import LATENCIES, SHARES

ROOT = Path(simdfl.__file__).parents[1]
PACKAGES = ("simdfl", "adversaries", "topologies", "contracts_model")
PUBLIC = {
    "simdfl.results.run": "Run Replay",
    "simdfl.results.study": "Study",
    "simdfl.results.audit": "Audit",
    "simdfl.peers.behaviour": "Behaviour Byzantine Turn",
    "simdfl.peers.powers": "Powers",
    "simdfl.protocols.node": "Node",
    "simdfl.simulation.setups.base": "Setup",
    "contracts_model.runtime": "Contract external payable require",
    "simdfl.learning.model": "Model",
    "simdfl.learning.devices": "DeviceProfile",
    "simdfl.chain.profiles": "ChainProfile",
    "contracts_model.classroom": "Classroom",
    "simdfl.cli": "main",
}
"""What is public beside ``simdfl.testing`` and the ``__all__`` of every package."""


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


def defaults():
    """A manifest declares only what differs from them, so none may change."""

    def walk(value, path):
        if isinstance(value, dict) and value:
            for key, item in value.items():
                yield from walk(item, f"{path}.{key}")
        else:
            yield f"default {path[1:]} {json.dumps(value)}"

    return walk(Scenario(name="x").model_dump(mode="json"), "")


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


def modules():
    paths = sorted(path for package in PACKAGES for path in (ROOT / package).rglob("*.py"))
    return [".".join(path.relative_to(ROOT).with_suffix("").parts).removesuffix(".__init__") for path in paths]


def arguments(place, function):
    """Yield the names of a function's arguments, and the places of those that can be given without one."""
    for index, parameter in enumerate(inspect.signature(function).parameters.values()):
        if parameter.kind not in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD):
            yield f"python {place}({parameter.name})"
        if parameter.kind is parameter.POSITIONAL_OR_KEYWORD:
            yield f"python {place}({index}: {parameter.name})"


def python():
    packages = [name for name in modules() if (ROOT / name.replace(".", "/")).is_dir()]
    public = {name: getattr(import_module(name), "__all__", ()) for name in packages}
    public |= {name: names.split() for name, names in PUBLIC.items()}
    public["simdfl.testing"] = [
        name for name in dir(import_module("simdfl.testing")) if name.startswith("check_")
    ]
    for module, names in public.items():
        for name in names:
            thing, place = getattr(import_module(module), name), f"{module}.{name}"
            yield f"python {place}"
            if inspect.isfunction(thing):
                yield from arguments(place, thing)
            for member in dir(thing) if isinstance(thing, type) and module in PUBLIC else ():
                method = getattr(thing, member)
                if not member.startswith("_"):
                    yield f"python {place}.{member}"
                if inspect.isfunction(method) and (member == "__init__" or not member.startswith("_")):
                    yield from arguments(f"{place}.{member}", method)


def offered():
    return {
        *settings(json_schema(), json.loads(sweep_schema_text())),
        *defaults(),
        *registered(),
        *flags(),
        *(f"module {name}" for name in modules()),
        *python(),
        *(f"notice-code {code}" for code in MEANINGS),
        # A stored certificate is refused if it holds another sentence.
        *(f"certified-limit {sentence}" for sentence in LIMITS.values()),
    }


if __name__ == "__main__":
    print(*sorted(offered()), sep="\n")
