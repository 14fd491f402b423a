"""Label encoding: from texts, booleans and numbers with gaps to classes numbered from 0."""

from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

import numpy as np

from simdfl.data.dataset import IGNORED, Dataset, Numbering
from simdfl.data.sites import natural_key as natural_key
from simdfl.errors import UserError
from simdfl.notices import Notice, notify

MOST_EMPTY_CLASSES = 100
"""Numbered labels of arrays keep their numbers unless more classes than this, and most of all, would be empty."""
FEW_CLASSES = 20
"""With more different labels than this, and fewer than three samples for each, they are taken for quantities."""
LISTED = 6
NO_NUMBERS = "must hold numbers for this learning.loss; for classes use cross_entropy, with an output for each"


class Labels(NamedTuple):
    """Targets of all samples, the number of a model's outputs, and the classes' names if they were numbered.

    Targets that are images or sequences are flat, and `shape` is that in which one was given.
    """

    y: np.ndarray
    n_classes: int
    names: tuple[str, ...] = ()
    shape: tuple[int, ...] = ()
    numbering: Numbering | None = None


def listed(items: Sequence[object], most: int = LISTED) -> str:
    """Return the first few items for a message.

    >>> listed(["a", "b"]), listed(range(9), 2)
    ("'a', 'b'", '0, 1 and 7 more')
    """
    more = f" and {len(items) - most} more" if len(items) > most else ""
    return ", ".join(f"{item!r:.40}" for item in items[:most]) + more


def read_labels(y: np.ndarray, what: str, classes: bool, keeps_numbers: bool = False) -> Labels:
    """Return the targets of training and test samples together.

    Parameters
    ----------
    y : (n, …) array
    what : str
        Begins a message, such as ``learning.dataset: the column 'target'``.
    classes : bool
        Whether they are classes; else they stay numbers, and two texts become 0 and 1.
    keeps_numbers : bool
        Whether integers from 0 are the classes' numbers already, as far as that is sensible.

    Raises
    ------
    UserError
        If they cannot be what `classes` says.

    Examples
    --------
    >>> read_labels(np.array(["yes", "no", "yes"]), "y", True)[:3]
    (array([1, 0, 1], dtype=int32), 2, ('no', 'yes'))
    """
    y = _typed(y, what)
    if not classes and y.dtype.kind == "U" and y.ndim == 1 and len(np.unique(y)) == 2:
        return for_one_logit(read_labels(y, what, True))
    if not classes:
        if y.dtype.kind not in "biuf" or abs(y.astype(float)).max() > np.finfo(np.float32).max:
            raise UserError(f"{what} {NO_NUMBERS}")
        if y.ndim > 2:
            return Labels(y.reshape(len(y), -1).astype(np.float32), y[0].size, shape=y.shape[1:])
        return Labels(y.astype(np.float32), 1 if y.ndim == 1 else y.shape[1])
    if y.ndim != 1 and keeps_numbers and _labels_positions(y):
        return _by_position(y, what)
    if y.ndim != 1:
        raise UserError(
            f"{what} has several values for a sample, shape {y.shape}; give one class for each (argmax undoes "
            "one-hot labels; probabilities are not taken), or choose a learning.loss for several targets"
        )
    values, codes = np.unique(y, return_inverse=True)
    are_numbers = keeps_numbers and y.dtype.kind in "iu" and values[0] >= 0
    if not are_numbers:
        _refuse_quantities(values, len(y), what)
    if are_numbers and values[-1] > 0 and not _has_many_gaps(len(values), int(values[-1]) + 1):
        _note_gaps(values, int(values[-1]) + 1, what)
        return Labels(y.astype(np.int32), int(values[-1]) + 1)
    names = tuple(str(int(value) if y.dtype.kind == "f" else value) for value in values.tolist())
    if len(names) < 2:
        raise UserError(f"{what} holds only the label {listed(names)}; there must be at least two classes")
    labels = Labels(codes.astype(np.int32), len(names), names)
    if y.dtype.kind in "iuf" and names != tuple(map(str, range(len(names)))):
        return renumbered(labels, Numbering(tuple(map(int, names))), what)
    return labels


def renumbered(labels: Labels, numbering: Numbering, what: str) -> Labels:
    """Return labels with the numbering of their source; a notice tells if that has other numbers."""
    if numbering.numbers != tuple(range(labels.n_classes)):
        given = listed(numbering.numbers)
        sentence = f"{what} holds the labels {given}; they became the classes 0 to {labels.n_classes - 1}."
        notify(Notice(sentence, "labels_numbered", "learning.dataset"))
    return labels._replace(numbering=numbering)


