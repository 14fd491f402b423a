"""Python's many sequences, where a scenario takes a list."""

from collections.abc import KeysView, Sequence, ValuesView
from typing import Any

MOST_ITEMS = 10_000_000
"""A longer sequence, such as a mistyped ``range``, is not written out."""


def is_sequence(value: Any) -> bool:
    """Return whether a value is a sequence, a view of a dict, or a vector of any library; a text is none."""
    if isinstance(value, (str, bytes)) or callable(value):
        return False
    is_vector = getattr(value, "ndim", None) == 1 and hasattr(value, "tolist")
    return (is_vector or isinstance(value, (Sequence, KeysView, ValuesView))) and len(value) <= MOST_ITEMS


def as_lists(value: Any) -> Any:
    """Return nested sequences as lists of Python's own values, and anything else as it is.

    >>> as_lists((range(2), "ab"))
    [[0, 1], 'ab']
    """
    if hasattr(value, "tolist") and not isinstance(value, type):
        return value.tolist()
    return [as_lists(item) for item in value] if is_sequence(value) else value
