"""Apply a cure to a copy of a scenario, and tell the difference as the edits that the user must make."""

from __future__ import annotations

from collections.abc import Iterator
from copy import deepcopy
from typing import Any

from simdfl.errors import REMOVE, Cure
from simdfl.scenario.fields import Path
from simdfl.scenario.parsing.conflicts import path_of
from simdfl.scenario.parsing.locate import Origin, Tree, dotted
from simdfl.scenario.parsing.normalise import respelled, tidy
from simdfl.scenario.parsing.overrides import baseline_tree, block_changes
from simdfl.scenario.parsing.yaml_text import inline
from simdfl.support.trees import value_at


def cured(tree: Tree, cure: Cure, cause: Path, baseline: str = "") -> Tree:
    """Return a copy of a scenario with a cure, in itself or in a baseline; new keys get the line of `cause`."""
    copy = deepcopy(tree)
    tidy(copy)
    for key, value in cure.items():
        if baseline:
            _edit_baseline(copy, baseline, path_of(key), deepcopy(value))
        else:
            _edit(copy, path_of(key), deepcopy(value), tree.origin(cause))
    return copy


def _edit(tree: Tree, path: Path, value: Any, origin: Origin) -> None:
    holder = value_at(tree.value, path[:-1])
    last = path[-1]
    is_item = isinstance(holder, list) and isinstance(last, int) and last < len(holder)
    if value is REMOVE:
        if is_item or (isinstance(holder, dict) and last in holder):
            del holder[last]
            if holder == {} and len(path) > 1:  # a heading without lines would be null
                _edit(tree, path[:-1], REMOVE, origin)
    elif is_item or isinstance(holder, dict):
        holder[last] = value
        if origin.is_in_file:
            tree.origins.setdefault(path, origin)
        else:  # the cure of an option is an option too
            tree.origins[path] = origin
    elif holder is None and isinstance(last, str):
        _edit(tree, path[:-1], {last: value}, origin)


def _edit_baseline(tree: Tree, name: str, path: Path, value: Any) -> None:
    """Write a baseline's block anew with dotted keys, and with one edit."""
    whole = baseline_tree(tree, name)
    tidy(whole)
    _edit(whole, path, value, whole.origin(path))
    changes = block_changes(tree, ("baselines", name))
    block = {respelled({}, one.path, one.value): one.value for one in changes if one.path}
    kept = {key: item for key, item in block.items() if key[: len(path)] != path}
    if around := next((key for key in kept if path[: len(key)] == key), None):
        kept[around] = value_at(whole.value, around)
    elif value is not REMOVE:
        kept[path] = value
    tree.value["baselines"][name] = {dotted(key): item for key, item in kept.items()}


def edits(before: Tree, after: Tree) -> list[str]:
    """Return a line for each key to remove, change or add, with the place of those that are written."""
    return list(_differences(before, (), before.value, after.value))


def _differences(tree: Tree, path: Path, old: Any, new: Any) -> Iterator[str]:
    if old == new:
        return
    place = f"  # {tree.origin(path).source.rstrip(':')}"
    if new is REMOVE:
        yield f"remove {dotted(path)}{place}"
    elif old is REMOVE:
        yield f"add    {dotted(path)}: {inline(new)}"
    elif isinstance(old, dict) and isinstance(new, dict) and _is_edited_by_key(tree, path, old, new):
        for key in {**old, **new}:
            yield from _differences(tree, (*path, key), old.get(key, REMOVE), new.get(key, REMOVE))
    elif isinstance(old, list) and isinstance(new, list) and len(old) == len(new) and len(path) == 1:
        for index, items in enumerate(zip(old, new)):
            yield from _differences(tree, (*path, index), *items)
    else:
        yield f"change {dotted(path)}: {inline(new)}{place}"


def _is_edited_by_key(tree: Tree, path: Path, old: dict[str, Any], new: dict[str, Any]) -> bool:
    """Return whether a mapping can be edited key by key, with each new key as a dotted line of its own."""
    if path[:1] == ("baselines",):
        return len(path) == 1
    if new.keys() <= old.keys():
        return bool(new) and not _is_short_form(tree, path, old)
    is_in_list = any(isinstance(part, int) for part in path)
    return bool(old.keys() & new.keys() or not path) and not is_in_list and not _is_short_form(tree, path, old)


def _is_short_form(tree: Tree, path: Path, section: dict[str, Any]) -> bool:
    """Return whether a file has a section as its main value, as in ``rule: krum``."""
    origin = tree.origin(path)
    return origin.is_in_file and any(tree.origins.get((*path, key)) is origin for key in section)
