"""Storage for the records of ``rows``: lists of Python objects at first, arrays of C structures once packed.

``table[row].field`` means the same for such a list, for numba on a structured array, and for ctypes on that
array's memory. So one source serves both engines, and rare operations need no compiling even on packed tables.
"""

import ctypes
from dataclasses import fields, is_dataclass
from functools import cache
from operator import attrgetter
from typing import Any, get_args, get_type_hints

import numpy as np

from simdfl.network.bulk.rows import State

_C_TYPES: dict[object, Any] = {int: ctypes.c_int64, float: ctypes.c_double, bool: ctypes.c_bool}
_RECORDS: dict[str, Any] = {
    name: record
    for name, hint in get_type_hints(State).items()
    for record in get_args(hint)
    if is_dataclass(record)
}


class Tables:
    """A growing :class:`~simdfl.network.bulk.rows.State`. Growing and packing outdate all references into it."""

    def __init__(self) -> None:
        self.rows = State._make([_RECORDS[name]()] if name in _RECORDS else [] for name in State._fields)
        """The state for Python."""
        self.native = self.rows
        """The same state for the loop: NumPy's arrays once it is packed."""
        self.is_packed = False

    def share(self, **numbers: Any) -> None:
        """Set fields that belong to the transport: constant lists, or buffers that both sides use."""
        for name, values in numbers.items():
            self._set(name, values, np.asarray(values) if self.is_packed else values)

    def reserve(self, name: str, n_rows: int) -> None:
        """Let a table have at least this many rows."""
        table = getattr(self.native, name)
        if n_rows <= len(table):
            return
        if self.is_packed:
            larger = np.zeros(2 * n_rows, table.dtype)
            larger.view(np.uint8)[: table.nbytes] = table.view(np.uint8)
            self._set_packed(name, larger)
        else:
            table += [_RECORDS[name]() for _ in range(n_rows - len(table))]

    def column(self, name: str, field: str) -> list[Any]:
        """Return one field of all rows of a table, spare rows included."""
        table = getattr(self.native, name)
        return table[field].tolist() if self.is_packed else list(map(attrgetter(field), table))

    def pack(self) -> None:
        """Move all records into arrays, for compiled code."""
        self.is_packed = True
        for name, table in self.rows._asdict().items():
            if name in _RECORDS:
                values = attrgetter(*(field.name for field in fields(_RECORDS[name])))
                self._set_packed(name, np.array(list(map(values, table)), _structure(name)))
            else:
                self.share(**{name: table})

    def _set_packed(self, name: str, array: np.ndarray) -> None:
        self._set(name, (_structure(name) * len(array)).from_buffer(array), array)

    def _set(self, name: str, rows: Any, native: Any) -> None:
        self.rows = self.rows._replace(**{name: rows})
        self.native = self.native._replace(**{name: native})


@cache
def _structure(name: str) -> Any:
    """Return the C structure of a table's rows."""
    members = [(field.name, _C_TYPES[field.type]) for field in fields(_RECORDS[name])]
    return type(name, (ctypes.Structure,), {"_fields_": members, "__slots__": ()})
