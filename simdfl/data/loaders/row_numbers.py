"""Detection of row-index columns, which leak the label if the table was ever sorted by it."""

import re
from collections.abc import Collection, Sequence

import numpy as np
import pandas as pd

from simdfl.data.doubts import refuse_guess
from simdfl.data.labels import listed
from simdfl.data.splitting import WHERE

FEWEST_IN_STEP = 6
FEWEST_DENSE = 20
"""With fewer rows than these, measurements could be in step, or dense and all different, by chance."""
DENSE_SPAN = 1.5
"""A counter that was shuffled, or lost some rows, spans at most this many numbers for each row."""
DISTINCT = 0.95
"""More than this share of a counter's values differ; a few rows may be there twice."""
PANDAS_INDEX = re.compile(r"(?i)(unnamed: 0(\.\d+)*)?")
"""Its values repeat where tables were joined."""
IDENTIFIER = re.compile(
    r"(?i:(^|[\W_])(id|idx|no|nr)\.?$|^id[\W_]|^row[\W_]?(num|number)?$|^unnamed: \d)|[a-z]I[dD]$"
)


def row_counters(frames: Sequence[pd.DataFrame], features: Sequence[str], chosen: Collection[str]) -> list[str]:
    """Return the features to leave out: those that number the rows of each table, or of all together.

    `chosen` ones stay. A table with nothing else to learn from is refused.
    """
    counters = [name for name in features if name not in chosen and numbers_rows(frames, name)]
    if counters and len(counters) == len(features):
        refuse_guess(
            f"{WHERE}: there is only {listed(counters)} to learn from, which seems to number the rows; add other "
            "columns, or list it in params.features"
        )
        return []
    return counters


def numbers_rows(frames: Sequence[pd.DataFrame], name: str) -> bool:
    """Return whether a column numbers the rows of each table, or of all together."""
    if not all(_is_numeric(frame[name]) for frame in frames):
        return False
    parts = [pd.to_numeric(frame[name], errors="coerce").to_numpy(float, na_value=np.nan) for frame in frames]
    telling = [part for part in parts if len(part) >= FEWEST_IN_STEP]
    in_each = bool(telling) and all(_counts(name, part) for part in telling)
    return in_each or (len(parts) > 1 and _counts(name, np.concatenate(parts)))


def _is_numeric(column: pd.Series) -> bool:
    """Return whether a column holds numbers, or begins with integers in texts, as JSON often has them."""
    return column.dtype.kind in "iuf" or all(
        str(cell).strip().isdecimal() for cell in column.head(FEWEST_IN_STEP)
    )


def _counts(name: str, values: np.ndarray) -> bool:
    """Return whether values are different integers that are in step, dense, or called an identifier."""
    if PANDAS_INDEX.fullmatch(name) and not (values[np.isfinite(values)] % 1).any():
        return True
    for some in (values[:1000], values):  # most columns fail early
        known = some[np.isfinite(some)]
        if len(known) < FEWEST_IN_STEP or (known % 1).any() or len(np.unique(known)) <= DISTINCT * len(known):
            return False
    is_in_step = np.ptp(np.diff(known)) == 0
    is_dense = len(known) >= FEWEST_DENSE and np.ptp(known) < DENSE_SPAN * len(known)
    return bool(is_in_step or is_dense or IDENTIFIER.search(name))
