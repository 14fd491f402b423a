"""One value as a person typed it, read as the type that its JSON Schema asks for.

Keys of a scenario and parameters of classes and functions are read alike. A value that has the right type already
is never changed, and one that fits no type is returned as it is, for its check to refuse.
"""

import math
from collections.abc import Mapping
from functools import lru_cache
from typing import Any

from pydantic import PydanticUserError, TypeAdapter

from simdfl.inputs.quantities import NoNumberError, QuantityError, Thousandths, read_number
from simdfl.plugins.references import Reference
from simdfl.plugins.spelling import match

FLAGS = dict.fromkeys(("true", "yes", "on"), True) | dict.fromkeys(("false", "no", "off"), False)
NOTHING = ("none", "null")
INFINITE = ("inf", ".inf", "infinity", "infinite", "∞")

Schema = Mapping[str, Any]


@lru_cache(maxsize=512)
def schema_of(hint: Any) -> Schema:
    """Return the JSON Schema of an annotation; an empty one if it is no plain data.

    >>> schema_of(list[int])
    {'items': {'type': 'integer'}, 'type': 'array'}
    """
    try:
        schema = TypeAdapter(hint).json_schema()
    except PydanticUserError:
        return {}
    return {} if "$defs" in schema else schema


def read_typed(value: Any, key: str, schema: Schema) -> Any:
    """Return a value in its canonical form.

    Parameters
    ----------
    value : object
        Plain data.
    key : str
        Its name, which ends in its unit; see :func:`~simdfl.inputs.quantities.read_number`.
    schema : mapping
        JSON Schema of the value, without references.

    Raises
    ------
    QuantityError
        If a number is meant, but is ambiguous or has a wrong unit.

    Examples
    --------
    >>> read_typed(["1k", 2e2], "hidden", {"type": "array", "items": {"type": "integer"}})
    [1000, 200]
    >>> read_typed("TCP-Cubic", "transport", {"enum": ["tcp", "tcp_cubic"]})
    'tcp_cubic'
    """
    choices = schema.get("anyOf", [schema])
    words = [word for one in choices for word in one.get("enum", [one.get("const")]) if isinstance(word, str)]
    kinds = {one.get("type"): one for one in choices if "enum" not in one and "const" not in one}
    if isinstance(value, (list, tuple)):
        items = kinds.get("array", {}).get("items", {})
        return [read_typed(item, key, items) for item in value] if isinstance(value, list) else value
    if isinstance(value, float):
        return _read_float(value, key, "integer" in kinds and "number" not in kinds)
    if not isinstance(value, str) or isinstance(value, Reference):
        return value
    if kinds.keys() & {"string", None}:
        return value
    lowered = value.strip().lower()
    if (word := match(value, words)) is not None:
        return word
    if "boolean" in kinds and lowered in FLAGS:
        return FLAGS[lowered]
    if lowered in NOTHING and ("null" in kinds or schema.get("default", 0) is None):
        return None
    if "number" in kinds and lowered in INFINITE:
        return "inf"
    try:
        if kinds.keys() & {"number", "integer"}:
            return read_number(value, key, whole="number" not in kinds)
        if "array" in kinds:
            read_number(value, key)  # no list, but 1,024 deserves its cause
    except NoNumberError:
        pass
    return value


def _read_float(value: float, key: str, whole: bool) -> int | float:
    if not (whole and math.isfinite(value) and value.is_integer()):
        return float(value) if isinstance(value, Thousandths) else value
    # Amounts of money have always been taken as floats.
    return read_number(float(value) if key.endswith("_wei") else value, key, whole=True)


def check_share(value: Any, schema: Schema) -> None:
    """Raise a :class:`QuantityError` for a share that was given in percent without the sign."""
    most = schema.get("exclusiveMaximum", schema.get("maximum", math.inf))
    if most <= 1 and type(value) in (int, float) and 1 < value < 100 * most:
        raise QuantityError(f"got {value:g}, but this is a share of 1; write {value:g}% or {value / 100:g}")
