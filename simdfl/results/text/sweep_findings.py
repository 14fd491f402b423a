"""The questions that a sweep answers, in the sentences of its report, its summary and ``Study.findings``."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

import numpy as np
import pandas as pd

from simdfl.results.metrics.measures import MORE_IS_BETTER, SHARES, measure_of
from simdfl.results.sheet import Sheet
from simdfl.results.storage.tables import SweepTables
from simdfl.results.sweeps.design import Design, design_of
from simdfl.results.sweeps.effects import CLEAR, SMALL, Effect, effects, idle_names, is_additive, margin_of
from simdfl.results.sweeps.estimates import (
    AGAINST_TWINS_TIME,
    as_shown,
    drawable,
    has_one_seed,
    has_values,
    twin_timed_out,
    unreached_points,
)
from simdfl.results.text.sweep_troubles import guarantees, ignored_keys, removals, trouble_sheet, troubles
from simdfl.scenario.sweeps.sweep_file import VARIANTS
from simdfl.support.formatting import NONE, listed, number

OVERHEAD = "What is the overhead?"
MOST_COLUMNS = 6
"""With more subjects than this, a table gives each a row."""
Cell = tuple[str, str, str]
"""A verdict or another kind of cell, its text, and its small print."""


@dataclass(frozen=True)
class Answer:
    """A question and its sentence, with a `sheet` of troubles, or a `table` of the `effects` on a `column`."""

    question: str
    sentence: str
    design: Design
    remarks: Sequence[str] = ()
    sheet: Sheet | None = None
    column: str = ""
    effects: list[Effect] = field(default_factory=list)
    table: Sequence[Sequence[Cell]] = ()


def answers(tables: SweepTables) -> list[Answer]:
    """Return whether the runs completed and, if any did, the answers on quality, time and overhead."""
    design = design_of(tables, drawable(tables))
    runs, ratios = design.runs, ["time_to_target_ratio", "step_ratio"]
    # On one seed that time is noisy. But a point that never reaches the target must not look cheap.
    if has_one_seed(runs) and not unreached_points(runs, ratios[0]):
        ratios.reverse()
    questions = {
        "How good is the model?": as_shown(runs, ["accuracy", "loss"]),
        "Does the attack succeed?": ["attack_success"],
        "How long does a step take?": ["step_s", *(["update_s"] if has_values(runs, "skipped_steps") else [])],
        "When is the target reached?": times_without_twin(runs),
        OVERHEAD: [*ratios, "bytes_ratio"],
    }
    answered = [_completion(tables, design)]
    for question, columns in questions.items():
        known = [column for column in columns if has_values(runs, column)]
        if known == ["attack_success"]:  # only targeted attacks have one
            answered.append(_answer(question, design_of(tables, runs.dropna(subset=known)), known))
        elif known:
            answered.append(_answer(question, design, known))
        elif question == OVERHEAD and runs["completed"].any():
            answered.append(Answer(question, "Overhead is not measured: no run has a completed twin.", design))
    return answered


def times_without_twin(runs: pd.DataFrame) -> list[str]:
    """Return the columns that tell when the target is reached, unless a ratio to the twin does."""
    return [] if has_values(runs, "time_to_target_ratio") else ["target_s", "target_steps"]


def sentences_of(answered: Sequence[Answer]) -> list[str]:
    """Return the sentence of each answer, and then all remarks."""
    return [*(one.sentence for one in answered), *(remark for one in answered for remark in one.remarks)]


def _completion(tables: SweepTables, design: Design) -> Answer:
    kinds = troubles(tables, design.runs)
    counts = "".join(f"; {is_hit.sum()} {what}" for what, is_hit in kinds.items())
    sentence = f"{design.runs['completed'].sum()} of {len(design.runs)} runs completed{counts}."
    remarks = [*guarantees(design), *ignored_keys(tables), *removals(design)]
    return Answer("Did the runs complete?", sentence, design, remarks, trouble_sheet(design, kinds))


def _answer(question: str, design: Design, columns: list[str]) -> Answer:
    """Answer with the first column; the table has the ranges of the others too."""
    column = columns[0]
    found, name = effects(design, column), measure_of(column).name
    measured = [effect for effect in found if effect.gap >= margin_of(column)]
    of_conditions = [effect for effect in measured if effect.subject is not None]
    of_subjects = [effect for effect in measured if effect.subject is None]
    told = [*of_conditions[:1], *(effect for effect in of_subjects if effect.verdict == CLEAR)] or of_subjects
    told.sort(key=lambda effect: effect.verdict != CLEAR)
    said = [_gap_sentence(design, column, effect) for effect in told]
    if not said:
        having = design.subjects.labels[design.runs[column].notna()].unique()
        only = f" for {listed(having)}" if len(having) < len(design.subjects.levels) else ""
        said.append(f"The {name} is {_with_unit(_span(design.runs, column), column)}{only}.")
    if idle := idle_names(found):
        axes = listed(dict.fromkeys(_axis_words(one) for one in found if one.name in idle), last="or")
        figure = f"{name}, relative to the twin's," if column.endswith("_ratio") else name
        said.append(f"Changing {axes} moves the {figure} by {_small(column)} in every run.")
    said += _left_out(design.runs, columns)
    return Answer(question, said[0], design, said[1:], None, column, found, _table(design, columns, found))


def _with_unit(value: str, column: str) -> str:
    unit = "times the twin's" if column.endswith("_ratio") else measure_of(column).unit
    return f"{value} {unit}".rstrip()


def _axis_words(effect: Effect) -> str:
    """Return the name of an effect's axis. One that the user chose is quoted, as it need not fit a sentence."""
    is_chosen = effect.axis.has_factors or any(key.startswith(f"{VARIANTS}.") for key in effect.axis.keys)
    return f'"{effect.name}"' if is_chosen else effect.name