def with_given_numbers(data: Dataset) -> Dataset | None:
    """Return a data set whose classes have the numbers of their source again; None if these cannot be any."""
    if data.numbering is None or not data.has_classes:
        return None
    numbers, names = data.numbering
    n_classes = len(names) or max(numbers) + 1
    if min(numbers) < 0 or (not names and _has_many_gaps(len(numbers), n_classes)):
        return None
    _note_gaps(np.array(numbers), n_classes, "learning.dataset: the data set")
    given = np.array(numbers, np.int32)
    y_train, y_test = given[data.y_train], given[data.y_test]
    return replace(data, y_train=y_train, y_test=y_test, n_classes=n_classes, class_names=names, numbering=None)


def for_one_logit(labels: Labels) -> Labels:
    """Return two classes as the targets 0 and 1 of a single output."""
    return labels._replace(y=labels.y.astype(np.float32), n_classes=1)


def are_ignored(y: np.ndarray) -> np.ndarray:
    """Return which samples (n,) have no class label but ``IGNORED``."""
    if y.dtype.kind not in "if":
        return np.zeros(len(y), bool)
    return np.asarray((y == IGNORED).reshape(len(y), -1).all(axis=1))


def _labels_positions(y: np.ndarray) -> bool:
    """Return whether targets (n, …) have a class for each pixel or token, as opposed to a one-hot row."""
    if y.dtype.kind not in "biuf" or (y != np.round(y.astype(float))).any():
        return False
    return y.ndim > 2 or not (np.isin(y, (0, 1)).all() and (y.sum(axis=1) == 1).all())


def _by_position(y: np.ndarray, what: str) -> Labels:
    flat = y.reshape(len(y), -1).astype(np.int64)
    is_counted = flat != IGNORED
    if (lowest := flat[is_counted].min()) < 0:
        raise UserError(f"{what} holds the label {lowest}; give padding the label {IGNORED}, which is ignored")
    labels = read_labels(flat[is_counted], what, classes=True, keeps_numbers=True)
    flat[is_counted] = labels.y
    return labels._replace(y=flat.astype(np.int32), shape=y.shape[1:])


def _typed(y: np.ndarray, what: str) -> np.ndarray:
    """Return labels as numbers, truth values or texts, if none is missing."""
    if y.dtype.kind == "O":
        items = y.tolist()
        if any(item is None or str(item) in ("nan", "<NA>") for item in items):
            raise UserError(f"{what} lacks a label in some samples; leave these out")
        are_numbers = all(isinstance(item, (int, float, np.number, np.bool_)) for item in items)
        y = np.array(items if are_numbers else [str(item) for item in items])
    if y.dtype.kind == "f" and not np.isfinite(y).all():
        record = np.argwhere(~np.isfinite(y))[0, 0]
        raise UserError(f"{what} holds {y[record]} in sample {record}; leave out samples without a label")
    return y if y.dtype.kind in "biuf" else y.astype(str)


def _refuse_quantities(values: np.ndarray, n_records: int, what: str) -> None:
    """Refuse the targets of a regression, given their different values."""
    if values.dtype.kind not in "iuf":
        return
    fractions = values[values != np.round(values)]
    if len(fractions):
        found = f"holds numbers such as {fractions[0]:g}"
    elif len(values) > max(FEW_CLASSES, n_records / 3):
        found = f"holds {len(values)} different numbers in {n_records} samples"
    else:
        return
    raise UserError(
        f"{what} {found}, which are no classes; for a regression set learning.loss: squared_error; if they "
        "are, give them as texts, or list a table's label in params.categorical"
    )


def _has_many_gaps(n_present: int, n_classes: int) -> bool:
    return n_classes - n_present > max(MOST_EMPTY_CLASSES, n_present)


def _note_gaps(present: np.ndarray, n_classes: int, what: str) -> None:
    if empty := np.setdiff1d(np.arange(n_classes), present).tolist():
        notify(
            f"{what} holds no sample of the classes {listed(empty)}, but the model has {n_classes} outputs; "
            "np.unique(labels, return_inverse=True)[1] numbers labels without gaps.",
            "empty_classes",
            "learning.dataset",
        )
