"""Cures for keys, names and amounts that belong elsewhere, such as ``peers.churn`` or ``protocol: fedavg``.

Most follow from the schema and the catalogue of names. They are proposed, and never applied to a run.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from dataclasses import replace
from itertools import takewhile
from typing import Any

from simdfl.errors import REMOVE, Cure
from simdfl.plugins.spelling import corrected, fold, match, suggest
from simdfl.scenario.catalogue import KINDS_AT, catalogue_key, names_at
from simdfl.scenario.fields import Path
from simdfl.scenario.parsing.conflicts import Conflict, path_of, value_at
from simdfl.scenario.parsing.error_messages import default_at, describe, schema_at
from simdfl.scenario.parsing.locate import Tree, dotted
from simdfl.scenario.parsing.yaml_text import inline

GROUPS = ("adversaries", "faults")
AMOUNTS: dict[Path, tuple[str, ...]] = {
    ("network", "bandwidth"): ("network.uplink_mbps", "network.downlink_mbps"),
    ("network", "latency"): ("network.latency_ms",),
}
"""Keys that name a table, with those that take one value for all peers."""
AMOUNT = re.compile(r"\d+(\.\d+)? ?[A-Za-zµ]*(/s)?")
MOST_ETH = 10**6
"""A bare stake below this is proposed in ETH, not in wei."""
IDIOMS: dict[str, Callable[[Any], Cure]] = {
    "packet_loss": lambda value: {"network.loss": value},
    "local_epochs": lambda value: {"learning.local_steps.epochs": value, "learning.local_steps.count": REMOVE},
    "alpha": lambda value: {"learning.partition": {"name": "dirichlet", "params": {"alpha": value}}},
    "iid": lambda value: {"learning.partition": {"name": "iid" if value else "dirichlet"}},
    "fraction_fit": lambda value: {"protocol.participation": value},
    "rollback": lambda value: {"protocol.rollback_steps": "auto" if value is True else value or 0},
    "stake": lambda value: {
        "contracts.deposit_wei": f"{value} ETH" if _is_number(value) and value < MOST_ETH else value
    },
}
"""The field's words for settings that have another name or form here."""
FEDAVG = {"protocol.name": "parameter_server", "protocol.rule": {"name": "weighted_mean"}}
LOCAL_TRAINING = {
    "learning.local_steps": {"count": 5, "optimiser": {"name": "sgd", "learning_rate": 0.1}},
    "learning.optimiser": {"name": "sgd", "learning_rate": 1.0},
}
"""As in the shipped scenario ``fedavg``; proposed to a scenario without local steps."""
ALGORITHMS: dict[str, Cure] = {"fedavg": {}, "fedprox": {"learning.local_steps.proximal": 0.01}}
"""Algorithms that are settings of a server, with what each adds to FedAvg."""


def with_cure(conflict: Conflict, tree: Tree) -> Conflict:
    """Return a conflict with the cure for its key or value, if that is misspelt or belongs elsewhere."""
    path = conflict.path
    value = value_at(tree.value, path)
    if conflict.is_unknown_key:
        return _unknown_key(conflict, tree, value)
    if path in AMOUNTS and (_is_number(value) or (type(value) is str and AMOUNT.fullmatch(value))):
        cure = {dotted(path): REMOVE, **dict.fromkeys(AMOUNTS[path], value)}
        return _reworded(conflict, tree, f"names a table, got {describe(value)}", cure)
    if not conflict.cure and is_unknown_name(path, value):
        return _unknown_name(conflict, tree, value)
    return conflict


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
    cure = _as_parameter(tree, section, word, value) or _as_idiom(section, word, value)
    cure = cure or _as_choice(section, word, value)
    if not cure and (meant := corrected(word, known)):
        return replace(conflict, cure={**removal, dotted((*section, meant)): value}, is_misspelling=True)
    cure = cure or _as_other_key(section, word, value) or _as_name(tree, section, word, value)
    if cure:
        return _reworded(conflict, tree, "unknown key", {**removal, **cure})
    return (
        conflict if ":" in word or "params" in known or suggest(word, known) else replace(conflict, cure=removal)
    )


def _as_parameter(tree: Tree, section: Path, word: str, value: Any) -> Cure:
    """Move a key into the ``params`` of the name beside it."""
    path = (*section, "name")
    name = str(value_at(tree.value, path) or default_at(path))
    meant = match(word, names_at(catalogue_key(path)).get(name, {}))
    return {dotted((*section, "params", meant)): value} if meant else {}


def _as_idiom(section: Path, word: str, value: Any) -> Cure:
    idiom = match(word, IDIOMS)
    return IDIOMS[idiom](value) if idiom and len(section) < 2 else {}


def _as_choice(section: Path, word: str, value: Any) -> Cure:
    """Read a switch, such as ``pause: true``, as a choice of the only key in its section that offers it."""
    paths = [path for path in _all_keys(section) if word in schema_at(path).get("enum", ())]
    return {dotted(paths[0]): word} if value is True and len(paths) == 1 else {}


def _as_other_key(section: Path, word: str, value: Any) -> Cure:
    """Move a key to the nearest section that has it, unless several are equally near."""

    def distance(path: Path) -> tuple[int, int]:
        shared = list(takewhile(lambda pair: pair[0] == pair[1], zip(section, path)))
        return -len(shared), len(path)

    found = sorted((path for path in _all_keys(()) if match(word, [str(path[-1])])), key=distance)
    is_tied = len(found) > 1 and distance(found[0]) == distance(found[1])
    # Every section could have these, so one elsewhere means something else.
    if not found or is_tied or word in ("name", "params", "count"):
        return {}
    return {dotted(found[0]): value}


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
        return Conflict(path, f"{tree.origin(path).at(path)}: {words}", cure)
    if (home := _home(word)) and (moved := _name_moved(tree, path, *home)):
        return _reworded(conflict, tree, f"unknown name {word!r}, which belongs elsewhere", moved)
    names = names_at(catalogue_key(path))
    meant = suggest(word, names) or next((name for name in names if fold(word) in name.split("_")), None)
    return replace(conflict, cure={dotted(path): meant}) if meant else conflict


def _name_moved(tree: Tree, path: Path, key: str, name: str) -> Cure:
    group = key.partition(".")[0]
    if path[0] in GROUPS and group in GROUPS:
        entry = value_at(tree.value, path[:-1]) | {"name": name}
        return {dotted(path[:2]): REMOVE, **_with_group(tree, group, entry)}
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
    return Conflict(path, f"{tree.origin(path).at(path)}: {words}; in its place, write {lines}", cure)


def _is_number(value: Any) -> bool:
    return isinstance(value, int | float) and not isinstance(value, bool)
