"""The short summary that a command prints: what happened, a table, what it cost, and what to type next.

What is shown is chosen for a screen of :data:`LINES` by :data:`COLUMNS`, so a narrow terminal loses nothing.
Whatever is cut is counted, and ``--details`` prints it.
"""

import io
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from rich.console import Console

from simdfl.notices import as_shown
from simdfl.results.reasons import readable
from simdfl.results.sheet import Sheet
from simdfl.results.storage.tables import RunTables
from simdfl.results.text.bottleneck import exchange_sentence
from simdfl.results.text.headline import cost, opening
from simdfl.results.text.model_sheets import metrics_sheet, samples_sheet, score_name
from simdfl.results.text.next_steps import after_run, is_published, print_next_steps
from simdfl.results.text.privacy import privacy_sentence
from simdfl.results.text.run_sentences import (
    disclosure_sentence,
    leakage_sentence,
    rollback_sentence,
    what_ran,
)
from simdfl.results.text.run_sheets import outcome_sheet
from simdfl.results.text.summary import has_room, print_paragraph, print_sheet, print_summary
from simdfl.results.text.twin_words import run_label
from simdfl.support.formatting import NONE, format_duration

LINES = 30
COLUMNS = 80
FEWEST_ROWS = 4
"""A table is cut to this many rows before any notice is."""
WHY_AUDIT = "Only the simulator knows which gradients are valid; an audit lets anyone check."
OPTIONAL = ("aggregator", "routing", "attack", "protocol", "Byzantine removed", "step time")
"""Columns in the order in which they get room; those that tell runs apart come first."""


@dataclass(frozen=True)
class Screen:
    """The parts of a short summary, from top to bottom.

    ``opening``, ``closing`` and the first of the ``notices`` are never cut, and warnings come before facts.
    ``extras`` and ``footer`` are shown if there is room. ``rest`` says where all else is.
    """

    opening: Sequence[str]
    sheet: Sheet
    extras: Sequence[Sheet | str]
    closing: Sequence[str]
    notices: Sequence[str]
    rest: str
    folder: Path
    commands: list[str]
    footer: Sequence[str] = ()
    fewest_rows: int = FEWEST_ROWS

    def show(self, console: Console, lines: int = LINES) -> None:
        """Print the fullest version that fits, or else the shortest."""
        for sizes in self._sizes():
            trial = io.StringIO()
            self._print(Console(file=trial, width=COLUMNS, force_terminal=False, force_jupyter=False), *sizes)
            if height(trial.getvalue().splitlines()) <= lines:
                break
        self._print(console, *sizes)

    def _sizes(self) -> Iterator[tuple[int, bool, int, int]]:
        """Yield ever shorter versions: extras go first, then blank lines and the footer, rows, and notices."""
        rows, notices = min(len(self.sheet.rows), LINES), min(len(self.notices), LINES)
        fewest = min(rows, self.fewest_rows)
        yield from ((extras, True, rows, notices) for extras in range(len(self.extras), -1, -1))
        yield from ((0, False, fewer, notices) for fewer in range(rows, fewest - 1, -1))
        yield from ((0, False, fewest, fewer) for fewer in range(notices - 1, 0, -1))

    def _print(self, console: Console, extras: int, is_roomy: bool, rows: int, notices: int) -> None:
        sheet = replace(self.sheet, title="", note="", rows=self.sheet.rows[:rows])
        parts: list[Sheet | str] = [*self.opening, "", sheet]
        if rows < len(self.sheet.rows):
            parts.append(f"The first {rows} of {len(self.sheet.rows):,} rows.")
        parts += ["", *self.extras[:extras], *filter(None, self.closing)]
        parts += as_shown(self.notices)[:notices]
        if hidden := len(self.notices) - notices:
            parts.append(f"{hidden} more {'notices are' if hidden > 1 else 'notice is'} not shown here.")
        parts = [*parts, "", *self.footer] if is_roomy else list(filter(None, parts))
        for part in [*parts, self.rest]:
            if isinstance(part, Sheet):
                print_sheet(console, part)
            else:
                print_paragraph(console, part)
        print_next_steps(console, self.folder, self.commands, is_roomy)


