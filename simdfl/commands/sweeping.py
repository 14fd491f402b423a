"""``simdfl sweep``."""

import argparse
from pathlib import Path
from typing import Any

from simdfl.commands.common import (
    DONE,
    GIVEN_UP,
    add_command,
    add_cores,
    add_details,
    check_workers,
    importing,
    prepare_workers,
    print_file,
)
from simdfl.errors import UserError
from simdfl.plugins.own_code import look_in_working_folder


def add_sweep(commands: Any) -> None:
    """Add ``simdfl sweep`` with its arguments."""
    parser = add_command(
        commands,
        "sweep",
        sweep,
        "Run a scenario with many settings and several seeds; write tables with the results.",
        "finished runs are saved, and the same command continues",
    )
    parser.add_argument("sweep", nargs="?", help="sweep file (YAML), or the name of a shipped sweep")
    parser.add_argument("--out", metavar="FOLDER", help="folder of the results (default: sweeps/<name>)")
    parser.add_argument("--workers", type=int, metavar="N", help="processes (default: one per GPU, or per core)")
    parser.add_argument("--scheduler", metavar="ADDRESS", help="use the Dask cluster there, e.g. tcp://host:8786")
    add_cores(parser)
    add_details(parser)
    parser.add_argument("--dry-run", action="store_true", help="check the values, print the plan and stop")
    parser.add_argument(
        "--twin",
        action=argparse.BooleanOptionalAction,
        help="run twins, to measure overhead (default: the sweep's key unverified_twin)",
    )
    parser.add_argument("--json-schema", action="store_true", help="print the sweeps' JSON Schema and stop")


def sweep(arguments: argparse.Namespace) -> int:
    """Run a sweep, or what is left of it."""
    if arguments.json_schema:
        from simdfl.scenario.sweeps.sweep_file import sweep_schema_text

        print_file(sweep_schema_text())
        return DONE
    if arguments.sweep is None:
        raise UserError("no sweep given; try: simdfl sweep validators")
    check_workers(arguments.workers)
    if arguments.workers is not None and arguments.scheduler is not None:
        raise UserError("--workers and --scheduler are both given; that cluster has its own workers, keep one")
    if arguments.cores is not None and arguments.scheduler is not None:
        raise UserError("--cores and --scheduler are both given; that cluster has its own cores, keep one")
    look_in_working_folder()
    if arguments.scheduler is None and not arguments.dry_run:
        prepare_workers()
    with importing():
        from rich.console import Console

        from simdfl.execution.forecast import plan_sentences
        from simdfl.execution.sweep import check_folder, finished_runs, kept_entries, reuse_sentences, run_sweep
        from simdfl.execution.trial import assemble_sweep
        from simdfl.execution.workers import default_count
        from simdfl.scenario.sweeps.points import load_plan
    plan = load_plan(arguments.sweep).choosing_twin(arguments.twin)
    plan.print_notes()
    folder = Path(arguments.out or Path("sweeps") / plan.sweep.name)
    check_folder(folder, plan)
    console, workers = Console(emoji=False), arguments.workers or default_count()
    entries = kept_entries(folder, plan)
    planned = plan_sentences(plan, finished_runs(folder, plan, entries), None if arguments.scheduler else workers)
    said = [*planned, *reuse_sentences(folder, plan, entries)]
    if arguments.dry_run:
        said += assemble_sweep(plan)
    for sentence in said:
        console.print(sentence, soft_wrap=True, highlight=False, markup=False)
    if arguments.dry_run:
        return DONE
    with importing():
        from simdfl.results.sweeps.sweep_tables import collect_sweep, write_sweep
        from simdfl.results.text.first_screen import LINES, height
        from simdfl.results.text.sweep_screen import print_sweep
    done = run_sweep(
        plan,
        folder,
        workers=workers,
        scheduler=arguments.scheduler,
        console=Console(stderr=True),
        entries=entries,
    )
    tables = collect_sweep(plan, done)
    write_sweep(folder, tables)
    print_sweep(console, tables, folder, arguments.details, LINES - height(said))
    return DONE if (tables.runs["outcome"] == "completed").all() else GIVEN_UP
