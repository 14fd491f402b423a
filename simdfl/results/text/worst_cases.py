"""The table of a sweep that crosses defences with attacks: each defence where it does worst."""

import pandas as pd

from simdfl.results.metrics.key_labels import key_measure
from simdfl.results.metrics.measures import SHARES, measure_of
from simdfl.results.sheet import Sheet
from simdfl.results.storage.tables import SweepTables
from simdfl.results.sweeps.design import sections_of
from simdfl.results.sweeps.estimates import STAR, as_shown, counted, estimates, has_values, worst_of
from simdfl.results.sweeps.point_labels import independent, short_names
from simdfl.scenario.sweeps.points import MAIN
from simdfl.scenario.sweeps.sweep_file import CONDITION
from simdfl.support.formatting import NONE, number

UNDER = "under"


def worst_sheets(tables: SweepTables) -> list[Sheet]:
    """Return the worst means over the attacks by all other keys, if several defences meet several attacks."""
    runs = counted(tables)
    main = runs[runs["run"] == MAIN]
    keys = independent(main, tables.keys)
    changed = {key: sections_of(tables, key) for key in keys}
    defences = [key for key in keys if "protocol" in changed[key] and "adversaries" not in changed[key]]
    attacks = [key for key in keys if changed[key] == {"adversaries"}]
    if not defences or not attacks or CONDITION in keys or not has_values(main, "byzantine"):
        return []
    names = pd.DataFrame({key: short_names(main[key]) for key in keys}, main["point"]).groupby("point").first()
    attack_of = names[attacks].agg(", ".join, axis="columns")
    if attack_of.loc[main.loc[main["byzantine"] > 0, "point"]].nunique() < 2:
        return []
    side = [key for key in keys if key not in attacks]
    row_of = names[side].apply(tuple, axis="columns")

    def worst(some: pd.DataFrame, column: str) -> list[tuple[str, str]]:
        """Return for each row the worst mean, and the attack that causes it."""
        found = dict.fromkeys(row_of, (NONE, NONE))
        for one in worst_of(estimates(some, column, keys), column, side).to_dict("records"):
            cell = _cell(column, one["mean"], one["completed"], one["seeds"])
            found[row_of[one["point"]]] = (cell, attack_of[one["point"]])
        return list(found.values())

    rows = list(dict.fromkeys(row_of))
    headings = [key_measure(key).heading for key in side]
    [learned] = as_shown(main, ["accuracy" if main["accuracy"].notna().any() else "loss"])
    is_calm = main.groupby("point")["byzantine"].transform("max") == 0
    if is_calm.any():
        headings.append(f"{measure_of(learned).name} unattacked")
        rows = [(*row, cell) for row, (cell, _) in zip(rows, worst(main[is_calm], learned))]
    for column in (learned, "attack_success"):
        if column in main and main[column].notna().any():
            headings += [f"worst {measure_of(column).name}", UNDER]
            rows = [row + cells for row, cells in zip(rows, worst(main, column))]
    numeric = tuple(place >= len(side) and heading != UNDER for place, heading in enumerate(headings))
    seeds = main.groupby("point").size().max()
    note = f"Means over {seeds} seeds." if seeds > 1 else "One seed."
    if any(cell.endswith("*") for row in rows for cell in row[len(side) :]):
        note += f" {STAR}"
    return [Sheet("worst_cases", "Worst case over the attacks", tuple(headings), rows, numeric, note)]


def _cell(column: str, mean: float, completed: int, seeds: int) -> str:
    if pd.isna(mean):
        return NONE if completed else "failed"
    value = measure_of(column).factor * mean
    return (f"{value:.1f} %" if column in SHARES else number(value)) + ("*" if completed < seeds else "")
