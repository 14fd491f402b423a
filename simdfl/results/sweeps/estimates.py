"""The numbers behind every table, sentence and figure of a sweep, so that these agree.

Only completed runs count, and an interval is cut to the values that its figure can have.
"""

import math
import sys
from collections.abc import Iterable, Sequence

import numpy as np
import pandas as pd

from simdfl.results.metrics.error_bars import ErrorBar
from simdfl.results.metrics.intervals import Interval
from simdfl.results.metrics.measures import IN_REGRESSION, MORE_IS_BETTER, REGRESSION, possible
from simdfl.results.metrics.overhead import IF_REACHED, MOSTLY, OVERHEAD, target_words
from simdfl.results.storage.tables import SweepTables
from simdfl.results.sweeps.point_labels import independent
from simdfl.scenario.sweeps.points import MAIN

INTERVAL = ErrorBar()
STAR = "A star marks a mean that lacks some seeds."
OF_THE_BYZANTINE = ("byzantine_removed",)
"""Counts that cannot exceed the column ``byzantine``."""
UNBOUNDED = (*IF_REACHED, "loss", "test_loss", "r2")
"""Columns that a completed run lacks where it never reaches the target, or diverges: the worst of results."""
AGAINST_TWINS_TIME = (
    *("step_ratio", "time_to_target_ratio", "overhead_time_ratio"),
    *(f"overhead_{part}_s" for part in OVERHEAD),
)
"""Columns that measure no overhead if the twin has mostly waited for timeouts."""


def twin_of(runs: pd.DataFrame) -> str | None:
    """Return the name of the first twin, against which overhead is measured."""
    return next((str(name) for name in runs["run"].unique() if name != MAIN), None)


def target_of(runs: pd.DataFrame) -> str:
    """Return the target of :func:`counted` runs in words."""
    targets = runs.loc[runs["target_reached"].notna(), ["target_loss", "target_accuracy"]].drop_duplicates()
    if len(targets) != 1:
        if targets.empty or targets["target_accuracy"].notna().any():
            return "the target"
        return "the target loss ({:.3g} to {:.3g})".format(*targets["target_loss"].agg(["min", "max"]))
    loss, accuracy = (None if pd.isna(value) else float(value) for value in targets.iloc[0])
    return target_words(loss, accuracy, "r2" in runs)


def has_one_seed(runs: pd.DataFrame) -> bool:
    """Return whether no point of these :func:`counted` runs has a second completed seed."""
    return bool(runs.groupby(["point", "run"])["completed"].sum().max() == 1)


def counted(tables: SweepTables) -> pd.DataFrame:
    """Return all runs, without figures where they did not complete, and with derived columns.

    These are ``completed``, ``removed_share`` (of the Byzantine peers), ``honest_removed``, in regression ``r2``
    and ``test_loss``, and ``step_ratio`` and ``bytes_ratio`` if the table lacks them. A point has times and
    ratios to the target only if all its completed seeds have, as the lucky ones would flatter it.
    """
    runs = tables.runs.copy(deep=False)
    runs.attrs = {}  # pandas would copy them for every group
    done = runs["outcome"] == "completed" if "outcome" in runs else pd.Series(True, runs.index)
    figures = runs.select_dtypes("number").columns.difference(["point", "seed", *tables.keys])
    values = runs[figures].astype(float)
    runs[figures] = values.where(np.isfinite(values)).where(done, axis="index")
    runs = runs.copy()  # joins the columns into few blocks again; pandas warns of over a hundred
    runs["completed"] = done
    if tables.runs.attrs.get(REGRESSION):
        runs = runs.assign(**{shown: runs[stored] for stored, shown in IN_REGRESSION.items() if stored in runs})
    if {"byzantine", "byzantine_removed"} <= set(runs):
        runs["removed_share"] = runs["byzantine_removed"] / runs["byzantine"].where(runs["byzantine"] > 0)
    if {"honest_banned", "honest_unseated"} <= set(runs):
        runs["honest_removed"] = runs["honest_banned"] + runs["honest_unseated"]
    for column in runs.columns.intersection(list(IF_REACHED)):
        lacking = (done & runs[column].isna()).groupby([runs["point"], runs["run"]]).transform("any")
        runs[column] = runs[column].mask(lacking)
    if (twin := twin_of(runs)) is not None and "step_ratio" not in runs:
        for ratio, parts in (("step_ratio", ["step_s"]), ("bytes_ratio", ["gradient_bytes", "assurance_bytes"])):
            if set(parts) <= set(runs):
                own = runs[parts].sum(axis="columns", skipna=False)
                theirs = own.where(runs["run"] == twin).groupby([runs["point"], runs["seed"]]).transform("max")
                runs[ratio] = (own / theirs.where(theirs > 0)).where(runs["run"] == MAIN)
    return runs


