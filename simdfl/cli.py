"""The command line: ``simdfl run byzantine_30pct``, and all other commands.

Exit status of every command: 0 done; 1 a protocol gave its job up, or an audit found a violation; 2 a mistake in
the input, or a run that an audit could not derive; 3 an audit derived a run, but with lies; 130 interrupted.
A mistake is one sentence on standard error. SIGTERM ends a command as Ctrl-C does.

Nothing heavy is imported before it is needed, and signals wait while it is (:mod:`simdfl.support.interrupts`).
"""

from __future__ import annotations

import argparse
import errno
import importlib
import io
import os
import re
import signal
import sys
import time
from collections.abc import Callable
from contextlib import chdir
from pathlib import Path
from typing import Any, NoReturn

from simdfl import __version__
from simdfl.errors import UserError, WrongPlace, on_one_line, printable, unknown_name
from simdfl.notices import brief_warnings
from simdfl.plugins.own_code import look_in_working_folder
from simdfl.releases.old_flags import current_words
from simdfl.studies.figures import NAMES
from simdfl.support.interrupts import held
from simdfl.support.machine import check_system

DONE = 0
GIVEN_UP = 1
MISTAKE = 2
INTERRUPTED = 130

RESUME_EVERY = 10
TRACES = {"full": "output.trace=full", "perfetto": "output.perfetto=true"}
"""What ``--trace`` stands for."""


def main(argv: list[str] | None = None) -> int:
    """Run a command; return the exit status.

    Without `argv` it is the command of this process. Only then are there limits of time and memory.
    """
    with brief_warnings():
        return _main(argv)


def _main(argv: list[str] | None) -> int:
    # To look for plugins, pydantic would read the metadata of all installed packages.
    os.environ.setdefault("PYDANTIC_DISABLE_PLUGINS", "__all__")
    # Else a file in the working folder, maybe a stranger's, tells numba where it finds machine code.
    os.environ.setdefault("NUMBA_CACHE_DIR", "")
    previous = signal.signal(signal.SIGTERM, _interrupt)
    if isinstance(sys.stdout, io.TextIOWrapper) and sys.stdout.errors == "strict":
        sys.stdout.reconfigure(errors="replace")  # a redirect on Windows has no lines for tables
    interrupted, made_safe = "", on_one_line
    try:
        parser = make_parser()
        arguments = parser.parse_args(current_words(sys.argv[1:] if argv is None else argv, parser.commands))
        interrupted, made_safe = arguments.interrupted, arguments.made_safe
        check_system()
        if arguments.limit_message and not (arguments.time > 0 and arguments.memory > 0):
            raise UserError("--time and --memory take numbers above 0")
        if arguments.limit_message and argv is None:
            from simdfl.support.watchdog import fork_and_watch

            fork_and_watch(arguments.limit_message, arguments.time, arguments.memory)
        command: Callable[[argparse.Namespace], int] = arguments.command
        return command(arguments)
    except UserError as error:
        option = " with --out" if isinstance(error, WrongPlace) else ""
        print(f"simdfl: {made_safe(str(error))}{option}", file=sys.stderr)
        return MISTAKE
    except KeyboardInterrupt:
        print(f"simdfl: interrupted{interrupted}", file=sys.stderr)
        return INTERRUPTED
    except BrokenPipeError:
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return GIVEN_UP
    except OSError as error:
        if error.errno not in (errno.ENOSPC, errno.EDQUOT, errno.EFBIG):
            raise
        what = made_safe(str(error.filename or "a file"))
        print(f"simdfl: {what} cannot be written ({error.strerror}); make room{interrupted}", file=sys.stderr)
        return MISTAKE
    finally:
        signal.signal(signal.SIGTERM, previous)


def _interrupt(number: int, frame: Any) -> NoReturn:
    """End as on Ctrl-C: with nothing half-written and no process left behind."""
    raise KeyboardInterrupt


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


def make_parser() -> Parser:
    """Return the parser of all commands."""
    parser = Parser(prog="simdfl", description="Simulate verifiable decentralised federated learning.")
    parser.add_argument("--version", action="version", version=f"simdfl {__version__}")
    commands = parser.add_subparsers(title="commands", metavar="COMMAND", required=True, parser_class=Parser)
    for add in (
        *(_add_run, _add_list, _add_sweep, _add_report, _add_replay, _add_audit, _add_verify_certificate),
        *(_add_export, _add_lab, _add_matrix, _add_figures, _add_incentives, _add_live, _add_doctor),
    ):
        add(commands)
    parser.commands = tuple(commands.choices)
    return parser


