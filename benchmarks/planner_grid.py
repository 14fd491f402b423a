"""Compare the planner's choice for three jobs with the best design of a full grid.

    python -m benchmarks.planner_grid [JOB...]

The grid is a plain sweep over all numbers of checkers or validators, both exchanges, three compressions and
overlap. Its runs are longer than the planner's trials, and meet more attacks.
"""

from __future__ import annotations

import math
import sys
from typing import Any

import pandas as pd

import simdfl
from simdfl.scenario.from_python import load_given
from simdfl.scenario.rates import rounds_factor

STEPS = 12
ATTACKS = ("flood", "pump", "sabotage")
SMALL_STAND_IN = {"learning.model.name": "logistic", "beacon.group": "ideal", "protocol.steps": 500}
JOBS: dict[str, tuple[dict[str, Any], dict[str, float]]] = {
    "gradients": (
        {
            "peers": {"count": 10, "device": "gpu_rtx4090"},
            "contracts.assumed_byzantine": 3,
            "network": {"uplink_mbps": 30, "downlink_mbps": 30},
            "learning": {"nominal_parameters": 25_000_000, "nominal_flops": 1e12},
        },
        {"escape": 0.05},
    ),
    "unequal": (
        {
            "peers": {"count": 8, "device": "gpu_h100", "speed_spread": 0.3},
            "contracts.assumed_byzantine": 2,
            "chain.profile": "ethereum",
            "learning": {"nominal_parameters": 100_000_000, "local_steps.count": 4},
        },
        {"stalling": 0.1},
    ),
    "private": (
        {
            "peers": {"count": 12, "device": "server_cpu"},
            "contracts.assumed_byzantine": 2,
            "network": {"uplink_mbps": 500, "downlink_mbps": 500},
            "learning": {"nominal_parameters": 60_000_000, "privacy.data": "private"},
        },
        {"escape": 0.9},
    ),
}
"""Scenarios and goals."""


def grid(job: dict[str, Any]) -> pd.DataFrame:
    """Return each design's time for a round's worth of learning, calm and under its slowest attack."""
    byzantine, is_private = job["contracts.assumed_byzantine"], "privacy.data" in job["learning"]
    if is_private:
        most = job["peers"]["count"] - 4 * byzantine - 1
        levels = {_counted(m, "validator"): {"protocol.validators": m} for m in range(1, most + 1)}
    else:
        levels = {_counted(k, "checker"): {"protocol.checks": k} for k in range(1, byzantine)}
        levels[_counted(byzantine, "checker")] = {"protocol.checks": "all"}
    axes: dict[str, dict[str, dict[str, Any]]] = {
        "level": levels,
        "bits": {
            "float32": {},
            "int8": {"learning.compression.name": "int8"},
            "3 bits": {"learning.compression": {"name": "stochastic", "params": {"bits": 3}}},
        },
        "exchange": {"whole": {}, "partitioned": {"protocol.exchange": "partitioned"}},
        "pace": {"in turn": {}} | ({} if is_private else {"overlap": {"protocol.overlap": True}}),
    }
    attacks: dict[str, dict[str, Any]] = {"calm": {}} | {
        name: {"adversaries": [{"name": "staller", "count": byzantine, "params": {"strategy": name}}]}
        for name in ATTACKS
    }
    runs = simdfl.vary(
        job, changes={"protocol.steps": STEPS}, variants=axes | {"attack": attacks}, unverified_twin=False
    ).runs
    names = runs[[f"variants.{axis}" for axis in axes]].astype(str).agg(", ".join, axis=1)
    runs["design"] = names.str.replace(", whole", "").str.replace(", in turn", "")
    overlapped = rounds_factor(load_given(job, {"protocol.overlap": not is_private}, None, ()).scenario)
    runs["round_s"] = runs["update_s"].fillna(math.inf) * (runs["variants.pace"] == "overlap").map(
        {True: overlapped, False: 1}
    )
    calm = runs[runs["variants.attack"] == "calm"].set_index("design")["round_s"]
    worst = runs.groupby("design")[["round_s", "escape_probability"]].max()
    return worst.rename(columns={"round_s": "stalled_s"}).assign(calm_s=calm)


def _counted(count: int, noun: str) -> str:
    return f"{count} {noun}{'s' * (count > 1)}"


def compare(job: dict[str, Any], goal: dict[str, float]) -> tuple[str, str, float]:
    """Return the planner's design, the grid's best, and the ratio of their times in the grid."""
    chosen = simdfl.plan(job, **goal).recommended  # type: ignore[arg-type]
    designs, stalling = grid(job), goal.get("stalling", 0.5)
    expected_s = (1 - stalling) * designs["calm_s"] + stalling * designs["stalled_s"]
    fitting = expected_s[designs["escape_probability"] <= goal.get("escape", 0)]
    return str(chosen), str(fitting.idxmin()), float(fitting.get(chosen, math.inf) / fitting.min())


def main(names: list[str]) -> None:
    """Print a line for each job."""
    for name in names or JOBS:
        job, goal = JOBS[name]
        chosen, best, ratio = compare(job | SMALL_STAND_IN, goal)
        print(f"{name}: the planner's design ({chosen}) takes {ratio:.3f} times the best ({best})", flush=True)


if __name__ == "__main__":
    main(sys.argv[1:])
