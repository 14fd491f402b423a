"""The verified protocol in real processes beside its simulation: ``python -m simdfl.studies.live_comparison``.

The simulation gets the scenario and this machine's device profile, as ``simdfl doctor --profile`` measures it.
All predictions are made before the first live run, and nothing is fitted. Arguments choose among the cases.
"""

from __future__ import annotations

import os
import statistics
import sys
from collections.abc import Sequence
from itertools import pairwise
from typing import Any, NamedTuple

from simdfl.errors import UserError, unknown_name
from simdfl.learning.devices import DeviceProfile
from simdfl.learning.measured_device import as_module, measure_device
from simdfl.live.requirements import require
from simdfl.scenario import Scenario
from simdfl.scenario.given import load_given
from simdfl.simulation import RunResult, build

JOB = {
    "peers.count": 8,
    "protocol.steps": 10,
    "learning.model.params.hidden": [256, 128],
    "contracts": {"assumed_byzantine": 2, "deal_s": 14, "commit_s": 40, "reveal_s": 30, "vote_s": 10},
}
"""Changes of ``live_small``. A gradient has 204 kB; deadlines are short, as a dead peer lets one pass."""
NETWORKS = {"near": (1, 100), "far": (100, 25), "narrow": (40, 8)}
"""One-way latency in ms, and uplink in Mbit/s. Seven copies of a gradient take 0.11, 0.46 and 1.43 s."""
KILLED_PEER, KILLED_AFTER_STEPS = 3, 4
CASES = (*(f"{network}-{cast}" for network in NETWORKS for cast in ("honest", "attacked")), "far-killed")
PHASE = "EXCHANGE"
HEADER = (
    "| case | step, s | exchange, s | sent, MB | gas, millions | slashed: attackers | honest | same weights |"
)


class Figures(NamedTuple):
    """What is compared. Times are medians, over steps and over honest peers; bytes and gas are totals."""

    step_s: float
    exchange_s: float
    sent_bytes: int
    gas: int
    attackers_slashed: int
    honest_slashed: int
    weights: str


def scenario_of(case: str, **more: Any) -> Scenario:
    """Return the scenario of a case, with `more` changes by key."""
    network, _, cast = case.partition("-")
    latency_ms, uplink_mbps = NETWORKS[network]
    changes: dict[str, Any] = JOB | {"network.latency_ms": latency_ms, "network.uplink_mbps": uplink_mbps}
    if cast == "attacked":
        changes["adversaries.0.count"] = 2
    else:
        changes["adversaries"] = []
    return load_given("live_small", changes | more, None, ()).scenario


def figures_of(result: RunResult, exchanges: Sequence[tuple[int, float]]) -> Figures:
    """Return the figures of a run, given the peer and the duration of each of its exchanges."""
    if not result.completed:
        raise UserError(f"a run was {result.outcome}; compare on a machine that does nothing else")
    honest = {row["peer"] for row in result.peers if not row["byzantine"]}
    slashed = {row["peer"] for row in result.removals if int(row["slashed_wei"])}
    return Figures(
        statistics.median(b["finished_s"] - a["finished_s"] for a, b in pairwise(result.steps)),
        statistics.median(duration_s for peer, duration_s in exchanges if peer in honest),
        sum(row["sent_bytes"] for row in result.traffic),
        sum(row["gas"] for row in result.calls),
        len(slashed - honest),
        len(slashed & honest),
        result.steps[-1]["state"],
    )


def predict(case: str, device: DeviceProfile) -> Figures:
    """Return the simulated figures of a case; a process that is killed is a peer that crashes."""
    crash = {"name": "crash", "peers": [KILLED_PEER], "start_step": KILLED_AFTER_STEPS}
    world = build(scenario_of(case, **{"peers.device": device, "faults": [crash] * case.endswith("killed")}))
    exchanges: list[tuple[int, float]] = []

    def watch(peer: int, track: str, name: str, began_s: float, ended_s: float) -> None:
        if name == PHASE:
            exchanges.append((peer, ended_s - began_s))

    for peer in world.peers:
        peer.watch = watch
    return figures_of(world.run(), exchanges)


def measure(case: str, anvil: str) -> Figures:
    """Return the figures of a case in a live run."""
    from simdfl.live.journal import Lasted
    from simdfl.live.running import run_live

    kills = {KILLED_PEER: KILLED_AFTER_STEPS} if case.endswith("killed") else {}
    result, recording = run_live(scenario_of(case), anvil, kills=kills)
    exchanges = [
        (peer, entry.duration_s)
        for peer, journal in enumerate(recording.journals)
        for entry in journal.entries
        if isinstance(entry, Lasted) and entry.phase == PHASE
    ]
    return figures_of(result, exchanges)


def row(case: str, predicted: Figures, live: Figures) -> str:
    """Return a row of the table: each live figure, and by how much the prediction differs from it.

    >>> row("a", Figures(2, 0.9, 10**6, 10**6, 2, 0, "x"), Figures(2, 1, 2 * 10**6, 10**6, 1, 0, "y"))
    '| a | 2.00 (+0.0 %) | 1.00 (-10.0 %) | 2.00 (-50.0 %) | 1.00 (+0.0 %) | 1 (predicted 2) | 0 | no |'
    """
    cells = [
        f"{found / unit:.2f} ({100 * (said / found - 1):+.1f} %)"
        for said, found, unit in zip(predicted[:4], live[:4], (1, 1, 1e6, 1e6), strict=True)
    ]
    for said, found in zip(predicted[4:6], live[4:6], strict=True):
        cells.append(str(found) if said == found else f"{found} (predicted {said})")
    return f"| {' | '.join([case, *cells, 'yes' if predicted.weights == live.weights else 'no'])} |"


def compare(cases: Sequence[str]) -> None:
    """Print the device profile, the predictions, and then the table, a row after each live run."""
    for case in cases:
        if case not in CASES:
            raise unknown_name("case", case, CASES)
    anvil, device = require(), measure_device()
    print(as_module(device))
    predictions = {case: predict(case, device) for case in cases}
    for case, predicted in predictions.items():
        print(f"predicted for {case}: {predicted}")
    print(f"\n{HEADER}\n|{' --- |' * (HEADER.count('|') - 1)}", flush=True)
    for case, predicted in predictions.items():
        print(row(case, predicted, measure(case, anvil)), flush=True)
    print(f"\nLoad average of the last minute: {os.getloadavg()[0]:.1f}")


if __name__ == "__main__":
    try:
        compare(sys.argv[1:] or CASES)
    except UserError as error:
        sys.exit(f"simdfl: {error}")
