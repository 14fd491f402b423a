"""``python -m benchmarks.figures NAME``: compute one figure of the manual."""

import argparse
import importlib
import signal
import sys
from pathlib import Path

from benchmarks.figures import NAMES
from simdfl.commands.common import DONE, INTERRUPTED, MISTAKE, Parser, importing
from simdfl.errors import UserError, WrongPlace, unknown_name
from simdfl.notices import brief_warnings


def make_parser() -> Parser:
    """Return the parser of the command line."""
    parser = Parser(
        prog="python -m benchmarks.figures",
        description="Compute one figure of the manual; write it as PNG and CSV.",
    )
    parser.add_argument("name", help=f"one of {', '.join(NAMES)}")
    parser.add_argument("--trials", type=int, help="number of repetitions (default: as in the manual)")
    parser.add_argument("--seed", type=int, default=1, help="root seed of all randomness")
    parser.add_argument(
        "--out", type=Path, metavar="FOLDER", default="docs/figures", help="folder of the PNG and CSV files"
    )
    parser.add_argument(
        "--cache", type=Path, metavar="FOLDER", default="runs/figures", help="folder of finished runs"
    )
    return parser


def compute_figure(arguments: argparse.Namespace) -> None:
    """Compute the figure that the arguments name, and say where it is."""
    if arguments.name not in NAMES:
        raise unknown_name("figure", arguments.name, NAMES)
    if arguments.trials is not None and arguments.trials < 1:
        raise UserError(f"--trials: got {arguments.trials}; use at least 1")
    with importing():
        from benchmarks.figures.style import write_figure

        figure = importlib.import_module(f"benchmarks.figures.{arguments.name}")
    trials = arguments.trials or figure.TRIALS
    rows = write_figure(figure, arguments.name, trials, arguments.seed, arguments.out, arguments.cache)
    print(f"{arguments.out}/{arguments.name}.png and .csv: {rows} rows, trials {trials}, seed {arguments.seed}")


def main(argv: list[str] | None = None) -> int:
    """Run the command; return the exit status."""
    try:
        with brief_warnings():
            compute_figure(make_parser().parse_args(argv))
    except UserError as error:
        option = " with --out" if isinstance(error, WrongPlace) else ""
        print(f"figures: {error}{option}", file=sys.stderr)
        return MISTAKE
    except KeyboardInterrupt:
        print("figures: interrupted; finished runs are saved, and the same command continues", file=sys.stderr)
        return INTERRUPTED
    return DONE


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # as on Ctrl-C, no worker is left behind
    sys.exit(main())
