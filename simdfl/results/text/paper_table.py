"""A sweep's table for a paper: equal decimals in a column, and keys across the top, as attacks usually are."""

import math
from collections.abc import Sequence
from dataclasses import replace

import pandas as pd

from simdfl.results.metrics.measures import PARTS, SHARES, measure_of
from simdfl.results.sheet import Sheet
from simdfl.results.sweeps.estimates import STAR
from simdfl.results.sweeps.presentation import USUAL, Presentation
from simdfl.support.formatting import NONE

MOST_DECIMALS = 6


def decimals_of(runs: pd.DataFrame, columns: Sequence[str]) -> dict[str, int]:
    """Return the decimals of each column; parts have those of their total, so that they can add up."""
    found = {column: _decimals(runs, column) for column in columns}
    return found | {part: found[total] for total in PARTS if total in found for part in PARTS[total]}


def _decimals(runs: pd.DataFrame, column: str) -> int:
    """Return one for per cent; otherwise enough for three digits of the largest mean and two of the least."""
    if column in SHARES:
        return 1
    values = measure_of(column).factor * runs[column]
    means = values.groupby([runs["point"], runs["run"]]).mean()
    sizes = means.abs()[means.abs() >= 10.0**-MOST_DECIMALS]
    if sizes.empty or (pd.concat([values, means]).dropna() % 1 == 0).all():
        return 0
    wanted = max(2 - math.floor(math.log10(sizes.max())), 1 - math.floor(math.log10(sizes.min())))
    return min(MOST_DECIMALS, max(0, wanted))


def crossed(
    sheet: Sheet,
    runs: pd.DataFrame,
    row: Sequence[str],
    col: Sequence[str],
    figures: int,
    style: Presentation = USUAL,
) -> tuple[Sheet, list[tuple[str, ...]]]:
    """Return a table with the keys `col` across its top, and the lines of headings above its own.

    `sheet` is the :func:`.sheet_of` the `runs`. It begins with the keys `row`, and ends with `figures` columns.
    """
    groups = runs.groupby(["point", "run"], sort=False)
    tops = list(zip(*(line for key in col for line in _headings(groups.head(1), key, style))))
    measures = sheet.headings[len(sheet.headings) - figures :]
    cells: dict[tuple[str, ...], dict[tuple[str, ...], str]] = {}
    for line, top, share in zip(sheet.rows, tops, groups["completed"].mean()):
        for measure, text in zip(measures, line[-figures:]):
            marked = "failed" if not share else f"{text}*" if share < 1 and text != NONE else text
            cells.setdefault(line[: len(row)], {})[measure, *top] = marked
    orders = [list(dict.fromkeys(level)) for level in zip(*tops)]
    ordered = sorted(set(tops), key=lambda top: [order.index(name) for order, name in zip(orders, top)])
    heads = [(measure, *top) for measure in measures for top in ordered]
    *above, lowest = zip(*heads)
    has_star = any(text.endswith("*") for own in cells.values() for text in own.values())
    table = replace(
        sheet,
        headings=(*sheet.headings[: len(row)], *lowest),
        rows=[(*side, *(own.get(head, NONE) for head in heads)) for side, own in cells.items()],
        numeric=(*sheet.numeric[: len(row)], *[True] * len(heads)),
        note=f"{sheet.note} {STAR}" if has_star else sheet.note,
    )
    return table, [("",) * len(row) + line for line in above]


def _headings(runs: pd.DataFrame, key: str, style: Presentation) -> list[list[str]]:
    """Return the lines of headings for a key; names speak for themselves, and numbers need the key above."""
    names = style.values(runs, key)
    has_heading = pd.api.types.is_numeric_dtype(runs[key]) or key in style.labels
    return [[style.key(key)] * len(names), names] if has_heading else [names]
