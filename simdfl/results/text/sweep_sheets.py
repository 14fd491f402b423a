"""The results of a sweep as people read them: the tables of its points."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

import pandas as pd
from rich.box import SIMPLE_HEAD
from rich.table import Table
from rich.text import Text

from simdfl.results.metrics.columns import BREAKDOWN, LEAKAGE
from simdfl.results.metrics.error_bars import ErrorBar
from simdfl.results.metrics.intervals import LEVEL, Interval
from simdfl.results.metrics.measures import PARTS, SHARES, Measure, measure_of
from simdfl.results.metrics.overhead import IF_REACHED, TO_TARGET
from simdfl.results.notices import sweep_notes
from simdfl.results.reasons import readable
from simdfl.results.sheet import Sheet
from simdfl.results.storage.tables import SweepTables, each
from simdfl.results.sweeps.cost_split import costs_by_point
from simdfl.results.sweeps.design import design_of
from simdfl.results.sweeps.environments import differences
from simdfl.results.sweeps.estimates import as_shown, counted, estimate, has_values, target_of
from simdfl.results.sweeps.point_labels import group_names, independent
from simdfl.results.sweeps.presentation import USUAL, Presentation
from simdfl.results.text.html import render
from simdfl.results.text.privacy import privacy_note
from simdfl.results.text.summary import has_room, print_sheet
from simdfl.results.text.sweep_findings import answers, sentences_of
from simdfl.results.text.worst_cases import worst_sheets
from simdfl.support.formatting import NONE, number

if TYPE_CHECKING:
    from rich.console import Console

__all__ = ["MEASURES", "SHARES", "Measure", "measure_of", "points_sheet", "print_study", "reasons", "study_html"]

MEASURES = {
    column: measure_of(column)
    for column in (
        *("accuracy", "epsilon", "attack_success", "byzantine_removed", "honest_banned", "time_to_target_ratio"),
        *("step_s", "step_ratio", "bytes_ratio", "overhead_step_s", *PARTS["overhead_step_s"], "gas"),
        *("gradient_bytes", "assurance_bytes", *PARTS["assurance_bytes"]),
        *("gradients_per_step", "validations_per_step", "loss", "simulated_s"),
    )
}
"""The columns of the full table, the most important first: a narrow screen goes without the last ones."""
RESULTS = (
    *("accuracy", "loss", "epsilon", "time_to_target_ratio"),
    *("step_s", "step_ratio", "bytes_ratio", "simulated_s"),
)
COSTS = ("step_s", "gradient_bytes", "control_bytes", "beacon_bytes", "chain_bytes", "gas", "gradients_per_step")
UNREACHED = "unreached"
DETAILS = {
    "target": ("Until the target", ("target_reached", "target_s", "target_steps", *TO_TARGET, "fees_eth")),
    "robustness": (
        "Robustness in numbers",
        (
            *("byzantine", "byzantine_removed", "honest_banned", "honest_unseated", "honest_suspended"),
            *("applied_updates", "skipped_steps", "left_out_share", "fallback_steps"),
            *("undone_steps", "invalid_gradients_kept"),
            *("escape_probability", "worst_step_s", "last_ban_s", "attack_success"),
        ),
    ),
    "dropped": ("Updates that the aggregator dropped", ("honest_dropped_share", "byzantine_dropped_share")),
    "breakdown": ("Accuracy in detail", tuple(BREAKDOWN)),
    "leakage": ("Leakage", tuple(LEAKAGE)),
    "overhead": (
        "Overhead in numbers",
        ("twin_accuracy", "twin_step_s", "overhead_step_s", *PARTS["overhead_step_s"]),
    ),
    "traffic": ("Traffic of a peer in a step", ("gradient_bytes", "assurance_bytes", *PARTS["assurance_bytes"])),
    "work": (
        "Gas and work",
        ("gas", "gradients_per_step", "validations_per_step", "recomputed_share", "speed_up", "net_speed_up"),
    ),
}
"""The tables of a report behind its first, by name: title and columns."""


def points_sheet(tables: SweepTables) -> Sheet:
    """Return a row for every point and run: means over seeds with their intervals, under the keys as typed."""
    runs = counted(tables)
    sheet = sheet_of(tables, runs, [column for column in MEASURES if has_values(runs, column)])
    keys = independent(runs, [*tables.keys, "run"])
    return replace(sheet, headings=(*keys, *sheet.headings[len(keys) :]))


def report_sheets(tables: SweepTables) -> list[Sheet]:
    """Return the tables of a report: the main results, then a narrow one for each topic that has any figure."""
    runs = counted(tables)
    sheets = [sheet_of(tables, runs, [column for column in RESULTS if has_values(runs, column)])]
    for name, (title, columns) in DETAILS.items():
        shown = [column for column in columns if has_values(runs, column)]
        if shown and name in ("robustness", "leakage"):  # here a count of 0 is a result
            shown = [column for column in columns if column in runs and runs[column].notna().any()]
        if shown:
            has_any = runs[shown].notna().any(axis="columns").groupby(runs["run"]).transform("any")
            sheets.append(replace(sheet_of(tables, runs[has_any], shown), name=name, title=title))
    return sheets


def cost_sheets(tables: SweepTables) -> list[Sheet]:
    """Return the table of one-off and recurring costs, if the sweep measures the overhead of long jobs."""
    runs = counted(tables)
    if not has_values(runs, "step_ratio") or (costs := costs_by_point(tables)).empty:
        return []
    names = group_names(runs, independent(runs, tables.keys)).groupby(runs["point"]).first()
    units = {"s": ("time, s", 1.0), "gas": ("gas, millions", 1e-6), "bytes": ("sent, MB", 1e-6)}
    columns = {
        f"{when}: {heading}": (factor * costs[f"{part}_{unit}"]).round(3)
        for part, when in (("once", "once"), ("round", "a step"))
        for unit, (heading, factor) in units.items()
        if has_values(costs, f"round_{unit}")
    }
    rows = [
        (names[point], *(NONE if pd.isna(value) else number(value + 0.0) for value in values))
        for point, *values in pd.DataFrame(columns).itertuples()
    ]
    note = (
        "A step is the mean of the job's second half. 'Once' is what the job has cost beyond such steps, as for "
        "set-up and disputes; it is negative if the first steps were cheaper. Bytes are an honest peer's."
    )
    numeric = (False, *[True] * len(columns))
    return [Sheet("one_off_costs", "One-off and recurring costs", ("setting", *columns), rows, numeric, note)]


def growth_sheets(tables: SweepTables) -> list[Sheet]:
    """Return the exponents with which each subject's costs grow in the numeric keys, if any is defined."""
    design = design_of(tables, counted(tables))
    costs = [cost for cost in COSTS if has_values(design.runs, cost)]
    rows = []
    for axis in (axis for axis in design.conditions if axis.is_quantity):
        for subject, own in design.runs.groupby(design.subjects.labels, sort=False):
            cells = [_exponent(own[axis.keys[0]], own[cost]) for cost in costs]
            if set(cells) - {NONE}:
                rows.append((f"{axis.name}, {subject}".removesuffix(", "), *cells))
    headings = ("axis", *(measure_of(cost, alone=True).name for cost in costs))
    note = "The exponent k in cost ∝ keyᵏ, by least squares on logarithms; ± is its 95 % interval."
    return (
        [Sheet("growth", "Growth of costs", headings, rows, (False, *[True] * len(costs)), note)] if rows else []
    )


