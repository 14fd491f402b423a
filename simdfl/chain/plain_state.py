"""The plain attributes of a user's Python contract as storage: their changes are found by comparison.

Declared storage (:mod:`contracts_model.storage`) meters each access. A plain dict cannot, so its entries are
noted before a transaction, and those that differ afterwards are charged as writes, and undone by a revert.
"""

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import is_dataclass
from types import SimpleNamespace
from typing import Any

import numpy as np

from contracts_model.gas import words
from contracts_model.runtime import WORD_BYTES, Contract

ABSENT = object()
CONTAINERS = (dict, list, set, deque, bytearray, np.ndarray)
_SCALARS = frozenset((int, bool, float, bytes, str, type(None)))
_OF_EVERY_CONTRACT = ("machine", "terms", "variables")


def slots_of(value: Any) -> int:
    """Return the storage slots that an immutable value fills; a long text has one more for its length.

    >>> slots_of(0), slots_of(7), slots_of("Qm" * 23), slots_of((1, 2, b"x"))
    (0, 1, 3, 3)
    """
    if isinstance(value, str | bytes):
        size_bytes = len(value.encode(errors="replace") if isinstance(value, str) else value)
        return words(size_bytes) + (size_bytes > WORD_BYTES)
    if isinstance(value, tuple | frozenset):
        return sum(map(slots_of, value))
    return int(isinstance(value, int | float | np.generic) and bool(value))


class Container:
    """A dict, list, set or array as entries by key; a :class:`~contracts_model.gas.State`."""

    def __init__(self, held: Any) -> None:
        self._held = held

    @property
    def data(self) -> dict[Any, Any]:
        """A copy of its entries."""
        held = self._held
        if isinstance(held, dict):
            return dict(held)
        if isinstance(held, set):
            return dict.fromkeys(held, True)
        return dict(enumerate(held.ravel().tolist() if isinstance(held, np.ndarray) else held))

    def restore(self, values: Mapping[Any, Any]) -> None:
        """Give entries back the values they had, in place."""
        held = self._held
        entries = {key: value for key, value in (self.data | dict(values)).items() if value is not ABSENT}
        if isinstance(held, np.ndarray):
            held.flat[:] = list(entries.values())
            return
        held.clear()
        if isinstance(held, dict | set):
            held.update(entries)
        else:
            held.extend(entries[place] for place in sorted(entries))


class PlainState:
    """The entries of all containers that a contract's attributes and `stored` values lead to, as of now."""

    def __init__(self, contract: Contract, stored: Callable[[], Iterable[Any]] = tuple) -> None:
        self._stored = stored
        self._contract = contract
        self._before = self._entries()

    def _entries(self) -> dict[int, tuple[Container, dict[Any, Any]]]:
        own = Container(vars(self._contract))
        found = {0: (own, own.data)}
        scopes = (self._contract, *type(self._contract).__mro__)
        waiting = [
            value
            for scope in scopes
            for name, value in vars(scope).items()
            if name not in _OF_EVERY_CONTRACT and not name.startswith("__")
        ]
        waiting += self._stored()
        while waiting:
            value = waiting.pop()
            if isinstance(value, tuple):
                waiting += value
            elif self._is_struct(value):
                waiting.append(vars(value))
            elif isinstance(value, CONTAINERS) and id(value) not in found:
                entries = Container(value).data
                found[id(value)] = Container(value), entries
                waiting += _nested(entries.values())
        return found

    def _is_struct(self, value: Any) -> bool:
        is_own = type(value).__module__ == type(self._contract).__module__ and not isinstance(value, Contract)
        is_record = is_own or is_dataclass(value) or isinstance(value, SimpleNamespace)
        return is_record and hasattr(value, "__dict__") and not isinstance(value, (type, *CONTAINERS))

    def changes(self) -> Iterator[tuple[Container, dict[Any, Any], dict[Any, Any]]]:
        """Yield each container that has changed since, with the old and the new values of those entries."""
        for place, (container, _) in (self._entries() | self._before).items():
            old = self._before[place][1] if place in self._before else {}
            new = container.data
            keys = [key for key in old | new if _differ(old.get(key, ABSENT), new.get(key, ABSENT))]
            if keys:
                was = {key: old.get(key, ABSENT) for key in keys} if place in self._before else {}
                yield container, was, {key: new.get(key, ABSENT) for key in keys}


def _nested(values: Iterable[Any]) -> Iterable[Any]:
    return () if _SCALARS.issuperset(map(type, values)) else values


def _differ(old: Any, new: Any) -> bool:
    return old is not new and not (type(old) in _SCALARS and type(new) in _SCALARS and repr(old) == repr(new))
