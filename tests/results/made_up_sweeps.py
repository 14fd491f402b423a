"""Small tables of sweeps, written by hand."""

import pandas as pd

from simdfl.results.report.effect_picture import effect_picture
from simdfl.results.storage.tables import SweepTables
from simdfl.results.sweeps.design import design_of
from simdfl.results.sweeps.effects import effects
from simdfl.results.sweeps.estimates import drawable
from simdfl.results.text.sweep_findings import answers


def sweep_of(keys, points, twins=None):
    """Return tables from {values of the keys: {column: a value per seed}}; `twins` likewise."""
    rows = []
    for point, values in enumerate(points):
        for run, figures in (("main", points[values]), ("plain", (twins or {}).get(values, {}))):
            for seed, cells in enumerate(zip(*figures.values())):
                place = {"point": point, **dict(zip(keys, values)), "seed": seed, "run": run}
                row = place | {"outcome": "completed"} | dict(zip(figures, cells))
                rows.append(row | {"reason": "" if row["outcome"] == "completed" else "diverged"})
    return SweepTables("made_up", pd.DataFrame(rows), pd.DataFrame())


def picture_of(tables, column):
    """Return the report's picture of a column."""
    design = design_of(tables, drawable(tables))
    return effect_picture(design, column, effects(design, column))


def verdicts(tables, column="accuracy"):
    """Return {(subject, name of the axis): verdict}; the subject is None where subjects are compared."""
    return {(one.subject, one.name): one.verdict for one in effects(design_of(tables, drawable(tables)), column)}


def answer_on(tables, word):
    """Return the answer whose question has a word."""
    [answer] = [one for one in answers(tables) if word in one.question]
    return answer
