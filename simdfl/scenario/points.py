"""From a sweep file to the scenarios of all its runs, checked, in one order."""

from __future__ import annotations

import hashlib
import json
import math
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import product
from pathlib import Path
from typing import Any

from simdfl.errors import UserError, nearest
from simdfl.inputs.named_files import NamedFile, as_written, map_texts
from simdfl.plugins.references import references_in
from simdfl.releases.revisions import FIRST
from simdfl.scenario.content import content_of
from simdfl.scenario.load import SHIPPED, Loaded, find_file, finish, read_text
from simdfl.scenario.locate import Tree, read_tree
from simdfl.scenario.overrides import Change, apply, block_changes
from simdfl.scenario.schema import NOT_DIGESTED, Scenario, content_digest, scenario_digest
from simdfl.scenario.sections import Peers
from simdfl.scenario.sweep import MAX_RUNS, Sweep, load_sweep
from simdfl.scenario.typed import canonical, tidy

MAIN = "main"

Values = dict[str, Any]


@dataclass(frozen=True)
class PlannedRun:
    """One run of a sweep.

    Parameters
    ----------
    point : int
        Which combination of values, from 0.
    varied : dict
        These values by key path.
    seed : int
        Root seed.
    run : str
        ``main`` or the name of a twin.
    scenario : Scenario
        What is run.
    digest : str
        Of `scenario`, see :func:`~simdfl.scenario.schema.scenario_digest`.
    outline : str
        Where the scenario names files, its digest without what these hold. It tells the sweep's folder, so that
        after a file has changed the same command computes the affected runs again.
    """

    point: int
    varied: Values
    seed: int
    run: str
    scenario: Scenario
    digest: str
    outline: str = ""

    @property
    def key(self) -> str:
        """Return the name under which its result is kept."""
        return f"{self.digest}-{self.run}"


@dataclass(frozen=True)
class Plan:
    """All runs of a sweep in the order of its tables."""

    sweep: Sweep
    runs: tuple[PlannedRun, ...]

    @property
    def n_points(self) -> int:
        """Return how many combinations of values there are."""
        return 1 + self.runs[-1].point

    @property
    def digest(self) -> str:
        """Return the SHA-256, in hex, of what is run, in which order; it is the same in every release."""
        content = [
            [run.point, run.seed, f"{run.outline or run.digest}-{run.run}", run.varied] for run in self.runs
        ]
        canonical = json.dumps([FIRST, content], sort_keys=True, separators=(",", ":"))
        return hashlib.sha256(canonical.encode()).hexdigest()


def load_plan(path: str | Path) -> Plan:
    """Read a sweep file, or one that simdfl ships under this name, and plan all its runs.

    Raises
    ------
    UserError
        For every mistake in the file, in its scenario, or in any combination of values.
    """
    path = find_file(path, SHIPPED / "sweeps")
    sweep, tree = load_sweep(path)
    return make_plan(sweep, tree, path)


def make_plan(sweep: Sweep, tree: Tree, path: Path) -> Plan:
    """Return the plan of a sweep whose values have the lines in `tree`."""
    base = _base(sweep, tree, path)
    apply(base, block_changes(tree, ("set",)) if sweep.set else [])
    tidy(base)
    _check_twins(sweep, tree, base)
    _check_count(sweep, tree)
    runs: list[PlannedRun] = []
    for point, changes in enumerate(_points(sweep, tree)):
        runs += _runs(sweep, tree, base, point, changes)
    return Plan(sweep, tuple(runs))


def _base(sweep: Sweep, tree: Tree, path: Path) -> Tree:
    """Return the scenario that varies as data; messages name the file in which it was written."""
    if not isinstance(sweep.base, str):
        origins = {
            key[1:]: origin.inside(("base",)) for key, origin in tree.origins.items() if key[:1] == ("base",)
        }
        return Tree(_copy(tree.value["base"]), origins)
    try:
        where = path.parent / sweep.base
        where = where if where.exists() else path.parent / find_file(sweep.base)
        text = read_text(where)
    except UserError as error:
        raise UserError(f"{tree.origin(('base',)).at(('base',))}: {error}") from None
    return read_tree(text, str(where))


