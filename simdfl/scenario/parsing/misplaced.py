"""Cures for keys, names and amounts that belong elsewhere, such as ``peers.churn`` or ``protocol: fedavg``.

Most follow from the schema and the catalogue of names. They are proposed, and never applied to a run.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from dataclasses import replace
from itertools import takewhile
from typing import Any

from simdfl.errors import REMOVE, Cure
from simdfl.plugins.spelling import corrected, fold, match, suggest
from simdfl.scenario.catalogue import KINDS_AT, catalogue_key, names_at
from simdfl.scenario.editor_schema import SHORT_KEYS
from simdfl.scenario.fields import Path
from simdfl.scenario.parsing.conflicts import Conflict, path_of
from simdfl.scenario.parsing.error_messages import describe, schema_at
from simdfl.scenario.parsing.idioms import LOCAL_TRAINING, idiom_cure, is_amount, is_number, merged, why_no_key
from simdfl.scenario.parsing.locate import Tree, dotted
from simdfl.scenario.parsing.several_values import sweep_hint, with_right_number
from simdfl.scenario.parsing.written import name_at, names_for, parameters_at, peers_written
from simdfl.scenario.parsing.yaml_text import inline
from simdfl.support.formatting import listed
from simdfl.support.trees import value_at

GROUPS = ("adversaries", "faults")
AMOUNTS: dict[Path, tuple[str, ...]] = {
    ("network", "bandwidth"): ("network.uplink_mbps", "network.downlink_mbps"),
    ("network", "latency"): ("network.latency_ms",),
}
"""Keys that name a table, with those that take one value for all peers."""
IN_ITS_PLACE = "; in its place, write "
MODEL_PARAMS = ("learning", "model", "params")
CHANCES = ("probability", "prob", "p", "chance")
"""Words for how often a group acts; here, it follows a schedule."""
COHORTS = (
    "clients_per_round",
    "clients_per_step",
    "cohort_size",
    "sampled_clients",
    "num_clients_per_round",
    "client_num_per_round",
    "min_fit_clients",
    "per_round",
)
KEPT_SHARES = ("ratio", "fraction", "density")
TOP_K_CHUNK = 1000
"""A chunk of which a share is a round number."""
FEDAVG = {"protocol.name": "parameter_server", "protocol.rule": {"name": "weighted_mean"}}
ALGORITHMS: dict[str, Cure] = {
    "fedavg": {},
    "fedprox": {"learning.local_steps.proximal": 0.01},
    **{
        name: {"learning.optimiser": {"name": name, "learning_rate": 0.01}}
        for name in ("fedadam", "fedyogi", "fedadagrad")
    },
}
"""Algorithms that are settings of a server, with what each adds to FedAvg."""


def with_cure(conflict: Conflict, tree: Tree) -> Conflict:
    """Return a conflict with the cure for its key or value, if that is misspelt or belongs elsewhere."""
    path = conflict.path
    value = value_at(tree.value, path)
    if conflict.is_unknown_key:
        return _unknown_key(conflict, tree, value)
    if path in AMOUNTS and is_amount(value):
        cure = {dotted(path): REMOVE, **dict.fromkeys(AMOUNTS[path], value)}
        return _reworded(conflict, tree, f"names a table, got {describe(value)}", cure)
    if path == MODEL_PARAMS and is_amount(value):
        cure = {dotted(path): REMOVE, "learning.nominal_parameters": value}
        return _reworded(conflict, tree, f"takes the model's options, got {describe(value)}", cure)
    if catalogue_key(path) == "adversaries.name" and value is None:
        return replace(conflict, cure={dotted(path): "sign_flip"})
    if not conflict.cure and is_unknown_name(path, value):
        return _unknown_name(conflict, tree, value)
    if path[-1:] == ("params",) and list(conflict.cure.values()) == [REMOVE]:
        return _unknown_parameter(conflict, tree)
    return conflict if conflict.cure else with_right_number(conflict, tree, value)


def is_unknown_name(path: Path, value: Any) -> bool:
    """Return whether a key that takes registered names has a plain word that is none of them."""
    names = names_at(catalogue_key(path))
    is_word = type(value) is str and fold(value).isalnum()
    return bool(names) and is_word and match(value, names) is None


def _unknown_key(conflict: Conflict, tree: Tree, value: Any) -> Conflict:
    path = conflict.path
    section = path[:-1]
    word = str(path[-1])
    known = schema_at(section).get("properties", {})
    removal = {dotted(path): REMOVE}
    if path == ("seeds",) and (isinstance(value, list) or type(value) is int):
        hint = sweep_hint(Tree(tree.value, {(): tree.origin(path)}), ("seed",), value)
        return Conflict(path, f"{tree.origin(path).at(path)}: unknown key, as allowed is one seed; {hint}")
    cure = _by_meaning(tree, section, word, value)
    if not cure and (meant := corrected(word, known)):
        return replace(
            conflict, cure={**removal, **merged(tree, dotted((*section, meant)), value)}, is_misspelling=True
        )
    cure = cure or _as_key_beside(tree, section, word, value) or _elsewhere(tree, section, word, value)
    if cure:
        return _reworded(conflict, tree, "unknown key", {**removal, **cure})
    if instead := why_no_key(word):
        return replace(conflict, sentence=f"{tree.origin(path).at(path)}: unknown key, as {instead}; remove it")
    if "params" not in known:
        return conflict
    return replace(conflict, sentence=conflict.sentence + _about_parameters(tree, section))


def _by_meaning(tree: Tree, section: Path, word: str, value: Any) -> Cure:
    """Return the cure for a key whose word tells what it means."""
    cure = _as_parameter(tree, section, word, value) or _as_idiom(tree, section, word, value)
    return cure or _as_choice(section, word, value) or _as_share(tree, section, word, value)


def _as_key_beside(tree: Tree, section: Path, word: str, value: Any) -> Cure:
    """Read a word as the beginning of one key of its section, and ``name`` as the section's main key."""
    known = schema_at(section).get("properties", {})
    meant = [key for key in known if key.startswith(f"{word}_")]
    if word in ("name", "type") and section:
        meant = [key for key in SHORT_KEYS if key in known][:1]
    return merged(tree, dotted((*section, meant[0])), value) if len(meant) == 1 else {}


