"""The runs of a sweep: each is kept in the sweep's folder as soon as it is done, and never run again."""

from __future__ import annotations

import json
import time
from pathlib import Path
from typing import TYPE_CHECKING, Any

from simdfl import __version__
from simdfl.errors import UserError, WrongPlace
from simdfl.execution.jobs import run_jobs
from simdfl.execution.kept import Kept
from simdfl.folders import write_whole
from simdfl.scenario import Scenario
from simdfl.scenario.points import Plan

if TYPE_CHECKING:
    from rich.console import Console

MARKER = "sweep.json"
FINISHED = "finished.sqlite"
KILLED = "its worker process was ended twice, most often for lack of memory"

Done = dict[str, Any]
"""``outcome``, ``reason``, ``protocol``, ``figures``, ``steps`` (rows) and ``wall_s`` of a finished run."""


def run_sweep(
    plan: Plan,
    folder: Path | None = None,
    *,
    workers: int | None = None,
    scheduler: str | None = None,
    console: Console | None = None,
) -> dict[str, Done]:
    """Run what is left of a sweep; return all its results by the keys of the plan's runs.

    Parameters
    ----------
    plan : Plan
    folder : Path, optional
        Where finished runs are found and kept; without it they are in memory only.
    workers, scheduler, console
        See :func:`~simdfl.execution.jobs.run_jobs`.

    Raises
    ------
    UserError
        If the folder holds something else or cannot be written, or if a setting has no effect in any run.
    """
    from simdfl.simulation.effects import check_effects

    check_effects({(run.point, run.run): run.scenario for run in plan.runs}.values())  # seeds do not matter
    with open_folder(folder, plan) as kept:
        return run_jobs(
            run_one,
            {run.key: run.scenario for run in plan.runs},
            title=plan.sweep.name,
            kept=kept,
            console=console,
            workers=workers,
            scheduler=scheduler,
            lost=lambda scenario: failure(scenario.protocol.name, KILLED),
        )


def run_one(scenario: Scenario) -> Done:
    """Run a scenario; a mistake that is found in it is an outcome, not an exception."""
    from simdfl.results.figures import run_figures
    from simdfl.simulation import build

    started = time.perf_counter()
    try:
        result = build(scenario).run()
    except UserError as error:
        return failure(scenario.protocol.name, str(error))
    outcome, _, reason = result.outcome.partition(": ")
    return {
        "outcome": outcome,
        "reason": reason,
        "protocol": result.protocol,
        "figures": run_figures(result),
        "steps": result.steps,
        "wall_s": time.perf_counter() - started,
    }


def failure(protocol: str, reason: str) -> Done:
    """Return the record of a run without a result."""
    return {
        "outcome": "failed",
        "reason": reason,
        "protocol": protocol,
        "figures": {},
        "steps": [],
        "wall_s": None,
    }


def check_folder(folder: Path, plan: Plan) -> None:
    """Check, writing nothing, that a folder is this sweep's or free.

    Raises
    ------
    UserError
        If something else is there.
    """
    if folder.exists() and not folder.is_dir():
        raise WrongPlace(f"{folder}: is a file; choose another folder")
    if not folder.is_dir() or not any(folder.iterdir()):
        return
    marker = folder / MARKER
    if not marker.is_file():
        raise WrongPlace(f"{folder}: is not empty and holds no sweep; choose another folder")
    if json.loads(marker.read_text(encoding="utf-8")).get("sweep_digest") != plan.digest:
        raise WrongPlace(
            f"{folder}: holds another sweep, or this one before it was changed; "
            "remove it, or choose another folder"
        )


def finished_runs(folder: Path, plan: Plan) -> dict[str, Done]:
    """Return what is done of a sweep already, by key, writing nothing."""
    if not (folder / FINISHED).exists():
        return {}
    with Kept(folder / FINISHED) as kept:
        return kept.find({run.key for run in plan.runs})


def open_folder(folder: Path | None, plan: Plan) -> Kept:
    """Return the place for a sweep's results; its folder is made if it does not exist."""
    if folder is None:
        return Kept()
    check_folder(folder, plan)
    facts = {
        "format": "simdfl.sweep.v2",
        "simdfl": __version__,
        "sweep": plan.sweep.name,
        "sweep_digest": plan.digest,
        "runs": len(plan.runs),
    }
    try:
        folder.mkdir(parents=True, exist_ok=True)
        write_whole(folder / MARKER, (json.dumps(facts, indent=2) + "\n").encode())
    except OSError as error:
        raise WrongPlace(f"{folder}: cannot be written ({error.strerror}); choose another folder") from error
    return Kept(folder / FINISHED)
