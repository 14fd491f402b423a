"""What arrives of the things that a liar sends: data, and nothing else.

Honest peers hand each other whole objects, as nobody changes them later. A liar could hand over one that changes
after it was checked, or that says of itself that it was. On a real line there are only bytes. So what is sent
freely is copied: numbers, text, bytes and arrays, and simdfl's own records if their fields have the right types.
"""

from __future__ import annotations

import sys
from dataclasses import fields, is_dataclass
from functools import cache
from types import UnionType
from typing import Any, get_args, get_origin, get_type_hints

import numpy as np

from simdfl.errors import CryptoError

LONGEST_NUMBER = 256
"""In bits; longer numbers are no data."""
DEEPEST = 6
"""How many levels of lists and records there can be."""


def as_data(value: Any) -> Any:
    """Return what a receiver reads where somebody has sent this: a copy, or None if it is no data.

    >>> as_data((1, b"a", [2.5])), as_data(print), as_data(10**5000)
    ((1, b'a', (2.5,)), None, None)
    """
    try:
        return _copy(value, Any, DEEPEST)
    except (CryptoError, NameError, TypeError, ValueError):
        return None


def _copy(value: Any, kind: Any, depth: int) -> Any:
    """Return a copy of a value that is to be of some type; raise a ValueError if it is not."""
    allowed = get_args(kind) if isinstance(kind, UnionType) else (kind,)
    if kind is not Any and type(value) not in [get_origin(one) or one for one in allowed]:
        raise ValueError("a field is of another type than it is said to be")
    if depth == 0 or (type(value) is int and value.bit_length() > LONGEST_NUMBER):
        raise ValueError("too many levels, or too long a number")
    if value is None or type(value) in (bool, int, float, bytes) or kind is range:
        return value  # elsewhere a range could stand for more numbers than anybody can read
    if type(value) is str:
        return value.encode(errors="replace").decode()
    if type(value) is np.ndarray and value.dtype.kind in "biuf":
        copy = value.copy()
        copy.flags.writeable = False
        return copy
    if type(value) in (tuple, list):
        held = (get_args(kind) or (Any,))[0]
        return tuple(_copy(one, held, depth - 1) for one in value)
    record = type(value)
    if is_dataclass(record) and _is_known(record):
        return record(**{name: _copy(getattr(value, name), kind, depth - 1) for name, kind in _fields(record)})
    raise ValueError("this is no data")


def _is_known(record: type) -> bool:
    """Return whether this is a kind of record that all peers have: any other would bring a liar's code along."""
    is_ours = record.__module__.partition(".")[0] in ("simdfl", "contracts_model")
    return is_ours and getattr(sys.modules.get(record.__module__), record.__name__, None) is record


@cache
def _fields(record: type) -> list[tuple[str, Any]]:
    """Return the fields with which a record is made, and their types."""
    hints = get_type_hints(record)
    return [(field.name, hints[field.name]) for field in fields(record) if field.init]