def _elsewhere(tree: Tree, section: Path, word: str, value: Any) -> Cure:
    """Return the cure for a key that is a key, a name or a parameter in another place."""
    cure = _as_other_key(tree, section, word, value) or _as_name(tree, section, word, value)
    return cure or _as_inner_parameter(tree, section, word, value) or _as_section(tree, section, word, value)


def _as_section(tree: Tree, section: Path, word: str, value: Any) -> Cure:
    """Read another tool's section, such as ``server: {rounds: 3}``, key by key; all must have a place."""
    if not isinstance(value, dict) or _is_group(section):
        return {}
    cures: dict[str, Any] = {}
    for key, item in value.items():
        cure = _by_meaning(tree, section, word if key in ("name", "type") else f"{word}_{key}", item)
        cure = cure or _by_meaning(tree, section, str(key), item) or _elsewhere(tree, section, str(key), item)
        if not cure:
            return {}
        cures |= cure
    return cures


def _about_parameters(tree: Tree, section: Path) -> str:
    """Return what can stand under the ``params`` of a section, to end a sentence."""
    name = name_at(tree, section)
    if name not in names_for(section):
        return "; parameters of what you name go under params"
    offered = parameters_at(tree, section)
    return f"; under params, {name} takes {listed(offered)}" if offered else ""


