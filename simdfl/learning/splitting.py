"""Samples in one pool, and how they become training and test samples."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any

import numpy as np

from simdfl.errors import UserError
from simdfl.learning.data import Dataset
from simdfl.learning.labels import Labels, listed
from simdfl.notices import notify

WHERE = "learning.dataset"
TEST_FRACTION = 0.2
TEST_SPLITS = ("test", "validation", "valid", "val", "dev")
"""Names of parts that are never trained on; the first that has labels is tested on."""


def sort_splits(
    parts: Any, needs_test: bool, has_labels: Callable[[Any], bool] = lambda part: True
) -> tuple[dict[Any, Any], dict[Any, Any]]:
    """Return by their keys the training parts, several if each is a user's, and the test part if there is one.

    Parameters
    ----------
    parts : list or dict
        Of tables or of pairs (x, y). A list of two is a training and a test part: a run has at least four peers.
    needs_test : bool
        False if test samples are given apart.
    has_labels : callable
        Tells whether a part can be tested on.

    Raises
    ------
    UserError
        If no part is left to train on.

    Examples
    --------
    >>> sort_splits({"bern": 1, "chur": 2, "Test": 3}, True)
    ({'bern': 1, 'chur': 2}, {'Test': 3})
    """
    if not isinstance(parts, Mapping):
        parts = dict(zip(("train", "test"), parts) if len(parts) == 2 and needs_test else enumerate(parts))
    by_word = {str(key).lower(): key for key in parts}
    held = [by_word[word] for word in TEST_SPLITS if word in by_word]
    trained = [by_word["train"]] if "train" in by_word else [key for key in parts if key not in held]
    if not trained:
        raise UserError(f"{WHERE}: has only the splits {listed(held)}; add 'train', or give one of them alone")
    tested = ([key for key in held if has_labels(parts[key])] or held)[:needs_test]
    if unused := [key for key in parts if key not in (*trained, *tested)]:
        notify(f"{WHERE}: of the splits, {listed([*trained, *tested])} are used, and {listed(unused)} left out.")
    return {key: parts[key] for key in trained}, {key: parts[key] for key in tested}


def hold_out(
    rng: np.random.Generator, labels: Labels, users: np.ndarray | None, fraction: float | None
) -> np.ndarray:
    """Return which samples (n,) bool are drawn for testing; every class and user keeps one for training.

    Raises
    ------
    UserError
        If the fraction is impossible, or no sample can be spared.
    """
    fraction = TEST_FRACTION if fraction is None else fraction
    if not 0 < fraction < 1:
        raise UserError(f"{WHERE}.params.test_fraction: must be above 0 and below 1, got {fraction}")
    order = rng.permutation(len(labels.y))
    is_spare = np.ones(len(order), dtype=bool)
    is_spare[-1:] = False
    for groups in (labels.y if labels.y.dtype.kind == "i" else None, users):
        if groups is not None:  # the last of each, so that those drawn first are rarely passed over
            is_spare[::-1][np.unique(groups[order][::-1], return_index=True)[1]] = False
    drawn = order[is_spare][: max(1, round(fraction * len(order)))]
    if not len(drawn):
        raise UserError(
            f"{WHERE}: none of the {len(order)} samples can be spared for testing, as each is the only one of "
            "its class or user; choose another label, or give test samples"
        )
    return np.isin(np.arange(len(order)), drawn)


def note_own_test(fraction: float | None) -> None:
    """Say that a test fraction is not used, if one is given beside test samples."""
    if fraction is not None:
        notify(f"{WHERE}.params.test_fraction has no effect, as test samples are given.")


def split(
    name: str,
    x: np.ndarray,
    labels: Labels,
    is_test: np.ndarray,
    users: np.ndarray | None = None,
    trained_rows: np.ndarray | None = None,
    user_names: Sequence[str] = (),
) -> Dataset:
    """Return the data set of samples x : (n, *shape); `users` (n,) says whose they are, as in `user_names`."""
    is_train, x = ~is_test, x.astype(np.float32, copy=False)
    present, users = ((), None) if users is None else np.unique(users[is_train], return_inverse=True)
    return Dataset(
        name,
        x[is_train],
        labels.y[is_train],
        x[is_test],
        labels.y[is_test],
        labels.n_classes,
        class_names=labels.names,
        users=users,
        user_names=tuple(user_names[user] for user in present),
        trained_rows=trained_rows,
    )
