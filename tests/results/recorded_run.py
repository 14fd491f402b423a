"""A small bare job and its folder, for tests: ten peers, ideal group, three baselines."""

from __future__ import annotations

from functools import cache
from pathlib import Path

from simdfl.results.folder import write_run
from simdfl.results.storage.collecting import collect
from simdfl.results.storage.tables import RunTables
from simdfl.scenario import Loaded, loads
from simdfl.simulation import RunResult, build

TEXT = """
name: small
seed: 4
protocol: {steps: 6}
peers: {count: 10}
topology: {name: random_regular, params: {degree: 4}}
beacon: {group: ideal, epoch_outputs: 24}
contracts: {deal_s: 22}
learning: {model: {name: logistic}, evaluate_every: 2}
adversaries: [{name: sign_flip, count: 3, params: {scale: 3.0}}]
output: {trace: full}
baselines:
  verified_honest: {adversaries: []}
  unverified_attacked: {protocol.name: all_reduce}
  unverified_honest_all_reduce: {protocol.name: all_reduce, adversaries: []}
"""
WALL_S = 1.25


def run_all(*changes: str) -> tuple[Loaded, dict[str, RunResult]]:
    """Run the scenario and its baselines afresh."""
    loaded = loads(TEXT, "small", changes)
    scenarios = {"main": loaded.scenario, **loaded.baselines}
    return loaded, {name: build(scenario).run() for name, scenario in scenarios.items()}


@cache
def small_run() -> tuple[Loaded, dict[str, RunResult]]:
    """Return the scenario with its results, run once for all tests of a process."""
    return run_all()


def last_step() -> int:
    """Return the number of the main run's last step; it repeats those that its attackers have spoiled."""
    return small_run()[1]["main"].steps[-1]["step"]


def small_tables(wall_s: float = WALL_S) -> RunTables:
    """Return the small run's tables."""
    return collect(*small_run(), wall_s)


def write_small(folder: Path, wall_s: float = WALL_S) -> Path:
    """Write the small run's folder."""
    write_run(folder, *small_run(), small_tables(wall_s))
    return folder