def _exponent(x: pd.Series, y: pd.Series) -> str:
    from scipy import stats

    usable = (x > 0) & (y > 0)
    if x[usable].nunique() < 3:
        return NONE
    fit = stats.linregress(x[usable].map(math.log), y[usable].map(math.log))
    error = 0.0 if math.isnan(fit.stderr) else fit.stderr  # a constant has none
    return f"{fit.slope:z.2f} ± {stats.t.ppf(0.5 + LEVEL / 2, usable.sum() - 2) * error:.2f}"


def sheet_of(
    tables: SweepTables,
    runs: pd.DataFrame,
    shown: Sequence[str],
    keys: Sequence[str] = (),
    decimals: Mapping[str, int] | None = None,
    style: Presentation = USUAL,
) -> Sheet:
    """Return the table of some columns of :func:`~simdfl.results.sweeps.estimates.counted` runs.

    A column has three significant digits, unless `decimals` names it.
    """
    shown = as_shown(runs, shown)
    keys = keys or independent(runs, [*tables.keys, "run"])
    groups = runs.groupby(["point", "run"], sort=False)
    names = [style.values(groups.head(1), key) for key in keys]
    rows = [
        (
            *(column[index] for column in names),
            f"{group['completed'].sum()} of {len(group)}",
            *_cells(group, shown, decimals or {}, style.errorbar),
        )
        for index, (_, group) in enumerate(groups)
    ]
    totals = {part: total for total, parts in PARTS.items() for part in parts}
    totals["validations_per_step"] = "gradients_per_step"
    headings = (
        *map(style.key, keys),
        "completed",
        *(style.column(column, alone=totals.get(column) not in shown) for column in shown),
    )
    numeric = (*(pd.api.types.is_numeric_dtype(runs[key]) for key in keys), *[True] * (1 + len(shown)))
    cells = [cell for row in rows for cell in row[len(keys) :]]
    note = _means_note(groups.size().max(), cells, style.errorbar)
    if UNREACHED in cells:
        note += f" Unreached: at least one seed ends short of {target_of(runs)}."
    if "epsilon" in shown:
        note += f" {privacy_note(runs)}"
    if mixed := differences(tables.runs.attrs.get("environments", ())):
        note += f" The runs were computed with different arithmetic: {mixed}."
    if runs["completed"].all():
        return Sheet("points", "Results", headings, rows, numeric, note).without({"completed"})
    note += f" Only completed runs count. {reasons(runs)}"
    return Sheet("points", "Results", headings, rows, numeric, note)


