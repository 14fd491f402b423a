"""What the checks share."""

from typing import Any

import numpy as np


def insist(holds: bool, sentence: str) -> None:
    """Raise an AssertionError unless `holds`, also under ``python -O``."""
    if not holds:
        raise AssertionError(sentence)


def shortened(value: Any) -> str:
    """Return a value as a message can show it."""
    if isinstance(value, np.ndarray) and value.size > 8:
        return f"an array of shape {value.shape} and type {value.dtype}"
    text = repr(value)
    return text if len(text) <= 120 else text[:117] + "..."


def read_only(array: np.ndarray) -> np.ndarray:
    """Return the array, protected against writing."""
    array.flags.writeable = False
    return array


def as_plain(value: Any) -> Any:
    """Return a value in a form that can be compared."""
    if value is None or isinstance(value, (int, float, str)):
        return value
    if isinstance(value, np.ndarray):
        return value.shape, value.dtype.str, value.tobytes()
    if isinstance(value, (list, tuple)):
        return tuple(as_plain(item) for item in value)
    if isinstance(value, dict):
        return tuple((key, as_plain(item)) for key, item in value.items())
    return value.item() if isinstance(value, np.generic) else value
