"""The rows of the table that says under which conditions a protocol breaks, and why."""

import pandas as pd

from simdfl.results.reasons import readable
from simdfl.results.sweeps.conditions import BREAKS, how_broken, loses_honest
from simdfl.scenario.sweeps.sweep_file import BASE, CONDITION


def break_rows(cells: pd.DataFrame) -> pd.DataFrame:
    """Return where a sweep's ``condition_cells`` break in most seeds, or lose honest peers in any.

    The columns are ``subject``, ``condition``, ``what`` and ``why``. Levels that fare alike share a row, whose
    condition names them unless they are all. What happens at the base already is not repeated for each condition.
    """
    rows = []
    cells = cells.assign(way=how_broken(cells), loses=loses_honest(cells))
    for subject, own in cells.groupby("subject", sort=False):
        hit = own[(own["way"] != "") | own["loses"]].copy()
        total = own[CONDITION].nunique()
        for _, alike in hit.groupby(["level", "way", "loses"], sort=False):
            if len(alike) > 1 and BASE in set(alike[CONDITION]):
                some = f"the base and {len(alike) - 1} of the {total - 1} other conditions"
                hit.loc[alike.index, CONDITION] = "every condition" if len(alike) == total else some
        for (condition, _, _), alike in hit.groupby([CONDITION, "way", "loses"], sort=False):
            levels = list(dict.fromkeys(alike["level"]))
            is_all = len(levels) == own["level"].nunique()
            where = str(condition) if is_all else f"{condition} ({_named_levels(own, levels)})"
            rows.append((subject, where, _what(alike), _why(alike)))
    return pd.DataFrame(rows, columns=["subject", CONDITION, "what", "why"])


def _what(alike: pd.DataFrame) -> str:
    """Return what happens at points that break in the same way."""
    said = []
    if way := alike["way"].iloc[0]:
        broken, runs = alike[way].sum(), alike["seeds"].sum()
        said.append(BREAKS[way] + (f" in {broken} of {runs} runs" if broken < runs else ""))
    for column, verb in (("honest_unseated", "ejects"), ("honest_banned", "slashes")):
        if alike[column].sum():
            said.append(f"{verb} honest peers ({alike[column].mean():.2g} a run)")
    return "; ".join(said)


def _why(alike: pd.DataFrame) -> str:
    """Return the first recorded reason, without its advice; for completed runs, what their figures show."""
    way = alike["way"].iloc[0]
    if way in ("failed", "aborted"):
        return readable(str(alike["reason"].iloc[0])).partition("; ")[0].rstrip(".")
    if not way:
        is_absent = alike["honest_suspended"].sum() and not alike["honest_banned"].sum()
        return "honest peers miss deadlines" if is_absent else "a single run lists the reason of each removal"
    low, high = (f"{100 * share:.0f}" for share in alike["accuracy"].agg(["min", "max"]))
    ends_at = low if low == high else f"{low} to {high}"
    seen = {
        "the twin misses it too": alike["twin_target_s"].isna().all(),
        "Byzantine peers are not removed": (alike["byzantine_removed"] < alike["byzantine"]).all(),
        f"updates are skipped ({alike['skipped_steps'].mean():.3g} a run)": alike["skipped_steps"].sum() > 0,
        f"mean accuracy ends at {ends_at} %": "accuracy" in alike["target"].iloc[0],
    }
    return "; ".join(words for words, holds in seen.items() if holds) or "training ends before it is reached"


def _named_levels(own: pd.DataFrame, levels: list[str]) -> str:
    return f"{own['level_name'].iloc[0]}: {' or '.join(levels)}".removeprefix(": ")
