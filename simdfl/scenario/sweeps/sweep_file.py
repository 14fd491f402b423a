"""Sweep files: one scenario, and what varies in it.

A sweep's points are all combinations of the conditions under ``one_at_a_time``, the named ``variants``, the lists
under ``grid``, the rows of every block under ``zip`` and the draws under ``random``; every point runs on every
seed, with its twins.
"""

import json
from collections.abc import Iterator, Sequence
from functools import cache
from pathlib import Path as FilePath
from typing import Annotated, Any

from pydantic import BeforeValidator, Field, ValidationError, model_validator
from pydantic.json_schema import GenerateJsonSchema

from simdfl.errors import UserError
from simdfl.inputs.quantities import QuantityError
from simdfl.inputs.typed_values import read_typed
from simdfl.plugins.spelling import match
from simdfl.scenario.fields import Count, Label, Params, Path, Section, Whole, first_repeated, mistake
from simdfl.scenario.load import read_text
from simdfl.scenario.parsing.locate import Tree, read_tree
from simdfl.scenario.parsing.normalise import respell_keys, respelled
from simdfl.scenario.sweeps.random_search import Draw
from simdfl.scenario.validation.refusal import refusal, wordings

OWN_KEYS = {
    "seed": "list seeds under seeds",
    "name": "the sweep has its own",
    "description": "the sweep has its own",
    "output": "results go to the sweep's folder",
    "baselines": "list baselines to run under twins",
}
"""Keys of a scenario that a sweep must not vary, and what to do instead."""
TARGETS = {("output", "target_loss"), ("output", "target_accuracy")}
"""Exceptions from these."""
CONDITION, FACTOR, BASE = "condition", "factor", "base"
"""The columns that ``one_at_a_time`` gives, and what both hold where nothing is changed."""
VARIANTS = "variants"
SCENARIO_KEYS = {"protocol", "peers", "learning", "adversaries", "topology", "network"}
"""Sections that a scenario has and a sweep has not."""
MAX_RUNS = 100_000

Values = Annotated[tuple[Any, ...], Field(min_length=1, strict=False)]
Named = Annotated[dict[str, Params], Field(min_length=1)]
Block = dict[str, Values]


def _as_blocks(value: Any) -> Any:
    """Take one block of ``zip`` for a list of one."""
    return [value] if isinstance(value, dict) else value


def _check_levels(value: Any) -> Any:
    """Refuse the levels of a factor in one sentence, where pydantic would have one for either form."""
    if not value or not isinstance(value, dict | list | tuple):
        raise mistake("allowed is a list of values for this key, or a mapping from names to changes")
    for name, changes in value.items() if isinstance(value, dict) else ():
        if not isinstance(name, str) or not isinstance(changes, dict):
            raise mistake("allowed is a name with its changes, such as slow: {network.latency_ms: 300}", (name,))
    return value


class SeedRange(Section):
    """Consecutive seeds."""

    first: Whole = Field(default=1, description="The first seed.")
    count: Count = Field(description="How many seeds.")


def _expand_seeds(value: Any) -> Any:
    """Write seeds out of which only the number is given, and perhaps the first; else they begin with 1."""
    given = {"count": value} if type(value) is int else value
    if not isinstance(given, dict):
        return value
    first, count = given.get("first", 1), given.get("count")
    if given.keys() - {"first", "count"} or type(first) is not int or type(count) is not int or count < 1:
        raise mistake("allowed is a list of whole numbers, how many seeds, or a mapping with first and count")
    if count > MAX_RUNS:
        raise mistake(f"{count:_} seeds are more than the {MAX_RUNS:_} runs that a sweep may have; use fewer")
    return list(range(first, first + count))