def _unknown_parameter(conflict: Conflict, tree: Tree) -> Conflict:
    """Offer to remove a parameter only if it is left over from another name, and say so."""
    [key] = conflict.cure
    section, word = conflict.path[:-1], key.removeprefix(f"{dotted(conflict.path)}.")
    value = value_at(tree.value, (*conflict.path, word))
    # An attack that has become a fault, or the reverse, brings its parameters along.
    sections = [(group, 0) for group in GROUPS] if _is_group(section) else [section]
    owners = [name for each in sections for name, offered in names_for(each).items() if word in offered]
    cure = _as_share(tree, section, word, value)
    if not cure and (meant := match(word, schema_at(section).get("properties", {}))) and not owners:
        cure = {dotted((*section, meant)): value}
    if cure:
        return _reworded(conflict, tree, f"unknown parameter {word!r}", {**cure, key: REMOVE})
    if not owners:
        return replace(conflict, cure={})
    whose = f"{word} belongs to {listed(owners, most=3)}, so here it can only be dropped"
    return replace(conflict, sentence=f"{conflict.sentence}; {whose}")


def _as_share(tree: Tree, section: Path, word: str, value: Any) -> Cure:
    """Convert between a share and a count: of steps with an attack, of sampled clients, or of kept values."""
    if not is_number(value) or not 1e-6 <= value < math.inf:
        return {}
    if match(word, COHORTS):
        share = value / peers_written(tree)
        return {"protocol.participation": share} if share <= 1 else {"peers.count": math.ceil(value)}
    if value > 1:
        return {}
    if section == ("peers",) and word == "fraction":
        return {"protocol.participation": value}
    if _is_group(section) and match(word, CHANCES):
        period = round(1 / value)
        return {dotted((*section, "period")): period} if math.isclose(period * value, 1, rel_tol=0.05) else {}
    if name_at(tree, section) == "plain_top_k" and match(word, KEPT_SHARES):
        return {dotted((*section, "params", "share")): value}
    if name_at(tree, section) == "top_k" and match(word, KEPT_SHARES):
        params = dotted((*section, "params"))
        chunk = value_at(tree.value, (*section, "params", "chunk"))
        chunk = chunk if type(chunk) is int else TOP_K_CHUNK
        return {f"{params}.chunk": chunk, f"{params}.keep": max(1, round(value * chunk))}
    return {}


def _as_parameter(tree: Tree, section: Path, word: str, value: Any) -> Cure:
    """Move a key into the ``params`` of the name beside it."""
    meant = match(word, parameters_at(tree, section))
    return {dotted((*section, "params", meant)): value} if meant else {}


def _as_inner_parameter(tree: Tree, section: Path, word: str, value: Any) -> Cure:
    """Move a key into the ``params`` of the only name below its section that takes it."""
    inner = [(*section, key) for key in schema_at(section).get("properties", ())]
    cures = [cure for path in inner if (cure := _as_parameter(tree, path, word, value))]
    return cures[0] if len(cures) == 1 else {}


def _as_idiom(tree: Tree, section: Path, word: str, value: Any) -> Cure:
    """Read another tool's word. Deep in one section, it means nothing in another."""
    cure = idiom_cure(tree, word, value)
    is_near = len(section) < 2 or all(path_of(key)[0] == section[0] for key in cure)
    return cure if is_near and not _is_group(section) else {}


def _as_choice(section: Path, word: str, value: Any) -> Cure:
    """Read a switch, such as ``pause: true``, as a choice of the only key in its section that offers it."""
    paths = [path for path in _all_keys(section) if word in schema_at(path).get("enum", ())]
    return {dotted(paths[0]): word} if value is True and len(paths) == 1 else {}


def _as_other_key(tree: Tree, section: Path, word: str, value: Any) -> Cure:
    """Move a key to the nearest section that has it, unless several are equally near."""

    def distance(path: Path) -> tuple[int, int]:
        shared = list(takewhile(lambda pair: pair[0] == pair[1], zip(section, path)))
        return -len(shared), len(path)

    found = sorted((path for path in _all_keys(()) if match(word, [str(path[-1])])), key=distance)
    is_tied = len(found) > 1 and distance(found[0]) == distance(found[1])
    # Every section could have these, so one elsewhere means something else.
    if not found or is_tied or word in ("name", "params", "count"):
        return {}
    home = found[0]
    if _is_group(section):  # no key elsewhere is about one group of peers
        return {}
    if isinstance(value, dict) and schema_at(home).get("type") in ("string", "number", "integer"):
        return {}
    keys = schema_at(home).get("properties", {}) if value_at(tree.value, home) is not None else {}
    if not isinstance(value, dict) and (main := next((key for key in SHORT_KEYS if key in keys), None)):
        home = (*home, main)  # the short form would replace the whole section
    return merged(tree, dotted(home), value) if keys else {dotted(home): value}


