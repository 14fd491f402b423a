"""Every attack against every protocol that it concerns: one run a cell, kept when it is done."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from adversaries import ADVERSARIES, FAULTS
from simdfl.errors import unknown_name
from simdfl.execution.jobs import run_jobs
from simdfl.execution.result_cache import ResultCache
from simdfl.plugins.protocols import SHIPPED
from simdfl.plugins.registry import find
from simdfl.protocols import PROTOCOLS
from simdfl.scenario import Scenario, load, scenario_digest
from simdfl.scenario.conflicts import PARTITIONS, PAUSE, Conflict, check_deployable, obstacle
from simdfl.simulation import RunResult, build
from simdfl.simulation.effects import concerns
from simdfl.studies.cells import pace_of, setting_of

if TYPE_CHECKING:
    from rich.console import Console

START_STEP = 4
COUNT = 3
MOST_SEEDS = 16
"""For an attack that needs luck. With a chance of 1 in 4 for each seed, 99 % act within them."""
Row = dict[str, Any]


@dataclass(frozen=True)
class Cell:
    """One attack in one protocol; the attack ``none`` is a run without any, with the same setting."""

    attack: str
    protocol: str
    overrides: tuple[str, ...]


def make_cell(attack: str, protocol: str) -> Cell:
    """Return the cell of an attack or fault, with its setting."""
    setting = setting_of(attack, protocol)
    overrides = [f"protocol.name={protocol}", *pace_of(protocol), *setting.overrides]
    start = 0 if setting.beside else START_STEP  # the other's offence may concern an earlier step
    member = f"{{name: {attack}, count: {COUNT}, start_step: {start}, params: {{{setting.params}}}}}"
    if attack in FAULTS:
        overrides.append(f"faults=[{member}]")
    elif setting.beside:
        others = f"{{name: {setting.beside}, count: 1, start_step: {START_STEP}}}"
        overrides.append(f"adversaries=[{member}, {others}]")
    else:
        overrides.append(f"adversaries=[{member}]")
    return Cell(attack, protocol, tuple(overrides))


def without_attack(cell: Cell) -> Cell:
    """Return the cell that this one is compared with: the same run without attack and fault."""
    kept = [o for o in cell.overrides if not o.startswith(("adversaries=", "faults="))]
    return Cell("none", cell.protocol, tuple(kept))


def all_cells(
    attacks: Iterable[str] | None = None, protocols: Sequence[str] | None = None, exchange: str = "whole"
) -> list[Cell]:
    """Return the cells of attacks in the protocols that they concern, after the runs that they are compared with.

    Parameters
    ----------
    attacks : iterable of str, optional
        Attacks and faults by name, or a user's own as ``module:Class``; all that are known unless given.
    protocols : sequence of str, optional
        By name, or a user's own as ``module:Class``; all shipped ones unless given.
    exchange : str
        The base scenario's ``protocol.exchange``: more attacks concern a partitioned one.

    Raises
    ------
    UserError
        For a name that is unknown.
    """
    known = [*ADVERSARIES, *FAULTS]
    attacks, protocols = list(attacks or known), protocols or PROTOCOLS
    for protocol in protocols:
        find("protocol", protocol, SHIPPED, ready=object)
    for attack in attacks:
        if attack not in known and ":" not in attack:
            raise unknown_name("attack", attack, known)
    ordered = [name for name in dict.fromkeys([*SHIPPED, *protocols]) if name in protocols]
    cells = [make_cell(a, p) for a in attacks for p in concerns(a, ordered, exchange)]
    return [*dict.fromkeys(without_attack(cell) for cell in cells), *cells]


def run_cell(job: tuple[Cell, Scenario]) -> Row:
    """Run the scenario of one cell and return what came of it."""
    cell, scenario = job
    return describe(cell, build(scenario).run())


def describe(cell: Cell, result: RunResult) -> Row:
    """Return the row of a finished cell."""
    byzantine = {row["peer"] for row in result.peers if row["byzantine"]}
    first = {row["peer"]: row["step"] for row in reversed(result.removals) if row["kind"] != "fined"}
    reasons = Counter(row["reason"] for row in result.removals if row["byzantine"])
    honest = [row for row in result.removals if not row["byzantine"]]
    gone = byzantine & first.keys()
    return {
        "attack": cell.attack,
        "protocol": cell.protocol,
        "outcome": result.outcome,
        "acted": None if cell.attack == "none" else result.summary["acts"][0]["steps"] > 0,
        "liars": len(byzantine),
        "removed": len(gone),
        "caught_by": "; ".join(f"{reason} ({count})" for reason, count in sorted(reasons.items())),
        "last_removed_after": max((first[peer] - START_STEP for peer in gone), default=None),
        "honest_banned": sum(row["kind"] == "banned" for row in honest),
        "honest_unseated": len({row["peer"] for row in honest if row["kind"] == "unseated"}),
        "accuracy": result.accuracy,
        "attack_success": result.attack_success,
        "step_s": result.summary["step_s"],
    }


def _with_setting(cell: Cell, row: Row) -> Row:
    """Return a row with its cell's overrides. A kept row cannot hold them: other cells give the same scenario."""
    return row | {"setting": " ".join(without_attack(cell).overrides[1 + len(pace_of(cell.protocol)) :])}


