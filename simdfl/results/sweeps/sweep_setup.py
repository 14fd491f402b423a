"""What all runs of a sweep have in common: stored with its tables, and stated at the top of its report."""

import json
from collections.abc import Callable, Iterator
from textwrap import shorten
from typing import Any

from simdfl.inputs.named_files import as_written, map_texts
from simdfl.results.sheet import Sheet
from simdfl.results.storage.tables import SweepTables, short_name
from simdfl.results.sweeps.estimates import counted, target_of
from simdfl.scenario import Scenario
from simdfl.scenario.schema import NOT_DIGESTED
from simdfl.scenario.sweeps.points import MAIN, Plan
from simdfl.scenario.sweeps.sweep_file import VARIANTS
from simdfl.support.formatting import number

SETUP = "setup"
"""The attribute of ``runs`` that holds :func:`setup_of`; a stored table may lack it."""
MAIN_KEYS = {
    "protocol.name": "protocol {}",
    "peers.count": "{} peers",
    "protocol.steps": "{} steps",
    "learning.model.name": "model {}",
    "learning.dataset.name": "data set {}",
}
"""Keys that are stated even where they have their default, and their words."""
MOST_ATTACKS, MOST_CHARACTERS = 4, 200


def setup_of(plan: Plan) -> dict[str, Any]:
    """Return the ``base`` scenario's name, all ``attacks``, and the ``fixed`` settings that are no defaults.

    ``sections`` has, for each axis of variants, the sections of the scenario that it changes.
    """
    scenarios = list({run.point: run.scenario for run in plan.runs if run.run == MAIN}.values())
    first = _settings(scenarios[0])
    identities = [_settings(scenario, _identity) for scenario in scenarios]
    defaults = _settings(Scenario(name="defaults"))
    fixed = {
        key: shorten(value, MOST_CHARACTERS)
        for key, value in first.items()
        if (key in MAIN_KEYS or value != defaults.get(key, "null"))
        and len({one.get(key) for one in identities}) == 1
    }
    attacks = [
        f"{short_name(group.name)} from step {group.start_step}"
        for scenario in scenarios
        for group in scenario.adversaries
        if group.size(scenario.peers.count)
    ]
    sections = {
        f"{VARIANTS}.{axis}": sorted({key.partition(".")[0] for changes in variants.values() for key in changes})
        for axis, variants in plan.sweep.variants.items()
    }
    base = str(scenarios[0].name)
    return {"base": base, "attacks": list(dict.fromkeys(attacks)), "fixed": fixed, "sections": sections}


def _identity(text: str) -> str:
    """Return a text that differs for two objects of one name."""
    return as_written(text) + getattr(text, "digest", "")


def _settings(scenario: Scenario, show: Callable[[str], str] = as_written) -> dict[str, str]:
    content = map_texts(scenario.model_dump(exclude=NOT_DIGESTED), show)
    return {key: value for key, value in _by_path(content, ()) if key not in ("name", "seed")}


def _by_path(value: Any, path: tuple[str, ...]) -> Iterator[tuple[str, str]]:
    """Yield the values of sections, and of the entries of top-level lists, as text by key path."""
    if isinstance(value, dict) or (isinstance(value, list | tuple) and len(path) == 1):
        for key, entry in value.items() if isinstance(value, dict) else enumerate(value):
            yield from _by_path(entry, (*path, str(key)))
    else:
        yield ".".join(path), str(value) if isinstance(value, str) else json.dumps(value, default=str)


def setup_sentences(tables: SweepTables) -> list[str]:
    """Return the base scenario with its main fixed settings, the attacks, and the target."""
    setup = tables.runs.attrs.get(SETUP)
    if setup is None:
        return ["These tables do not record the fixed settings.", *_target(tables)]
    fixed, attacks = setup["fixed"], setup["attacks"]
    stated = ", ".join(words.format(short_name(fixed[key])) for key, words in MAIN_KEYS.items() if key in fixed)
    more = f" and {len(attacks) - MOST_ATTACKS} more" if len(attacks) > MOST_ATTACKS else ""
    return [
        f"Base scenario: {setup['base']}" + (f", with {stated}" if stated else "") + ".",
        f"Attack{'s' if len(attacks) > 1 else ''}: {', '.join(attacks[:MOST_ATTACKS]) or 'none'}{more}.",
        *_target(tables),
    ]


def _target(tables: SweepTables) -> list[str]:
    runs = counted(tables)
    if "target_reached" not in runs or runs["target_reached"].isna().all():
        return []
    runs = runs[runs["target_reached"].notna()]
    ordered = runs.sort_values(["target_accuracy", "target_loss"])
    low, high = target_of(ordered.head(1)), target_of(ordered.tail(1))
    if low == high:
        return [f"Target: {low}."]
    if runs["target_accuracy"].isna().all():
        high = number(runs["target_loss"].max())
    is_by_seed = runs.groupby("point")["target_loss"].nunique().max() > 1  # a given target is the same for all
    why = "the twin's in mid-run, which differs by seed" if is_by_seed else "depending on the setting"
    return [f"Target: {low} to {high} ({why})."]


def setup_sheets(tables: SweepTables) -> list[Sheet]:
    """Return the table of the fixed settings, if they are recorded."""
    rows = sorted(tables.runs.attrs.get(SETUP, {}).get("fixed", {}).items())
    note = "The same at all points. Keys that are not listed vary, or have their default."
    return [Sheet("settings", "Fixed settings", ("key", "value"), rows, (False, False), note)] if rows else []
