"""Nested dicts and lists, as YAML and JSON give them."""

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
