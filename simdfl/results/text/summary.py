"""The readable end of a run: its tables and sentences in a terminal, as plain text, and in a notebook cell."""

import io
import shutil
from collections.abc import Callable
from dataclasses import replace

from rich.box import SIMPLE_HEAD
from rich.cells import cell_len
from rich.console import Console
from rich.padding import Padding
from rich.table import Table
from rich.text import Text

from simdfl.results.sheet import Sheet
from simdfl.results.storage.tables import RunTables
from simdfl.results.text.headline import opening
from simdfl.results.text.html import render
from simdfl.results.text.plain_text import with_units, wrapped
from simdfl.results.text.run_sentences import headline, leading, sentences
from simdfl.results.text.run_sheets import summary_sheets

TEXT_WIDTH = 110
"""Characters a line of ``summary.txt``."""
LONG_NAME = 16
"""Headings of more characters than this may be broken."""
SPACE = 2
"""Characters between two columns."""
MOST_ROWS = 40
"""A longer table is cut in the summary; the report and the DataFrames have all rows."""


def print_summary(console: Console, tables: RunTables) -> None:
    """Print the whole summary."""
    console.print()
    console.print(Text.assemble((tables.title, "bold"), ": ", headline(tables)))
    for sentence in [*opening(tables), *leading(tables)]:
        print_paragraph(console, sentence)
    for sheet in summary_sheets(tables):
        print_sheet(console, shortened(sheet))
    for sentence in sentences(tables):
        print_paragraph(console, sentence)
    for line in _hashes(tables):
        console.print(Text(line), soft_wrap=True)


def print_paragraph(console: Console, text: str) -> None:
    """Print a text as it is written, without markup or emoji codes, and keep numbers with their units."""
    console.print(Text("\n".join(wrapped(with_units(text), console.width))))


def _hashes(tables: RunTables) -> list[str]:
    """Return the device, what names the run, and the chain's head, which an audit takes with ``--head``."""
    about = tables.about(tables.main)
    head = [f"Chain head   {about['head']}"] if about.get("head") else []
    device = [f"Computed on  {name}"] if (name := about["figures"].get("device")) else []
    return [*device, f"Trace digest {about['trace_digest']}", *head]


def _fits(console: Console, widths: list[int]) -> bool:
    return sum(widths) + SPACE * (len(widths) - 1) <= console.width


def _widths(sheet: Sheet, broken: str = "headings") -> list[int]:
    """Return how wide each column must be if ``nothing``, ``headings`` or also ``names`` may be broken."""
    widths = []
    for place, heading in enumerate(sheet.headings):
        cells = [row[place] for row in sheet.rows]
        if broken == "names" and not sheet.numeric[place]:
            cells = " ".join(cells).split() if place else []
        words = [heading] if broken == "nothing" else [word[:LONG_NAME] for word in _in_lines(heading).split()]
        widths.append(max(map(cell_len, [*cells, *words]), default=0))
    return widths


def _in_lines(heading: str) -> str:
    """Return a heading that breaks behind the dots of a key path, not inside its words."""
    return heading.replace(".", ".\n")


def has_room(console: Console, sheet: Sheet) -> bool:
    """Return whether a console is wide enough for a table whose headings may be broken."""
    return _fits(console, _widths(sheet))


def print_sheet(console: Console, sheet: Sheet) -> None:
    """Print one table, its note below."""
    console.print(_table(console, sheet))
    if sheet.note:
        console.print(Padding(Text(sheet.note, "dim"), (0, 0, 1, 0)))


def _table(console: Console, sheet: Sheet) -> Table:
    """Return a table that breaks headings before names, and names before numbers."""
    widths = next((w for w in (_widths(sheet, "nothing"), _widths(sheet)) if _fits(console, w)), None)
    if widths is None:
        widths = _widths(sheet, "names")
        widths[0] = max(LONG_NAME // 2, console.width - sum(widths[1:]) - SPACE * (len(widths) - 1))
    table = Table(
        title=Text(sheet.title, "table.title"),
        title_justify="left",
        box=SIMPLE_HEAD,
        padding=(0, SPACE - 1, 0, 0),
    )
    table.show_edge = table.pad_edge = False
    for heading, numeric, width in zip(sheet.headings, sheet.numeric, widths):
        heading = heading if cell_len(heading) <= width else _in_lines(heading)
        table.add_column(Text(heading), justify="right" if numeric else "left", overflow="fold", width=width)
    for row in sheet.rows:
        table.add_row(*map(Text, row))
    return table


def shortened(sheet: Sheet) -> Sheet:
    """Return a sheet of no more rows than a summary shows."""
    if len(sheet.rows) <= MOST_ROWS:
        return sheet
    note = f"The first {MOST_ROWS} of {len(sheet.rows):,} rows. {sheet.note}"
    return replace(sheet, rows=sheet.rows[:MOST_ROWS], note=note)


def summary_text(tables: RunTables, width: int = TEXT_WIDTH) -> str:
    """Return the summary as plain text."""
    buffer = io.StringIO()
    print_summary(Console(file=buffer, width=width, no_color=True, force_jupyter=False), tables)
    return buffer.getvalue()


def screen_text(show: Callable[[Console], None]) -> str:
    """Return what is printed, as plain text for the terminal that there is."""
    buffer = io.StringIO()
    width = shutil.get_terminal_size().columns
    # In a notebook rich would show the text itself, above the tables that follow.
    show(Console(file=buffer, width=width, no_color=True, markup=False, emoji=False, force_jupyter=False))
    return buffer.getvalue().strip("\n")


def summary_html(tables: RunTables) -> str:
    """Return the summary as HTML for a notebook cell, in the notebook's own colours."""
    return render(
        "cell.html.j2",
        name=tables.title,
        about=headline(tables),
        sheets=[shortened(sheet) for sheet in summary_sheets(tables)],
        sentences=[*opening(tables), *leading(tables), *sentences(tables), *_hashes(tables)],
    )