def _gap_sentence(design: Design, column: str, effect: Effect) -> str:
    measure = measure_of(column)
    worse, better = (_with_unit(number(measure.factor * mean), column) for mean in effect.means)
    place = "{} for {}" if effect.subject is None else "{} at {}" if effect.axis.is_quantity else "{} ({})"
    is_average = any(axis is not effect.axis and not axis.has_factors for axis in design.conditions)
    fact = f"the {measure.name} {'averages' if is_average else 'is'} {place.format(worse, effect.worse)}"
    fact += f" against {place.format(better, effect.better)}"
    if design.is_judged_at_base(effect.axis):
        fact = f"at the base, {fact}"
    verdict = "unclear with one seed" if has_one_seed(design.runs) else effect.verdict
    if effect.subject is None:
        return f"{fact[0].upper()}{fact[1:]}; this difference is {verdict}."
    if effect.subject:
        fact = f"for {effect.subject}, {fact}"
    if effect.verdict == CLEAR:
        return f"Among the conditions, the largest clear effect comes from {_axis_words(effect)}: {fact}."
    return f"The effect of {_axis_words(effect)} is {verdict}: {fact}."


def _left_out(runs: pd.DataFrame, columns: list[str]) -> Iterator[str]:
    """Yield what would flatter a figure if it went unsaid."""
    if "step_s" in columns and has_values(runs, "skipped_steps"):
        said = f"{(runs['skipped_steps'] > 0).sum()} of {len(runs)} runs skipped updates"
        if "update_s" in columns:
            said += f"; in these, an applied update takes {_span(runs[runs['skipped_steps'] > 0], 'update_s')} s"
        yield f"{said}."
    if count := len(unreached_points(runs, columns[0])):
        settings = f"{count} of {runs['point'].nunique()} settings"
        yield f"The time to target leaves out {settings}, in which a seed misses the target."
    if columns[0] in (*AGAINST_TWINS_TIME, "bytes_ratio") and (count := twin_timed_out(runs).sum()):
        yield f"Ratios of time leave out {count} of {len(runs)} runs, whose twins mostly waited for timeouts."


def _table(design: Design, columns: list[str], found: list[Effect]) -> list[Sequence[Cell]]:
    """Return each subject's range of the columns, and its effects along the axes that matter."""
    runs, idle = design.runs, idle_names(found)
    own_runs = {name: runs[design.subjects.labels == name] for name in design.subjects.levels}
    subjects = [name for name, own in own_runs.items() if own[columns].notna().any(axis=None)]
    cells = {(one.name, one.subject): one for one in found if one.subject is not None and one.name not in idle}
    gaps = {name: [_cell(cells.get((name, subject)), columns[0]) for subject in subjects] for name, _ in cells}
    spans = {
        measure_of(column).heading: [("span", _span(own_runs[subject], column), "") for subject in subjects]
        for column in columns
    }
    rows: list[Sequence[Cell]] = []
    for title, group in (("effect of", gaps), ("range of", spans)):
        if group:
            rows.append([("title", title, ""), *(("heading", "" if rows else name, "") for name in subjects)])
            rows += [[("heading", name, ""), *own] for name, own in group.items()]
    return list(zip(*rows)) if len(subjects) > MOST_COLUMNS else rows


def _cell(effect: Effect | None, column: str) -> Cell:
    if effect is None:
        return SMALL, NONE, ""
    if effect.verdict == SMALL:
        return SMALL, _small(column), ""
    star = "*" if effect.is_partial else ""
    if effect.gap < margin_of(column):
        return effect.verdict, f"unclear{star}", ""
    signed = f"{'−' if column in MORE_IS_BETTER else '+'}{number(measure_of(column).factor * effect.gap)}"
    signed += " points" if column in SHARES else ""
    size = signed if is_additive(column) else f"× {number(np.exp(effect.gap))}"
    if effect.verdict != CLEAR:
        return effect.verdict, f"{size}{star}, unclear", ""
    return effect.verdict, f"{size}{star}", f"{effect.worse} vs {effect.better}"


def _small(column: str) -> str:
    return "under 1 point" if column in SHARES else "under 0.01" if is_additive(column) else "under 2 %"


def _span(runs: pd.DataFrame, column: str) -> str:
    """Return from where to where the settings' means go."""
    means = measure_of(column).factor * runs.groupby(["point", "run"])[column].mean().dropna()
    return " to ".join(dict.fromkeys(map(number, (means.min(), means.max())))) if len(means) else NONE
