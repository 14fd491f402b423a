"""The contents of a node's messages: copied for their receiver, with their size on the wire."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import numpy as np

from simdfl.protocols.training import Training

NUMBER_BYTES = 8


def pack(content: Any, training: Training, on_vector: Callable[[np.ndarray], np.ndarray]) -> tuple[Any, int]:
    """Return what the receiver of `content` reads, and its size in bytes.

    Float arrays of the model's shape (d,) go through `on_vector` and the run's compression. Other float arrays
    are taken for parts of a model, and grow with a nominal one.

    Raises
    ------
    ValueError
        If it holds something that has no wire format.
    """
    if content is None or isinstance(content, bool | int | float | np.number | np.bool_):
        return content, 0 if content is None else NUMBER_BYTES
    if isinstance(content, str | bytes):
        return content, len(content.encode() if isinstance(content, str) else content)
    if isinstance(content, tuple | list):
        packed = [pack(item, training, on_vector) for item in content]
        make = getattr(content, "_make", tuple)  # a named tuple stays one
        return make(item for item, _ in packed), sum(size for _, size in packed)
    if isinstance(content, dict):
        items, size_bytes = pack(list(content.items()), training, on_vector)
        return dict(items), size_bytes
    if not hasattr(content, "__array__") or (array := np.array(content)).dtype.kind not in "biuf":
        raise ValueError(
            f"a {type(content).__name__} cannot be sent; use arrays, numbers, texts and bytes, in tuples, lists "
            "and dicts"
        )
    size_bytes = array.nbytes
    if array.dtype.kind == "f" and array.shape == (training.n_parameters,):
        with np.errstate(over="ignore"):
            told = np.array(on_vector(_read_only(array.astype(np.float32))), np.float32)
        array, size_bytes = training.packing.pass_on(told)[0], training.message_bytes()
    elif array.dtype.kind == "f":
        size_bytes = training.sizes.scaled(size_bytes)
    return _read_only(array), size_bytes


def has_floats(packed: Any) -> bool:
    """Return whether what :func:`pack` has made holds a float array, and so counts as gradient traffic."""
    if isinstance(packed, tuple | dict):
        return any(map(has_floats, packed.values() if isinstance(packed, dict) else packed))
    return isinstance(packed, np.ndarray) and packed.dtype.kind == "f"


def _read_only(array: np.ndarray) -> np.ndarray:
    array.flags.writeable = False
    return array
