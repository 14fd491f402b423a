"""What the commands share: exit statuses, the parser, and options that several have."""

import argparse
import io
import signal
import sys
from collections.abc import Callable
from contextlib import AbstractContextManager
from typing import Any, NoReturn

from simdfl.errors import UserError, on_one_line, printable
from simdfl.support.interrupts import held

DONE = 0
GIVEN_UP = 1
MISTAKE = 2
INTERRUPTED = 130


class Parser(argparse.ArgumentParser):
    """A parser whose complaints are one sentence, like all others."""

    commands: tuple[str, ...] = ()

    def error(self, message: str) -> NoReturn:
        """Refuse the command line."""
        raise UserError(f"{message}; try: {self.prog} --help")

    def parse_known_args(self, *given: Any) -> tuple[argparse.Namespace, list[str]]:  # type: ignore[override]
        """Parse; what a command does not know is refused in the name of that command."""
        found, unknown = super().parse_known_args(*given)
        if unknown:
            self.error(f"unrecognized arguments: {' '.join(unknown)}")
        return found, unknown


def importing() -> AbstractContextManager[None]:
    """Return the context for a command's heavy imports, during which Ctrl-C and SIGTERM wait."""
    return held(signal.SIGINT, signal.SIGTERM)


def add_command(commands: Any, name: str, command: Callable[..., int], what: str, kept: str = "") -> Parser:
    """Add a command; `kept` says what an interrupt leaves behind."""
    parser: Parser = commands.add_parser(name, help=what, description=what)
    parser.set_defaults(command=command, interrupted=f"; {kept}" if kept else "", limit_message="")
    parser.set_defaults(made_safe=printable, cores=None)
    return parser


def add_overrides(parser: Parser) -> None:
    """Add the option that changes any key of a scenario."""
    parser.add_argument(
        "--set",
        dest="overrides",
        metavar="KEY.PATH=VALUE",
        action="append",
        default=[],
        help="change a setting, for instance chain.block_time_s=6; may be repeated",
    )


def add_changes(parser: Parser) -> None:
    """Add the options that change a scenario that is to be run."""
    add_overrides(parser)
    parser.add_argument("--seed", type=int, help="root seed of all randomness in the run")
    parser.add_argument("--out", metavar="FOLDER", help="folder of the results (default: runs/<name>-<seed>)")


def add_details(parser: Parser) -> None:
    """Add the option that prints the long summary."""
    parser.add_argument("--details", action="store_true", help="print the full summary, not only one screen")


def add_cores(parser: Parser) -> None:
    """Add the option that limits the cores of a command and its workers."""
    parser.add_argument(
        "--cores",
        type=int,
        metavar="N",
        help="cores to use; results do not depend on it (default: all available)",
    )


def add_budget(parser: argparse.ArgumentParser, what: str) -> None:
    """Add limits of time and memory; `what` begins the sentence which says that a command needs more.

    Such a command reads a stranger's files. Its complaints have one line, also if the name of a file has more.
    """
    parser.set_defaults(limit_message=what, made_safe=on_one_line)
    parser.add_argument(
        "--time", type=float, default=3600, metavar="SECONDS", help="stop after this time (default 3600)"
    )
    parser.add_argument(
        "--memory", type=float, default=8, metavar="GB", help="use at most this much memory (default 8)"
    )


def check_workers(workers: int | None) -> None:
    """Refuse a value of ``--workers`` below 1."""
    if workers is not None and workers < 1:
        raise UserError(f"--workers {workers}: use at least 1")


def prepare_workers() -> None:
    """Let the server of the worker processes import its libraries while this process imports its own."""
    from simdfl.execution.workers import start_server

    start_server()


def print_file(text: str) -> None:
    """Print what is meant to be redirected into a file as UTF-8, whatever the system's encoding is."""
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(encoding="utf-8")
    print(text, end="")
