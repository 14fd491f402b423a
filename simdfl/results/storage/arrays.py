"""Arrow arrays from Python values.

pyarrow can make them too, but imports pandas first, which takes a tenth of the time of a short run.
"""

from collections.abc import Sequence
from typing import Any

import numpy as np
import pyarrow as pa


def make_array(values: Sequence[Any], kind: pa.DataType | None = None) -> pa.Array:
    """Return texts, truth values or numbers as an array; None and NaN become empty places.

    `kind` is the type of an array without any value.

    >>> make_array(["a", None]).to_pylist(), make_array([1, None, 2.5]).to_pylist()
    (['a', None], [1.0, None, 2.5])
    """
    known = [value for value in values if value is not None]
    if not known:
        return pa.nulls(len(values), kind)
    empty, size = "" if isinstance(known[0], str) else type(known[0])(), len(values)  # a Reference is a text too
    filled = [empty if value is None else value for value in values]
    there = _bits(np.array([value is not None and value == value for value in values]))
    if isinstance(empty, str):
        texts = [text.encode() for text in filled]
        ends = np.cumsum([0, *map(len, texts)], dtype=np.int32)
        return pa.Array.from_buffers(
            pa.string(), size, [there, pa.py_buffer(ends), pa.py_buffer(b"".join(texts))]
        )
    numbers = np.array(filled)
    data = _bits(numbers) if numbers.dtype == bool else pa.py_buffer(numbers)
    return pa.Array.from_buffers(pa.from_numpy_dtype(numbers.dtype), size, [there, data])


def _bits(truths: np.ndarray) -> pa.Buffer:
    return pa.py_buffer(np.packbits(truths, bitorder="little"))
