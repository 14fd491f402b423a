"""The questions that a sweep answers, in the sentences of its report, its summary and ``Study.findings``."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

import pandas as pd

from simdfl.results.metrics.measures import SHARES, measure_of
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
from simdfl.results.text.effect_sentences import Narrator, quoted, small, span
from simdfl.results.text.sweep_troubles import guarantees, ignored_keys, removals, trouble_sheet, troubles
from simdfl.support.formatting import NONE, listed, number

QUALITY, OVERHEAD = "How good is the model?", "What is the overhead?"
EQUAL_TERMS = {
    "applied_updates": "numbers of applied updates",
    "expected_byzantine": "numbers of expected attackers (contracts.assumed_byzantine)",
}
"""The figures that a fair comparison of models holds equal."""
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
    """Return whether the runs completed and, if any did, the answers on quality, time and overhead.

    A sweep that compares subjects opens with that comparison. Its troubles follow at once, if it has any.
    """
    design = design_of(tables, drawable(tables))
    runs, ratios = design.runs, ["time_to_target_ratio", "step_ratio"]
    # On one seed that time is noisy. But a point that never reaches the target must not look cheap.
    if has_one_seed(runs) and not unreached_points(runs, ratios[0]):
        ratios.reverse()
    questions = {
        QUALITY: as_shown(runs, ["accuracy", "loss"]),
        "Does the attack succeed?": ["attack_success"],
        "How long does a step take?": ["step_s", *(["update_s"] if has_values(runs, "skipped_steps") else [])],
        "When is the target reached?": times_without_twin(runs),
        OVERHEAD: [*ratios, "bytes_ratio"],
    }
    answered = []
    for question, columns in questions.items():
        known = [column for column in columns if has_values(runs, column)]
        if known == ["attack_success"]:  # only targeted attacks have one
            answered.append(_answer(question, design_of(tables, runs.dropna(subset=known)), known))
        elif known:
            answered.append(_answer(question, design, known))
        elif question == OVERHEAD and runs["completed"].any():
            answered.append(Answer(question, "Overhead is not measured: no run has a completed twin.", design))
    completion = _completion(tables, design)
    place = 0 if len(design.subjects.levels) < 2 else 1 if completion.sheet else len(answered)
    return [*answered[:place], completion, *answered[place:]]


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
    narrator = Narrator(design, columns[0], effects(design, columns[0]))
    sentence, *remarks = narrator.sentences()
    remarks += [*(_unequal_terms(design) if question == QUALITY else ()), *_left_out(design.runs, columns)]
    return Answer(
        question, sentence, design, remarks, None, columns[0], narrator.found, _table(narrator, columns)
    )


def _unequal_terms(design: Design) -> Iterator[str]:
    """Yield the :data:`EQUAL_TERMS` in which the subjects differ in some setting, with each subject's range."""
    runs, subjects = design.runs, design.subjects.labels
    for column, words in EQUAL_TERMS.items():
        if column not in runs or len(design.subjects.levels) < 2:
            continue
        settings = runs[column].groupby([runs["seed"], *(axis.labels for axis in design.conditions)])
        if (settings.nunique() > 1).any():
            alike = defaultdict(list)
            for subject, own in runs.dropna(subset=column).groupby(subjects, sort=False):
                alike[span(own, column)].append(quoted(subject))
            spans = "; ".join(f"{values} for {listed(names, most=3)}" for values, names in alike.items())
            yield f"The methods are not compared at equal {words}: {spans}."


def _left_out(runs: pd.DataFrame, columns: list[str]) -> Iterator[str]:
    """Yield what would flatter a figure if it went unsaid."""
    if "step_s" in columns and has_values(runs, "skipped_steps"):
        said = f"{(runs['skipped_steps'] > 0).sum()} of {len(runs)} runs skipped updates"
        if "update_s" in columns:
            said += f"; in these, an applied update takes {span(runs[runs['skipped_steps'] > 0], 'update_s')} s"
        yield f"{said}."
    if count := len(unreached_points(runs, columns[0])):
        settings = f"{count} of {runs['point'].nunique()} settings"
        yield f"The time to target leaves out {settings}, in which a seed misses the target."
    if columns[0] in (*AGAINST_TWINS_TIME, "bytes_ratio") and (count := twin_timed_out(runs).sum()):
        yield f"Ratios of time leave out {count} of {len(runs)} runs, whose twins mostly waited for timeouts."


def _table(narrator: Narrator, columns: list[str]) -> list[Sequence[Cell]]:
    """Return each subject's range of the columns, and its effects along the axes that matter."""
    design, found = narrator.design, narrator.found
    runs, idle = design.runs, idle_names(found)
    own_runs = {name: runs[design.subjects.labels == name] for name in design.subjects.levels}
    subjects = [name for name, own in own_runs.items() if own[columns].notna().any(axis=None)]
    cells = {(one.name, one.subject): one for one in found if one.subject is not None and one.name not in idle}
    gaps = {name: [_cell(cells.get((name, subject)), narrator) for subject in subjects] for name, _ in cells}
    spans = {
        measure_of(column).heading: [("span", span(own_runs[subject], column), "") for subject in subjects]
        for column in columns
    }
    rows: list[Sequence[Cell]] = []
    for title, group in (("effect of", gaps), ("range of", spans)):
        if group:
            rows.append([("title", title, ""), *(("heading", "" if rows else name, "") for name in subjects)])
            rows += [[("heading", name, ""), *own] for name, own in group.items()]
    return list(zip(*rows)) if len(subjects) > MOST_COLUMNS else rows


def _cell(effect: Effect | None, narrator: Narrator) -> Cell:
    column = narrator.column
    if effect is None:
        return SMALL, NONE, ""
    if effect.verdict == SMALL:
        return SMALL, small(column), ""
    star = "*" if effect.is_partial else ""
    if effect.gap < margin_of(column):
        return effect.verdict, f"unclear{star}", ""
    worse, better = effect.means
    signed = f"{'−' if worse < better else '+'}{number(measure_of(column).factor * abs(worse - better))}"
    signed += " points" if column in SHARES else ""
    size = signed if is_additive(column) else f"× {number(worse / better)}"
    if effect.verdict != CLEAR:
        return effect.verdict, f"{size}{star}, unclear", ""
    pair = f"{effect.worse} vs {effect.better} {narrator.setting(effect)}".rstrip()
    return effect.verdict, f"{size}{star}", f"{pair}; from the twin" if narrator.unmoved_figure(effect) else pair