def _all_keys(path: Path) -> Iterator[Path]:
    for key in schema_at(path).get("properties", ()):
        if key != "then":
            yield (*path, key)
            yield from _all_keys((*path, key))


def _as_name(tree: Tree, section: Path, word: str, value: Any) -> Cure:
    """Read a key as a registered name: of a group with this size, or of something to switch on."""
    key, name = _home(word) or _home(word.removesuffix("s")) or ("", "")
    group = key.partition(".")[0]
    if group not in GROUPS:
        return {key: name} if key and value is True else {}
    if section[:1] == ("learning",):  # dropout is a layer there
        return {}
    size = {"count": int(value)} if isinstance(value, int) else {"fraction": value}
    return _with_group(tree, group, {"name": name, **(value if isinstance(value, dict) else size)})


def _unknown_name(conflict: Conflict, tree: Tree, word: str) -> Conflict:
    path = conflict.path
    if path == ("protocol", "name") and (algorithm := match(word, ALGORITHMS)):
        rounds = {} if value_at(tree.value, ("learning", "local_steps")) else LOCAL_TRAINING
        words = f"unknown name {word!r}, as this algorithm is parameter_server with weighted_mean and local steps"
        cure = {**FEDAVG, **rounds, **ALGORITHMS[algorithm]}
        for key in ("protocol.rule", "learning.local_steps.proximal"):
            if value_at(tree.value, path_of(key)):
                cure.pop(key, None)
        return Conflict(path, f"{tree.origin(path).at(path)}: {words}", cure)
    # Any section may be meant to have none, so that word tells of no other place.
    if fold(word) != "none" and (home := _home(word)) and (moved := _name_moved(tree, path, *home)):
        return _reworded(conflict, tree, f"unknown name {word!r}, which belongs elsewhere", moved)
    names = names_at(catalogue_key(path))
    meant = suggest(word, names) or next((name for name in names if fold(word) in name.split("_")), None)
    return replace(conflict, cure={dotted(path): meant}) if meant else conflict


def _name_moved(tree: Tree, path: Path, key: str, name: str) -> Cure:
    group = key.partition(".")[0]
    if path[0] in GROUPS and group in GROUPS:
        entry = value_at(tree.value, path[:-1]) | {"name": name}
        return {dotted(path[:2]): REMOVE, **_with_group(tree, group, entry)}
    if (path, key) == (("protocol", "rule", "name"), "learning.optimiser.name"):  # a strategy of Flower
        return {dotted(path): "weighted_mean", key: name}
    if path[0] != path_of(key)[0]:
        return {}
    # The default protocol has its own aggregator.
    return {dotted(path): "parameter_server" if key == "protocol.rule.name" else REMOVE, key: name}


def _home(word: str) -> tuple[str, str] | None:
    """Return the first key that takes a word as a name, and the name."""
    return next(((key, name) for key in KINDS_AT if (name := match(word, names_at(key)))), None)


def _with_group(tree: Tree, key: str, group: dict[str, Any]) -> Cure:
    others = tree.value.get(key)
    return {key: [*others, group] if isinstance(others, list) else [group]}


def _reworded(conflict: Conflict, tree: Tree, words: str, cure: Cure) -> Conflict:
    path = conflict.path
    lines = " and ".join(f"{key}: {inline(value)}" for key, value in cure.items() if value is not REMOVE)
    return Conflict(path, f"{tree.origin(path).at(path)}: {words}{IN_ITS_PLACE}{lines}", cure)


def _is_group(section: Path) -> bool:
    return len(section) == 2 and section[0] in GROUPS
