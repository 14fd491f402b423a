"""``simdfl lab``."""

from __future__ import annotations

import argparse
import signal
import sys
from pathlib import Path
from typing import Any

from simdfl.commands.common import (
    DONE,
    add_command,
)
from simdfl.errors import UserError
from simdfl.support.interrupts import held


def add_lab(commands: Any) -> None:
    """Add ``simdfl lab`` with its arguments."""
    parser = add_command(
        commands,
        "lab",
        lab,
        "Open a page on which you, or a whole class, can play with the protocol.",
        "the lab is closed",
    )
    parser.add_argument(
        "--share",
        action="store_true",
        help="let other people in your network use it; prints a link and a QR code for them",
    )
    parser.add_argument("--port", type=int, default=8700, metavar="N", help="port of the page (default 8700)")
    parser.add_argument(
        "--export",
        type=Path,
        metavar="FILE.html|FOLDER",
        help="write a lesson as one page, or the university course as a folder; neither needs a server",
    )
    parser.add_argument("--lesson", type=int, metavar="N", help="which lesson to write (default 1)")
    parser.add_argument(
        "--mark",
        type=Path,
        metavar="FILE",
        help='mark the answers in this file, one in each line: "lesson 3, seed 17: peer 5, step 11"',
    )
    parser.add_argument(
        "--set",
        dest="changes",
        metavar="KEY=VALUE",
        action="append",
        default=[],
        help="with --export: use your own rules, for instance defence=check; may be repeated",
    )


def lab(arguments: argparse.Namespace) -> int:
    """Serve the lab until it is interrupted, write a lesson or the course, or mark answers."""
    if arguments.mark is not None:
        return _mark_answers(arguments.mark)
    if arguments.export is not None:
        is_page = arguments.export.suffix == ".html" or (
            arguments.export.suffix and not arguments.export.is_dir()
        )
        return _export_lesson(arguments) if is_page else _export_course(arguments)
    if arguments.changes:
        raise UserError("--set: belongs to --export; on the page itself rules are changed by hand or in its link")
    if not 1 <= arguments.port <= 65_535:
        raise UserError(f"--port {arguments.port}: use a number from 1 to 65535, for instance 8700")
    with held(signal.SIGINT, signal.SIGTERM):
        from simdfl.lab.server import open_lab
    open_lab(arguments.port, arguments.share)
    return DONE


def _export_lesson(arguments: argparse.Namespace) -> int:
    with held(signal.SIGINT, signal.SIGTERM):
        from rich.console import Console

        from simdfl.lab.export import export_lesson
        from simdfl.units import format_bytes
    lesson = 1 if arguments.lesson is None else arguments.lesson
    size_bytes = export_lesson(arguments.export, lesson, arguments.changes, Console())
    print(f"The lesson is {arguments.export} ({format_bytes(size_bytes)}); open it in a browser")
    return DONE


def _export_course(arguments: argparse.Namespace) -> int:
    folder = arguments.export
    if arguments.changes or arguments.lesson is not None:
        raise UserError(f"--export {folder}: --lesson and --set are for one page; let its name end in .html")
    with held(signal.SIGINT, signal.SIGTERM):
        from rich.console import Console

        from simdfl.course.export import export_course
        from simdfl.units import format_bytes
    size_bytes = export_course(folder, Console())
    print(f"The course is in {folder} ({format_bytes(size_bytes)}); open {folder / 'lecturer' / 'index.html'}")
    return DONE


def _mark_answers(file: Path) -> int:
    with held(signal.SIGINT, signal.SIGTERM):
        from rich.console import Console

        from simdfl.lab.marking import mark_answers
    marks, unclear = mark_answers(file, Console())
    for sentence in unclear:
        print(sentence, file=sys.stderr)
    print(f"The marks are in {marks}")
    return DONE
