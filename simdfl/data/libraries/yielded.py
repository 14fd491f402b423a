"""Samples that another library yields: copies in memory, their limit, and what is known of how they were read."""

import sys
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from simdfl.errors import UserError
from simdfl.limits import DATA_BYTES, DATA_ITEMS
from simdfl.notices import Notice
from simdfl.units import format_bytes

WHERE = "learning.dataset"
READING = "simdfl.reading"
"""The entry of a DataFrame's ``attrs`` that holds its :class:`Reading`."""


@dataclass(frozen=True)
class Reading:
    """What samples keep of their source, which is read before there is a run to tell.

    Parameters
    ----------
    notices : tuple of Notice
        For every run on them.
    are_tensors : bool
        Whether torch would hand them to a module as they are.
    classes : dict
        The names of a ``ClassLabel`` by its column.
    """

    notices: tuple[Notice, ...] = ()
    are_tensors: bool = False
    classes: dict[str, list[str]] = field(default_factory=dict)


@dataclass(frozen=True, eq=False)
class ImageInMode:
    """A PIL `image` or its file, and the `mode` of Pillow that its column states."""

    image: Any
    mode: str


def is_of(value: Any, module: str, name: str) -> bool:
    """Return whether a value is of a library's class, which whoever has such a value has imported."""
    kind = getattr(sys.modules.get(module), name, None)
    return isinstance(kind, type) and isinstance(value, kind)


def is_tensor(value: Any) -> bool:
    """Return whether a value is a tensor of torch."""
    return hasattr(value, "detach")


def is_pil_image(value: Any) -> bool:
    """Return whether a value is an image of Pillow."""
    return hasattr(value, "getbands")


def values_in(sample: Any) -> list[Any]:
    """Return the values of a record, the parts of a tuple, or the sample itself."""
    if isinstance(sample, Mapping):
        return list(sample.values())
    return list(sample) if isinstance(sample, (tuple, list)) else [sample]


def as_numpy(value: Any) -> Any:
    """Return a tensor, or whatever else NumPy takes, as an array, which may share its memory."""
    import numpy as np

    if not is_tensor(value):
        return np.asarray(value)
    try:
        return value.numpy(force=True)
    except TypeError:  # it is sparse, or of a type that NumPy lacks
        return value.to_dense().float().numpy(force=True)


def as_nested_lists(cell: Any) -> Any:
    """Return arrays of arrays, as Arrow gives them, as lists."""
    holds_objects = getattr(cell, "ndim", 0) and cell.dtype == "object"
    return [as_nested_lists(part) for part in cell] if holds_objects else cell


def in_memory(value: Any) -> Any:
    """Return a sample that depends on no open file, and on no tensor or buffer that its source uses again."""
    if isinstance(value, (int, float, str)):
        return value
    if hasattr(value, "ndim"):
        return as_numpy(value).copy()[()]
    if isinstance(value, (tuple, list)):
        parts = [in_memory(part) for part in value]
        return tuple(parts) if isinstance(value, tuple) else parts
    if isinstance(value, Mapping):
        return {key: in_memory(part) for key, part in value.items()}
    if is_pil_image(value):
        value.load()
    return value


def size_bytes_of(value: Any) -> int:
    """Return roughly what a sample takes once it is in float32."""
    if hasattr(value, "ndim"):
        return 4 * int(value.numel() if is_tensor(value) else value.size)
    if isinstance(value, (tuple, list, Mapping)):
        return sum(map(size_bytes_of, values_in(value)))
    if is_pil_image(value):
        return int(value.width * value.height * len(value.getbands()))
    return len(value) if isinstance(value, (str, bytes)) else 4


def bounded(samples: Iterable[Any], is_stream: bool = True) -> Iterator[Any]:
    """Yield samples until they exceed the limit of bytes, or those of a stream the limit of their number."""
    size_bytes = 0
    for count, sample in enumerate(samples, 1):
        size_bytes += size_bytes_of(sample)
        check_limits(count if is_stream else 0, size_bytes)
        yield sample


def check_limits(n_streamed: int, size_bytes: int) -> None:
    """Refuse more samples than a data file may have."""
    if n_streamed > DATA_ITEMS or size_bytes > DATA_BYTES:
        raise UserError(
            f"{WHERE}: yields more than the limit of {DATA_ITEMS:_} streamed samples or "
            f"{format_bytes(DATA_BYTES)}; give a part of it, or smaller images"
        )
