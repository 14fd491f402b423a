"""Data given as arrays: split into training and test samples, in one pair, or in a pair for each peer."""

import math
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, cast

import numpy as np

from simdfl.data.dataset import IGNORED, Dataset
from simdfl.data.labels import are_ignored, listed, read_labels
from simdfl.data.loaders.bag_of_words import are_texts, hashed, only_column
from simdfl.data.named_splits import divide, tests_by_site
from simdfl.data.sparse_rows import SparseRows, concatenated, is_sparse
from simdfl.data.splitting import (
    WHERE,
    check_test_labels,
    hold_out,
    note_own_test,
    split,
    user_numbers,
)
from simdfl.data.tabular import key_of
from simdfl.errors import UserError
from simdfl.notices import notify

PARTS = ("x_train", "y_train", "x_test", "y_test")
FORMS = "a pair (x, y) or one for each peer, a DataFrame, or a data set or loader of PyTorch or Hugging Face"

Parts = Mapping[str, Sequence[Any]]
"""Pairs (x, y) by the suffix with which messages call them, such as ``_train`` or `` of peer 3``."""


def from_arrays(arrays: Any, where: str = "data", classes: bool = True) -> Dataset:
    """Return a data set of plain arrays ``(x_train, y_train, x_test, y_test)``; they are copied.

    Samples are rows or images (n, height, width, channels) of finite numbers, a sparse matrix, or texts. For the
    labels and `classes` see :func:`~simdfl.data.labels.read_labels`.

    >>> from_arrays(([[0.5, 1], [2, 3]], [0, 1], [[1, 1]], [1])).n_classes
    2

    Raises
    ------
    UserError
        That says which array is not so.
    """
    check_four_arrays(arrays, where)
    return from_parts("own", {"_train": arrays[:2]}, {"_test": arrays[2:]}, None, classes, None, (), where=where)


def check_four_arrays(arrays: Any, where: str) -> None:
    """Refuse data that are not one array for each of the :data:`PARTS`."""
    if not isinstance(arrays, (tuple, list)) or len(arrays) != len(PARTS):
        got = len(arrays) if isinstance(arrays, (tuple, list)) else f"a {type(arrays).__name__}"
        raise UserError(f"{where}: needs the four arrays ({', '.join(PARTS)}), got {got}; or give {FORMS}")


def is_pairs(data: Any) -> bool:
    """Return whether data are a pair (x, y), or a list or dict of pairs."""
    parts = list(data.values()) if isinstance(data, Mapping) else data
    return is_pair(data) or (isinstance(parts, (tuple, list)) and len(parts) > 0 and all(map(is_pair, parts)))


def is_pair(data: Any) -> bool:
    """Return whether data are one pair (x, y)."""
    if not isinstance(data, (tuple, list)) or len(data) != 2:
        return False
    if are_texts(data[0]):
        return True
    if hasattr(data[0], "ndim"):
        return bool(data[0].ndim > 1 or getattr(data[1], "ndim", 0))
    return isinstance(data[0], list) and all(isinstance(record, (list, np.ndarray)) for record in data[0])


def from_pairs(
    data: Any, rng: np.random.Generator, classes: bool, *, test: Any = None, test_fraction: float | None = None
) -> Dataset:
    """Return the data set of one pair (x, y), of a training and a test pair, or of a pair for each peer.

    Parameters
    ----------
    data : pair, or list or dict of pairs
        Two pairs are training and test samples, as Keras returns them.
    rng : np.random.Generator
        Draws the test samples.
    classes : bool
        Whether the targets are classes.
    test : pair or dict of pairs, optional
        Test samples, of all or by site.
    test_fraction : float, optional
        Part of all samples that is held out if there are no test samples; 0.2 unless given.
    """
    return of_pairs(data, rng, classes, test, test_fraction, "params.test: (x, y)")


def of_pairs(
    data: Any, rng: np.random.Generator, classes: bool, test: Any, test_fraction: float | None, test_key: str
) -> Dataset:
    """Return what :func:`from_pairs` does, for a reader that takes test samples under `test_key`."""
    given = tests_by_site(test)
    if not all(map(is_pair, given.values())):
        raise UserError(f"{WHERE}.params.test: must be a pair (x, y), got a {type(test).__name__}")
    trained, tested = divide({"": data} if is_pair(data) else data, given)
    parts = {_suffix(key): pair for key, pair in trained.items()}
    tests = {"_test" + (_suffix(key) if len(tested) > 1 else ""): pair for key, pair, _ in tested}
    users = [str(key) for key in trained] if len(trained) > 1 else []
    owners = [one.owner for one in tested] if users else []
    dataset = from_parts("own", parts, tests, rng, classes, test_fraction, users, owners)
    if not tests and test_fraction is None:
        notify(
            f"{WHERE}: {len(dataset.y_test)} of the samples are held out for testing; set params.test_fraction, "
            f"or give {test_key}.",
            "held_out",
            WHERE,
        )
    return replace(dataset, weights=_weights(list(trained.values()), dataset))


