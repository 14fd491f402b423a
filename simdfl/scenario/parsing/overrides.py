"""Changes on top of a scenario: ``--set key.path=value`` and the blocks of the baselines.

A mapping is merged key by key; any other value, and the empty mapping, replaces what was there. Anyone who
changes a ``name`` starts with fresh ``params``, as those of the old name mean nothing to the new one; what the
same batch of changes sets among them stays. A new size of a group of peers takes the place of the old one in the
same way, and a change wins over the scenario's values that would override it. Where a scenario has one group,
its index may be left out.
"""

from collections.abc import Callable, Iterable, Iterator
from copy import deepcopy
from dataclasses import dataclass, replace
from itertools import pairwise
from pathlib import PurePath
from typing import Any

from simdfl.errors import UserError
from simdfl.plugins.references import with_site_files
from simdfl.scenario.fields import Path, partition_of_lists
from simdfl.scenario.keys import DATASET, GROUPS, PARTITION, default_at, describe, is_amount, size_key
from simdfl.scenario.parsing.locate import Origin, Tree, dotted, path_of, paths_in, read_value
from simdfl.scenario.parsing.normalise import canonical, respelled, tidy
from simdfl.scenario.parsing.torch_objects import OUTER, holds_recipe, implied_by
from simdfl.support.trees import value_at

# Options are reported after the mistakes in the file.
AFTER_ALL_LINES = 2**31
SIZES = {"fraction", "count", "peers"}
"""Ways to say how large a group of peers is, of which a group has one."""
OVERRIDDEN_BY = {
    "chain.profile": ("chain.block_time_s", "chain.gas_limit", "chain.finality_blocks", "chain.source"),
    "chain.block_time_s": ("chain.source.params.block_time_s",),
    "network.latency": ("network.latency_ms",),
    "network.bandwidth": ("network.uplink_mbps", "network.downlink_mbps"),
    "network.jitter": ("network.jitter_ms",),
}
"""Keys from which other values follow, with the keys that take the place of those values if they are stated."""
SCHEDULE_LENGTHS = (
    "learning.optimiser.schedule.params.steps",
    "learning.local_steps.optimiser.schedule.params.steps",
)
"""They follow a change of ``protocol.steps`` if they were equal to it."""
OF_ANY_FORM = {
    ("peers", "table"),
    ("learning", "dataset", "params", "file"),
    ("learning", "dataset", "params", "test_file"),
    ("learning", "dataset", "params", "test"),
}
"""Keys that take a mapping as well as a file or a list, so that a mapping can replace these."""


@dataclass(frozen=True)
class Change:
    """Set `path` to `value`, as the user wrote at `origin`."""

    path: Path
    value: Any
    origin: Origin
    mappings: tuple[int, ...] = ()
    """The lengths of those beginnings of `path` at which the user wrote a mapping, and not a dot."""

    def within(self, path: Path) -> Change:
        """Return this change as a part of the mapping at `path`."""
        return replace(self, mappings=(*self.mappings, len(path)))


def parse_override(text: str) -> list[Change]:
    """Return the changes that ``--set text`` asks for.

    Raises
    ------
    UserError
        If `text` is not of the form ``key.path=value`` or the value is not YAML.
    """
    key, equals, raw = text.partition("=")
    parts = key.strip().split(".")
    if not equals or not all(part.strip() == part and part for part in parts):
        raise UserError(f"--set {text}: allowed is key.path=value, for instance protocol.steps=50")
    value = read_value(raw, Origin("--set", AFTER_ALL_LINES, prefix=tuple(parts))).value
    return list(flatten(tuple(parts), value, Origin("--set", AFTER_ALL_LINES)))


def option(name: str, key: str, value: Any) -> Change:
    """Return the change behind an option of its own, such as ``--seed``, or an argument in Python."""
    return Change(
        tuple(key.split(".")),
        str(value) if isinstance(value, PurePath) else value,
        Origin(name, AFTER_ALL_LINES, bare=True),
    )


def flatten(path: Path, value: Any, origin: Origin) -> Iterator[Change]:
    """Split a value of one origin into changes; only mappings are merged."""
    return _split(path, value, (), lambda _: origin)


def block_changes(tree: Tree, root: Path) -> list[Change]:
    """Return the changes that the mapping at `root` asks for, such as a baseline's, each with its own line."""
    return list(_split((), value_at(tree.value, root), root, lambda written: tree.origin(written).inside(root)))


