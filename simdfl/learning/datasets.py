"""All data sets by name, and data of one's own."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

import numpy as np

from simdfl.errors import UserError
from simdfl.learning.data import Dataset, load_digits, make_synthetic
from simdfl.learning.files import data_folder
from simdfl.learning.images import load_cifar10, load_fashion_mnist, load_mnist
from simdfl.learning.texts import load_python_reference, load_text, load_tiny_shakespeare
from simdfl.registry import bind, find, parameters_of

PARTS = ("x_train", "y_train", "x_test", "y_test")

Arrays = tuple[np.ndarray, np.ndarray, np.ndarray, np.ndarray]

DATASETS: dict[str, Callable[..., Dataset | Arrays]] = {
    "digits": load_digits,
    "synthetic": make_synthetic,
    "mnist": load_mnist,
    "fashion_mnist": load_fashion_mnist,
    "cifar10": load_cifar10,
    "text": load_text,
    "tiny_shakespeare": load_tiny_shakespeare,
    "python_reference": load_python_reference,
}


def load_dataset(
    name: Any,
    params: Mapping[str, Any],
    rng: np.random.Generator,
    where: str = "learning.dataset",
) -> Dataset:
    """Return a data set.

    Parameters
    ----------
    name : str or object
        Name in ``DATASETS``; or one's own, as ``"module:Name"`` or the object itself: the arrays
        ``(x_train, y_train, x_test, y_test)``, or a function that returns them and may take `rng`.
    params : mapping
        Its parameters.
    rng : np.random.Generator
        Shuffles and draws.
    where : str
        Key path for messages.

    Raises
    ------
    UserError
        If the name or a parameter is unknown, a value impossible, or a file missing or damaged.
    """
    found: Any = find(f"{where}.name", name, DATASETS, ready=object)
    if callable(found):
        given: dict[str, Any] = {"rng": rng, "folder": None}
        takes = parameters_of(found)
        if "folder" in takes:
            given["folder"] = data_folder()
        found = bind(f"{where}.params", found, params, {key: given[key] for key in given if key in takes})
    return found if isinstance(found, Dataset) else from_arrays(found, where)


def from_arrays(arrays: Any, where: str = "data") -> Dataset:
    """Return a data set of plain arrays ``(x_train, y_train, x_test, y_test)``; they are copied.

    Records are rows or images (n, height, width, channels) of finite numbers, labels whole numbers from 0.

    >>> from_arrays(([[0.5, 1], [2, 3]], [0, 1], [[1, 1]], [1])).n_classes
    2

    Raises
    ------
    UserError
        That says which array is not so.
    """
    if not isinstance(arrays, (tuple, list)) or len(arrays) != len(PARTS):
        got = len(arrays) if isinstance(arrays, (tuple, list)) else f"a {type(arrays).__name__}"
        raise UserError(f"{where}: needs the four arrays ({', '.join(PARTS)}), got {got}")
    try:
        x_train, y_train, x_test, y_test = (np.array(array) for array in arrays)
    except ValueError as error:
        raise UserError(f"{where}: records and labels must be arrays; give every row the same length") from error
    for x, y, part in ((x_train, y_train, "train"), (x_test, y_test, "test")):
        if x.ndim < 2 or len(x) == 0 or y.shape != (len(x),):
            raise UserError(
                f"{where}: x_{part} must be records (n, …) and y_{part} their labels (n,), "
                f"got shapes {x.shape} and {y.shape}"
            )
        if x.dtype.kind not in "biuf" or not np.isfinite(x).all():
            raise UserError(f"{where}: x_{part} must hold finite numbers")
        if y.dtype.kind not in "iu" or y.min() < 0:
            raise UserError(
                f"{where}: y_{part} must hold whole numbers from 0; "
                "np.unique(labels, return_inverse=True)[1] makes them of any labels"
            )
    if x_train.shape[1:] != x_test.shape[1:]:
        raise UserError(
            f"{where}: records have shape {x_train.shape[1:]} in x_train and {x_test.shape[1:]} in x_test"
        )
    n_classes = int(max(y_train.max(), y_test.max())) + 1
    if n_classes < 2:
        raise UserError(f"{where}: all labels are 0; there must be at least two classes")
    of_train, of_test = (
        (x.astype(np.float32), y.astype(np.int32)) for x, y in ((x_train, y_train), (x_test, y_test))
    )
    return Dataset("own", *of_train, *of_test, n_classes)
