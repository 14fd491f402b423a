"""Conversion of users' sequences and mappings into the tables, pairs and lists that the data readers take."""

from collections.abc import Iterator, Mapping, ValuesView
from typing import Any

import numpy as np

from simdfl.data.libraries.loaded_samples import Samples
from simdfl.data.loaders.bag_of_words import are_texts
from simdfl.data.loaders.own_arrays import PARTS, is_pairs
from simdfl.data.loaders.pixels import is_image
from simdfl.data.loaders.tables import is_tables
from simdfl.data.splits import count_trained
from simdfl.data.splitting import WHERE
from simdfl.errors import UserError

PAIR_KEYS = (("x", "y"), ("data", "target"))
"""Of samples and targets in a mapping; the second are those of scikit-learn's data sets."""


def in_usual_form(data: Any) -> Any:
    """Return records and columns as a DataFrame, single samples as a pair (x, y), and other sequences as lists.

    >>> in_usual_form({"bern": [{"age": 3, "label": "a"}]})["bern"].shape
    (1, 2)

    Raises
    ------
    UserError
        If columns are not equally long.
    """
    if isinstance(data, np.ndarray) and data.dtype.names:
        data = {name: data[name] for name in data.dtype.names}
    if is_tables(data) or hasattr(data, "ndim"):
        return data
    if isinstance(data, Mapping):
        return _of_mapping(data)
    if isinstance(data, (Iterator, ValuesView)):
        data = list(data)
    if not _is_sequence(data) or not len(data):
        return data
    items = [data[index] for index in range(len(data))]
    # The items of PyTorch's data sets are samples, even where their targets would make them look like sites.
    are_samples = isinstance(data, Samples) and data.reading.are_tensors
    if all(isinstance(item, Mapping) and (are_samples or _is_record(item)) for item in items):
        from simdfl.data.loaders.frames import frame_of_records

        return frame_of_records([dict(item) for item in items])
    if all(isinstance(item, (tuple, list)) and len(item) == 2 and is_image(item[0]) for item in items):
        import pandas as pd

        labels = [np.asarray(label).tolist() for _, label in items]
        return pd.DataFrame({"image": pd.Series([image for image, _ in items], dtype=object), "label": labels})
    if all(isinstance(item, tuple) and len(item) == 2 and _is_single(item[1]) for item in items):
        texts, labels = map(list, zip(*items))
        if are_texts(texts):
            return texts, labels
    if are_samples:
        return _stacked(items)
    if all(map(_is_sample, items)):
        return [np.asarray(x) for x, _ in items], [np.asarray(y) for _, y in items]
    if is_pairs(data):
        return data
    parts = [in_usual_form(item) for item in items]
    return tuple(parts) if isinstance(data, tuple) else parts


def count_sites(data: Any, has_test: bool) -> int:
    """Return how many tables or pairs are trained on; without other test samples, the second of two is none."""
    parts = in_usual_form(data)
    if not isinstance(parts, (Mapping, list, tuple)) or not (is_tables(parts) or is_pairs(parts)):
        return 1
    if isinstance(parts, Mapping):
        return count_trained(parts)
    return 1 if is_pairs([parts]) or (len(parts) == 2 and not has_test) else len(parts)


def _is_sequence(data: Any) -> bool:
    """Return whether data have a length and items by number, as PyTorch's data sets do."""
    return (
        hasattr(data, "__getitem__") and hasattr(data, "__len__") and not isinstance(data, (str, bytes, Mapping))
    )


def _is_record(item: Mapping[Any, Any]) -> bool:
    return any(np.isscalar(value) or is_image(value) for value in item.values())


def _stacked(items: list[Any]) -> tuple[np.ndarray, np.ndarray]:
    """Return the samples and the targets of a ``Dataset``'s pairs."""
    if any(isinstance(item, Mapping) or isinstance(item[0], (Mapping, str)) for item in items):
        raise UserError(f"{WHERE}: the Dataset's samples are texts or dicts; let each be one tensor of numbers")
    try:
        x, y = (np.array(side) for side in zip(*items))
    except ValueError as error:
        raise UserError(f"{WHERE}: the Dataset's items differ in shape; resize or pad all alike") from error
    return x, y


def _is_sample(item: Any) -> bool:
    """Return whether an item is one sample with its label."""
    if not isinstance(item, (tuple, list)) or len(item) != 2 or np.isscalar(item[0]):
        return False
    return _is_sequence(item[0]) and getattr(item[0], "ndim", 1) > 0 and _is_single(item[1])


def _is_single(value: Any) -> bool:
    return value is None or np.isscalar(value) or getattr(value, "ndim", None) == 0


def _unnested(parts: dict[Any, Any]) -> dict[Any, Any]:
    """Return splits by site, or sites by split, under keys such as ``bern/train``."""
    flat = {}
    for key, part in parts.items():
        is_nested = isinstance(part, Mapping) and (is_tables(part) or is_pairs(part))
        flat.update({f"{key}/{inner}": one for inner, one in part.items()} if is_nested else {key: part})
    return flat


def _of_mapping(data: Mapping[Any, Any]) -> Any:
    by_word = {str(key).lower(): value for key, value in data.items()}
    if by_word.keys() == set(PARTS):
        return tuple(by_word[key] for key in PARTS)
    if {"data", "target", "feature_names"} <= data.keys() and np.ndim(data["target"]) == 1:
        return _of_mapping(
            {**dict(zip(data["feature_names"], np.asarray(data["data"]).T)), "target": data["target"]}
        )
    for x, y in PAIR_KEYS:
        if y in by_word and getattr(by_word.get(x), "ndim", 0) > 1 and (x == "data" or len(data) == 2):
            return by_word[x], by_word[y]
    values = list(data.values())
    are_columns = all(_is_sequence(value) and len(value) and not is_tables(value) for value in values)
    if not are_columns or not any(_is_single(next(iter(value))) for value in values):
        return _unnested({key: in_usual_form(value) for key, value in data.items()})
    if len(set(map(len, values))) > 1:
        told = ", ".join(f"{key} has {len(value)}" for key, value in data.items())
        raise UserError(f"{WHERE}: the columns must be equally long, but {told}")
    import pandas as pd

    return pd.DataFrame(
        {key: value.tolist() if hasattr(value, "tolist") else list(value) for key, value in data.items()}
    )
