"""What the reference says, read from the code: names with their docstrings, scenario keys, columns, scenarios.

``python -m docs.generated`` rewrites what stands between ``<!-- generated: attacks -->`` and ``<!-- end -->``,
and likewise for every other part. The rest of a page is written by hand.
"""

import ast
import inspect
import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import fields, is_dataclass
from functools import partial
from importlib import import_module
from itertools import pairwise
from pathlib import Path
from types import ModuleType
from typing import Any

import yaml

import topologies
from adversaries import ADVERSARIES, FAULTS
from contracts_model.absence.pause import Pause
from contracts_model.absence.penalise import Penalise
from contracts_model.beacon import Beacon
from contracts_model.court import Court
from contracts_model.ledger import StepLedger
from contracts_model.registry import Registry
from contracts_model.treasury import Treasury
from docs.docstrings import described, markdown
from simdfl.aggregation.gossip import GOSSIP_RULES
from simdfl.aggregation.rules import PRE_AGGREGATORS, RULES, make_rule
from simdfl.chain.profiles import PROFILES
from simdfl.chain.sources import SOURCES
from simdfl.crypto.groups import GROUPS
from simdfl.crypto.sharing import SHARINGS
from simdfl.learning.augmentation import AUGMENTATIONS
from simdfl.learning.datasets import DATASETS
from simdfl.learning.devices import DEVICES
from simdfl.learning.losses import LOSS_MAKERS
from simdfl.learning.models import MODELS
from simdfl.learning.optimisation.compression import COMPRESSIONS
from simdfl.learning.optimisation.local_optimisers import LOCAL_OPTIMISERS
from simdfl.learning.optimisation.optimisers import OPTIMISERS
from simdfl.learning.optimisation.schedules import SCHEDULES
from simdfl.learning.partitioning.partitioners import PARTITIONS
from simdfl.names import documentation, keys, offered
from simdfl.network.strategies import STRATEGIES
from simdfl.notice_codes import FACTS, WARNINGS
from simdfl.plugins.protocols import SHIPPED, Traits
from simdfl.protocols.node import Node
from simdfl.results.metrics import columns
from simdfl.results.text.plain_text import sections
from simdfl.scenario.applicability import uses
from simdfl.scenario.conflicts import CONFLICTS
from simdfl.scenario.keys import schema_at
from simdfl.scenario.schema import json_schema
from simdfl.scenario.sections import RuleConfig