def _means_note(seeds: int, cells: Sequence[str], errorbar: ErrorBar) -> str:
    """Return what the cells are means of, and explain those signs of an error bar that they have."""
    if seeds == 1:
        return "One seed."
    means = f"Means over {seeds} seeds"
    has_brackets = any("[" in cell for cell in cells)
    if any("±" in cell for cell in cells):
        cut = " In brackets it is cut to the possible values." if has_brackets else ""
        return f"{means}, ± is {errorbar.words}.{cut}"
    if not has_brackets:
        return f"{means}."
    cut = ", cut to the possible values" if errorbar.is_symmetric else ""
    return f"{means}; brackets show {errorbar.words}{cut}."


def _cells(
    runs: pd.DataFrame, shown: Sequence[str], decimals: Mapping[str, int], errorbar: ErrorBar
) -> list[str]:
    """Return the cells of one point; parts are rounded so that they add up to their total as it is printed."""
    found = {
        column: Interval(*(measure_of(column).factor * end for end in estimate(runs, column, errorbar)))
        for column in shown
    }
    means = {column: _fixed(found[column].estimate, decimals.get(column)) for column in shown}
    for total, parts in PARTS.items():
        known = [part for part in parts if part in found and not math.isnan(found[part].estimate)]
        values = [found[part].estimate for part in known]
        if total in found and known and math.isclose(sum(values), found[total].estimate, abs_tol=1e-9):
            means |= dict(zip([total, *known], rounded_with_total(values, decimals.get(total))))
    missed = (
        set(IF_REACHED) - {"twin_target_s"}
        if "target_reached" in runs and (runs["target_reached"] == 0).any()
        else ()
    )
    return [
        UNREACHED if column in missed else _cell(found[column], means[column], decimals.get(column), errorbar)
        for column in shown
    ]


