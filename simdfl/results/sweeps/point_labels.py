"""What tells the points of a sweep apart, in few words: for axes, legends and tables on a screen."""

import contextlib
import json
from collections.abc import Iterable, Iterator
from typing import Any

import pandas as pd

from simdfl.errors import on_one_line
from simdfl.results.metrics.key_labels import key_measure

MOST_CHARACTERS, END_CHARACTERS = 32, 11
"""A longer name loses its middle, as a condition's label ends in its value."""
SIZES = ("count", "share", "fraction")


def independent(runs: pd.DataFrame, keys: list[str]) -> list[str]:
    """Return the keys that vary and do not merely follow an earlier one, as zipped keys do."""
    kept: list[str] = []
    for key in keys:
        values = runs[key].map(str)
        follows = any((values.groupby(runs[other].map(str)).nunique() == 1).all() for other in kept)
        if values.nunique() > 1 and not follows:
            kept.append(key)
    return kept


def is_quantity(values: pd.Series) -> bool:
    """Return whether all values of a key have a place on an axis of numbers."""
    if not pd.api.types.is_numeric_dtype(values) or pd.api.types.is_bool_dtype(values):
        return False
    return bool((values.abs() < float("inf")).all())


def short_names(column: Iterable[Any]) -> list[str]:
    """Return one name per value, short and as distinct as the values.

    Lists and mappings stand in a sweep's tables as JSON; of an entry with a name, the name and how many are
    kept. Where that would make two values alike, what differs between them is added.

    >>> short_names([2.0, 10**9, "step", "[]", '[{"count": 4, "name": "churn", "period": 12}]'])
    ['2', '1e9', 'step', 'none', 'churn 4']
    >>> short_names(['[{"name": "a", "start_step": 1}]', '[{"name": "a", "start_step": 2}]'])
    ['a (start step 1)', 'a (start step 2)']
    >>> short_names(['{"name": "nnm", "then": {"name": "krum"}}'])
    ['nnm + krum']
    """
    values = [_text(value) for value in column]
    names = {value: _short(value) for value in dict.fromkeys(values)}
    for rename in (_with_differences, lambda alike: map(on_one_line, alike), lambda alike: map(ascii, alike)):
        for name in set(names.values()):
            alike = [value for value in names if names[value] == name]
            if len(alike) > 1:
                names |= dict(zip(alike, rename(alike)))
    return [names[value] for value in values]


def group_names(frame: pd.DataFrame, keys: Iterable[str]) -> pd.Series:
    """Return for every row what tells it apart, with the names and units of the keys.

    >>> frame = pd.DataFrame({"network.latency_ms": [8, 16], "run": ["main", "main"]})
    >>> list(group_names(frame, ["network.latency_ms", "run"]))
    ['latency 8 ms', 'latency 16 ms']
    """
    kept = independent(frame, [key for key in keys if key in frame])
    if not kept:
        return pd.Series("all", frame.index)
    parts = [[_with_key(key, name) for name in short_names(frame[key])] for key in kept]
    return pd.Series([", ".join(words) for words in zip(*parts)], frame.index)


def _with_key(key: str, name: str) -> str:
    measure = key_measure(key)
    return name if key == "run" else f"{measure.name} {name} {measure.unit if name != 'none' else ''}".rstrip()


def _text(value: Any) -> str:
    """Return a value as text that keeps all its digits."""
    if value is None or (isinstance(value, float) and value != value):
        return "none"
    if isinstance(value, int | float) and 1e6 <= abs(value) < 1e100 and float(f"{value:.3g}") == value:
        return f"{value:.3g}".replace("e+0", "e").replace("e+", "e")
    return str(value).removesuffix(".0") if isinstance(value, float) else str(value)


def _parsed(text: str) -> Any:
    if text[:1] in ("[", "{"):
        with contextlib.suppress(ValueError):
            return json.loads(text)
    return text


def _short(text: str) -> str:
    text = on_one_line(_describe(_parsed(text)))
    start, end = text[: MOST_CHARACTERS - END_CHARACTERS - 1], text[-END_CHARACTERS:]
    return text if len(text) <= MOST_CHARACTERS else f"{start}…{end}"


def _describe(value: Any) -> str:
    if isinstance(value, list):
        return ", ".join(_describe(entry) for entry in value) or "none"
    if isinstance(value, dict) and "name" in value:
        own = " ".join(str(value[key]) for key in ("name", *SIZES) if value.get(key) is not None)
        return f"{own} + {_describe(value['then'])}" if value.get("then") else own
    if isinstance(value, dict):
        return ", ".join(f"{key.replace('_', ' ')} {_describe(entry)}" for key, entry in value.items()) or "none"
    return str(value)


def _with_differences(alike: list[str]) -> Iterator[str]:
    """Yield the names of values that look alike, each with the entries that not all of them share."""
    entries = [dict(_leaves(_parsed(text), ())) for text in alike]
    for text, own in zip(alike, entries):
        differing = [
            f"{path[-1].replace('_', ' ')} {value}"
            for path, value in own.items()
            if path and any(other.get(path) != value for other in entries)
        ]
        yield on_one_line(f"{_short(text)} ({', '.join(differing)})") if differing else _short(text)


def _leaves(value: Any, path: tuple[str, ...]) -> Iterator[tuple[tuple[str, ...], str]]:
    if isinstance(value, list) and value and all(isinstance(entry, dict) for entry in value):
        value = {str(index): entry for index, entry in enumerate(value)}
    if isinstance(value, dict):
        for key, entry in value.items():
            yield from _leaves(entry, (*path, key))
    else:
        yield path, str(value)
