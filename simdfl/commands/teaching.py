"""``simdfl lab`` and ``contest``: the commands for a class."""

import argparse
import sys
from pathlib import Path
from typing import Any

from simdfl.commands.common import DONE, add_command, importing
from simdfl.errors import UserError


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
    with importing():
        from simdfl.lab.server import open_lab
    open_lab(arguments.port, arguments.share)
    return DONE


def _export_lesson(arguments: argparse.Namespace) -> int:
    with importing():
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
    with importing():
        from rich.console import Console

        from simdfl.course.export import export_course
        from simdfl.units import format_bytes
    size_bytes = export_course(folder, Console())
    print(f"The course is in {folder} ({format_bytes(size_bytes)}); open {folder / 'lecturer' / 'index.html'}")
    return DONE


def _mark_answers(file: Path) -> int:
    with importing():
        from rich.console import Console

        from simdfl.lab.marking import mark_answers
    marks, unclear = mark_answers(file, Console())
    for sentence in unclear:
        print(sentence, file=sys.stderr)
    print(f"The marks are in {marks}")
    return DONE


def add_contest(commands: Any) -> None:
    """Add ``simdfl contest`` with its arguments."""
    what = "Rank students' attacks and aggregators, all against all. It runs their code with your rights."
    parser = add_command(commands, "contest", contest, what)
    parser.add_argument("folder", type=Path, metavar="FOLDER", help="the entries: one .py file for each student")
    for flag, kind, default, name, meaning in (
        ("--out", Path, "runs/contest", "FOLDER", "where the ranking is written"),
        ("--seed", int, 1, "N", "the first seed"),
        ("--seeds", int, 3, "N", "games for each pair"),
        ("--steps", int, 30, "N", "training steps of a game"),
        ("--time", float, 10, "SECONDS", "processor time of one file in one game"),
        ("--memory", float, 1, "GB", "memory of one file"),
    ):
        parser.add_argument(flag, type=kind, default=default, metavar=name, help=f"{meaning} (default {default})")


def contest(arguments: argparse.Namespace) -> int:
    """Play all games, and print and write the ranking."""
    for name in ("seeds", "steps", "time", "memory"):
        if not getattr(arguments, name) > 0:
            raise UserError(f"--{name} {getattr(arguments, name):g}: use a number above 0")
    if arguments.seed < 0:
        raise UserError(f"--seed {arguments.seed}: use a number from 0")
    with importing():
        from rich.console import Console

        from simdfl.course.contest.player import Budget
        from simdfl.course.contest.tournament import hold_contest
    seeds = range(arguments.seed, arguments.seed + arguments.seeds)
    budget = Budget(arguments.time, arguments.memory)
    ranking = hold_contest(arguments.folder, arguments.out, seeds, arguments.steps, budget, Console())
    for kind, rows in ranking.groupby("kind", sort=False):
        print(f"\n{kind}")
        for row in rows.to_dict("records"):
            place = f"{row['rank']:>4} {row['points']:6.1f}" if row["games"] else ""
            forfeits = f", forfeited {row['forfeits']} of {row['games']}" if row["forfeits"] else ""
            print(f"{place}  {row['name']}{forfeits}{': ' if row['reason'] else ''}{row['reason']}")
    print(f"\nThe ranking is {arguments.out / 'ranking.html'}, beside ranking.csv and games.csv")
    return DONE
