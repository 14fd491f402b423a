"""``simdfl report`` and ``replay``: a folder of results as a page."""

import argparse
import re
from contextlib import chdir
from pathlib import Path
from typing import Any

from simdfl.commands.common import DONE, add_budget, add_command, importing
from simdfl.errors import UserError, on_one_line


def add_report(commands: Any) -> None:
    """Add ``simdfl report`` with its arguments."""
    parser = add_command(commands, "report", report, "Write a report about a run or a sweep, as one HTML page.")
    parser.add_argument("folder", type=Path, help="folder of a run or of a sweep")
    parser.add_argument("--out", type=Path, metavar="FILE", help="the page (default: FOLDER/report.html)")
    add_budget(parser, "simdfl: the report")


def report(arguments: argparse.Namespace) -> int:
    """Write a report."""
    # Elsewhere, as matplotlib follows and prints what a file in the working folder says.
    with importing(), chdir("/"):
        from simdfl.results.report.write import write_report
    page = arguments.out or arguments.folder / "report.html"
    if warning := write_report(arguments.folder, page):
        print(warning)
    print(on_one_line(f"The report is {page}; figures and data are in {page.with_suffix('') / 'figures'}"))
    return DONE


def add_replay(commands: Any) -> None:
    """Add ``simdfl replay`` with its arguments."""
    parser = add_command(
        commands,
        "replay",
        replay,
        "Write an HTML page that shows a run as an animation, step by step.",
    )
    parser.add_argument("folder", type=Path, help="folder of a run")
    parser.add_argument("--out", type=Path, metavar="FILE", help="the page (default: FOLDER/replay.html)")
    parser.add_argument(
        "--steps", metavar="FROM:TO", default=":", help="show these steps only, both included (default: all)"
    )
    parser.add_argument(
        "--beside",
        metavar="RUN",
        default="",
        help="show a second run next to it: a baseline's name, or a run folder",
    )
    add_budget(parser, "simdfl: the replay")


def replay(arguments: argparse.Namespace) -> int:
    """Write a replay."""
    first, last = parse_steps(arguments.steps)
    with importing():
        from simdfl.results.replay.write import write_page
        from simdfl.units import format_bytes
    page = arguments.out or arguments.folder / "replay.html"
    size_bytes = write_page(arguments.folder, page, first, last, arguments.beside)
    print(on_one_line(f"The replay is {page} ({format_bytes(size_bytes)}); open it in a browser"))
    return DONE


def parse_steps(text: str) -> tuple[int, int | None]:
    """Return the first and the last step; the last is None for the end.

    >>> parse_steps("10:30"), parse_steps(":30"), parse_steps("10:")
    ((10, 30), (0, 30), (10, None))
    """
    found = re.fullmatch(r"(\d{0,9}):(\d{0,9})", text, re.ASCII)
    if found is None:
        raise UserError(f"--steps {text}: is no range of steps; write for instance --steps 10:30")
    first, last = int(found[1] or 0), int(found[2]) if found[2] else None
    if last is not None and last < first:
        raise UserError(f"--steps {text}: ends before it begins; write for instance --steps {last}:{first}")
    return first, last
