"""The record that declares a column; :mod:`~simdfl.results.metrics.columns` collects them."""

import math
from collections.abc import Iterable
from dataclasses import KW_ONLY, dataclass
from typing import Literal

SHARE, SIGNED, NON_NEGATIVE = (0.0, 1.0), (-math.inf, math.inf), (0.0, math.inf)
"""The usual bounds of a column."""
FACTORS = {"%": 100.0, "% of seeds": 100.0, "points": 100.0, "kB": 1e-3, "thousands": 1e-3}
"""What a stored value is multiplied by to be shown in these units; in any other, it is shown as stored."""


@dataclass(frozen=True)
class Column:
    """A column of a result table.

    Parameters
    ----------
    name : str
        Ends in the unit of the stored values, see :func:`~simdfl.results.metrics.columns.unit_of`.
    meaning : str
        For the manual, ``simdfl list columns`` and the metadata of Parquet files.
    label, unit : str
        Heading and unit in a sweep's tables and plots, see :data:`FACTORS`. Both default to what the name says.
    label_alone : str
        Replaces a label such as "of it computing" where the total does not stand beside it.
    part_of : str
        The column to which this one and its siblings add up.
    dtype : str, optional
        Its pandas type in a sweep's ``runs``, ``float64`` by default. In a sweep's ``steps``, a column takes the
        type of its values unless it declares ``float64``.
    may_be_empty : bool
        Whether it holds numbers that all rows of a run's table may lack; it is then stored as ``float64``.
    bounds : (float, float)
        The possible values, to which confidence intervals are cut. A :data:`SHARE` is drawn from 0 to 100 %.
    more_is_better : bool
        Decides which point of a sweep is the worst.
    """

    name: str
    meaning: str
    _: KW_ONLY
    label: str = ""
    unit: str = ""
    label_alone: str = ""
    part_of: str = ""
    dtype: Literal["float64", "Int64", "str"] | None = None
    may_be_empty: bool = False
    bounds: tuple[float, float] = NON_NEGATIVE
    more_is_better: bool = False


def meanings(columns: Iterable[Column]) -> dict[str, str]:
    """Return the meaning of each column, by its name."""
    return {column.name: column.meaning for column in columns}
