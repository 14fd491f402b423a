"""The cost of verification apart from the cost of an attack, where a baseline is the job without attackers."""

from typing import Any

from simdfl.results.metrics.overhead import Reached, Target, reached, why_times_mislead
from simdfl.results.metrics.run_overhead import target_text, twin_step_s
from simdfl.results.storage.tables import RunTables
from simdfl.results.text.acts import is_attack_absent
from simdfl.support.formatting import format_duration, listed, number

COSTS = {"step_s": "time", "honest_bytes": "traffic", "fees_wei": "money"}
VISIBLE = 0.01
"""A smaller share of a cost vanishes in the rounding of a table."""


def attack_free_run(tables: RunTables) -> str | None:
    """Return the completed baseline that differs from an attacked main run only in having no attackers."""
    if not tables.figures(tables.main)["byzantine"] or not (job := _job(tables, tables.main)):
        return None
    if is_attack_absent(tables, tables.main):
        return None
    for run in tables.runs[1:]:
        is_calm = tables.about(run)["outcome"] == "completed" and not tables.figures(run)["byzantine"]
        if is_calm and _job(tables, run) == job:
            return run
    return None


def _job(tables: RunTables, run: str) -> dict[str, Any]:
    """Return a run's settings without those that are in effect only with attackers."""
    of_attack = ("adversaries", "learning.partition.among")
    return {key: value for key, value in tables.settings(run).items() if not key.startswith(of_attack)}


def savings_sentence(tables: RunTables) -> str:
    """Return why an attacked run costs less than its :func:`attack_free_run`, if removals have made it so."""
    calm, attacked = attack_free_run(tables), tables.figures(tables.main)
    if calm is None or not attacked["byzantine_removed"] or tables.about(tables.main)["outcome"] != "completed":
        return ""

    def is_lower(figure: str) -> bool:
        ours, theirs = attacked.get(figure), tables.figures(calm).get(figure)
        return ours is not None and theirs is not None and float(ours) < (1 - VISIBLE) * float(theirs)

    lower = [words for figure, words in COSTS.items() if is_lower(figure)]
    if not lower or not is_lower("gradients_per_step"):  # as after a removal in the last step
        return ""
    count = attacked["byzantine_removed"]
    removed = "the removed peer" if count == 1 else f"the {count} removed peers"
    return (
        f"The attacked run needs less {listed(lower)} than the same job without attackers ({calm}), because it "
        f"goes on without {removed}. So it exchanges and checks fewer gradients in a step, and learns from fewer."
    )


def has_fair_twin(tables: RunTables) -> bool:
    """Return whether a twin has run whose times can be compared with the main run's."""
    return bool(tables.overhead.get("step_ratio")) and not why_times_mislead(tables.overhead)


def target_reached(tables: RunTables, run: str) -> Reached | None:
    """Return when a run reached the target of the main run's overhead; None if it did not, or there is none."""
    column = "loss" if tables.overhead.get("target_accuracy") is None else "accuracy"
    value = tables.overhead.get(f"target_{column}")
    return None if value is None else reached(tables.rows(run, "steps"), Target(column, value))


def attack_cost(tables: RunTables, calm: str) -> str:
    """Return a step's time in the :func:`attack_free_run` beside the twin's, and what the attack changes.

    That is the time to the target where both reach it: undone steps do not prolong a job of fixed length.
    """
    step_s = tables.figures(calm)["step_s"]
    twin_s = twin_step_s(tables.overhead, tables.figures(tables.main))
    said = (
        f"Without attackers, a step takes {format_duration(step_s)}, {number(step_s / twin_s)} "
        "times as long as in the twin, the same training without checks."
    )
    attacked, unattacked = (target_reached(tables, run) for run in (tables.main, calm))
    if attacked is None or unattacked is None:
        return f"{said} Under attack, it takes {format_duration(tables.figures(tables.main)['step_s'])}."
    twin_s = tables.overhead["twin_target_s"]
    twin = "" if twin_s is None else f" (the twin: {format_duration(twin_s)})"
    return (
        f"{said} Reaching {target_text(tables.overhead, tables.figures(calm))} takes "
        f"{format_duration(attacked.time_s)} under attack, and {format_duration(unattacked.time_s)} "
        f"without{twin}."
    )
