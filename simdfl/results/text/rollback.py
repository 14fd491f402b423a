"""The sentence on what rollbacks have undone, and on what they have not."""

from __future__ import annotations

from simdfl.results.storage.tables import RunTables

TOO_LATE = {
    "final": "; the last invalid gradients were not undone, and simdfl export --settled gives earlier weights.",
    "settled": "; invalid gradients were already in the settled weights: {cure}.",
}


def rollback_sentence(tables: RunTables) -> str:
    """Return what has become of invalid gradients in the main run; nothing if there is no news."""
    figures = tables.figures(tables.main)
    remains = figures.get("harm_remains")
    has_checkers = bool(tables.settings(tables.main).get("protocol.checks"))
    if figures.get("undone_steps") is not None:
        which = "Rollbacks" if has_checkers else f"Rollbacks (K = {figures['rollback_steps']})"
        undone = f"{figures['undone_steps'] or 'none'} of the {figures['steps']} steps"
        cure = "raise protocol.checks" if has_checkers else "raise protocol.rollback_steps"
        return f"{which} undid {undone}{TOO_LATE.get(str(remains), '.').format(cure=cure)}"
    if not remains:
        return ""
    if not tables.traits(tables.main).uses("protocol.rollback_steps"):
        return "Invalid gradients remain in the model."
    return "Invalid gradients remain in the model; protocol.rollback_steps undoes those that are found."
