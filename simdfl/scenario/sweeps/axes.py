"""The axes of a sweep: what its points choose from, each choice with its changes to the scenario."""

import json
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from typing import Any

from simdfl.scenario.parsing.locate import Tree
from simdfl.scenario.parsing.overrides import Change, block_changes
from simdfl.scenario.sweeps.labels import labelled, numbered
from simdfl.scenario.sweeps.sweep_file import BASE, CONDITION, FACTOR, VARIANTS, Sweep


@dataclass(frozen=True, eq=False)
class Choice:
    """One place on an axis.

    Parameters
    ----------
    changes : list of Change
        What it changes in the scenario.
    names : dict of str to str
        Its names by column. A choice without any has a column for each change, which holds the value.
    labels : dict of str to str
        What the tables show in place of some of these names, which enter the sweep's digest.
    """

    changes: list[Change]
    names: dict[str, str] = field(default_factory=dict)
    labels: dict[str, str] = field(default_factory=dict)


def axes_of(sweep: Sweep, tree: Tree) -> list[list[Choice]]:
    """Return the axes in the order of the sweep's keys; the points are all their combinations."""
    axes = [_distinct(list(_conditions(sweep, tree)))] if sweep.one_at_a_time else []
    for axis, variants in sweep.variants.items():
        named = {name: block_changes(tree, (VARIANTS, axis, name)) for name in variants}
        axes.append([Choice(changes, {f"{VARIANTS}.{axis}": name}) for name, changes in named.items()])
    for key, values in sweep.grid.items():
        axes.append([Choice([_change(tree, ("grid", key), index, value)]) for index, value in enumerate(values)])
    for number, block in enumerate(sweep.zip):
        axes.append(
            [
                Choice([_change(tree, ("zip", number, key), index, value) for key, value in zip(block, row)])
                for index, row in enumerate(zip(*block.values(), strict=True))
            ]
        )
    if sweep.random:
        axes.append([Choice(_sample(sweep, tree, sample)) for sample in range(sweep.samples or 0)])
    return axes


def _conditions(sweep: Sweep, tree: Tree) -> Iterator[Choice]:
    """Yield the scenario as it is, and then every level of every factor alone."""
    yield Choice([], {CONDITION: BASE, FACTOR: BASE})
    for factor, levels in sweep.one_at_a_time.items():
        where = ("one_at_a_time", factor)
        labels = labelled(factor, list(levels))
        for index, level in enumerate(levels):
            if isinstance(levels, dict):
                changes = block_changes(tree, (*where, level))
            else:
                changes = [_change(tree, where, index, level)]
            names = {CONDITION: _condition(factor, level), FACTOR: factor}
            yield Choice(changes, names, {CONDITION: _condition(factor, labels[index])})


def _condition(factor: str, level: Any) -> str:
    return f"{factor} {level if isinstance(level, str) else json.dumps(level, sort_keys=True)}"


def _distinct(conditions: list[Choice]) -> list[Choice]:
    """Return the conditions with labels that differ, even where two factors with their levels read alike."""
    labels = numbered([(one.labels or one.names)[CONDITION] for one in conditions])
    return [replace(one, labels={CONDITION: label}) for one, label in zip(conditions, labels)]


def _sample(sweep: Sweep, tree: Tree, sample: int) -> list[Change]:
    """Return one draw of all distributions; a new key or sample disturbs no other."""
    from simdfl.rng import Rng  # it needs numpy, which other plans do without

    rng = Rng(sweep.draw_seed)
    return [
        _change(tree, ("random", key), 0, draw.quantile(float(rng.stream("sweep", key, sample).random())))
        for key, draw in sweep.random.items()
    ]


def _change(tree: Tree, where: tuple[str | int, ...], index: int, value: Any) -> Change:
    """Return the change to one of a key's values; messages show where the value was written."""
    origin = tree.origin((*where, index)).inside(where[:-1])
    return Change(tuple(str(where[-1]).split(".")), _plain(value), origin)


def _plain(value: Any) -> Any:
    """Return a value with lists in place of tuples."""
    if isinstance(value, dict):
        return {key: _plain(item) for key, item in value.items()}
    return [_plain(item) for item in value] if isinstance(value, (list, tuple)) else value
