"""Overhead as ratios to the twin: until a target is reached, and per step.

A run has reached a target from the moment after which no evaluation misses it, so a model that an attack ruins
later has not. Between two evaluations, that moment is interpolated linearly. Work and bytes are those
of honest peers: what attackers spend, or save by being banned, is no cost of the protocol.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np

from simdfl.results.metrics.columns import RATIO_COLUMNS
from simdfl.results.metrics.snapshots import rows_over_time

if TYPE_CHECKING:
    from simdfl.scenario.sections import Output

Row = dict[str, Any]
TO_TARGET = ("time_to_target_ratio", "work_to_target_ratio", "bytes_to_target_ratio")
IF_REACHED = ("target_s", "target_steps", "twin_target_s", *TO_TARGET)
"""Columns that are empty where a target is unreached; they have a mean only if all seeds have a value."""
OVERHEAD = ("step", "compute", "traffic", "chain", "waiting")
ESTIMATED = (
    "Work and bytes until the target are estimated from a step's means, as this run or its twin was stored "
    "without running totals; run the sweep into a new folder to count them."
)
MOSTLY = 0.5
"""A run with a larger ``timeout_share`` measures its deadline more than its protocol."""
FEWEST_EVALUATIONS = 3
"""With fewer, the twin's curve has no middle to take a target from."""


class Target(NamedTuple):
    """A test loss, or a test accuracy."""

    column: str
    value: float

    def shortfall(self, row: Row) -> float:
        """Return by how much an evaluation misses the target; at most 0 if it meets it."""
        gap = float(row["loss"] - self.value if self.column == "loss" else self.value - row["accuracy"])
        return math.inf if math.isnan(gap) else gap


class Reached(NamedTuple):
    """After how many steps, and at what simulated time, set-up included, a target was reached."""

    steps: float
    time_s: float


def given_target(output: Output) -> Target | None:
    """Return the target that a scenario names."""
    if output.target_accuracy is not None:
        return Target("accuracy", output.target_accuracy)
    return None if output.target_loss is None else Target("loss", output.target_loss)


