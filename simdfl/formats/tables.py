"""Results in the formats of earlier releases, completed in memory to what today's readers expect.

Nothing that is stored is dropped or rewritten: missing tables, columns and figures are added.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Mapping
from copy import deepcopy
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import pyarrow as pa

from simdfl.formats.manifests import WITHDRAWN
from simdfl.formats.revisions import FIRST_COMMIT
from simdfl.scenario.parsing.locate import Tree, read_tree
from simdfl.scenario.parsing.overrides import apply, block_changes

if TYPE_CHECKING:
    import pandas as pd

RUN_V1 = "simdfl.run.v1"
NO_REPLAY = WITHDRAWN["simdfl.manifest.v1"]
"""Why a run of that format is not replayed."""
LATER_TABLES = frozenset({"partition", "classes", "links", "recorded", "events", "aggregation"})
"""Tables that the older folders of any format lack."""
RENAMED = {"honest_ejected": "honest_unseated", "overhead_bytes_ratio": "assurance_bytes_share"}
"""Columns of a sweep's runs, with their names of today."""
ASSURANCE_PARTS = ["control_bytes", "beacon_bytes", "chain_bytes"]
FILLED = {"rests": 0, "accuser": -1, "suspect": -1, "disputed_step": -1, "forfeited_wei": "0", "refund_wei": "0"}
"""What later columns mean for a run of the first format; all others are empty."""
EARLIER_PROTOCOL = f"Commit {FIRST_COMMIT} has stored this run; its protocol differs from today's."

Row = dict[str, Any]


def may_lack(stored_format: str) -> frozenset[str]:
    """Return the tables without which a run folder of this format is whole."""
    return LATER_TABLES | {"gradients"} if stored_format == RUN_V1 else LATER_TABLES


def completed(table: pa.Table | None, columns: list[str]) -> pa.Table:
    """Return a stored table of a run with all of today's columns; None stands for one that is not stored."""
    table = pa.table({"run": pa.array([], pa.string())}) if table is None else table
    for column in columns:
        if column not in table.column_names:
            table = table.append_column(column, pa.array([FILLED.get(column)] * table.num_rows))
    return table


def completed_runs(runs: pd.DataFrame) -> pd.DataFrame:
    """Return the stored ``runs`` of a sweep with those of today's columns that follow from its own."""
    added = {new: runs[old] for old, new in RENAMED.items() if old in runs and new not in runs}
    if "assurance_bytes" not in runs and set(ASSURANCE_PARTS) <= set(runs):
        added["assurance_bytes"] = runs[ASSURANCE_PARTS].sum(axis="columns", skipna=False)
    return runs.assign(**added)


def provenance_of_v1(
    stored: Row, tables: Mapping[str, pa.Table], scenario_text: str, run_figures: Callable[[Any], Row]
) -> Row:
    """Return a provenance of the first format with every run's ``setting`` and ``figures``.

    `run_figures` computes figures from an object that has a run's summary and the rows of its tables.
    """
    tree, runs = read_tree(scenario_text, "scenario.yaml"), {}
    for run, about in stored["runs"].items():
        rows = {name: [row for row in table.to_pylist() if row["run"] == run] for name, table in tables.items()}
        added = {
            "head": "",
            "setting": _setting(_scenario_of(tree, run)),
            "figures": _figures(about, rows, run_figures),
        }
        runs[run] = about | added
    return stored | {"identity": stored["scenario_digest"], "runs": runs}


def _scenario_of(tree: Tree, run: str) -> Row:
    """Return the settings of one run as data; a stranger may have written them, so nothing in them is loaded."""
    here = Tree(deepcopy(tree.value), dict(tree.origins))
    if run in tree.value["baselines"]:
        apply(here, block_changes(tree, ("baselines", run)))
    return here.value


def _setting(scenario: Row) -> Row:
    n = scenario["peers"]["count"]
    attacks = [
        {
            "name": group["name"],
            "peers": len(group.get("peers") or ()) or group.get("count") or round(group["fraction"] * n),
            "start_step": group.get("start_step", 0),
        }
        for group in scenario["adversaries"]
    ]
    return {
        "steps": scenario["protocol"]["steps"],
        "peers": n,
        "attacks": attacks,
        "local_steps": 1,
        "rule": scenario["protocol"]["rule"]["name"],
        "turns": [],
        "topology": scenario["topology"]["name"],
        "chain": scenario["chain"]["profile"],
        "beacon": f"{scenario['beacon']['scheme']} over {scenario['beacon']['group']}",
    }


def _figures(about: Row, rows: Mapping[str, list[Row]], run_figures: Callable[[Any], Row]) -> Row:
    summary = about["summary"]
    losses = [row["loss"] for row in rows["steps"] if row["loss"] is not None]
    stored = SimpleNamespace(
        summary=defaultdict(lambda: None, summary),
        loss=losses[-1] if losses else None,
        knows_removals=True,
        **{key: about[key] for key in ("simulated_s", "accuracy", "attack_success", "trace_digest")},
        **rows,
    )
    figures = run_figures(stored)
    honest = {row["peer"] for row in rows["peers"] if not row["byzantine"]}
    ejected = honest & {row["peer"] for row in rows["removals"] if row["kind"] == "ejected"}
    notices = [*summary["notices"], EARLIER_PROTOCOL]
    return {**summary, **figures, "honest_unseated": len(ejected), "notices": notices}