REFERENCE = Path(__file__).with_name("reference")
PART = re.compile(r"<!-- generated: ([\w ]+) -->(?:(?!<!-- generated).)*?<!-- end -->", flags=re.S)
SAID_OF_ALL = re.compile(
    (
        r" (Detected|Caught) by a validator's recomputation\."
        r"| Input weights must be equal or zero\."
        r"|(?<=damage) until then(?=;)"
        r"| Ties go to the lowest index\."
        r"|; for an even number of updates the mean of the two middle values"
        r"| The median of an even number is the mean of the two middle values\."
        r"| \((mean )?of the two middle ones for an even number\)"
    ).replace(" ", r"\s+")
)
"""What the pages on attacks and aggregators say once, for all."""
FROM_BTARD = re.compile(r"References\n-+\nGorbunov et al\., ICML 2022, section 3\b.*", flags=re.S)
"""The source of the attacks on BTARD, which their page names once."""
SOURCE = "*Source:* "
TITLE = re.compile(r' "[^"]+",')
"""A paper's title in a citation. ``simdfl list`` prints it, and the pages cite by authors, venue and year."""
RETURN = re.compile(r"\AReturn (.)")
"""How a function's docstring begins. An entry says what a data set or a graph is, and not who returns it."""
COUNTED_PARAMETERS = re.compile(r"(Examples\n-+\n)?>>> .*\.n_parameters\n\d+")
"""A doctest that counts a model's parameters, as the table in ``simulator/learning.md`` does."""
EXPLAINED_ABOVE = re.compile(
    r"knowledge: See :class:`~adversaries.crowd.CrowdAttack`\."
    r"|f: (Number of Byzantine (peers|neighbours) to tolerate|(Updates|Values) left out)\."
    r"|file, test_file: .*"
    r"|test_fraction: .* 0\.2 unless given\."
    r"|block_time_s: Seconds between .*"
    r"|\w+Error: .*",
    flags=re.S,
)
"""Entries of a docstring's lists, as ``names: text``, that add nothing to their page's or section's opening.

A refusal explains itself when it happens.
"""
POINTER = re.compile(r"^(\S.*\n +)See :class:`(?!~adversaries\.crowd)[~\w.]*?(\w+)`\.$", flags=re.M)
"""An entry of a docstring's parameters that leaves their description to a base class."""
SET_BY_THE_RUN = ("rng", "n", "folder", "classes")
"""Arguments of registered functions that are no `params`."""
LONGEST_REPEATED = 30
"""A column's meaning of more characters is told in its first table only."""
EXPLAINED_KEYS = re.compile(
    r"learning\.local_steps\.optimiser\.(schedule|decay_groups)\..*|network\.server\.host\..*|.*\.params"
)
"""Keys that the opening of their page explains."""
DERIVED = ", whole seconds; null: as long as this job needs."
"""The end of every deadline's meaning."""
NOTATION = {
    r"^Takes (a )?|\.$| that is not empty": "",
    r"whole number": "integer",
    r"\bor a ": "or ",
    r"of at least (\S+) and at most": r"from \1 to",
    r"of at least (\S+) and below": r"from \1 to below",
    r"of at least": "≥",
    r"(?<=') or (?='\w+' or )": ", ",
    r"'([a-z]\w*)'": r"`\1`",
    r"(, |^)(\S+) unless given": r"\1default \2",
    r", default": "; default",
}
"""How the sentence on a key's values is written in the list of all keys, as patterns and their replacements."""
SHORTEST_SUMMARY = 14
"""A scenario's description is quoted up to the first end of a sentence that follows this number of words."""
SCENARIOS = Path(__file__).parents[1] / "scenarios"
CONTRACTS = {"registry": Registry, "beacon": Beacon, "ledger": StepLedger, "court": Court, "treasury": Treasury}
CONSTANTS = {
    "Links and deadlines": {
        "simdfl.parameters": "SPARE_BLOCKS CALL_BLOCKS DEAR_BLOCKS LINK_ALLOWANCE LAG_MARGIN MOST_ASKED "
        "BACKLOG_SHARE QUEUE_SHARE",
        "simdfl.network.flow.shares": "CALLS_SHARE BUSY",
        "simdfl.scenario.contract_terms": "USUAL_S",
    },
    "Block space": {"simdfl.parameters": "JOB_SHARE PROOFS_SHARE STEP_GAS"},
    "Contracts and chain": {
        "simdfl.scenario.contract_terms": "WINDOW_STEPS",
        "contracts_model.terms": "LATE_FACTOR",
        "contracts_model.absence.patience": "FORGETTING",
        "contracts_model.registry": "SECRET_SHARE",
        "contracts_model.beacon": "MOST_CHANCES",
        "contracts_model.court": "HEARINGS",
        "contracts_model.anchor": "SLOWEST_CLOCK",
        "simdfl.chain.profiles": "NATURAL_DEPTH",
    },
}
"""The constants that the manual relies on, by subject and by the module that defines them."""
FEATURES: tuple[dict[str, Callable[[Traits], bool]], ...] = (
    {
        "aggregator": lambda traits: uses(traits, "protocol.rule"),
        "client sampling": lambda traits: uses(traits, "protocol.participation"),
        "worker momentum": lambda traits: uses(traits, "learning.worker_momentum"),
        "local DP": lambda traits: not traits.can_remove,
        "central DP": lambda traits: traits.adds_central_noise,
        "hides updates": lambda traits: traits.hides_updates,
    },
    {
        "synchronous": lambda traits: traits.is_synchronous,
        "own models": lambda traits: traits.has_own_models,
        "membership": lambda traits: uses(traits, "membership"),
        "validators": lambda traits: traits.can_remove,
        "stakes": lambda traits: uses(traits, "contracts.deposit_wei"),
        "audit": lambda traits: traits.has_stakes,
    },
)
"""The columns of the tables of protocols against features."""


def fill(text: str) -> str:
    """Return a page with its generated parts renewed.

    Raises
    ------
    KeyError
        If it asks for a part that does not exist.
    """
    return PART.sub(lambda match: _part(match[1]), text)


def _part(name: str) -> str:
    content = "\n".join(PARTS[name]()).strip()
    return f"<!-- generated: {name} -->\n\n{content}\n\n<!-- end -->"


