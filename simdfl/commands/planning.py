"""``simdfl plan``."""

import argparse
import shlex
from pathlib import Path
from typing import Any

from simdfl.commands.common import (
    DONE,
    GIVEN_UP,
    add_command,
    add_cores,
    add_overrides,
    check_workers,
    importing,
    prepare_workers,
)
from simdfl.errors import UserError, WrongPlace
from simdfl.planning.goal import Goal
from simdfl.plugins.own_code import look_in_working_folder

OF_GOAL = {
    "escape": ("SHARE", "accept this probability that an invalid gradient escapes (default: the least possible)"),
    "gain_eth": ("ETH", "an invalid gradient's worth to an attacker; accept designs whose stake deters that"),
    "hours": ("HOURS", "the longest time that the job may take"),
    "budget": ("MONEY", "the most that the job may cost"),
    "device_hour": ("MONEY", "the price of one peer's device for an hour"),
    "ether": ("MONEY", "the price of one ETH, so that the cost includes the fees"),
    "stalling": ("SHARE", f"assume that attackers stall this share of the rounds (default: {Goal.stalling})"),
}
"""The fields of a goal, with the placeholders and the help of their options."""


def add_plan(commands: Any) -> None:
    """Add ``simdfl plan`` with its arguments."""
    parser = add_command(
        commands,
        "plan",
        plan,
        "Find the best design for a verified job, with its time, cost and guarantee; write its scenario.",
        "finished trials are saved, and the same command continues",
    )
    parser.add_argument("job", help="scenario file (YAML) with the job's sizes, devices and links")
    add_overrides(parser)
    for name, (placeholder, text) in OF_GOAL.items():
        parser.add_argument(_option(name), type=float, metavar=placeholder, help=text)
    parser.add_argument("--out", type=Path, metavar="FOLDER", help="folder of the plan (default: plans/<name>)")
    parser.add_argument("--workers", type=int, metavar="N", help="processes (default: one per GPU, or per core)")
    add_cores(parser)


def plan(arguments: argparse.Namespace) -> int:
    """Plan a job; the status is 1 if no design fits."""
    check_workers(arguments.workers)
    goal = _goal(arguments)
    look_in_working_folder()
    prepare_workers()
    with importing():
        from rich.console import Console

        from simdfl.planning.designs import Job
        from simdfl.planning.plan import PLOT, SCENARIO, make_plan, print_plan
        from simdfl.scenario.load import changed_tree, find_file, read_text
        from simdfl.scenario.review import reviewing
    path = find_file(arguments.job)
    tree = changed_tree(read_text(path), path, arguments.overrides, seed=None, out=None, protocol=None)
    with reviewing(tree):
        job = Job(tree)
        folder = arguments.out or Path("plans") / job.scenario.name
        if path.resolve() == (folder / SCENARIO).resolve():
            raise WrongPlace(f"{path}: the plan would replace this file; choose another folder")
        found = make_plan(job, goal, folder, arguments.workers, Console(stderr=True))
    console = Console(emoji=False, highlight=False, markup=False)
    print_plan(console, found)
    if found.scenario is None:
        return GIVEN_UP
    console.print(f"\nThe plot is {folder / PLOT}. To simulate the whole job:", soft_wrap=True)
    console.print(f"  simdfl run {shlex.quote(str(folder / SCENARIO))}", soft_wrap=True)
    return DONE


def _goal(arguments: argparse.Namespace) -> Goal:
    given = {name: value for name in OF_GOAL if (value := getattr(arguments, name)) is not None}
    try:
        return Goal(**given)
    except UserError as error:
        name, _, rest = str(error).partition(":")
        raise UserError(f"{_option(name)}:{rest}") from None


def _option(name: str) -> str:
    return f"--{name.replace('_', '-')}"
