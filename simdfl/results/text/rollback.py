"""The sentence on what convictions have undone, and on the harm that remains in the model."""

from __future__ import annotations

from simdfl.results.storage.tables import RunTables

TOO_LATE = {
    "final": "; a conviction came too late to be undone, and simdfl export --settled gives earlier weights.",
    "settled": "; invalid gradients were already in the settled weights: raise protocol.rollback_steps.",
}


def rollback_sentence(tables: RunTables) -> str:
    """Return what has become of convicted peers' gradients in the main run; nothing if there is no news."""
    figures = tables.figures(tables.main)
    remains = figures.get("harm_remains")
    if figures.get("undone_steps") is not None:
        undone = f"{figures['undone_steps'] or 'none'} of the {figures['steps']} steps"
        return f"Rollbacks (K = {figures['rollback_steps']}) undid {undone}{TOO_LATE.get(str(remains), '.')}"
    if not remains:
        return ""
    can_undo = tables.traits(tables.main).uses("protocol.rollback_steps")
    return f"Invalid gradients remain in the model{'; protocol.rollback_steps undoes them' if can_undo else ''}."
