"""Summaries and reports call the twin by that one word, also where it is a baseline with a name of its own."""

from dataclasses import replace

import pyarrow as pa

from simdfl.results.storage.tables import RunTables

WORD = "twin"


def run_label(tables: RunTables, run: str) -> str:
    """Return what findings and legends call a run."""
    is_twin = run != tables.main and run == tables.overhead.get("twin")
    return WORD if is_twin and WORD not in tables.runs else run


def with_labels(tables: RunTables) -> RunTables:
    """Return the tables with each run under its label, so that all which is made from them uses that."""
    labels = {run: run_label(tables, run) for run in tables.runs}
    if list(labels.values()) == tables.runs:
        return tables

    def relabelled(table: pa.Table) -> pa.Table:
        runs = pa.array([labels[run] for run in table["run"].to_pylist()], pa.string())
        return table.set_column(table.column_names.index("run"), "run", runs)

    provenance = tables.provenance | {
        "runs": {label: tables.about(run) for run, label in labels.items()},
        "overhead": tables.overhead | {"twin": WORD},
    }
    renamed = {name: relabelled(table) for name, table in tables.tables.items()}
    return replace(tables, provenance=provenance, tables=renamed)


def twin_definition(tables: RunTables) -> str:
    """Return what the twin is; nothing if none has run."""
    if not (name := tables.overhead.get("twin")):
        return ""
    baseline = f" (the baseline {name})" if name in tables.runs and name != WORD else ""
    return f"The twin is the same training without verification or attackers{baseline}."