def _add(commands: Any, name: str, command: Callable[..., int], what: str, kept: str = "") -> Parser:
    """Add a command; `kept` says what an interrupt leaves behind."""
    parser: Parser = commands.add_parser(name, help=what, description=what)
    parser.set_defaults(command=command, interrupted=f"; {kept}" if kept else "", limit_message="")
    parser.set_defaults(made_safe=printable)
    return parser


# simdfl run


def _add_run(commands: Any) -> None:
    parser = _add(
        commands,
        "run",
        run,
        "Run a scenario and its baselines; print a summary and write all results to a folder.",
        "nothing was written",
    )
    parser.add_argument("scenario", nargs="?", help="scenario file (YAML), or the name of a shipped scenario")
    _add_changes(parser)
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
        "--show", action="store_true", help="print the scenario with all default values, and stop"
    )
    parser.add_argument("--json-schema", action="store_true", help="print the scenarios' JSON Schema and stop")


def _add_changes(parser: Parser) -> None:
    """Add the options that change a scenario."""
    parser.add_argument(
        "--set",
        dest="overrides",
        metavar="KEY.PATH=VALUE",
        action="append",
        default=[],
        help="change a setting, for instance chain.block_time_s=6; may be repeated",
    )
    parser.add_argument("--seed", type=int, help="root seed of all randomness in the run")
    parser.add_argument("--out", metavar="FOLDER", help="folder of the results (default: runs/<name>-<seed>)")


def run(arguments: argparse.Namespace) -> int:
    """Run a scenario and its baselines."""
    with held(signal.SIGINT, signal.SIGTERM):
        from simdfl.scenario import load, schema_text, show

    if arguments.json_schema:
        _print_file(schema_text())
        return DONE
    if arguments.scenario is None:
        raise UserError("no scenario given; try: simdfl run byzantine_30pct")
    loaded = load(
        arguments.scenario,
        [*arguments.overrides, *[TRACES[trace] for trace in arguments.trace]],
        seed=arguments.seed,
        out=arguments.out,
        protocol=arguments.protocol,
    )
    if arguments.checkpoint_every is not None and arguments.checkpoint_every < 1:
        raise UserError(f"--checkpoint-every {arguments.checkpoint_every}: must be at least 1 step")
    if arguments.show:
        _print_file(show(loaded.scenario))
        return DONE
    look_in_working_folder()
    scenarios = {"main": loaded.scenario, **({} if arguments.no_baselines else loaded.baselines)}
    if len(scenarios) > 1:
        _prepare_workers()
    with held(signal.SIGINT, signal.SIGTERM):
        from rich.console import Console

        from simdfl.execution.checkpoints import Checkpoints, checkpoint_folder
        from simdfl.execution.scenarios import run_scenarios
        from simdfl.results.folder import check_target, default_folder, write_run
        from simdfl.results.next_steps import after_run, print_next_steps
        from simdfl.results.summary import print_summary
        from simdfl.results.tables import collect, run_identity
    identity = run_identity(scenarios)
    folder = Path(loaded.scenario.output.folder or default_folder(loaded, identity))
    check_target(folder, identity)
    started = time.perf_counter()
    console = Console()
    every = arguments.checkpoint_every or (RESUME_EVERY if arguments.resume else None)
    checkpoints = None if every is None else Checkpoints(checkpoint_folder(folder), every, arguments.resume)
    results = run_scenarios(scenarios, console, checkpoints)
    tables = collect(loaded, results, time.perf_counter() - started)
    folder = write_run(folder, loaded, results, tables)
    if checkpoints is not None:
        checkpoints.discard()
    print_summary(console, tables)
    print_next_steps(console, folder, after_run(folder, tables))
    return DONE if all(result.completed for result in results.values()) else GIVEN_UP


def _print_file(text: str) -> None:
    """Print what is meant to be redirected into a file as UTF-8, whatever the system's encoding is."""
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(encoding="utf-8")
    print(text, end="")