def baseline_tree(tree: Tree, name: str) -> Tree:
    """Return this scenario without its baselines, changed as the block of `name` says."""
    value: dict[str, Any] = {key: deepcopy(item) for key, item in tree.value.items() if key != "baselines"}
    root = tree.origin(("baselines", name))
    here = Tree(value, {(): root.inside(("baselines", name))})
    if (rate := (*OUTER, "learning_rate")) in tree.former and (*OUTER, "name") not in tree.former:
        here.former[rate] = tree.former[rate]  # it decides the optimiser's role
    changes = block_changes(tree, ("baselines", name))
    for change in changes:
        if change.path[:1] == ("baselines",):
            raise UserError(f"{change.origin.at(change.path)}: a baseline has no baselines of its own; remove it")
    apply(here, changes)
    return here


def _split(path: Path, value: Any, written: Path, origin_at: Callable[[Path], Origin]) -> Iterator[Change]:
    """Yield the changes in a value that is meant for `path`, and stands at `written` with its dotted keys."""
    if path == DATASET:
        value = with_site_files(value)
    if not isinstance(value, dict) or not value:
        yield Change(path, value, origin_at(written))
        return
    for key, item in value.items():
        inside = _split((*path, *str(key).split(".")), item, (*written, key), origin_at)
        yield from (one.within(path) for one in inside)


def apply(tree: Tree, changes: Iterable[Change]) -> None:
    """Apply one batch of changes to `tree`, in order.

    Raises
    ------
    UserError
        If a change leads through a value that has no parts, or to an index that does not exist.
    """
    fresh: set[Path] = set()
    batch = [change for change in changes if change.path]  # an empty block is none
    for change in _respelled(tree, _with_objects_read(tree, batch)):
        change = _in_only_group(tree, change)
        here, path = _walk(tree, change)
        if path[-1] == "name":
            _forget_params(tree, here, path, canonical(tree.value, path, change.value), fresh)
        if path[-1] in SIZES and change.value is not None:
            _forget_sizes(tree, here, path, fresh)
        if change.value is not None:
            _forget_overriding(tree, path, fresh)
        _put(tree, here, path, change)
        fresh.add(path)


def _with_objects_read(tree: Tree, changes: list[Change]) -> list[Change]:
    """Return the changes with the settings that torch's objects hold, ahead of those stated beside them."""
    if not any(holds_recipe(change.value) for change in changes):
        return changes
    tidy(tree)
    changes = [
        replace(part, path=respelled({}, part.path, part.value, parameters=False))
        for change in changes
        for part in _taken_apart(change)
    ]
    given = {change.path: change.value for change in changes}

    def stated(path: Path) -> Any:
        is_replaced = any(path[:length] in given for length in range(1, len(path) + 1))
        return given.get(path) if is_replaced else value_at(tree.value, path)

    # A scheduler comes last, and so ends up ahead: the values of an optimiser beside it hold.
    for change in sorted(changes, key=lambda one: "schedule" in one.path):
        section, settings = implied_by(change.path, change.value, change.origin.at(change.path[:-1]), stated)
        if not settings:
            continue
        first = next(at for at, one in enumerate(changes) if one.path[:-1][: len(section)] == section)
        implied = [Change((*section, key), value, change.origin) for key, value in settings.items()]
        replaced = {(*section, "name"), (*section, "params")} if "name" in settings else set()
        rest = [one for one in changes[first:] if one.path not in replaced]
        changes = [*changes[:first], *implied, *rest]
    return changes


def _taken_apart(change: Change) -> list[Change]:
    """Return a change that replaces a section with an object in it, as a sweep's does, as one for each key."""
    if not (isinstance(change.value, dict) and holds_recipe(change.value)):
        return [change]
    return [replace(change, value={}), *flatten(change.path, change.value, change.origin)]


def _respelled(tree: Tree, changes: list[Change]) -> Iterator[Change]:
    """Yield the changes with their keys spelt as those of `tree`, which may be changed between them."""
    paths = [respelled({}, change.path, change.value, parameters=False) for change in changes]
    last_change_of = {path: index for index, path in enumerate(paths)}
    untidy: set[Path] = {()}  # the lists and mappings that may hold short forms or other spellings
    for index, (change, path) in enumerate(zip(changes, paths)):
        if any(path[:length] in untidy for length in range(len(path))):
            tidy(tree)  # what is wrong in it may yet be replaced, and is refused when the scenario is checked
            untidy.clear()
        if "params" in path and last_change_of.get((*path[: path.index("params")], "name"), -1) < index:
            path = respelled(tree.value, path)
        if isinstance(change.value, (dict, list)):
            untidy.add(path)
        yield replace(change, path=path)


