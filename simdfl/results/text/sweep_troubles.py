"""Which runs of a sweep went wrong, or did not test what they were meant to."""

from collections.abc import Iterator
from itertools import combinations

import pandas as pd

from simdfl.notices import CODES, INERT_KEY, restorer
from simdfl.results.metrics.figure_columns import GUARANTEES, OUTSIDE
from simdfl.results.reasons import readable
from simdfl.results.sheet import Sheet
from simdfl.results.storage.tables import SweepTables
from simdfl.results.sweeps.design import Design
from simdfl.results.sweeps.estimates import has_values
from simdfl.scenario.marks import is_within
from simdfl.scenario.sweeps.points import MAIN

MOST_NAMED = 4
EVERYWHERE = "every setting"


def troubles(tables: SweepTables, runs: pd.DataFrame) -> dict[str, pd.Series]:
    """Return for each thing that went wrong, in words, which of the :func:`.counted` runs it befell."""
    counts = ["honest_banned", "honest_unseated", "attack_steps", "fault_steps"]
    stored = tables.runs.reindex(columns=counts).astype(float)  # aborted runs remove the most peers
    kinds = {end: runs["outcome"] == end for end in runs.loc[~runs["completed"], "outcome"].unique()}
    if "target_reached" in runs:
        kinds["missed the target"] = runs["target_reached"] == 0
    if "guarantee" in runs:
        kinds["had more attackers than the threat model allows"] = runs["guarantee"].isin([OUTSIDE])
    kinds["removed honest peers"] = (stored["honest_banned"] > 0) | (stored["honest_unseated"] > 0)
    kinds["had an attack that never acted"] = runs["completed"] & (stored["attack_steps"] == 0)
    kinds["had a fault that never acted"] = runs["completed"] & (stored["fault_steps"] == 0)
    return {what: is_hit for what, is_hit in kinds.items() if is_hit.any()}


def trouble_sheet(design: Design, kinds: dict[str, pd.Series]) -> Sheet | None:
    """Return a row for each of the :func:`troubles` and each subject: how often, where and why."""
    rows = []
    for what, is_hit in kinds.items():
        for subject, own in is_hit.groupby(design.subjects.labels, sort=False):
            if own.any():
                hit = design.runs.loc[own.index[own]]
                reasons = hit.loc[hit["outcome"] == what, "reason"].dropna().value_counts().index
                why = ("for instance: " if len(reasons) > 1 else "") + "".join(map(readable, reasons[:1]))
                rows.append((str(subject), what, f"{own.sum()} of {len(own)}", _where(design, own), why))
    headings = (design.subjects.name, "what happened", "runs", "where", "why")
    sheet = Sheet("troubles", "What went wrong", headings, rows, (False, False, True, False, False))
    empty = {heading for heading, cells in zip(headings, zip(*rows)) if not any(cells)}
    return sheet.without(empty) if rows else None


def _where(design: Design, is_hit: pd.Series) -> str:
    """Name the settings in which any seed is hit, each by as few of its values as single it out."""
    is_hit = is_hit.groupby(design.runs["point"]).transform("any")
    if is_hit.all():
        return EVERYWHERE
    settings = [axis.settings[is_hit.index] for axis in design.conditions]
    names, is_left = [], is_hit.copy()
    for size in sorted({1, 2, len(settings)}):
        for some in combinations(settings, size):
            for values, own in is_hit.groupby(list(some), sort=False):
                if own.all() and is_left[own.index].any():
                    names.append(" with ".join(map(str, values)))
                    is_left[own.index] = False
    more = [f"and {len(names) - MOST_NAMED} more"] if len(names) > MOST_NAMED else []
    return "; ".join([*names[:MOST_NAMED], *more])


def guarantees(design: Design) -> Iterator[str]:
    """Yield which settings have which guarantee, if these differ. Twins do not count."""
    runs = design.runs[design.runs["run"] == MAIN]
    kinds = [kind for kind in reversed(GUARANTEES) if kind in set(runs.get("guarantee", ()))]
    if len(kinds) < 2:
        return
    said = []
    for kind in kinds:
        has_it, places = runs["guarantee"].isin([kind]), []
        for subject, own in has_it.groupby(design.subjects.labels, sort=False):
            if own.any():
                where = _where(design, own)
                places.append(f"{subject}: {where}".removeprefix(": ").removesuffix(f": {EVERYWHERE}"))
        said.append(f"{kind.replace('_', ' ')} in {has_it.sum()} ({'; '.join(places)})")
    yield f"The guarantee differs among the {len(runs)} runs: {', '.join(said)}."


def removals(design: Design) -> Iterator[str]:
    """Yield how many Byzantine peers each subject has removed, if any has."""
    runs = design.runs
    if not has_values(runs, "removed_share"):
        return
    runs = runs[runs["removed_share"].notna()]
    protocols = runs.get("protocol", design.subjects.labels)
    names = design.subjects.labels
    if (protocols.groupby(names).nunique() > 1).any():  # a factor of one_at_a_time changes the protocol
        names = (names + " " + protocols).str.strip()
    sums = runs[["byzantine_removed", "byzantine"]].groupby(names, sort=False).sum()
    counts = [f"{name} {removed:.0f} of {total:.0f}".strip() for name, removed, total in sums.itertuples()]
    yield f"Byzantine peers removed in completed runs: {'; '.join(counts)}."


def ignored_keys(tables: SweepTables) -> Iterator[str]:
    """Yield the varied keys that some runs have ignored, as their notices say."""
    restore = restorer(tables.runs.attrs.get(CODES))
    ignored = []
    for cell in tables.runs[tables.runs["run"] == MAIN].get("notices", ()):
        notices = map(restore, str(cell).splitlines())
        ignored.append(" ".join(notice.key for notice in notices if notice.code == INERT_KEY).split())
    for key in tables.keys:
        if count := sum(any(is_within(one, [key]) for one in own) for own in ignored):
            yield f"The varied key {key} has no effect in {count} of the runs that change it (column notices)."