def run_matrix(
    cells: Sequence[Cell],
    path: str | Path,
    seed: int,
    folder: Path,
    *,
    workers: int | None = None,
    console: Console | None = None,
) -> list[Row]:
    """Run all cells that are not done yet; return the rows of all, in their order.

    An attack that needs luck gets the first seed from `seed` on with which it acts, and so does its comparison.
    If the base scenario pauses or has a partitioned exchange, cells are left out whose settings cannot.

    Parameters
    ----------
    cells : sequence of Cell
    path : str or Path
        The base scenario. Its own attackers are left out, or the runs without attack would have them.
    seed : int
    folder : Path
        Where finished cells are kept.
    workers, console
        See :func:`~simdfl.execution.jobs.run_jobs`.
    """
    base = load(path).scenario
    for mechanism in (PAUSE, PARTITIONS):
        check_deployable(base, only=mechanism)

    def run(cells: Iterable[Cell], console: Console | None = None) -> dict[Cell, Row]:
        jobs = {}
        for cell in cells:
            scenario = load(path, (f"seed={seed}", "adversaries=[]", *cell.overrides)).scenario
            if not (conflict := _obstacle(scenario)):
                jobs[f"{scenario_digest(scenario)}-{cell.attack}-{cell.protocol}"] = (cell, scenario)
            elif console is not None and cell.attack != "none":
                console.print(f"{cell.attack} is left out: {conflict.reason}.", markup=False)
        with ResultCache(folder / "finished.sqlite") as kept:
            rows = run_jobs(run_cell, jobs, title="cells", kept=kept, workers=workers, console=console)
        return {cell: _with_setting(cell, rows[key]) for key, (cell, _) in jobs.items()}

    rows = run(cells, console)
    for cell in [cell for cell, row in rows.items() if setting_of(cell.attack, cell.protocol).needs_luck]:
        for later in range(seed + 1, seed + MOST_SEEDS):
            if rows[cell]["acted"]:
                break
            again = replace(cell, overrides=(*cell.overrides, f"seed={later}"))
            if (row := run([again])[again])["acted"]:
                rows |= run([without_attack(again)]) | {cell: row}
    return compare(sorted(rows.values(), key=lambda row: row["attack"] != "none"))


def _obstacle(scenario: Scenario) -> Conflict | None:
    asked = [mechanism for mechanism in (PAUSE, PARTITIONS) if mechanism.is_asked(scenario)]
    return next(filter(None, (obstacle(mechanism, scenario) for mechanism in asked)), None)


def compare(rows: list[Row]) -> list[Row]:
    """Add what each cell loses against the run without attack; those runs stay in front."""
    others = {(row["protocol"], row["setting"]): row for row in rows if row["attack"] == "none"}
    for row in rows:
        other = others[row["protocol"], row["setting"]]
        row["accuracy_loss"] = other["accuracy"] - row["accuracy"]
        row["extra_step_s"] = row["step_s"] - other["step_s"]
    return rows