def _weights(parts: Sequence[Any], dataset: Dataset) -> np.ndarray | None:
    """Return the training samples' weights (n_train,) as integers with a sum of at most 2^32, if any."""
    given = [getattr(part, "weights", None) for part in parts]
    given = [one if one is None or len(one) == len(part[1]) else None for one, part in zip(given, parts)]
    if all(weights is None for weights in given):
        return None
    by_part = [
        np.ones(len(part[1])) if weights is None else weights * (len(weights) / math.fsum(weights))
        for part, weights in zip(parts, given, strict=True)
    ]
    joined = np.concatenate(by_part)[dataset.source_rows]
    return np.asarray(np.ceil(joined / joined.max() * (2**32 // len(joined))), np.int64)


def _suffix(key: Any) -> str:
    """Return what messages append to x and y for a part."""
    return {"": "", "train": "_train"}.get(key, f" of peer {key}" if isinstance(key, int) else f" of {key!r}")


def from_parts(
    name: str,
    parts: Parts,
    tests: Parts,
    rng: np.random.Generator | None,
    classes: bool,
    test_fraction: float | None,
    user_names: Sequence[str],
    test_user_names: Sequence[str] = (),
    where: str = WHERE,
) -> Dataset:
    """Return the data set of training parts, each a user's if these are named; without `tests`, hold some out."""
    x, y, part = join_pairs({**parts, **tests}, where)
    has_label = _has_label(y, part, [*parts, *tests], where) if classes else np.ones(len(y), bool)
    trained_rows = has_label[part < len(parts)]
    if not has_label.all():
        x, y, part = x.compress(has_label, axis=0), y[has_label], part[has_label]
    labels = read_labels(y, f"{where}: y", classes, keeps_numbers=True)
    users = part if user_names else None
    if test_user_names:
        users = user_numbers([*user_names, *test_user_names], user_names)[part]
    if tests:
        note_own_test(test_fraction)
        check_test_labels(labels, part >= len(parts))
        kept = None if trained_rows.all() else trained_rows
        return split(name, x, labels, part >= len(parts), users, kept, user_names)
    assert rng is not None
    is_test = hold_out(rng, labels, users, test_fraction, has_label)
    trained_rows[has_label] = ~is_test
    return split(name, x, labels, is_test, users, trained_rows, user_names)


def _has_label(y: np.ndarray, part: np.ndarray, suffixes: list[str], where: str) -> np.ndarray:
    """Return which samples (n,) count; a notice tells of the others."""
    lacks = are_ignored(y)
    if lacks.any():
        if empty := np.setdiff1d(part, part[~lacks]).tolist():
            raise UserError(f"{where}: y{suffixes[empty[0]]} holds only the ignored {IGNORED}; give it labels")
        sentence = f"{where}: {lacks.sum()} of {len(y)} samples have only the label {IGNORED}, and are left out."
        notify(sentence, "unlabelled_rows", WHERE)
    return ~lacks


def join_pairs(parts: Parts, where: str) -> tuple[np.ndarray, np.ndarray, np.ndarray]:
    """Return the samples of all parts, their targets, and the number of the part that each came from."""
    has_texts = any(are_texts(x) for x, _ in parts.values())
    read = {suffix: _read_pair(pair, suffix, where, has_texts) for suffix, pair in parts.items()}
    xs, ys = (
        _in_one_order({f"{side}{key}": (read[key][at], _column_names(parts[key][at])) for key in parts}, where)
        for at, side in enumerate("xy")
    )
    first, *others = read
    for suffix in others:
        for what, name, one, other in zip(("samples", "targets"), "xy", read[first], read[suffix]):
            if one.shape[1:] != other.shape[1:]:
                raise UserError(
                    f"{where}: {what} have shape {one.shape[1:]} in {name}{first} and {other.shape[1:]} in "
                    f"{name}{suffix}"
                )
    if len({y.dtype.kind in "US" for y in ys if y.dtype.kind != "O"}) > 1:
        raise UserError(f"{where}: some labels are texts and others numbers; give all in one way")
    return concatenated(xs), np.concatenate(ys), np.repeat(np.arange(len(xs)), [len(x) for x in xs])


def _in_one_order(parts: Mapping[str, tuple[np.ndarray, list[str]]], where: str) -> list[np.ndarray]:
    """Return arrays, given with their columns' names, in the order of the first that names its columns.

    A single target (n,) may have any name.
    """
    named = {what: names for what, (array, names) in parts.items() if names and array.ndim > 1}
    first = min(named, key=lambda what: _are_numbered(named[what]), default="")
    return [
        _by_name(array, names, named[first], where, what, first) if what in named else array
        for what, (array, names) in parts.items()
    ]


def _by_name(array: np.ndarray, given: list[str], first: list[str], where: str, what: str, of: str) -> np.ndarray:
    """Return an array whose columns have the `given` names in the order of the `first`, which are those `of`."""
    names, wanted = given, first
    if set(names) != set(wanted):
        names, wanted = ([key_of(name) for name in some] for some in (names, wanted))
    if names == wanted:
        return array
    if len(set(names)) == len(names) == len(wanted) and set(names) == set(wanted):
        return array[:, [names.index(name) for name in wanted]]
    if _are_numbered(given):
        return array
    raise UserError(
        f"{where}: {what} has the columns {listed(given)}, and {of} has {listed(first)}; name them alike, or "
        "give arrays to pair them by position"
    )


def _are_numbered(names: list[str]) -> bool:
    """Return whether columns have only the numbers that pandas gives them."""
    return set(names) == set(map(str, range(len(names))))


def _column_names(table: Any) -> list[str]:
    """Return the names of the columns in a table of pandas, Polars or Arrow; none for an array."""
    kind = type(table)  # an instance of pandas would take a column or a label for the attribute
    names = (
        table.column_names if hasattr(kind, "column_names") else table.columns if hasattr(kind, "columns") else ()
    )
    return list(map(str, names))


def _read_pair(pair: Sequence[Any], suffix: str, where: str, has_texts: bool) -> tuple[np.ndarray, np.ndarray]:
    x, y = pair
    try:
        x, y = _as_samples(x, has_texts), y.toarray() if is_sparse(y) else np.asarray(y)
    except ValueError as error:
        raise UserError(f"{where}: samples and labels must be arrays; give every row the same length") from error
    if x.ndim < 2 or x.size == 0 or y.size == 0 or y.shape[:1] != (len(x),):
        raise UserError(
            f"{where}: x{suffix} must be samples (n, …) and y{suffix} their labels (n,), "
            f"got shapes {x.shape} and {y.shape}"
        )
    must = f"{where}: x{suffix} must hold finite numbers"
    y = y[:, 0] if y.shape[1:] == (1,) else y
    if isinstance(x, SparseRows):
        if not (is_finite := np.isfinite(x.matrix.data)).all():
            record, column = (axis[is_finite.argmin()] for axis in x.matrix.tocoo().coords)
            raise UserError(f"{must}; correct column {column} (counted from 0) of sample {record}")
        return cast(np.ndarray, x), y
    try:
        with np.errstate(over="ignore"):
            numbers = x.astype(np.float32) if x.dtype.kind in "biufO" else None
    except TypeError, ValueError, OverflowError:
        numbers = None
    if numbers is None:
        raise UserError(f"{must}; a DataFrame that is given whole, with params.label, may have text columns")
    if not np.isfinite(numbers).all():
        record, column, *_ = place = np.argwhere(~np.isfinite(numbers))[0].tolist()
        name = list(pair[0].columns)[column] if hasattr(pair[0], "columns") else column
        raise UserError(
            f"{must}, got {x[tuple(place)]} in column {name!r} (counted from 0) of sample {record}; a DataFrame "
            "that is given whole, with params.label, may have missing values and constant columns"
        )
    return numbers, y


def _as_samples(x: Any, has_texts: bool) -> Any:
    """Return an array, or sparse rows of a sparse matrix or of texts, of which a small part may have one word."""
    if is_sparse(x):
        return SparseRows.of(x) if x.ndim == 2 and x.dtype.kind in "biuf" else np.empty(0)
    texts = only_column(x) if has_texts else ()
    is_list = isinstance(texts, (list, tuple)) or getattr(texts, "ndim", 0) == 1
    return hashed(texts) if is_list and any(isinstance(text, str) for text in texts) else np.asarray(x)
