"""Samples that stand among the settings, as parameters of a user's own data set."""

from typing import Any

from simdfl.plugins.references import Reference, references_in
from simdfl.scenario.keys import DATASET
from simdfl.support.trees import value_at

MOST_VALUES = 32
"""A parameter of a user's own data set with more values than this is taken for samples."""
COLUMN_LISTS = ("label", "features", "ignore", "categorical")
"""Parameters that name columns, however many."""


def seal_samples(settings: dict[str, Any]) -> list[Any]:
    """Replace private samples among the settings by objects, of which only a name is stored; return them."""
    samples = inline_samples(settings) if is_private(settings) else {}
    for key, value in samples.items():
        settings["learning"]["dataset"]["params"][key] = Reference(value)
    return list(samples.values())


def is_private(settings: dict[str, Any]) -> bool:
    """Return whether unchecked settings ask for private data."""
    return value_at(settings, ("learning", "privacy", "data")) not in (None, "public")


def inline_samples(settings: dict[str, Any]) -> dict[str, Any]:
    """Return the parameters that are taken for samples."""
    params = value_at(settings, (*DATASET, "params"))
    if ":" not in str(value_at(settings, (*DATASET, "name"))) or not isinstance(params, dict):
        return {}
    return {
        key: value
        for key, value in params.items()
        if key not in COLUMN_LISTS
        and not key.endswith(("file", "files", "path", "paths"))
        and not any(references_in(value))
        if _count_values(value) > (1 if key == "test" else MOST_VALUES)
    }


def _count_values(value: Any) -> int:
    if isinstance(value, (dict, list, tuple)):
        return sum(map(_count_values, value.values() if isinstance(value, dict) else value))
    return len(value.splitlines()) if isinstance(value, str) else 1
