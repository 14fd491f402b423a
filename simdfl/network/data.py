"""Sanitising what an adversary sends, in place of serialisation.

Honest peers pass Python objects by reference, and never mutate them. An adversary could pass an object that
changes after validation, or that overrides its own checks, which is impossible on a real wire. So its messages
are deep-copied, and may hold only numbers, text, bytes, arrays, and simdfl's own records with well-typed fields.
"""

import sys
from dataclasses import fields, is_dataclass
from functools import cache
from types import UnionType
from typing import Any, get_args, get_origin, get_type_hints

import numpy as np

from simdfl.errors import CryptoError

LONGEST_NUMBER = 256
"""Maximum length of an integer, in bits."""
DEEPEST = 6
"""Maximum nesting depth of lists and records."""


def as_data(value: Any) -> Any:
    """Return a sanitised copy of a value, or None if it is not plain data.

    >>> as_data((1, b"a", [2.5])), as_data(print), as_data(10**5000)
    ((1, b'a', (2.5,)), None, None)
    """
    try:
        return _copy(value, Any, DEEPEST)
    except CryptoError, NameError, TypeError, ValueError:
        return None


def _copy(value: Any, kind: Any, depth: int) -> Any:
    """Return a copy of a value that is to be of some type; raise a ValueError if it is not."""
    allowed = get_args(kind) if isinstance(kind, UnionType) else (kind,)
    if kind is not Any and type(value) not in [get_origin(one) or one for one in allowed]:
        raise ValueError("a field is of another type than it is said to be")
    if depth == 0 or (type(value) is int and value.bit_length() > LONGEST_NUMBER):
        raise ValueError("too many levels, or too long a number")
    if value is None or type(value) in (bool, int, float, bytes) or kind is range:
        return value  # elsewhere, expanding a huge range could exhaust the receiver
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
    """Return whether all peers know this record type; any other could carry the adversary's code."""
    is_ours = record.__module__.partition(".")[0] in ("simdfl", "contracts_model")
    return is_ours and getattr(sys.modules.get(record.__module__), record.__name__, None) is record


@cache
def _fields(record: type) -> list[tuple[str, Any]]:
    """Return the fields with which a record is made, and their types."""
    hints = get_type_hints(record)
    return [(field.name, hints[field.name]) for field in fields(record) if field.init]