def _in_only_group(tree: Tree, change: Change) -> Change:
    """Return a change such as ``adversaries.count=4`` or ``attack=alie`` as one of the only group."""
    section, *inside = change.path
    groups, value = tree.value.get(section) or [], change.value
    if section not in GROUPS or not isinstance(groups, list) or len(groups) > 1:
        return change
    if inside:
        is_index = str(inside[0]).isdecimal() or (len(inside) > 1 and inside[0] != "params")
        return change if is_index else replace(change, path=(section, 0, *inside))
    if type(value) not in (str, int, float):
        return change
    if value == 0 or str(value).lower() == "none":
        return replace(change, value=[])
    return replace(change, path=(section, 0, size_key(value) if is_amount(value) else "name"))


def _walk(tree: Tree, change: Change) -> tuple[Any, Path]:
    """Return what holds the value to set, and the value's path with indices in place of digits."""
    here: Any = tree.value
    path: Path = ()
    for part, following in pairwise(change.path):
        key = _step(here, part, path, change)
        path = (*path, key)
        if isinstance(here, list) and key == len(here):
            here.append(None)
        if not str(following).isdecimal() and path == PARTITION and isinstance(_get(here, key), list):
            here[key] = partition_of_lists(here[key])
        is_replaced = (
            path in OF_ANY_FORM and len(path) in change.mappings and not isinstance(_get(here, key), dict)
        )
        if is_replaced:
            tree.forget(path, _get(here, key))
            here[key] = {}
            tree.origins[path] = change.origin
        elif _get(here, key) is None:
            here[key] = [] if str(following).isdecimal() else {}
            tree.origins[path] = change.origin
        here = here[key]
    return here, (*path, _step(here, change.path[-1], path, change))


def _get(here: Any, key: Any) -> Any:
    return here.get(key) if isinstance(here, dict) else here[key]


def _step(here: Any, part: str | int, path: Path, change: Change) -> str | int:
    """Return `part` as a key of `here`; one place behind the end of a list is a new item."""
    if isinstance(here, dict):
        return str(part)
    where = change.origin.at(change.path)
    if not isinstance(here, list):
        raise UserError(f"{where}: {dotted(path)} is {describe(here)} and has no part {part!r}")
    if not str(part).isdecimal() or len(str(part)) > 9 or int(part) > len(here):
        raise UserError(
            f"{where}: {dotted(path)} is a list of {len(here)}, got '{part}'; use an index from 0 to {len(here)}"
        )
    return int(part)


def _put(tree: Tree, here: Any, path: Path, change: Change) -> None:
    if isinstance(here, list) and path[-1] == len(here):
        here.append(None)
    tree.former.setdefault(path, _get(here, path[-1]))
    tree.forget(path, _get(here, path[-1]))
    here[path[-1]] = deepcopy(change.value)
    tree.origins.update(dict.fromkeys(paths_in(path, change.value), change.origin))


def _forget_params(tree: Tree, here: Any, path: Path, name: Any, fresh: set[Path]) -> None:
    """Drop the params of the name that was there, but those that this batch has set."""
    params = here.get("params") if isinstance(here, dict) else None
    if not isinstance(params, dict) or here.get("name", default_at(path)) == name:
        return
    where = (*path[:-1], "params")
    if where in fresh:
        return
    kept = {done[len(where)] for done in fresh if done[: len(where)] == where}
    for key in params.keys() - kept:
        tree.forget((*where, key), params.pop(key))


def _forget_sizes(tree: Tree, here: Any, path: Path, fresh: set[Path]) -> None:
    """Drop the size that a group of peers had, but not what this batch has set."""
    if len(path) < 2 or not isinstance(path[-2], int):
        return  # no entry of a list of groups
    for where in [(*path[:-1], key) for key in SIZES if key != path[-1]]:
        if where[-1] in here and where not in fresh:
            tree.forget(where, here.pop(where[-1]))


def _forget_overriding(tree: Tree, path: Path, fresh: set[Path]) -> None:
    """Drop the scenario's values that would override a change at `path`, but not what a change has set."""
    overriding = list(map(path_of, OVERRIDDEN_BY.get(dotted(path[:2]), ())))
    if path == ("protocol", "steps"):
        steps = value_at(tree.value, path) or default_at(path)
        overriding = [key for key in map(path_of, SCHEDULE_LENGTHS) if value_at(tree.value, key) == steps]
    for where in overriding:
        if (value := value_at(tree.value, where)) is None:
            continue
        if not any(part in fresh or tree.is_change(part) for part in paths_in(where, value)):
            tree.forget(where, value_at(tree.value, where[:-1]).pop(where[-1]))