def outdated(folder: Path = REFERENCE) -> dict[Path, str]:
    """Return the pages that differ from the code, each with the text that it should have."""
    pages = {page: page.read_text(encoding="utf-8") for page in sorted(folder.glob("*.md"))}
    return {page: renewed for page, text in pages.items() if (renewed := fill(text)) != text}


def entries(registry: Mapping[str, Any], *, cites_titles: bool = True) -> Iterator[str]:
    """Yield every name of a registry with its parameters and its docstring; an alias only points to its name."""
    explained_by: dict[str, str] = {}
    for name, thing in registry.items():
        yield f"### `{name}`\n"
        first = next(other for other in registry if registry[other] is thing)
        if first != name:
            yield f"Another name of `{first}`.\n"
            continue
        parameters = offered(thing)
        if parameters:
            yield f"`params: {{{', '.join(parameters)}}}`\n"
        listed = dict(parameter.split(": ", 1) for parameter in parameters)
        explained_by[getattr(thing, "__name__", name)] = name
        docstring = POINTER.sub(partial(_follow, name, thing, explained_by), _without_repeats(thing, registry))
        for block in _compact(markdown(docstring, partial(_adds_to, set(listed))), listed):
            yield TITLE.sub("", block) if block.startswith(SOURCE) and not cites_titles else block


def _without_repeats(thing: Any, registry: Mapping[str, Any]) -> str:
    """Return a docstring without what its page says for all, and with registered names for those of Python."""
    docstring = RETURN.sub(lambda match: match[1].upper(), documentation(thing))
    for repeated in (SAID_OF_ALL, COUNTED_PARAMETERS, FROM_BTARD):
        docstring = repeated.sub("", docstring)
    registered = {getattr(other, "__name__", name): name for name, other in registry.items()}
    return re.sub(r":func:`(\w+)`", lambda match: f"``{registered.get(match[1], match[1])}``", docstring)


def _compact(blocks: Iterator[str], defaults: Mapping[str, str]) -> Iterator[str]:
    """Yield an entry's blocks without headings, and without the types that the parameters' defaults show."""

    def typed(item: re.Match[str]) -> str:
        are_shown = all(defaults.get(name, "…") not in ("…", "null") for name in item[2].split(", "))
        return item[1] if are_shown else item[0].replace(" or None)", ")")

    for block in blocks:
        if block == "**References**\n":
            yield SOURCE + next(blocks)
        elif block != "**Parameters**\n":
            yield re.sub(r"^(\* `([\w, ]+)`) \([\w ,]+\)(?=:)", typed, block, flags=re.M)


def _follow(name: str, thing: type, explained_by: dict[str, str], pointer: re.Match[str]) -> str:
    """Return the parameters of a base class in the first entry that has them, and later a pointer to that."""
    head, base_name = pointer.groups()
    if base_name in explained_by:
        return f"{head}As for ``{explained_by[base_name]}``."
    explained_by[base_name] = name
    [base] = [base for base in thing.__mro__ if base.__name__ == base_name]
    return sections(documentation(base))["Parameters"]


def _adds_to(listed: set[str], names: str, text: str) -> bool:
    """Return whether an entry of a docstring's list says more than the line ``params`` and the page's opening."""
    if names in SET_BY_THE_RUN or EXPLAINED_ABOVE.fullmatch(f"{names}: {text}"):
        return False
    return bool(text) or not listed.issuperset(names.split(", "))


def rules(registry: Mapping[str, Any]) -> Iterator[str]:
    """Yield a table of the rules that break a promise, then every rule."""
    yield "| rule | what it cannot promise |\n| --- | --- |"
    for name in registry:
        is_first = name in PRE_AGGREGATORS
        rule: Any = make_rule(name, {}, 11, 2, RuleConfig(name="centered_clip") if is_first else None)
        broken = ", ".join(sorted((rule.first if is_first else rule).breaks))
        if broken:
            yield f"| `{name}` | {broken.replace('liars', 'robustness')} |"
    yield ""
    yield from entries(registry, cites_titles=False)


def profiles(registry: Mapping[str, Any]) -> Iterator[str]:
    """Yield a table of named settings: a row for each that differs between them, a column for each name."""
    names = list(registry)
    yield f"| | {' | '.join(f'`{name}`' for name in names)} |"
    yield f"| --- |{' --- |' * len(names)}"
    shared = []
    for field in fields(registry[names[0]]):
        values = [_short(getattr(registry[name], field.name)) for name in names]
        if field.name == "name" or set(values) == {"–"}:
            continue
        if len(set(values)) == 1:
            shared.append(f"`{field.name}` is {values[0]}")
        else:
            yield f"| `{field.name}` | {' | '.join(values)} |"
    yield f"\nIn all of them, {', '.join(shared)}.\n" if shared else ""
    yield from markdown(documentation(registry[names[0]]))


