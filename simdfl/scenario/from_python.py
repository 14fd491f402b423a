"""Scenarios and sweeps given in Python: a name, a file or a dict, with changes by key path."""

from collections.abc import Collection, Mapping
from pathlib import Path
from typing import Any

from simdfl.errors import UserError
from simdfl.plugins.references import name_objects
from simdfl.plugins.spelling import match
from simdfl.scenario.load import Loaded, find_file, finish, read_text
from simdfl.scenario.parsing.locate import Origin, Tree, read_tree
from simdfl.scenario.parsing.overrides import AFTER_ALL_LINES, apply, flatten, option
from simdfl.scenario.sweeps.points import Plan, make_plan
from simdfl.scenario.sweeps.sweep_file import check_sweep

Given = str | Path | Mapping[str, Any]
UNNAMED = "simulation"
CHANGES = Origin("changes:", AFTER_ALL_LINES)


def load_given(
    scenario: Given, changes: Mapping[str, Any], seed: int | None, baselines: Collection[str] | None
) -> Loaded:
    """Read a scenario and change it.

    Parameters
    ----------
    scenario : str, Path or mapping
        The name of a shipped scenario, a file, or what stands in one.
    changes : mapping
        Values by key path, such as ``{"chain.block_time_s": 6}``; the baselines inherit them. Where a scenario
        has a name, the object itself may stand, see :func:`~simdfl.plugins.references.name_objects`.
    seed : int, optional
    baselines : collection of str, optional
        Which baselines to load; all unless given.

    Raises
    ------
    UserError
        For every mistake in what was given.
    """
    return finish(given_tree(scenario, changes, seed), given_path(scenario), baselines)


def given_path(scenario: Given) -> str | Path:
    """Return the file that a scenario came from, or a word in its place."""
    return "scenario" if isinstance(scenario, Mapping) else scenario


def given_tree(scenario: Given, changes: Mapping[str, Any], seed: int | None) -> Tree:
    """Return the unchecked data of a scenario with its changes."""
    tree = _read(scenario)
    apply(tree, list(flatten((), _checked(changes, "changes"), CHANGES)))
    apply(tree, [] if seed is None else [option("seed", "seed", seed)])
    return tree


def _read(scenario: Given) -> Tree:
    if not isinstance(scenario, Mapping):
        path = find_file(scenario)
        return read_tree(read_text(path), str(path))
    tree = Tree({"name": UNNAMED}, {(): Origin("scenario")})
    apply(tree, list(flatten((), _checked(scenario, "scenario"), Origin("scenario"))))
    tree.former.clear()  # these are the scenario's own values, and no changes
    return tree


def _checked(given: Mapping[str, Any], what: str) -> dict[str, Any]:
    """Return a mapping as plain data, with names in place of Python objects."""
    if not isinstance(given, Mapping) or not all(isinstance(key, str) for key in given):
        raise UserError(f"{what}: allowed is a dict by key path, such as {{'chain.block_time_s': 12}}")
    return name_objects(given)


def _named(key: str, value: Any) -> Any:
    """Return a section of a sweep with names for its objects; the names of factors and levels are no keys."""
    if not match(key, ("one_at_a_time", "variants")) or not isinstance(value, Mapping):
        return name_objects(value, key)
    return {
        factor: {name: name_objects(changes) for name, changes in levels.items()}
        if isinstance(levels, Mapping)
        else name_objects({factor: levels}, "grid")[factor]
        for factor, levels in value.items()
    }


def plan_given(scenario: Given, sweep: Mapping[str, Any]) -> Plan:
    """Plan the runs of a sweep whose keys, all but ``base``, stand in `sweep` as they do in a sweep file."""
    base = _read(scenario).value if isinstance(scenario, Mapping) else str(find_file(scenario).absolute())
    origin = Origin("vary")
    tree = Tree(
        {**{key: _named(key, value) for key, value in sweep.items()}, "base": base},
        {(): origin, ("base",): origin},
    )
    return make_plan(check_sweep(tree), tree, Path("vary"))
