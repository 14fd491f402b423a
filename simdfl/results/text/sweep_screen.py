"""The short summary that ``simdfl sweep`` prints."""

from pathlib import Path

from rich.console import Console

from simdfl.results.notices import shown_notices
from simdfl.results.storage.tables import SweepTables
from simdfl.results.sweeps.estimates import counted, has_values
from simdfl.results.text.first_screen import FEWEST_ROWS, LINES, Screen
from simdfl.results.text.next_steps import after_sweep, print_next_steps
from simdfl.results.text.summary import has_room
from simdfl.results.text.sweep_findings import answers, sentences_of, times_without_twin
from simdfl.results.text.sweep_sheets import print_study, reasons, sheet_of
from simdfl.results.text.worst_cases import UNDER, worst_sheets

QUALITY = ("accuracy", "epsilon", "disclosed_share", "attack_success")
COSTS = ("time_to_target_ratio", "step_s", "bytes_ratio")


def print_sweep(
    console: Console, tables: SweepTables, folder: Path, details: bool = False, lines: int = LINES
) -> None:
    """Print the summary of a sweep that is stored in a folder, in so many `lines` unless with `details`."""
    if details:
        print_study(console, tables)
        print_next_steps(console, folder, after_sweep(folder))
        return
    runs, answered = counted(tables), answers(tables)
    found = sentences_of(answered)
    columns = (*QUALITY, *times_without_twin(runs)[:1], *COSTS, "loss")  # the last ones give way first
    shown = [column for column in columns if has_values(runs, column)]
    sheet = sheet_of(tables, runs, shown)
    for _ in shown[1:]:
        if not has_room(console, sheet):
            sheet = sheet.without({sheet.headings[-1]})
    opening = found[: len(answered)]
    extras = found[len(answered) :]
    fewest_rows = FEWEST_ROWS
    # The first of many points say little. But an accuracy under differential privacy needs its ε beside it.
    if len(sheet.rows) > LINES and "epsilon" not in shown and (worst := worst_sheets(tables)):
        sheet = worst[0] if has_room(console, worst[0]) else worst[0].without({UNDER})
        opening = [f"{sheet.title}:"]
        extras = found
        fewest_rows = lines // 2
    failures = [reasons(group) for _, group in runs[~runs["completed"]].groupby(["outcome", "reason"])]
    Screen(
        opening=opening,
        sheet=sheet,
        extras=extras,
        closing=[sheet.note.removesuffix(reasons(runs))],
        notices=[*failures, *shown_notices(tables.runs)],
        rest="The same command with --details prints the full summary.",
        folder=folder,
        commands=after_sweep(folder),
        fewest_rows=fewest_rows,
    ).show(console, lines)
