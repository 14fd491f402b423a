"""``simdfl contest``."""

from __future__ import annotations

import argparse
import signal
from pathlib import Path
from typing import Any

from simdfl.commands.common import DONE, add_command
from simdfl.errors import UserError
from simdfl.support.interrupts import held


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
    with held(signal.SIGINT, signal.SIGTERM):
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