def twin_timed_out(runs: pd.DataFrame) -> pd.Series:
    """Return for each run whether its twin has mostly waited for timeouts."""
    if "twin_timeout_share" not in runs:
        return pd.Series(False, runs.index)
    return runs["twin_timeout_share"].astype(float) > MOSTLY


def drawable(tables: SweepTables) -> pd.DataFrame:
    """Return the :func:`counted` runs without comparisons to the time of a twin that timed out."""
    runs = counted(tables)
    misleads = twin_timed_out(runs)
    return runs.assign(**{column: runs[column].mask(misleads) for column in AGAINST_TWINS_TIME if column in runs})


def as_shown(runs: pd.DataFrame, columns: Iterable[str]) -> list[str]:
    """Return the columns of :func:`counted` runs that show these in the terms of the sweep's task."""
    return [IN_REGRESSION.get(column, column) if "r2" in runs else column for column in columns]


def has_values(runs: pd.DataFrame, column: str) -> bool:
    """Return whether a column holds anything but gaps and zeros."""
    return column in runs and bool((runs[column].fillna(0.0) != 0.0).any())


def estimate(runs: pd.DataFrame, column: str, errorbar: ErrorBar = INTERVAL) -> Interval:
    """Return the mean of a column with its error bar; NaN for what is unknown."""
    values = [value for value in runs[column].to_numpy(dtype=float, na_value=np.nan) if math.isfinite(value)]
    if not values:
        return Interval(math.nan, math.nan, math.nan)
    least, most = possible(column)
    if column in OF_THE_BYZANTINE and "byzantine" in runs:
        most = float(runs["byzantine"].max())
    return errorbar.around(values, least, most)


def estimates(runs: pd.DataFrame, column: str, keys: Sequence[str]) -> pd.DataFrame:
    """Return a row per point and run: its keys, ``mean``, ``low``, ``high``, ``completed`` and ``seeds``."""
    groups = runs.groupby(["point", "run"], sort=False)
    found = [(*estimate(group, column), int(group["completed"].sum()), len(group)) for _, group in groups]
    places = groups.head(1)[["point", *keys, "run"]].reset_index(drop=True)
    return places.join(pd.DataFrame(found, columns=["mean", "low", "high", "completed", "seeds"]))


def unreached_points(runs: pd.DataFrame, column: str) -> set[int]:
    """Return the points that have no mean in a column because a seed misses the target."""
    if column not in IF_REACHED or column == "twin_target_s" or "target_reached" not in runs:
        return set()
    return set(runs.loc[runs["target_reached"] == 0, "point"])


def other_keys(frame: pd.DataFrame, keys: Sequence[str], taken: Sequence[str]) -> list[str]:
    """Return the keys that still tell points apart beside those `taken`."""
    rest = [key for key in keys if key not in taken]
    return [key for key in independent(frame, [*taken, *rest]) if key not in taken]


def worst_of(found: pd.DataFrame, column: str, by: Sequence[str]) -> pd.DataFrame:
    """Return the worst of the :func:`estimates` for each combination of the keys `by`.

    A point without any completed run is worse than every number. So is one without a mean of :data:`UNBOUNDED`.
    """
    badness = -found["mean"] if column in MORE_IS_BETTER else found["mean"]
    badness = badness.fillna(sys.float_info.max if column in UNBOUNDED else -math.inf)
    badness = badness.where(found["completed"] > 0, math.inf)
    groups = [found[key].map(str) for key in [*by, "run"]]
    return found.loc[badness.groupby(groups, sort=False).idxmax().to_numpy()].reset_index(drop=True)