def rounded_with_total(parts: Sequence[float], decimals: int | None = None) -> list[str]:
    """Return the total and its parts with the same decimals, rounded by largest remainder so that they add up.

    >>> rounded_with_total([0.334, 0.333, 0.333]), rounded_with_total([12.34, -0.26, 0.004])
    (['1.00', '0.34', '0.33', '0.33'], ['12.1', '12.4', '-0.3', '0.0'])
    """
    size = max(abs(sum(parts)), *map(abs, parts))
    if decimals is None:
        decimals = min(9, max(0, 2 - math.floor(math.log10(size) + 1e-9))) if size else 0
    exact = [round(part * 10**decimals, 6) for part in parts]
    units, total = [math.floor(value) for value in exact], round(sum(exact))
    for index in sorted(range(len(parts)), key=lambda index: units[index] - exact[index])[: total - sum(units)]:
        units[index] += 1
    return [f"{value / 10**decimals:,.{decimals}f}" for value in (total, *units)]


def _fixed(value: float, decimals: int | None) -> str:
    """Return a number with these decimals; a diverged one keeps its exponent."""
    return number(value) if decimals is None or abs(value) >= 1e9 else f"{value:z,.{decimals}f}"


def _cell(found: Interval, mean: str, decimals: int | None, errorbar: ErrorBar) -> str:
    if math.isnan(found.estimate):
        return NONE
    if math.isnan(found.low):
        return mean
    below, above = found.estimate - found.low, found.high - found.estimate
    if errorbar.is_symmetric and math.isclose(below, above, rel_tol=1e-6, abs_tol=1e-9 * abs(found.estimate)):
        return f"{mean} ± {_spread(above, found.estimate) if decimals is None else _fixed(above, decimals)}"
    return f"{mean} [{_fixed(found.low, decimals)}, {_fixed(found.high, decimals)}]"


def _spread(half: float, mean: float) -> str:
    """Return two significant digits of half an interval; beside its mean an error of rounding is nothing.

    >>> _spread(352.1, 1249.0), _spread(0.0123, 4.0), _spread(8.9e-16, 4.0)
    ('350', '0.012', '0')
    """
    return number(0.0 if half < max(1e-6 * abs(mean), 1e-12) else float(f"{half:.2g}"))


def reasons(runs: pd.DataFrame) -> str:
    """Return why runs did not complete."""
    missed = runs[runs["outcome"] != "completed"].groupby(["outcome", "reason"]).size().reset_index(name="times")
    return " ".join(f"{row.times} {row.outcome}: {readable(row.reason)}." for row in each(missed))


def print_study(console: Console, tables: SweepTables) -> None:
    """Print the points of a sweep, with as many columns as the screen has room for."""
    sheet = replace(points_sheet(tables), title=tables.name)
    columns = len(sheet.headings)
    while len(sheet.headings) > 1 and not has_room(console, sheet):
        sheet = sheet.without({sheet.headings[-1]})
    if len(sheet.headings) < columns:
        left_out = columns - len(sheet.headings)
        sheet = replace(sheet, note=f"{sheet.note} {left_out} more columns are left out for lack of room.")
    for shown in (sheet, *worst_sheets(tables)):
        print_sheet(console, shown)
    answered = answers(tables)
    for note in [*sentences_of(answered), *sweep_notes(tables.runs)]:
        console.print(note, markup=False, highlight=False)
    for breaks in (answer.sheet for answer in answered if answer.sheet):
        table = Table(*breaks.headings, title=breaks.title, title_justify="left", box=SIMPLE_HEAD)
        for row in breaks.rows:  # all columns are prose, and share the width
            table.add_row(*map(Text, row))
        console.print(table)


def study_html(tables: SweepTables) -> str:
    """Return the points of a sweep as HTML for a notebook cell."""
    about = f"{len(tables.runs)} runs"
    return render(
        "cell.html.j2",
        name=tables.name,
        about=about,
        sheets=[points_sheet(tables)],
        sentences=sweep_notes(tables.runs),
    )
