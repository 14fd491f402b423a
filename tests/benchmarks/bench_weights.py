"""What the table ``aggregation`` costs: the processor time of a run over that of the same without the table.

Both come from one run: the functions that report, collect and tabulate weights are timed within it.
"""

from __future__ import annotations

import os

os.environ.update(OMP_NUM_THREADS="1", SIMDFL_CORES="1")

from collections.abc import Callable
from time import process_time
from typing import Any

from simdfl.aggregation import RuleSession, bulyan, coordinatewise, lasa
from simdfl.peers.peer import Peer
from simdfl.scenario import loads
from simdfl.simulation import build
from simdfl.simulation.analysis import tables

TEXT = """
name: weights
protocol: {steps: 10}
learning: {model: {params: {hidden: [256]}}, evaluate_every: 10}
adversaries: [{name: sign_flip, fraction: 0.1}]
"""
CASES = {
    "server, 300 peers, multi_krum": ("parameter_server", 300, "multi_krum"),
    "server, 300 peers, trimmed_mean": ("parameter_server", 300, "trimmed_mean"),
    "all-reduce, 100 peers, mean": ("all_reduce", 100, "mean"),
    "all-reduce, 100 peers, trimmed_mean": ("all_reduce", 100, "trimmed_mean"),
    "verified, 40 peers": ("verified", 40, None),
}
RECORDING = [
    *((module, "report_by_column") for module in (bulyan, coordinatewise, lasa)),
    (RuleSession, "_show"),
    (Peer, "show_weights"),
    (tables, "aggregation_rows"),
    (tables, "dropped_figures"),
]


def timed(function: Callable[..., Any], spent_s: list[float]) -> Callable[..., Any]:
    def call(*arguments: Any) -> Any:
        began_s = process_time()
        result = function(*arguments)
        spent_s.append(process_time() - began_s)
        return result

    return call


def main() -> None:
    spent_s: list[float] = []
    for owner, name in RECORDING:
        setattr(owner, name, timed(getattr(owner, name), spent_s))
    print(f"{'processor time':<38}{'run, s':>8}{'table, s':>10}{'ratio':>7}")
    for title, (protocol, peers, rule) in CASES.items():
        changes = [f"protocol.name={protocol}", f"peers.count={peers}"]
        changes.append(f"protocol.rule.name={rule}" if rule else "beacon.group=ideal")
        build(loads(TEXT, "weights", [*changes, "protocol.steps=1"]).scenario).run()  # compiles
        world = build(loads(TEXT, "weights", changes).scenario)
        spent_s.clear()
        began_s = process_time()
        assert world.run().aggregation
        run_s, table_s = process_time() - began_s, sum(spent_s)
        print(f"{title:<38}{run_s:8.2f}{table_s:10.3f}{run_s / (run_s - table_s):7.3f}", flush=True)


if __name__ == "__main__":
    main()