def usual_target(steps: Sequence[Row]) -> Target | None:
    """Return the loss that a twin keeps from its middle evaluation on; None unless it has improved by then.

    Its final loss would be out of reach for any run that needs one step more.

    >>> usual_target([{"loss": loss} for loss in (2.0, 1.5, 1.0, 1.1, 0.8)])
    Target(column='loss', value=1.1)
    """
    losses = [row["loss"] for row in steps if row["loss"] is not None]
    if len(losses) < FEWEST_EVALUATIONS or not all(map(math.isfinite, losses)):
        return None
    kept = max(losses[(len(losses) - 1) // 2 :])
    return Target("loss", kept) if kept < losses[0] else None


def reached(steps: Sequence[Row], target: Target) -> Reached | None:
    """Return when a run reached a target for good, or None if its last evaluation misses it.

    >>> steps = [{"step": k, "finished_s": 10.0 * (k + 1), "loss": 3.0 - k} for k in range(3)]
    >>> reached(steps, Target("loss", 1.5)), reached(steps, Target("loss", 0.5))
    (Reached(steps=2.5, time_s=25.0), None)
    """
    rows = [row for row in rows_over_time(steps) if row[target.column] is not None]
    first = len(rows)
    while first and target.shortfall(rows[first - 1]) <= 0.0:
        first -= 1
    if first == len(rows):
        return None
    before, after = rows[max(0, first - 1)], rows[first]
    missed, met = target.shortfall(before), target.shortfall(after)
    back = -met / (missed - met) if first else 0.0
    step, time_s = (after[key] - back * (after[key] - before[key]) for key in ("step", "finished_s"))
    return Reached(step + 1.0, time_s)


def reaching(steps: Sequence[Row], target: Target) -> Row:
    """Return the columns that tell a target, and whether and when a completed run has reached it."""
    end = reached(steps, target)
    return {
        f"target_{target.column}": target.value,
        "target_reached": float(end is not None),
        "target_s": end and end.time_s,
        "target_steps": end and end.steps,
    }


def spent(steps: Sequence[Row], column: str, after: float) -> float | None:
    """Return a cumulative column after a number of steps, which need not be whole; None if it was not counted.

    >>> spent([{"step": 0, "gas": 50}, {"step": 1, "gas": 60}], "gas", 1.5)
    55.0
    """
    if any(row.get(column) is None for row in steps):
        return None
    return float(np.interp(after, [row["step"] + 1 for row in steps], [row[column] for row in steps]))


def step_costs(figures: Mapping[str, Any]) -> tuple[float | None, ...]:
    """Return a step's time, and an honest peer's busy time and bytes in it.

    If the figures lack ``honest_bytes``, the bytes of all peers stand in.
    """
    sent = ("gradient_bytes", "assurance_bytes") if figures.get("honest_bytes") is None else ("honest_bytes",)
    parts = (("step_s",), ("gradient_work_s", "extra_work_s"), sent)
    values = ([figures.get(name) for name in names] for names in parts)
    return tuple(None if None in some else float(sum(filter(None, some))) for some in values)


def moves_bytes(figures: Mapping[str, Any]) -> str:
    """Return the verb for the bytes of :func:`step_costs`."""
    return "sends or downloads" if figures.get("honest_served_bytes") else "sends"


def ratios(run: Mapping[str, Any], twin: Mapping[str, Any], target: Target | None = None) -> Row:
    """Return the :data:`~simdfl.results.metrics.columns.RATIO_COLUMNS`; None stands for what is not measured.

    Parameters
    ----------
    run, twin : mapping
        ``outcome``, ``figures`` and ``steps`` of each. Unless both have completed, nothing is measured.
    target : Target, optional
        The :func:`usual_target` of the twin unless given.
    """
    row: Row = dict.fromkeys(RATIO_COLUMNS)
    if not run["outcome"] == twin["outcome"] == "completed":
        return row
    time, work, sent = map(ratio, step_costs(run["figures"]), step_costs(twin["figures"]))
    row |= {"step_ratio": time, "work_ratio": work, "bytes_ratio": sent}
    row |= {f"twin_{name}": twin["figures"].get(name) for name in ("timeout_share", "accuracy", "step_s")}
    if (target := target or usual_target(twin["steps"])) is None:
        return row
    ours, theirs = reached(run["steps"], target), reached(twin["steps"], target)
    row |= reaching(run["steps"], target) | {"twin_target_s": theirs and theirs.time_s}
    if ours and theirs:
        costs = [
            (spent(run["steps"], column, ours.steps), spent(twin["steps"], column, theirs.steps))
            for column in ("busy_s", "sent_bytes")
        ]
        is_counted = all(None not in pair for pair in costs)
        if not is_counted:
            costs = [(per_step and per_step * ours.steps, theirs.steps) for per_step in (work, sent)]
        row |= {name: ratio(*pair) for name, pair in zip(TO_TARGET, [(ours.time_s, theirs.time_s), *costs])}
        row["costs_counted"] = float(is_counted)
    return row


def why_times_mislead(row: Mapping[str, Any]) -> str:
    """Return a sentence if the twin of some :func:`ratios` has mostly waited for timeouts, else nothing."""
    if (row.get("twin_timeout_share") or 0.0) <= MOSTLY:
        return ""
    return (
        "The twin mostly waits out contracts.reveal_s for absent peers, so a ratio to its time is no "
        "overhead of verification; measure that without the absence."
    )


def overhead(row: Row, twin: Row) -> Row:
    """Return the :data:`.OVERHEAD_COLUMNS` from the figures of a run and of its twin."""
    added = {f"overhead_{name}_s": _minus(row[f"{name}_s"], twin[f"{name}_s"]) for name in OVERHEAD}
    return {
        **added,
        "overhead_time_ratio": ratio(added["overhead_step_s"], twin["step_s"]),
        "overhead_compute_ratio": ratio(added["overhead_compute_s"], twin["compute_s"]),
        "assurance_bytes_share": ratio(row["assurance_bytes"], twin["gradient_bytes"]),
    }


def target_words(loss: float | None, accuracy: float | None, is_regression: bool = False) -> str:
    """Return the target of some ratios in words, or an empty text if they have none.

    >>> target_words(0.4567, None), target_words(None, 0.8), target_words(None, 0.8, is_regression=True)
    ('a loss of 0.457', '80 % accuracy', 'an R² of 0.8')
    """
    if accuracy is not None:
        return f"an R² of {accuracy:.3g}" if is_regression else f"{100 * accuracy:.3g} % accuracy"
    return "" if loss is None else f"a loss of {loss:.3g}"


def _minus(left: float | None, right: float | None) -> float | None:
    return None if left is None or right is None else left - right


def ratio(ours: float | None, theirs: float | None) -> float | None:
    """Return a quotient, or None where it is undefined."""
    return ours / theirs if ours is not None and theirs else None
