"""Compares the libraries and devices that have computed the runs of one sweep."""

from collections.abc import Iterable, Mapping


def differences(environments: Iterable[Mapping[str, str]]) -> str:
    """Return the entries in which environments differ, with their values; empty if there are none.

    >>> differences([{"jax": "0.8.1", "backend": "cpu"}, {"jax": "0.9.0", "backend": "cpu"}, {"jax": "0.8.1"}])
    'jax (0.8.1, 0.9.0)'
    """
    values: dict[str, set[str]] = {}
    for environment in environments:
        for name, value in environment.items():
            values.setdefault(name, set()).add(value or "none")
    return ", ".join(f"{name} ({', '.join(sorted(seen))})" for name, seen in values.items() if len(seen) > 1)