class Sweep(Section):
    """Many runs of one scenario."""

    name: Label = Field(description="Short name of the sweep: letters, digits, '.', '_' and '-'.")
    description: str = Field(default="", description="What the sweep shows, for a reader.")
    base: str | Params = Field(description="The scenario: its name, its keys, or its path from the sweep file.")
    set: Params = Field(default_factory=dict, description="Changes to the scenario in all runs.")
    one_at_a_time: dict[str, Annotated[Values | Named, BeforeValidator(_check_levels)]] = Field(
        default_factory=dict,
        description=(
            "Factors that vary alone, beside the unchanged scenario: values by key path, or named changes by "
            "the factor's name."
        ),
    )
    variants: dict[str, Named] = Field(
        default_factory=dict, description="Named changes by the name of an axis; all combinations are run."
    )
    grid: dict[str, Values] = Field(
        default_factory=dict, description="Values by key path of the scenario; all combinations are run."
    )
    zip: Annotated[
        tuple[Block, ...],
        BeforeValidator(_as_blocks, json_schema_input_type=tuple[Block, ...] | Block),
        Field(strict=False),
    ] = Field(default=(), description="Equally long lists by key path, walked together; or several such blocks.")
    random: dict[str, Draw] = Field(default_factory=dict, description="Distributions by key path.")
    samples: Count | None = Field(default=None, description="Draws from the distributions.")
    draw_seed: Whole = Field(default=1, description="Root of these draws.")
    seeds: Annotated[
        tuple[Whole, ...],
        BeforeValidator(_expand_seeds, json_schema_input_type=tuple[Whole, ...] | Count | SeedRange),
        Field(strict=False),
    ] = Field(
        default=(),
        description="Seeds of the runs: a list, how many, or first and count; none is the scenario's own.",
    )
    twins: tuple[Label, ...] = Field(
        default=(),
        strict=False,
        description="Baselines of the scenario to run with every point; overhead is against the first.",
    )
    unverified_twin: bool | None = Field(
        default=None,
        description=(
            "Without twins, whether to measure overhead against plain all-reduce; null: for protocols that "
            "verify, unless the job is large."
        ),
    )

    @property
    def keys(self) -> list[str]:
        """Return the columns that tell points apart: those of named changes, and the key paths that vary."""
        named = [CONDITION, FACTOR] if self.one_at_a_time else []
        named += [f"{VARIANTS}.{axis}" for axis in self.variants]
        return [*named, *self.grid, *(key for block in self.zip for key in block), *self.random]

    @model_validator(mode="after")
    def _check(self) -> Sweep:
        check_keys(self)
        for index, block in enumerate(self.zip):
            lengths = {len(values) for values in block.values()}
            if len(lengths) > 1:
                told = ", ".join(f"{key} has {len(values)}" for key, values in block.items())
                raise mistake(f"the lists must be equally long, but {told}", ("zip", index))
        if bool(self.random) != (self.samples is not None):
            here, there = ("random", "samples") if self.random else ("samples", "random")
            raise mistake(f"needs {there} beside it; add {there} or remove {here}", (here,))
        if self.draw_seed != 1 and not self.random:
            raise mistake("seeds the draws under random, and there are none; use seeds", ("draw_seed",))
        if self.twins and self.unverified_twin:
            raise mistake("overhead is against the first of twins; keep one of these keys", ("unverified_twin",))
        if BASE in self.one_at_a_time:
            raise mistake("this name is kept for the unchanged scenario; choose another", ("one_at_a_time", BASE))
        repeated = first_repeated(self.seeds)
        if repeated is not None:
            raise mistake(f"seed {self.seeds[repeated]} stands twice; keep one", ("seeds", repeated))
        return self


def _meant(key: str) -> Path:
    return respelled({}, tuple(key.split(".")))


def _keys_in(changes: Params, where: Path, above: str = "") -> Iterator[tuple[Path, str]]:
    """Yield the key paths that a block of changes sets, dotted or nested, with where they are written."""
    for key, value in changes.items():
        if isinstance(value, dict) and value:
            yield from _keys_in(value, (*where, key), f"{above}{key}.")
        else:
            yield (*where, key), f"{above}{key}"