def _short(value: Any) -> str:
    if value is None or value == ():
        return "–"
    if isinstance(value, dict):
        return ", ".join(f"{key}: {_short(item)}" for key, item in value.items())
    if is_dataclass(value):
        return type(value).__name__
    return f"{value:,}" if isinstance(value, int) else f"{value:g}" if isinstance(value, float) else str(value)


def protocol_features() -> Iterator[str]:
    """Yield a table of what each shipped protocol declares, and what follows for a node from its pattern."""
    nodes = {
        f"a `Node` with `{pattern}`": type("Own", (Node,), {"pattern": pattern, "serve": None}).traits  # type: ignore[attr-defined]
        for pattern in ("server", "all", "neighbours")
    }
    protocols = {f"`{name}`": traits for name, traits in SHIPPED.items()} | nodes
    for features in FEATURES:
        yield f"| protocol | {' | '.join(features)} |"
        yield f"| --- |{' --- |' * len(features)}"
        for name, traits in protocols.items():
            yield f"| {name} | {' | '.join('yes' if has(traits) else '–' for has in features.values())} |"
        yield ""


def conflicts() -> Iterator[str]:
    """Yield the table of conflicts; mechanisms that fail for the same reason share a row."""
    rows: dict[tuple[str, str, str], list[str]] = {}
    for conflict in CONFLICTS:
        row = conflict.condition.words, conflict.reason, conflict.cure.replace(" and ", "` and `")
        rows.setdefault(row, []).append(conflict.mechanism.name)
    yield "| mechanism | is impossible in a job | because | cure |\n| --- | --- | --- | --- |"
    for (condition, reason, cure), mechanisms in rows.items():
        yield f"| {', '.join(mechanisms)} | {condition} | {reason} | `{cure}` |"


def names(*known: str) -> Iterator[str]:
    """Yield a list of names that have nothing to add."""
    yield ", ".join(f"`{name}`" for name in known) + "\n"


def scenario_keys() -> Iterator[str]:
    """Yield every key of a scenario with its meaning, what it takes, and its default."""
    first_with: dict[str, str] = {}
    for section in json_schema()["properties"]:
        yield f"## {section}\n\n{schema_at((section,))['description']}\n"
        told = [key for key in keys(section) if not EXPLAINED_KEYS.fullmatch(key[0])]
        items = [_key(*key) for key in told if not key[1].endswith(DERIVED)]
        first = first_with.setdefault("".join(items).replace(f"`{section}.", "`"), section)
        yield from items if first == section else [f"* `{section}.0`: It has the keys of `{first}.0`.\n"]
        yield from _deadlines([key for key in told if key[1].endswith(DERIVED)])


def _deadlines(told: list[tuple[str, str, str]]) -> Iterator[str]:
    """Yield the keys of deadlines, below one sentence on what they all take."""
    if not told:
        return
    [takes] = {takes for _, _, takes in told}
    values = takes.removeprefix("Takes ").removesuffix(".")
    yield f"Each deadline takes {values}, in seconds. By default it is as long as the job needs.\n"
    yield from (f"* `{key}`: {meaning.removesuffix(DERIVED)}.\n" for key, meaning, _ in told)


def _key(key: str, meaning: str, takes: str) -> str:
    """Return the list item of a key, without what its meaning or the page's opening says of its values."""
    choices = re.findall(r"'(\w+)'", takes) if re.match(r"Takes '\w+'", takes) else []
    are_named = choices and all(re.search(rf"\({choice}[,)]|\b{choice}:", meaning) for choice in choices)
    if are_named or (key.endswith(".name") and not choices):
        takes = re.sub(r"^Takes [^,]*(, |\.$)", "", takes)
    meaning = meaning.replace(": a registered name, or your own as module:Name.", ", by name.")
    meaning = re.sub(r"[,;] no unit", "", meaning)
    for pattern, replacement in NOTATION.items():
        takes = re.sub(pattern, replacement, takes)
    return " ".join(filter(None, (f"* `{key}`:", meaning, takes and f"*({takes})*"))) + "\n"


