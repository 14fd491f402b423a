"""What each key takes. It is read from the JSON Schema, so that no stage and no sentence can disagree with it."""

import re
from typing import Any

from simdfl.scenario.fields import Path
from simdfl.scenario.schema import json_schema

DATASET = ("learning", "dataset")
PARTITION = ("learning", "partition")
GROUPS = ("adversaries", "faults")
"""The lists of named groups of peers."""
NAME_KEYS = ("name", "becomes")
"""The key beside ``params`` that says whose they are."""
PATH_BEGINNINGS = ("./", "../", "/", "~/", ".\\")
"""A text that begins so is a path, even if the rest is a registered name."""
AMOUNT = re.compile(r"\d+(\.\d+)? ?[A-Za-zµ%]*(/s)?")
LONGEST_REPR = 60
# What a schema says beside a reference or a choice, not inside it.
OUTER = ("default", "description", "exclusiveMaximum")
# Above this, a bound is only the size of a machine word; say it to those alone who ran into it.
TELLING_BOUND = 10**12
KINDS = {
    "integer": "a whole number",
    "number": "a number",
    "string": "a text",
    "boolean": "true or false",
    "object": "a mapping",
    "array": "a list",
    "null": "null",
}
BOUNDS = {
    "minimum": "at least",
    "exclusiveMinimum": "above",
    "maximum": "at most",
    "exclusiveMaximum": "below",
}


Schema = dict[str, Any]


def schema_at(path: Path, root: Schema | None = None) -> dict[str, Any]:
    """Return the JSON Schema of the value at `path`; an empty one where anything may stand.

    >>> schema_at(("adversaries", 0, "period"))["minimum"]
    1
    """
    root = json_schema() if root is None else root
    here = root
    for part in path:
        here = _resolve(here, root)
        known = here.get("properties", {})
        patterns = here.get("patternProperties", {}).values()
        values = next(iter(patterns), here.get("additionalProperties"))
        inside = here.get("items") if isinstance(part, int) else values
        here = known.get(part) or (inside if isinstance(inside, dict) else {})
    return {**_resolve(here, root), **{key: here[key] for key in OUTER if key in here}}


def _resolve(schema: Schema, root: Schema) -> Schema:
    """Follow a reference, or the only choice beside null."""
    if "$ref" in schema:
        return root["$defs"][schema["$ref"].rpartition("/")[2]]
    choices = [choice for choice in schema.get("anyOf", []) if choice.get("type") != "null"]
    return (
        _resolve(choices[0], root)
        if len(choices) == 1 and ("$ref" in choices[0] or "type" in choices[0])
        else schema
    )


def default_at(path: Path) -> Any:
    """Return the default of the value at `path`, or None.

    >>> default_at(("topology", "name"))
    'random_regular'
    """
    return schema_at(path).get("default")


def describe(value: Any) -> str:
    """Name a value that the user gave.

    >>> describe("3"), describe([1]), describe(None)
    ("'3'", 'a list', 'nothing')
    """
    if value is None:
        return "nothing"
    if isinstance(value, bool):
        return str(value).lower()
    if isinstance(value, (dict, list, tuple)):
        return "a mapping" if isinstance(value, dict) else "a list"
    text = repr(value)
    return text if len(text) <= LONGEST_REPR else text[: LONGEST_REPR - 1] + "…"


def allowed(path: Path, all_bounds: bool = False, root: Schema | None = None) -> str:
    """Say what may stand at `path`.

    >>> allowed(("protocol", "steps")), allowed(("network", "loss"))
    ('a whole number of at least 1', 'a number of at least 0 and below 1')
    >>> allowed(("output", "trace"))
    "'digest' or 'full'"
    """
    return _allowed(schema_at(path, root), all_bounds)


def _allowed(schema: dict[str, Any], all_bounds: bool) -> str:
    if "const" in schema or "enum" in schema:
        return " or ".join(repr(choice) for choice in schema.get("enum", [schema.get("const")]))
    if "anyOf" in schema:
        return " or ".join(_allowed(choice, all_bounds) for choice in schema["anyOf"])
    words = KINDS.get(schema.get("type", ""), "a value")
    if "pattern" in schema:
        return f"{words} of up to {schema['maxLength']} letters, digits, '.', '_' and '-', the first no sign"
    if schema.get("minLength"):
        return f"{words} that is not empty"
    if "required" in schema:
        return f"{words} that has {', '.join(map(repr, schema['required']))}"
    if "properties" in schema:
        return f"{words} such as {{{next(iter(schema['properties']))}: …}}"
    bounds = [
        f"{word} {_figure(schema[key])}"
        for key, word in BOUNDS.items()
        if key in schema and (all_bounds or schema[key] < TELLING_BOUND)
    ]
    return (
        " ".join([words, "of" if bounds and bounds[0][:2] == "at" else "", " and ".join(bounds)])
        .strip()
        .replace("  ", " ")
    )


def _figure(value: float) -> str:
    for bits in (63, 256):
        if value == 2**bits - 1:
            return f"2^{bits} - 1"
    return f"{value:,}".removesuffix(".0").replace(",", "_")


def is_number(value: Any) -> bool:
    """Return whether a value is a number, and no flag."""
    return isinstance(value, int | float) and not isinstance(value, bool)


def is_amount(value: Any) -> bool:
    """Return whether a value is a number, with or without a unit."""
    return is_number(value) or (type(value) is str and AMOUNT.fullmatch(value) is not None)


def size_key(value: Any) -> str:
    """Return whether an amount gives a group's ``count`` or its ``fraction``."""
    return "count" if type(value) is int else "fraction"