def _keys_by_axis(sweep: Sweep) -> Iterator[Sequence[tuple[Path, str]]]:
    """Yield groups of varied keys; a key may stand twice in a group, as no point has both of its values."""
    conditions: list[tuple[Path, str]] = []
    for factor, levels in sweep.one_at_a_time.items():
        if not isinstance(levels, dict):
            conditions.append((("one_at_a_time", factor), factor))
            continue
        conditions += [key for name in levels for key in _keys_in(levels[name], ("one_at_a_time", factor, name))]
    yield conditions
    for axis, variants in sweep.variants.items():
        yield [key for name in variants for key in _keys_in(variants[name], (VARIANTS, axis, name))]
    yield from ([(("grid", key), key)] for key in sweep.grid)
    yield from ([(("zip", index, key), key)] for index, block in enumerate(sweep.zip) for key in block)
    yield from ([(("random", key), key)] for key in sweep.random)


def check_keys(sweep: Sweep) -> None:
    """Refuse keys that a sweep must not vary, and keys that vary twice."""
    axes = list(_keys_by_axis(sweep))
    for path, key in [*_keys_in(sweep.set, ("set",)), *(key for axis in axes for key in axis)]:
        cure = OWN_KEYS.get(str(_meant(key)[0]))
        if cure is not None and _meant(key) not in TARGETS:
            raise mistake(f"{key} cannot vary here; {cure}", path)
    seen: set[Path] = set()
    for axis in axes:
        for path, key in axis:
            if _meant(key) in seen:
                raise mistake(f"{key} varies twice; keep one", path)
        seen |= {_meant(key) for _, key in axis}


@cache
def sweep_schema_text() -> str:
    """Return the content of ``scenarios/sweep.schema.json``."""
    schema = {"$schema": GenerateJsonSchema.schema_dialect, **Sweep.model_json_schema()}
    return json.dumps(schema, indent=2, ensure_ascii=False) + "\n"


def load_sweep(path: str | FilePath) -> tuple[Sweep, Tree]:
    """Read a sweep file; return it with the lines of its values.

    Raises
    ------
    UserError
        For every mistake in it: one sentence with the line and the cure.
    """
    return loads_sweep(read_text(FilePath(path)), str(path))


def loads_sweep(text: str, path: str = "sweep") -> tuple[Sweep, Tree]:
    r"""Read a sweep from `text`; `path` names it in messages.

    >>> loads_sweep("name: x\nbase: {name: y}\ngrid: {peers.count: [8, 16]}")[0].keys
    ['peers.count']
    """
    tree = read_tree(text, path)
    if not any(match(key, ["base"]) for key in tree.value) and tree.value.keys() & SCENARIO_KEYS:
        raise UserError(f"{path}: this is a scenario, not a sweep; try: simdfl run {path}")
    return check_sweep(tree), tree


def check_sweep(tree: Tree) -> Sweep:
    """Return the sweep that stands in `tree`.

    Raises
    ------
    UserError
        For the first mistake.
    """
    for path, sentence in respell_keys(tree, tree.value, (), Sweep.model_fields):
        raise UserError(f"{tree.origin(path).at(path)}: {sentence}")
    if isinstance(tree.value.get("zip"), dict):
        tree.origins |= {("zip", 0, *path[1:]): at for path, at in tree.origins.items() if path[:1] == ("zip",)}
    for key in tree.value.keys() & {"seeds", "samples", "draw_seed"}:
        try:
            tree.value[key] = read_typed(tree.value[key], key, {"type": "integer"})
        except QuantityError as error:
            raise UserError(f"{tree.origin((key,)).at((key,))}: {error}") from None
    try:
        return Sweep.model_validate(tree.value)
    except ValidationError as error:
        raise refusal(wordings(error, tree, json.loads(sweep_schema_text())), tree) from None