def shipped(folder: Path) -> Iterator[str]:
    """Yield the scenarios or sweeps of a folder with the opening of what they say of themselves."""
    for file in sorted(folder.glob("*.yaml")):
        content = yaml.safe_load(file.read_text(encoding="utf-8"))
        opening = re.match(rf"(\S+\s+){{{SHORTEST_SUMMARY}}}.*?(?<! al)\.(?=\s)|.*", content["description"], re.S)
        yield f"### `{file.stem}`\n\n{opening[0].strip()}\n"


def contracts() -> Iterator[str]:
    """Yield what anybody can call in the contracts of a usual job, and the events that they log."""
    for name, contract in CONTRACTS.items():
        yield f"## `{name}`\n\n{inspect.getmodule(contract).__doc__.splitlines()[0]}\n"
        for label, function in vars(contract).items():
            if hasattr(function, "abi_types"):
                arguments = ", ".join(list(inspect.signature(function).parameters)[2:])
                money = " It takes money: `value_wei`." * hasattr(function, "is_payable")
                yield f"* `{label}({arguments})`: {inspect.getdoc(function).splitlines()[0]}{money}\n"
        yield "| event | its fields |\n| --- | --- |"
        yield from (
            f"| `{event}` | {', '.join(keys)} |" for event, keys in sorted(_events(name, contract).items())
        )
        yield ""


def _events(name: str, contract: type) -> dict[str, list[str]]:
    """Return the names of the fields of each event, from the source of a contract and of the policies."""
    source = "".join(map(inspect.getsource, (contract, Penalise, Pause)))
    calls = [node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.Call)]
    logs = [call for call in calls if ast.unparse(call.func).endswith(("self.log", f"{name}.log"))]
    return {ast.literal_eval(call.args[1]): [str(field.arg) for field in call.keywords] for call in logs}


def parameters() -> Iterator[str]:
    """Yield a table of constants for each subject."""
    for subject, modules in CONSTANTS.items():
        yield f"## {subject}\n\n| name | value | meaning |\n| --- | --- | --- |"
        for path, wanted in modules.items():
            rows = _constants(import_module(path))
            yield from (rows[name] for name in wanted.split())
        yield ""


def _constants(module: ModuleType) -> dict[str, str]:
    """Return a table's row for each documented constant of a module, by name."""
    rows = {}
    for statements in pairwise(ast.parse(inspect.getsource(module)).body):
        match statements:
            case ast.Assign(targets=[ast.Name(id=name)]), ast.Expr(value=ast.Constant(value=str(text))):
                rows[name] = f"| `{name}` | {_short(getattr(module, name))} | {' '.join(text.split())} |"
    return rows


def run_columns() -> Iterator[str]:
    """Yield the tables of a run's folder."""
    yield from _columns("In every table", columns.RUN_COLUMNS)
    for name, meanings in columns.TABLES.items():
        yield from _columns(f"`{name}`", meanings)


def sweep_columns() -> Iterator[str]:
    """Yield the tables of a sweep's folder."""
    yield from _columns("`runs`", columns.SWEEP_TABLES["runs"])
    shared = ", ".join(f"`{name}`" for name in columns.SWEEP_COLUMNS)
    yield "### `steps` of a sweep\n"
    yield f"It has the columns of [a run's `steps`](#steps), and {shared} as in `runs`.\n"
    yield from _columns("`points`", columns.SWEEP_TABLES["points"])


def _columns(title: str, meanings: Mapping[str, str]) -> Iterator[str]:
    """Yield a table of columns; those that an earlier table explains at length are only named below it."""
    has_units = any(columns.unit_of(name) != "–" for name in meanings)
    head = ["column", "unit", "meaning"] if has_units else ["column", "meaning"]
    yield f"### {title}\n\n| {' | '.join(head)} |\n|{' --- |' * len(head)}"
    told_in: dict[str, list[str]] = {}
    for name, meaning in meanings.items():
        unit = columns.unit_of(name)
        first = next((table for table, known in columns.TABLES.items() if known.get(name) == meaning), None)
        if first is not None and title != f"`{first}`" and len(meaning) > LONGEST_REPEATED:
            told_in.setdefault(first, []).append(f"`{name}`")
            continue
        meaning = meaning.removesuffix(f", {unit}").removesuffix(f", {unit}s")
        yield f"| `{name}` | {unit} | {meaning} |" if has_units else f"| `{name}` | {meaning} |"
    others = "; ".join(f"{', '.join(known)} as in [`{table}`](#{table})" for table, known in told_in.items())
    yield f"\nIt also has {others}.\n" if others else ""