def _check_twins(sweep: Sweep, tree: Tree, base: Tree) -> None:
    known = list(base.value.get("baselines") or {})
    for index, twin in enumerate(sweep.twins):
        if twin not in known:
            where = tree.origin(("twins", index)).at(("twins", index))
            listed = ", ".join(known) or "none"
            raise UserError(
                f"{where}: the scenario has no baseline {twin!r}{nearest(twin, known)}; known baselines: {listed}"
            )


def _check_count(sweep: Sweep, tree: Tree) -> None:
    points = math.prod(len(values) for values in sweep.grid.values()) * (sweep.samples or 1)
    points *= math.prod(len(next(iter(block.values()))) for block in sweep.zip if block)
    runs = points * max(1, len(sweep.seeds)) * (1 + len(sweep.twins))
    if runs > MAX_RUNS:
        raise UserError(
            f"{tree.origin(()).at(())}: {runs:_} runs are more than {MAX_RUNS:_}; use fewer values or seeds"
        )


def _points(sweep: Sweep, tree: Tree) -> Iterator[list[Change]]:
    """Yield the changes of every combination: grid, then zip, then draws, the last varying fastest."""
    axes: list[list[list[Change]]] = [
        [[_change(tree, ("grid", key), index, value)] for index, value in enumerate(values)]
        for key, values in sweep.grid.items()
    ]
    for number, block in enumerate(sweep.zip):
        rows = zip(*block.values(), strict=True)
        axes.append(
            [
                [_change(tree, ("zip", number, key), index, value) for key, value in zip(block, row)]
                for index, row in enumerate(rows)
            ]
        )
    if sweep.random:
        axes.append([_sample(sweep, tree, sample) for sample in range(sweep.samples or 0)])
    for combination in product(*axes):
        yield [change for changes in combination for change in changes]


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


def _runs(sweep: Sweep, tree: Tree, base: Tree, point: int, changes: list[Change]) -> list[PlannedRun]:
    """Return the runs of one combination, by seed, the twins after their scenario."""
    here = Tree(_copy(base.value), dict(base.origins))
    apply(here, changes)
    tidy(here)
    varied = {
        ".".join(map(str, change.path)): canonical(here.value, change.path, change.value) for change in changes
    }
    runs = []
    for index, seed in enumerate(sweep.seeds or (None,)):
        if seed is not None:
            apply(here, [Change(("seed",), seed, tree.origin(("seeds", index)).inside(("seeds",)))])
        loaded = _finish(here, sweep, tree, varied)
        for run, scenario in {MAIN: loaded.scenario, **loaded.baselines}.items():
            digest, outline = scenario_digest(scenario), _outline(scenario, here)
            runs.append(PlannedRun(point, varied, loaded.scenario.seed, run, scenario, digest, outline))
    return runs


def _outline(scenario: Scenario, tree: Tree) -> str:
    """Return the digest of a scenario whose files count by name only; an empty text if it names none."""
    content = content_of(scenario, NOT_DIGESTED)
    if not any(isinstance(reference, NamedFile) for reference in references_in(content)):
        return ""
    if (tree.value.get("peers") or {}).get("count") is None:  # it follows from a file
        content["peers"]["count"] = Peers().count
    return content_digest(map_texts(content, as_written))


def _finish(here: Tree, sweep: Sweep, tree: Tree, varied: Values) -> Loaded:
    """Check one combination; a mistake outside the sweep file names the combination as well."""
    try:
        return finish(here, "sweep", sweep.twins)
    except UserError as error:
        own = tree.origin(()).source.rpartition(":")[0]
        if not varied or str(error).startswith(f"{own}:"):
            raise
        values = ", ".join(f"{key}={value}" for key, value in varied.items())
        raise UserError(f"{error} (with {values})") from None


def _plain(value: Any) -> Any:
    """Return a value with lists in place of tuples."""
    if isinstance(value, dict):
        return {key: _plain(item) for key, item in value.items()}
    return [_plain(item) for item in value] if isinstance(value, (list, tuple)) else value


def _copy(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _copy(item) for key, item in value.items()}
    return [_copy(item) for item in value] if isinstance(value, list) else value
