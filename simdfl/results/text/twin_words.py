"""Summaries and reports call the twin by that one word, also where it is a baseline with a name of its own."""

from __future__ import annotations

from simdfl.results.storage.tables import RunTables

WORD = "twin"


def run_label(tables: RunTables, run: str) -> str:
    """Return what findings and legends call a run."""
    is_twin = run != tables.main and run == tables.overhead.get("twin")
    return WORD if is_twin and WORD not in tables.runs else run


def twin_definition(tables: RunTables) -> str:
    """Return what the twin is; nothing if none has run."""
    if not (name := tables.overhead.get("twin")):
        return ""
    baseline = f" (in the tables: {name})" if name in tables.runs and name != WORD else ""
    return f"The twin is the same training without verification or attackers{baseline}."