def height(lines: Sequence[str]) -> int:
    """Return the lines of the screen that these take; commands and paths are left to the terminal to wrap."""
    return sum(max(1, -(-len(line) // COLUMNS)) for line in lines)


def print_run(console: Console, tables: RunTables, folder: Path, details: bool = False) -> None:
    """Print the summary of a run that is stored in a folder, and the commands that continue from there."""
    commands = after_run(folder, tables)
    if details:
        print_summary(console, tables)
        print_next_steps(console, folder, commands)
        return
    outcomes = {run: readable(tables.about(run)["outcome"]) for run in tables.runs[1:]}
    ended = [f"The baseline {run} {how.rstrip('.')}." for run, how in outcomes.items() if how != "completed"]
    Screen(
        opening=[f"{tables.title}: {what_ran(tables)}", *opening(tables)],
        sheet=_runs_sheet(console, tables),
        extras=[extra for make in (metrics_sheet, samples_sheet, _worst_step) if (extra := make(tables))],
        closing=[
            rollback_sentence(tables),
            _why_audit(tables, folder),
            cost(tables),
            exchange_sentence(tables),
            *_privacy(tables),
        ],
        notices=[*ended, *tables.notices],
        footer=[f"Trace digest {tables.about(tables.main)['trace_digest']}"],
        rest="The full summary is in summary.txt; --details prints it.",
        folder=folder,
        commands=commands,
    ).show(console)


def _why_audit(tables: RunTables, folder: Path) -> str:
    """Return what the suggested audit adds, if the summary has found no invalid gradient."""
    is_clean = tables.figures(tables.main).get("invalid_gradients_kept") == 0
    return WHY_AUDIT if is_clean and is_published(folder) else ""


def _worst_step(tables: RunTables) -> str:
    """Return the main run's step beside the slowest that attackers can make it, if it has that bound."""
    step_s, worst_s = (tables.figures(tables.main).get(name) for name in ("step_s", "worst_step_s"))
    if not (step_s and worst_s):
        return ""
    return f"Attackers could stretch a step from {format_duration(step_s)} to at most {format_duration(worst_s)}."


def _privacy(tables: RunTables) -> list[str]:
    """Return what the main run discloses; without an ε of its own, that of the first run with one."""
    private = [run for run in tables.runs if tables.figures(run).get("dp_unit")]
    said = [make(tables) for make in (disclosure_sentence, leakage_sentence)]
    return [privacy_sentence(tables, private[:1]), *said]


def _runs_sheet(console: Console, tables: RunTables) -> Sheet:
    """Return the runs with the time of their steps, without columns that say nothing or have no room."""
    sheet = outcome_sheet(tables).without({"outcome", f"lowest {score_name(tables)}"})  # it needs its footnote
    rows = []
    for run, row in zip(tables.runs, sheet.rows):
        step_s, outcome = tables.figures(run)["step_s"], tables.about(run)["outcome"].partition(":")[0]
        rows.append((run_label(tables, run), *row[1:], NONE if step_s is None else f"{step_s:,.2f} s", outcome))
    headings, numeric = (*sheet.headings, "step time", "outcome"), (*sheet.numeric, True, False)
    sheet = replace(sheet, headings=headings, rows=rows, numeric=numeric)
    columns = list(zip(headings, zip(*rows)))[1:]
    silent = {heading for heading, cells in columns if set(cells) <= {NONE, "none", "0", "completed"}}
    if not any(tables.traits(run).can_remove or tables.rows(run, "removals") for run in tables.runs):
        silent.add("Byzantine removed")
    sheet = sheet.without(silent)
    alike = [heading for heading, cells in columns if heading in OPTIONAL and len(set(cells)) == 1]
    left_out = set(OPTIONAL)
    for heading in sorted(OPTIONAL, key=alike.__contains__):
        if has_room(console, sheet.without(left_out - {heading})):
            left_out.remove(heading)
    return sheet.without(left_out)
