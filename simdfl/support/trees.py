"""Nested dicts and lists, as YAML and JSON give them."""

import math
from collections.abc import Iterable
from typing import Any


def value_at(value: Any, path: Iterable[str | int]) -> Any:
    """Return the part of plain data at a path, or None."""
    for part in path:
        if isinstance(value, (list, tuple)):
            value = value[part] if isinstance(part, int) and part < len(value) else None
        else:
            value = value.get(part) if isinstance(value, dict) else None
    return value


def finite_or_none(value: Any) -> Any:
    """Return None for a NaN or an infinity, which JSON cannot hold, and any other value as it is."""
    return None if isinstance(value, float) and not math.isfinite(value) else value