def notice_codes() -> Iterator[str]:
    """Yield a table of notice codes for the warnings, and one for each topic of facts."""
    for subject, meanings in {
        "Warnings": WARNINGS,
        **{f"Facts: {topic}": FACTS[topic] for topic in FACTS},
    }.items():
        yield f"## {subject}\n\n| code | meaning |\n| --- | --- |"
        yield from (f"| `{code}` | {meaning} |" for code, meaning in sorted(meanings.items()))
        yield ""


PARTS: dict[str, Callable[[], Iterator[str]]] = {
    "attacks": partial(entries, ADVERSARIES, cites_titles=False),
    "protocol features": protocol_features,
    "conflicts": conflicts,
    "faults": partial(entries, FAULTS),
    "rules": partial(rules, RULES),
    "pre aggregators": partial(rules, PRE_AGGREGATORS),
    "gossip rules": partial(entries, GOSSIP_RULES, cites_titles=False),
    "data sets": partial(entries, DATASETS),
    "partitions": partial(entries, PARTITIONS),
    "augmentations": partial(entries, AUGMENTATIONS),
    "models": partial(entries, MODELS),
    "losses": partial(entries, LOSS_MAKERS),
    "optimisers": partial(entries, OPTIMISERS),
    "schedules": partial(entries, SCHEDULES),
    "local optimisers": partial(entries, LOCAL_OPTIMISERS),
    "compressions": partial(entries, COMPRESSIONS),
    "devices": partial(profiles, DEVICES),
    "chains": partial(profiles, PROFILES),
    "block sources": partial(entries, SOURCES),
    "topologies": partial(entries, topologies.TOPOLOGIES),
    "gossip strategies": partial(entries, STRATEGIES),
    "latencies": partial(names, *topologies.LATENCIES),
    "shares": partial(names, *topologies.SHARES),
    "bandwidths": partial(names, *topologies.BANDWIDTHS),
    "sharings": partial(entries, SHARINGS),
    "groups": partial(entries, GROUPS),
    "contracts": contracts,
    "parameters": parameters,
    "scenario keys": scenario_keys,
    "run columns": run_columns,
    "sweep columns": sweep_columns,
    "notice codes": notice_codes,
    "scenarios": partial(shipped, SCENARIOS),
    "sweeps": partial(shipped, SCENARIOS / "sweeps"),
    "running": partial(
        described,
        "simdfl.simulate",
        "simdfl.vary",
        "simdfl.plan",
        "simdfl.load",
        "simdfl.audit",
        "simdfl.results.run.Run: plot replay save",
        "simdfl.results.study.Study: findings plot heatmap worst_case to_latex save_pdf",
        "simdfl.planning.plan.Plan: plot",
        "simdfl.results.audit.Audit:",
        "simdfl.UserError:",
    ),
    "arrays": partial(
        described,
        "adversaries.make_attack",
        "simdfl.aggregation.make_rule",
        "simdfl.aggregation.report_weights",
        "simdfl.aggregation.RuleContext:",
    ),
    "own attack": partial(
        described,
        "simdfl.peers.behaviour.Behaviour",
        "simdfl.peers.behaviour.Byzantine",
        "simdfl.peers.behaviour.Turn",
        "simdfl.peers.powers.Powers",
    ),
    "own protocol": partial(
        described,
        "simdfl.protocols.node.Node",
        "simdfl.protocols.node.Update:",
        "simdfl.protocols.node.Weights:",
        "simdfl.protocols.node.Exact:",
        "simdfl.protocols.node.Signal:",
        "simdfl.protocols.node.Delivery:",
        "simdfl.protocols.node.Compiled",
        "simdfl.protocols.node.Draw",
        "contracts_model.runtime.Contract: log pay balance_wei",
        "contracts_model.storage.Mapping:",
        "contracts_model.storage.Variable:",
        "simdfl.crypto.shamir",
    ),
    "own model": partial(described, "simdfl.learning.model.Model: shapes forward_flops init forward"),
    "checks": partial(described, "simdfl.testing"),
}


if __name__ == "__main__":
    for page, text in outdated().items():
        page.write_text(text, encoding="utf-8")
        print(f"Rewrote docs/reference/{page.name}")
