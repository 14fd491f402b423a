"""The split of samples into a training and a test set."""

from collections.abc import Iterable, Sequence

import numpy as np

from simdfl.data.dataset import Dataset
from simdfl.data.labels import Labels, listed
from simdfl.data.listed_rows import drawn_for_testing
from simdfl.errors import UserError
from simdfl.notices import INERT_KEY, Notice, notify

WHERE = "learning.dataset"
TEST_FRACTION = 0.2
"""Runs on files record it. Stored runs on data from a user's function do not, and rely on this value."""
TESTED_ON_TRAINING = Notice(
    f"{WHERE}: all test samples are trained on, so the figure accuracy is the training accuracy.",
    "tested_on_training",
    WHERE,
)


def hold_out(
    rng: np.random.Generator,
    labels: Labels,
    users: np.ndarray | None,
    fraction: float | None,
    kept: np.ndarray | None = None,
) -> np.ndarray:
    """Return which samples (n,) bool are drawn for testing; every class and user keeps one for training.

    `kept` (n_rows,) bool says which rows of the source the samples are, if not all.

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
    has_one_class = labels.y.dtype.kind == "i" and labels.y.ndim == 1
    for groups in (labels.y if has_one_class else None, users):
        if groups is not None:  # the last of each, so that those drawn first are rarely passed over
            is_spare[::-1][np.unique(groups[order][::-1], return_index=True)[1]] = False
    drawn = drawn_for_testing(order[is_spare], max(1, round(fraction * len(order))), kept)
    if not len(drawn):
        raise UserError(
            f"{WHERE}: none of the {len(order)} samples can be spared for testing, as each is the only one of "
            "its class or user; choose another label, or give test samples"
        )
    return np.bincount(drawn, minlength=len(order)) > 0


def note_unused(parameter: str, why: str) -> None:
    """Say that a parameter of the data set has no effect; `why` ends the sentence."""
    key = f"{WHERE}.params.{parameter}"
    notify(f"{key} has no effect{why}.", INERT_KEY, key)


def note_own_test(fraction: float | None) -> None:
    """Say that a test fraction is not used, if one is given beside test samples."""
    if fraction is not None:
        note_unused("test_fraction", ", as test samples are given")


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
    is_train, x = ~is_test, x if x.dtype == np.float32 else x.astype(np.float32)
    test_users = None if users is None else _test_users(users[is_train], users[is_test])
    present, users = ((), None) if users is None else np.unique(users[is_train], return_inverse=True)
    return Dataset(
        name,
        x.compress(is_train, axis=0),
        labels.y[is_train],
        x.compress(is_test, axis=0),
        labels.y[is_test],
        labels.n_classes,
        class_names=labels.names,
        users=users,
        user_names=tuple(user_names[user] for user in present),
        test_users=test_users,
        trained_rows=trained_rows,
        target_shape=labels.shape,
        numbering=labels.numbering,
    )


def _test_users(trained: np.ndarray, tested: np.ndarray) -> np.ndarray | None:
    """Return the users of test samples by their ranks among those who train, -1 for others; None if all are."""
    present = np.unique(trained)
    is_known = np.isin(tested, present)
    return np.where(is_known, present.searchsorted(tested), -1) if is_known.any() else None


def user_numbers(names: Iterable[str], user_names: Sequence[str]) -> np.ndarray:
    """Return the place of each name among the `user_names`, or -1.

    >>> user_numbers(["chur", "sion"], ["bern", "chur"]).tolist()
    [1, -1]
    """
    numbers = {name: number for number, name in enumerate(user_names)}
    return np.array([numbers.get(name, -1) for name in names], dtype=np.int64)


def check_test_labels(labels: Labels, is_test: np.ndarray) -> None:
    """Refuse test samples none of whose classes is trained on; give a notice if some are not."""
    if labels.y.dtype.kind != "i" or labels.y.ndim != 1:
        return
    trained, tested = np.unique(labels.y[~is_test]), labels.y[is_test]
    unseen = tested[~np.isin(tested, trained)]
    if not len(unseen):
        return
    names = labels.names or range(labels.n_classes)
    known, unknown = (listed([names[label] for label in some]) for some in (trained, np.unique(unseen)))
    if len(unseen) == len(tested):
        raise UserError(
            f"{WHERE}: the test samples have the labels {unknown}, and the training samples {known}; write the "
            "labels alike in both"
        )
    notify(
        f"{WHERE}: {len(unseen)} of {len(tested)} test samples have labels that are not trained on: {unknown}.",
        "unseen_labels",
        WHERE,
    )
