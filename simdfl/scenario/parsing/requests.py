"""A scenario as a user has asked for it, and the changes with which they can ask for a corrected one."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from copy import deepcopy
from dataclasses import dataclass
from typing import Any

from simdfl.errors import REMOVE
from simdfl.scenario.fields import Path
from simdfl.scenario.parsing.error_messages import schema_at
from simdfl.scenario.parsing.locate import Tree, dotted
from simdfl.scenario.parsing.normalise import tidy
from simdfl.scenario.parsing.overrides import Change, apply
from simdfl.support.trees import value_at

MOST_SETTINGS = 60

Settings = list[tuple[str, Any]]
"""Dotted keys with their values, in the order in which they are set."""


@dataclass(frozen=True)
class Request:
    """A command or a call that changes a scenario.

    Parameters
    ----------
    unchanged : Tree
        The scenario without the changes.
    asked : Tree
        The same with them, not yet checked.
    read : callable
        Returns the changes that one key and value make, when the user gives them as they are advised.
    worded : callable
        Returns what the user must type in place of this request, to have these settings.
    is_command : bool
        Whether it was typed in a shell, where even a slip gets the whole command again.
    """

    unchanged: Tree
    asked: Tree
    read: Callable[[str, Any], list[Change]]
    worded: Callable[[Settings], str]
    is_command: bool = False

    def tree_with_changes(self) -> Tree:
        """Return the scenario with the user's changes, in canonical spelling."""
        tree = deepcopy(self.asked)
        tidy(tree)
        return tree

    def tree_with(self, settings: Settings) -> Tree:
        """Return the scenario with these settings in place of the user's changes."""
        tree = deepcopy(self.unchanged)
        apply(tree, [change for key, value in settings for change in self.read(key, value)])
        tidy(tree)
        return tree

    def settings_for(self, draft: Tree, restores: bool = False) -> Settings | None:
        """Return the settings that turn the unchanged scenario into `draft`; None if none do.

        With `restores`, the scenario's own value returns where the draft has dropped one of the user's.
        """
        plain, draft = self.tree_with([]), deepcopy(draft)
        tidy(draft)
        settings = dict(_changes_in(draft, plain, (), draft.value))
        asked = self.tree_with_changes()
        changed = [path for path in asked.origins if restores and asked.is_change(path)]
        dropped = {path[: length + 1] for path in changed for length in range(len(path))}
        baselines = list(_changed_baselines(plain, draft))
        for _ in range(MOST_SETTINGS):
            written = [(dotted(path), value) for path, value in settings.items()]
            differences = _differences((), self.tree_with(written).value, draft.value)
            removals_done = dropped | settings.keys()
            left = (one for one in differences if one[1] is not REMOVE or one[0] not in removals_done)
            if (difference := next(left, None)) is None:
                return written + baselines
            path, value = _unset(difference[0]) if difference[1] is REMOVE else difference
            if not path:
                break
            settings = {key: item for key, item in settings.items() if key[: len(path)] != path}
            settings[path] = value
        return None


def _changes_in(draft: Tree, plain: Tree, path: Path, value: Any) -> Iterator[tuple[Path, Any]]:
    """Yield what the user has set, also where it repeats the scenario: to state a value is to mean it."""
    if path == ("baselines",):
        return
    before = value_at(plain.value, path)
    is_new_section = before is None and isinstance(value, dict) and len(value) > 1 and len(path) > 1
    if isinstance(value, dict) and value and not is_new_section:
        for key, item in value.items():
            yield from _changes_in(draft, plain, (*path, key), item)
    elif draft.is_change(path) and not (plain.is_change(path) and before == value):
        yield path, value
    elif isinstance(value, list) and isinstance(before, list) and len(value) == len(before):
        for index, item in enumerate(value):
            yield from _changes_in(draft, plain, (*path, index), item)


def _changed_baselines(plain: Tree, draft: Tree) -> Iterator[tuple[str, Any]]:
    """Yield each changed block anew, as its keys may be dotted or nested."""
    before, after = plain.value.get("baselines") or {}, draft.value.get("baselines") or {}
    if not isinstance(after, dict) or before.keys() - after.keys():
        yield "baselines", {}
        before = {}
    for name, block in after.items() if isinstance(after, dict) else ():
        if block != before.get(name):
            yield f"baselines.{name}", {}
            yield from ((f"baselines.{name}.{key}", value) for key, value in block.items())


def _differences(path: Path, old: Any, new: Any) -> Iterator[tuple[Path, Any]]:
    """Yield new values by path; names come first and removals last, as a new name or size drops other keys."""
    if old == new or path == ("baselines",) or (new is REMOVE and old in (None, {})):
        return
    if old is REMOVE and isinstance(new, dict) and new and len(path) == 1:
        old = {}
    if isinstance(old, dict) and isinstance(new, dict):
        for key in sorted({**new, **old}, key=lambda key: key != "name"):
            yield from _differences((*path, key), old.get(key, REMOVE), new.get(key, REMOVE))
    elif isinstance(old, list) and isinstance(new, list) and len(old) == len(new) and len(path) == 1:
        for index, items in enumerate(zip(old, new)):
            yield from _differences((*path, index), *items)
    else:
        yield path, new


def _unset(path: Path) -> tuple[Path, Any]:
    """Return the setting that gives a key its default; one without a default goes with its whole section."""
    schema = {} if "params" in path[:-1] else schema_at(path)
    if "default" in schema:
        return path, schema["default"]
    if schema.get("type") in ("object", "array"):
        return path, {} if schema["type"] == "object" else []
    return path[:-1], {}