def _prepare_workers() -> None:
    """Let the server of the worker processes import its libraries while this process imports its own."""
    from simdfl.execution.workers import start_server

    start_server()


# simdfl list


def _add_list(commands: Any) -> None:
    parser = _add(
        commands, "list", show_names, "List what a scenario can name: attacks, aggregators, models, keys, …"
    )
    parser.add_argument(
        "what", nargs="?", help="for instance attacks, krum or protocol; without it, the kinds of lists"
    )


def show_names(arguments: argparse.Namespace) -> int:
    """Print names and what they mean."""
    from simdfl.names import listing

    print("\n".join(listing(arguments.what)))
    return DONE


# simdfl sweep


def _add_sweep(commands: Any) -> None:
    parser = _add(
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
    parser.add_argument("--dry-run", action="store_true", help="print the plan and stop")
    parser.add_argument("--json-schema", action="store_true", help="print the sweeps' JSON Schema and stop")


def sweep(arguments: argparse.Namespace) -> int:
    """Run a sweep, or what is left of it."""
    if arguments.json_schema:
        from simdfl.scenario.sweep import sweep_schema_text

        _print_file(sweep_schema_text())
        return DONE
    if arguments.sweep is None:
        raise UserError("no sweep given; try: simdfl sweep validators")
    _check_workers(arguments.workers)
    if arguments.workers is not None and arguments.scheduler is not None:
        raise UserError("--workers and --scheduler are both given; that cluster has its own workers, keep one")
    look_in_working_folder()
    if arguments.scheduler is None and not arguments.dry_run:
        _prepare_workers()
    with held(signal.SIGINT, signal.SIGTERM):
        from rich.console import Console

        from simdfl.execution.forecast import plan_sentences
        from simdfl.execution.sweep import check_folder, finished_runs, reuse_sentences, run_sweep
        from simdfl.execution.workers import default_count
        from simdfl.scenario.points import load_plan
    plan = load_plan(arguments.sweep)
    folder = Path(arguments.out or Path("sweeps") / plan.sweep.name)
    check_folder(folder, plan)
    console, workers = Console(), arguments.workers or default_count()
    planned = plan_sentences(plan, finished_runs(folder, plan), None if arguments.scheduler else workers)
    for sentence in [*planned, *reuse_sentences(folder, plan)]:
        console.print(sentence, soft_wrap=True, highlight=False, markup=False)
    if arguments.dry_run:
        return DONE
    with held(signal.SIGINT, signal.SIGTERM):
        from simdfl.results.next_steps import after_sweep, print_next_steps
        from simdfl.results.sweep_sheets import print_study
        from simdfl.results.sweep_tables import collect_sweep, write_sweep
    done = run_sweep(plan, folder, workers=workers, scheduler=arguments.scheduler, console=console)
    tables = collect_sweep(plan, done)
    write_sweep(folder, tables)
    print_study(console, tables)
    print_next_steps(console, folder, after_sweep(folder))
    return DONE if (tables.runs["outcome"] == "completed").all() else GIVEN_UP


def _check_workers(workers: int | None) -> None:
    if workers is not None and workers < 1:
        raise UserError(f"--workers {workers}: use at least 1")


# simdfl report, simdfl replay


def _add_budget(parser: argparse.ArgumentParser, what: str) -> None:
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


def _add_report(commands: Any) -> None:
    parser = _add(commands, "report", report, "Write a report about a run or a sweep, as one HTML page.")
    parser.add_argument("folder", type=Path, help="folder of a run or of a sweep")
    parser.add_argument("--out", type=Path, metavar="FILE", help="the page (default: FOLDER/report.html)")
    _add_budget(parser, "simdfl: the report")


def report(arguments: argparse.Namespace) -> int:
    """Write a report."""
    # Elsewhere, as matplotlib follows and prints what a file in the working folder says.
    with held(signal.SIGINT, signal.SIGTERM), chdir("/"):
        from simdfl.results.report.write import write_report
    page = arguments.out or arguments.folder / "report.html"
    write_report(arguments.folder, page)
    print(on_one_line(f"The report is {page}; figures and data are in {page.with_suffix('') / 'figures'}"))
    return DONE


def _add_replay(commands: Any) -> None:
    parser = _add(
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
    _add_budget(parser, "simdfl: the replay")


def replay(arguments: argparse.Namespace) -> int:
    """Write a replay."""
    first, last = parse_steps(arguments.steps)
    with held(signal.SIGINT, signal.SIGTERM):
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


# simdfl audit, simdfl verify-certificate


def _add_audit(commands: Any) -> None:
    parser = _add(
        commands,
        "audit",
        audit,
        "Check a published run, using only its chain, its data and the code.",
    )
    parser.add_argument("folder", type=Path, help="run folder")
    parser.add_argument(
        "--level",
        type=int,
        choices=(0, 1, 2),
        default=0,
        help="how much to check; higher levels take longer (default 0)",
    )
    parser.add_argument("--steps", type=int, help="how many steps to recompute at level 1 (default 59)")
    parser.add_argument("--head", metavar="HASH", help="hash of the real chain's last block")
    parser.add_argument("--coin", type=int, help="seed for sampling the steps to check (default: a random one)")
    parser.add_argument(
        "--model", type=Path, metavar="FOLDER", help="check that this export holds the run's weights"
    )
    _add_provided(parser)
    _add_budget(parser, "NOT DERIVED: the audit")
    parser.add_argument("--json", type=Path, metavar="FILE", help="write the report as JSON")
    parser.add_argument(
        "--certify",
        type=Path,
        metavar="KEYFILE",
        help="sign the result with this key, if it is clean or derived with lies",
    )
    parser.add_argument(
        "--certificate",
        type=Path,
        metavar="FILE",
        help="where to write the certificate (default RUN_FOLDER.certificate.json)",
    )


def _add_provided(parser: argparse.ArgumentParser) -> None:
    """Add what a run folder names and must not supply."""
    parser.add_argument(
        "--base", metavar="MODEL", help="the run's pretrained model: a folder, or a name on the Hub to download"
    )
    parser.add_argument(
        "--trust-code",
        type=Path,
        metavar="PATH",
        help="Python file (or folder) of the run's own model or data; it runs if its hash is the declared one",
    )


def audit(arguments: argparse.Namespace) -> int:
    """Audit a run folder."""
    with held(signal.SIGINT, signal.SIGTERM):
        from simdfl.auditing.command import audit_folder
    return audit_folder(arguments)


def _add_verify_certificate(commands: Any) -> None:
    parser = _add(commands, "verify-certificate", verify, "Check the signature of an audit's certificate.")
    parser.add_argument("file", type=Path, help="certificate")
    parser.add_argument("--folder", type=Path, help="check that it is about this run folder")
    parser.add_argument("--auditor", metavar="ADDRESS", help="check that it was signed by this address")
    _add_budget(parser, "NOT DERIVED: the audit")


def verify(arguments: argparse.Namespace) -> int:
    """Verify a certificate."""
    with held(signal.SIGINT, signal.SIGTERM):
        from simdfl.auditing.command import verify_certificate
    return verify_certificate(arguments)


# simdfl export


def _add_export(commands: Any) -> None:
    parser = _add(
        commands,
        "export",
        export,
        "Write a run's model as safetensors or a PEFT adapter, with a model card and an in-toto statement.",
        "nothing was written",
    )
    parser.add_argument("folder", type=Path, help="run folder")
    parser.add_argument("out", type=Path, help="new folder for the model")
    parser.add_argument(
        "--level", type=int, choices=(0, 1, 2), default=0, help="level of the audit for the card (default 0)"
    )
    parser.add_argument("--head", metavar="HASH", help="hash of the real chain's last block")
    _add_provided(parser)
    _add_budget(parser, "simdfl: the export")


def export(arguments: argparse.Namespace) -> int:
    """Export a run's model."""
    with held(signal.SIGINT, signal.SIGTERM):
        from simdfl.results.export.command import export_folder
    return export_folder(arguments)


# simdfl lab


def _add_lab(commands: Any) -> None:
    parser = _add(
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
        metavar="FILE",
        help="write a lesson to one HTML file that needs no server, and stop",
    )
    parser.add_argument("--lesson", type=int, default=1, metavar="N", help="which lesson to write (default 1)")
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
    """Serve the lab until it is interrupted, write a lesson, or mark answers."""
    if arguments.mark is not None:
        return _mark_answers(arguments.mark)
    if arguments.export is not None:
        return _export_lesson(arguments)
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
    size_bytes = export_lesson(arguments.export, arguments.lesson, arguments.changes, Console())
    print(f"The lesson is {arguments.export} ({format_bytes(size_bytes)}); open it in a browser")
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


# simdfl matrix, simdfl figures, simdfl incentives


def _add_matrix(commands: Any) -> None:
    parser = _add(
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
    _check_workers(arguments.workers)
    with held(signal.SIGINT, signal.SIGTERM):
        from rich.console import Console

        from simdfl.studies.matrix import all_cells, run_matrix
        from simdfl.studies.matrix_page import write_matrix
    look_in_working_folder()
    cells = all_cells(arguments.attacks, arguments.protocols)
    rows = run_matrix(
        cells, arguments.scenario, arguments.seed, arguments.out, workers=arguments.workers, console=Console()
    )
    base = "" if arguments.scenario == "matrix" else f" {arguments.scenario}"
    write_matrix(rows, arguments.out, f"simdfl matrix{base} --seed {arguments.seed}")
    print(f"{len(cells)} cells; the tables are in {arguments.out}")
    return DONE


def _add_figures(commands: Any) -> None:
    parser = _add(
        commands,
        "figures",
        figures,
        "Compute one figure of the documentation; write it as PNG and CSV.",
        "finished runs are saved, and the same command continues",
    )
    parser.add_argument("name", help=f"one of {', '.join(NAMES)}")
    parser.add_argument("--trials", type=int, help="number of repetitions (default: as in the documentation)")
    parser.add_argument("--seed", type=int, default=1, help="root seed of all randomness")
    parser.add_argument(
        "--out", type=Path, metavar="FOLDER", default="docs/figures", help="folder of the PNG and CSV files"
    )
    parser.add_argument(
        "--cache", type=Path, metavar="FOLDER", default="runs/figures", help="folder of finished runs"
    )


def figures(arguments: argparse.Namespace) -> int:
    """Compute a figure."""
    if arguments.name not in NAMES:
        raise unknown_name("figure", arguments.name, NAMES)
    if arguments.trials is not None and arguments.trials < 1:
        raise UserError(f"--trials: got {arguments.trials}; use at least 1")
    with held(signal.SIGINT, signal.SIGTERM):
        from simdfl.studies.figures.style import write_figure

        figure = importlib.import_module(f"simdfl.studies.figures.{arguments.name}")
    trials = arguments.trials or figure.TRIALS
    rows = write_figure(figure, arguments.name, trials, arguments.seed, arguments.out, arguments.cache)
    print(f"{arguments.out}/{arguments.name}.png and .csv: {rows} rows, trials {trials}, seed {arguments.seed}")
    return DONE


def _add_incentives(commands: Any) -> None:
    parser = _add(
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
    with held(signal.SIGINT, signal.SIGTERM):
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


# simdfl live


def _add_live(commands: Any) -> None:
    parser = _add(
        commands,
        "live",
        live,
        "Check the simulator: run a scenario's peers as processes, over TCP and on a local Ethereum node.",
        "nothing was written",
    )
    parser.add_argument("scenario", help="scenario file (YAML), or the name of a shipped one such as live_small")
    _add_changes(parser)


def live(arguments: argparse.Namespace) -> int:
    """Run a scenario in real processes."""
    from simdfl.commands.live import run_and_write

    is_completed = run_and_write(arguments.scenario, arguments.overrides, arguments.seed, arguments.out)
    return DONE if is_completed else GIVEN_UP


# simdfl doctor


def _add_doctor(commands: Any) -> None:
    _add(commands, "doctor", doctor, "Show this machine's accelerators, and test that a gradient repeats there.")


def doctor(arguments: argparse.Namespace) -> int:
    """Examine this machine."""
    # The test compiles each program twice, which the cache on disk would skip.
    os.environ.setdefault("JAX_ENABLE_COMPILATION_CACHE", "false")
    with held(signal.SIGINT, signal.SIGTERM):
        from simdfl.commands.doctor import examine
    return DONE if examine() else GIVEN_UP


if __name__ == "__main__":
    sys.exit(main())
