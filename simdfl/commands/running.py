"""``simdfl run``."""

from __future__ import annotations

import argparse
import sys
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

from simdfl.commands.common import (
    DONE,
    GIVEN_UP,
    add_changes,
    add_command,
    add_cores,
    add_details,
    importing,
    prepare_workers,
    print_file,
)
from simdfl.errors import UserError
from simdfl.notices import CONSTANT_INPUTS, RECIPE_CHECKS, Notice, as_notice, notify
from simdfl.plugins.own_code import look_in_working_folder

if TYPE_CHECKING:
    from simdfl.scenario import Scenario
    from simdfl.simulation.world import World

RESUME_EVERY = 10
TRACES = {"full": "output.trace=full", "perfetto": "output.perfetto=true"}
"""What ``--trace`` stands for."""


def add_run(commands: Any) -> None:
    """Add ``simdfl run`` with its arguments."""
    parser = add_command(
        commands,
        "run",
        run,
        "Run a scenario and its baselines; print a summary and write all results to a folder.",
        "nothing was written",
    )
    parser.add_argument("scenario", nargs="?", help="scenario file (YAML), or the name of a shipped scenario")
    add_changes(parser)
    add_details(parser)
    add_cores(parser)
    parser.add_argument("--protocol", help="use another protocol, for instance btard")
    parser.add_argument(
        "--trace",
        choices=list(TRACES),
        action="append",
        default=[],
        help="also keep all trace events (full), or a timeline for ui.perfetto.dev (perfetto); may be repeated",
    )
    parser.add_argument(
        "--checkpoint-every",
        type=int,
        metavar="K",
        help="save the state every K steps, so that --resume can continue after a crash",
    )
    parser.add_argument("--resume", action="store_true", help="continue a run that was interrupted")
    parser.add_argument("--no-baselines", action="store_true", help="run only the scenario itself")
    parser.add_argument(
        "--twin",
        action=argparse.BooleanOptionalAction,
        help="run the twin, to measure overhead (default: for small jobs that verify)",
    )
    parser.add_argument(
        "--show",
        action="store_true",
        help="print the scenario with all defaults, and its data; check it and stop",
    )
    parser.add_argument("--json-schema", action="store_true", help="print the scenarios' JSON Schema and stop")


def _data_printer(world: World) -> Callable[[], list[Notice]]:
    """Return what prints a run's data and recipe, and returns their notices; it does not hold the data."""
    from rich.console import Console

    from simdfl.results.text.data_sheet import overview_sheet, recipe_sheet
    from simdfl.results.text.summary import print_sheet
    from simdfl.scenario.private_data import has_private_run
    from simdfl.simulation.analysis.data_overview import overview_of

    is_private = has_private_run(world.scenario)
    figures = overview_of(world, is_private).figures
    sheets = overview_sheet(figures), recipe_sheet(figures)
    codes = RECIPE_CHECKS if is_private else (CONSTANT_INPUTS, *RECIPE_CHECKS)
    said = [notice for notice in map(as_notice, world.notices) if notice.code in codes]

    def print_data() -> list[Notice]:
        for sheet in filter(None, sheets):
            print_sheet(Console(stderr=True), sheet)  # apart from the scenario's YAML
        return said

    return print_data


def _try_out(scenarios: Mapping[str, Scenario], inherited: set[str]) -> list[Notice]:
    """Assemble the runs; unless any is refused, show the main run's tables and return their notices."""
    from simdfl.execution.trial import assemble

    printers = []

    def look(name: str, world: World) -> None:
        if name == "main":
            printers.append(_data_printer(world))

    for sentence in assemble(scenarios, look, inherited):
        notify(sentence, "not_assembled")
    return [notice for print_data in printers for notice in print_data()]


def run(arguments: argparse.Namespace) -> int:
    """Run a scenario and its baselines."""
    with importing():
        from simdfl.scenario import schema_text, show
        from simdfl.scenario.load import changed_tree, find_file, finish, read_text
        from simdfl.scenario.review import reviewing
        from simdfl.scenario.undercuts import forewarn, inherited_keys

    if arguments.json_schema:
        print_file(schema_text())
        return DONE
    if arguments.scenario is None:
        raise UserError("no scenario given; try: simdfl run byzantine_30pct")
    path = find_file(arguments.scenario)
    overrides = [*arguments.overrides, *(TRACES[trace] for trace in arguments.trace)]
    options = {"seed": arguments.seed, "out": arguments.out, "protocol": arguments.protocol}
    tree = changed_tree(read_text(path), path, overrides, **options)
    with reviewing(tree):
        loaded = finish(tree, path)
    if arguments.checkpoint_every is not None and arguments.checkpoint_every < 1:
        raise UserError(f"--checkpoint-every {arguments.checkpoint_every}: must be at least 1 step")
    baselines = {} if arguments.no_baselines else loaded.baselines
    scenarios = {"main": loaded.scenario, **baselines}
    if arguments.show:
        print_file(show(loaded.scenario))
        sys.stdout.flush()
        with reviewing(tree):
            notices, said = _try_out(scenarios, inherited_keys(tree)), set[str]()
            forewarn(tree, loaded, said)
        for notice in notices:
            if notice.key not in said:
                notify(notice)
        return DONE
    look_in_working_folder()
    if len(scenarios) > 1:
        prepare_workers()
    with importing():
        from rich.console import Console

        from simdfl.execution.checkpoints import Checkpoints, check_cache, checkpoint_folder
        from simdfl.execution.scenarios import run_scenarios
        from simdfl.execution.twin import run_twin
        from simdfl.results.folder import check_target, default_folder, write_run
        from simdfl.results.storage.collecting import collect, run_identity
        from simdfl.results.text.first_screen import print_run
    identity = run_identity(scenarios)
    folder = Path(loaded.scenario.output.folder or default_folder(loaded, identity))
    check_target(folder, identity)
    started = time.perf_counter()
    progress = Console(stderr=True)
    every = arguments.checkpoint_every or (RESUME_EVERY if arguments.resume else None)
    checkpoints = None if every is None else Checkpoints(checkpoint_folder(folder), every, arguments.resume)
    if checkpoints is not None:
        check_cache()
        arguments.interrupted = "; the same command with --resume continues from the last checkpoint"
    with reviewing(tree):
        loaded = forewarn(tree, loaded, set())
        results = run_scenarios(scenarios, progress, checkpoints, inherited=inherited_keys(tree))
    wanted = False if arguments.twin is None and arguments.no_baselines else arguments.twin
    twin = run_twin(scenarios, results, wanted, time.perf_counter() - started, progress, checkpoints)
    tables = collect(loaded, results, time.perf_counter() - started, twin)
    folder = write_run(folder, loaded, results, tables)
    if checkpoints is not None:
        checkpoints.discard()
    print_run(Console(), tables, folder, arguments.details)
    return DONE if all(result.completed for result in results.values()) else GIVEN_UP
