"""The rows that a partition's index lists name; whatever reads the data holds out others for testing."""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import NamedTuple

import numpy as np

from simdfl.data.doubts import refuse_guess


class Listed(NamedTuple):
    """The `rows` (k,) of the source, and whether a stated test fraction `may_take` some if others are too few."""

    rows: np.ndarray
    may_take: bool


_LISTED: ContextVar[Listed | None] = ContextVar("listed rows", default=None)


@contextmanager
def training_on(listed: Listed | None) -> Iterator[None]:
    """Keep some rows for training, in any reader that is called within a block, also by a user's function."""
    token = _LISTED.set(listed)
    try:
        yield
    finally:
        _LISTED.reset(token)


def drawn_for_testing(shuffled: np.ndarray, count: int, kept: np.ndarray | None = None) -> np.ndarray:
    """Return the first `count` of some samples, those that no list names first.

    `kept` (n_rows,) bool says which rows of the source the samples are, if not all.

    Raises
    ------
    UserError
        If the lists leave too few.
    """
    if (listed := _LISTED.get()) is None:
        return shuffled[:count]
    is_listed = np.isin(shuffled if kept is None else np.flatnonzero(kept)[shuffled], listed.rows)
    drawn = np.argsort(is_listed, kind="stable")[:count]
    if is_listed[drawn].any() and not listed.may_take:
        refuse_guess(
            f"learning.partition: its lists leave {np.count_nonzero(~is_listed):,} rows for the {count:,} test "
            "samples; give test data, or state learning.dataset.params.test_fraction, which takes unlisted rows "
            "first"
        )
    return np.asarray(shuffled[drawn])
