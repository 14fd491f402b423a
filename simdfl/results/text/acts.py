"""Which attacks and faults of a run have never acted, and the sentence with which its summary then opens."""

from typing import Any

from simdfl.results.storage.tables import RunTables, short_name
from simdfl.support.formatting import capitalised, listed

MOST_NAMED = 3


def _groups(tables: RunTables, run: str) -> list[dict[str, Any]]:
    """Return a run's ``acts``. Where these were not counted, as in a live run, the schedule tells."""
    figures = tables.figures(run)
    if "acts" in figures:
        return list(figures["acts"])
    setting = tables.about(run)["setting"]
    if setting["turns"]:  # these may have attacked instead
        return []
    return [
        attack | {"is_attack": True, "steps": max(0, setting["steps"] - attack["start_step"])}
        for attack in setting["attacks"]
        if attack["peers"]
    ]


def idle_attacks(tables: RunTables, run: str) -> list[str]:
    """Return the name of each group of attackers that has never acted."""
    return [group["name"] for group in _groups(tables, run) if group["is_attack"] and not group["steps"]]


def is_attack_absent(tables: RunTables, run: str) -> bool:
    """Return whether a run has attackers, none of whom has acted."""
    steps = [group["steps"] for group in _groups(tables, run) if group["is_attack"]]
    return bool(steps) and not any(steps)


def idle_sentence(tables: RunTables) -> str:
    """Return which attacks and faults of the main run have never acted; nothing if all have."""
    groups = _groups(tables, tables.main)
    idle = [group for group in groups if not group["steps"]]
    if not idle:
        return ""
    names = listed((_described(group, groups, tables) for group in idle), most=MOST_NAMED)
    is_absent = is_attack_absent(tables, tables.main)
    consequence = ", so these results say nothing about robustness" if is_absent else ""
    return f"{capitalised(names)} never acted{consequence}."


def acts_sentence(tables: RunTables) -> str:
    """Return in how many steps each attack and fault of the main run has acted, of those that have."""
    figures = tables.figures(tables.main)
    counts = [
        f"{short_name(group['name'])} acted in {group['steps']}"
        for group in figures.get("acts", ())
        if group["steps"]
    ]
    if not counts:
        return ""
    return f"Of the {figures['steps']} steps, {listed(counts, most=2 * MOST_NAMED)}."


def _described(group: dict[str, Any], groups: list[dict[str, Any]], tables: RunTables) -> str:
    """Return a group in words, with its key where its name is not unique, and its start if that is the reason."""
    remarks = []
    if "key" in group and sum(other["name"] == group["name"] for other in groups) > 1:
        remarks.append(group["key"])
    if group["start_step"] >= tables.figures(tables.main)["steps"]:
        remarks.append(f"due in step {group['start_step']}, after the run's end")
    words = f"the {'attack' if group['is_attack'] else 'fault'} {short_name(group['name'])}"
    return f"{words} ({', '.join(remarks)})" if remarks else words
