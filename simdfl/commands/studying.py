"""``simdfl matrix`` and ``incentives``: the shipped studies."""

import argparse
from pathlib import Path
from typing import Any

from simdfl.commands.common import DONE, add_command, check_workers, importing
from simdfl.errors import UserError
from simdfl.plugins.own_code import look_in_working_folder


def add_matrix(commands: Any) -> None:
    """Add ``simdfl matrix`` with its arguments."""
    parser = add_command(
        commands,
        "matrix",
        matrix,
        "Run every attack and fault against every protocol that it can affect; write a table.",
        "finished runs are saved, and the same command continues",
    )
    parser.add_argument("scenario", nargs="?", default="matrix", help="base scenario (default: matrix)")
    parser.add_argument(
        "--attacks",
        nargs="+",
        metavar="NAME",
        help="attacks and faults, or your own module:Class (default: all)",
    )
    parser.add_argument("--protocols", nargs="+", metavar="NAME", help="protocols (default: all)")
    parser.add_argument("--seed", type=int, default=1, help="root seed of all randomness")
    parser.add_argument("--out", type=Path, metavar="FOLDER", default="runs/matrix", help="folder of the results")
    parser.add_argument("--workers", type=int, metavar="N", help="processes (default: one per GPU, or per core)")


def matrix(arguments: argparse.Namespace) -> int:
    """Run the matrix of attacks and protocols."""
    check_workers(arguments.workers)
    with importing():
        from rich.console import Console

        from simdfl.scenario import load
        from simdfl.studies.matrix import all_cells, run_matrix
        from simdfl.studies.matrix_page import write_matrix
    look_in_working_folder()
    cells = all_cells(arguments.attacks, arguments.protocols, load(arguments.scenario).scenario.protocol.exchange)
    rows = run_matrix(
        cells, arguments.scenario, arguments.seed, arguments.out, workers=arguments.workers, console=Console()
    )
    base = "" if arguments.scenario == "matrix" else f" {arguments.scenario}"
    write_matrix(rows, arguments.out, f"simdfl matrix{base} --seed {arguments.seed}")
    print(f"{len(rows)} cells; the tables are in {arguments.out}")
    return DONE


def add_incentives(commands: Any) -> None:
    """Add ``simdfl incentives`` with its arguments."""
    parser = add_command(
        commands,
        "incentives",
        incentives,
        "Compare what a cheating peer can gain with the stake that it can lose.",
    )
    parser.add_argument("scenario", nargs="+", help="scenario files (YAML) or names of shipped scenarios")
    parser.add_argument(
        "--compute-wei", type=int, help="what it costs to compute one gradient, in wei (default: 6 * 10^15)"
    )


def incentives(arguments: argparse.Namespace) -> int:
    """Print what cheating earns and risks."""
    with importing():
        from contracts_model.incentives import MINUTE_WEI
        from simdfl.studies.incentives import table, verified_stakes
    price_wei = MINUTE_WEI if arguments.compute_wei is None else arguments.compute_wei
    if price_wei < 0:
        raise UserError(f"--compute-wei: got {price_wei}; allowed is 0 or more")
    stakes = list(verified_stakes(arguments.scenario, price_wei))
    if not stakes:
        raise UserError("only the protocol verified has stakes; give a scenario that uses it, such as quick")
    print(table(stakes))
    return DONE
