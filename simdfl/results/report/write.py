"""Writing a report: the page with everything in it, and figures and numbers beside it."""

import os
from pathlib import Path

from simdfl.errors import UserError, WrongPlace, writing_to
from simdfl.results.metrics.key_labels import key_measure
from simdfl.results.metrics.run_overhead import until_target_sentence
from simdfl.results.notices import sweep_notes
from simdfl.results.report.answer_pictures import answer_pictures
from simdfl.results.report.data_section import data_section
from simdfl.results.report.drawing import Picture, report_style
from simdfl.results.report.run_pictures import run_pictures
from simdfl.results.report.sweep_pictures import sweep_pictures
from simdfl.results.storage.folder_reader import read_folder, reading
from simdfl.results.storage.tables import PLANNED_RUNS, RunTables, SweepTables
from simdfl.results.sweeps.estimates import has_values, twin_of
from simdfl.results.sweeps.sweep_setup import setup_sentences, setup_sheets
from simdfl.results.text.answers import answers
from simdfl.results.text.data_sheet import recipe_sheet
from simdfl.results.text.guarantee import guarantee_sentence
from simdfl.results.text.html import render
from simdfl.results.text.next_steps import is_published
from simdfl.results.text.opening_costs import opening_costs
from simdfl.results.text.run_sentences import (
    attack_sentence,
    by_topic,
    dropped_sentence,
    headline,
    overhead_sentence,
    removal_sentence,
    rollback_sentence,
)
from simdfl.results.text.run_sheets import all_sheets
from simdfl.results.text.sweep_findings import answers as sweep_answers
from simdfl.results.text.sweep_sheets import cost_sheets, growth_sheets, report_sheets
from simdfl.results.text.twin_words import twin_definition, with_labels
from simdfl.results.text.worst_cases import worst_sheets
from simdfl.scenario.sweeps.sweep_file import FACTOR
from simdfl.support.folders import write_whole
from simdfl.support.formatting import listed

SAID_FIRST = (removal_sentence, dropped_sentence, rollback_sentence, overhead_sentence, attack_sentence)
"""What the answers and the table of costs have said."""
ILLUSTRATIONS = {
    "clean": ("clean",),
    "quality": ("quality",),
    "cost": ("costs",),
    "losses": ("earnings", "removals", "weights"),
}
"""For each answer, the pictures that can illustrate it. The first that the run has does."""
SWEEP_SHEETS = (report_sheets, worst_sheets, cost_sheets, growth_sheets, setup_sheets)


def write_report(folder: Path, page: Path) -> str:
    """Write the page and, into a folder beside it of the same name, every figure as SVG and PNG with its CSV.

    Parameters
    ----------
    folder : Path
        A run folder or a sweep's.
    page : Path
        The HTML file.

    Returns
    -------
    str
        The warning with which the page of an unfinished sweep opens; else empty.

    Raises
    ------
    UserError
        If there is nothing to report on, or the place cannot be written.
    """
    with report_style():
        with reading(folder):
            tables = read_folder(folder, unfinished=True)
            _check_place(page)
            if isinstance(tables, SweepTables):
                pictures = sweep_pictures(tables)
                text = render_sweep(tables, pictures)
            else:
                pictures = [*answer_pictures(tables), *run_pictures(tables)]
                text = render_run(tables, pictures, is_published(folder))
        with writing_to(page, WrongPlace):
            _write(page, text, pictures)
    return _unfinished(tables) if isinstance(tables, SweepTables) else ""


def _check_place(page: Path) -> None:
    """Refuse early what could not be written after all the drawing."""
    if not page.suffix:
        raise UserError(f"{page}: needs an ending such as .html, as figures go into a folder of the bare name")
    if (
        (page.is_dir() and not page.is_symlink())
        or not page.parent.is_dir()
        or not os.access(page.parent, os.W_OK)
    ):
        raise WrongPlace(f"{page}: cannot be written there; choose another")
    beside = page.with_suffix("")
    for folder in (beside, beside / "figures"):
        if folder.is_symlink():  # a stranger may have made it
            raise UserError(f"{folder}: is a link, and figures would go where it leads; delete it")


def render_run(tables: RunTables, pictures: list[Picture], can_be_audited: bool = False) -> str:
    """Return the page of a run as HTML, every figure embedded."""
    definition = twin_definition(tables)
    tables = with_labels(tables)
    topics = by_topic(tables, but=SAID_FIRST)
    if until_target := until_target_sentence(tables.overhead, tables.figures(tables.main)):
        topics.setdefault("Time and money", []).insert(0, until_target)
    unused = {picture.name: picture for picture in pictures}
    illustrated = []
    for answer in answers(tables, can_be_audited):
        fitting = [name for name in ILLUSTRATIONS[answer.name] if name in unused]
        illustrated.append((answer, unused.pop(fitting[0]) if fitting else None))
    return render(
        "run_report.html.j2",
        name=tables.title,
        about=headline(tables),
        warning=guarantee_sentence(tables),
        setup=list(filter(None, [definition])),
        answers=illustrated,
        warnings=[notice for notice in tables.notices if notice.is_warning],
        topics=topics,
        pictures=list(unused.values()),
        data=data_section(tables),
        recipe=recipe_sheet(tables.data),
        sheets=[opening_costs(tables), *all_sheets(tables)],
    )


def render_sweep(tables: SweepTables, pictures: list[Picture]) -> str:
    """Return the page of a sweep as HTML, every figure embedded."""
    names = [key_measure(key).name for key in tables.keys if key != FACTOR]
    about = f"Sweep of {len(tables.runs)} runs over {listed(names) or 'seeds'}"
    unused = {picture.name: picture for picture in pictures}
    illustrated = [(answer, unused.pop(answer.column, None)) for answer in sweep_answers(tables)]
    if twin_of(tables.runs) is None and has_values(tables.runs, "step_ratio"):
        about += ". The twin is the same training without verification or attackers"
    return render(
        "sweep_report.html.j2",
        name=tables.name,
        about=about,
        warning=_unfinished(tables),
        setup=setup_sentences(tables),
        answers=illustrated,
        notices=sweep_notes(tables.runs),
        pictures=list(unused.values()),
        sheets=[sheet for make in SWEEP_SHEETS for sheet in make(tables)],
    )


def _unfinished(tables: SweepTables) -> str:
    if PLANNED_RUNS not in tables.runs.attrs:
        return ""
    done, planned = len(tables.runs), tables.runs.attrs[PLANNED_RUNS]
    when = f"after {done} of {planned} runs" if done < planned else "before all twins had run"
    stuck = [key for key in tables.keys if key != FACTOR and tables.runs[key].nunique(dropna=False) == 1]
    only = (
        f" So far, all runs have {', '.join(f'{key} = {tables.runs[key].iloc[0]}' for key in stuck)}."
        if stuck
        else ""
    )
    return (
        f"This sweep is unfinished: it was interrupted {when}, and the findings cover only these runs.{only} "
        "The same 'simdfl sweep' command continues it."
    )


def _write(page: Path, text: str, pictures: list[Picture]) -> None:
    """Write the page and its figures; files of the same names are replaced, all others stay."""
    figures = page.with_suffix("") / "figures"
    figures.mkdir(parents=True, exist_ok=True)
    for picture in pictures:
        picture.save(figures)
    write_whole(page, text.encode())
