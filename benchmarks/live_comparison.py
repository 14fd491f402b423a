"""The verified protocol in real processes beside its simulation: ``python -m benchmarks.live_comparison``.

The simulation gets the scenario and this machine's device profile, as ``simdfl doctor --profile`` measures it.
All predictions are made before the first live run, and nothing is fitted. Arguments choose among the cases.
"""

import os
import statistics
import sys
import time
import traceback
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from itertools import pairwise
from typing import Any, NamedTuple

from simdfl.errors import UserError, unknown_name
from simdfl.learning.devices import DeviceProfile
from simdfl.learning.measured_device import as_module, measure_device
from simdfl.live.requirements import require
from simdfl.notices import as_notice
from simdfl.scenario import Scenario
from simdfl.scenario.from_python import load_given
from simdfl.simulation import RunResult, build

JOB = {
    "seed": 4,  # the first with which validators draw both attackers in so few steps
    "peers.count": 8,
    "protocol.steps": 6,
    "learning.model.params.hidden": [256, 128],
    "contracts": {"assumed_byzantine": 2, "deal_s": 10, "commit_s": 40, "reveal_s": 30, "vote_s": 7},
}
"""Changes of ``live_small``. A gradient has 204 kB.

Every job waits out ``deal_s`` and ``vote_s``, and a dead peer lets ``commit_s`` pass. So these are nearly as
short as the simulator accepts; no case has the censorship against which longer ones defend.
"""
NETWORKS = {"near": (1, 100), "far": (100, 25), "narrow": (40, 8)}
"""One-way latency in ms, and uplink in Mbit/s. Seven copies of a gradient take 0.11, 0.46 and 1.43 s."""
KILLED_PEER, KILLED_AFTER_STEPS = 3, 3
KILLED_COMMIT_S = 27
CASES = (
    *(f"{network}-{cast}" for network in NETWORKS for cast in ("honest", "attacked")),
    "far-killed",
    "far-partitioned",
)
USUAL = tuple(case for case in CASES if case != "far-honest")
"""The cases that run unless others are named, in about seven minutes; ``far-killed`` has no attacker either."""
LIMIT_S = 100.0
"""A live job that takes longer is given up; the longest is predicted to take about a minute."""
PHASE = "EXCHANGE"
EXCHANGES = (PHASE, "SUM")
"""The phases that count as the exchange; SUM ends with the block of its votes."""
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
    details: Mapping[str, object] = {}
    """What explains a difference: the end of each step, bytes by class, transactions by function, and notices."""


def scenario_of(case: str, **more: Any) -> Scenario:
    """Return the scenario of a case, with `more` changes by key."""
    network, _, cast = case.partition("-")
    latency_ms, uplink_mbps = NETWORKS[network]
    changes: dict[str, Any] = JOB | {"network.latency_ms": latency_ms, "network.uplink_mbps": uplink_mbps}
    if cast == "partitioned":
        changes["protocol.exchange"] = "partitioned"
    if cast in ("attacked", "partitioned"):
        changes["adversaries.0.count"] = 2
    else:
        changes["adversaries"] = []
    if cast == "killed":
        changes["contracts"] = changes["contracts"] | {"commit_s": KILLED_COMMIT_S}
    return load_given("live_small", changes | more, None, ()).scenario


def figures_of(result: RunResult, exchanges: Sequence[tuple[int, float]]) -> Figures:
    """Return the figures of a run, given the peer and the duration of each of its exchanges."""
    if not result.completed:
        raise UserError(f"a run was {result.outcome}; compare on a machine that does nothing else")
    honest = {row["peer"] for row in result.peers if not row["byzantine"]}
    slashed = {row["peer"] for row in result.removals if int(row["slashed_wei"])}
    about_deadlines = ("tight_deadlines", "live_device")
    return Figures(
        statistics.median(b["finished_s"] - a["finished_s"] for a, b in pairwise(result.steps)),
        statistics.median(duration_s for peer, duration_s in exchanges if peer in honest),
        sum(row["sent_bytes"] for row in result.traffic),
        sum(row["gas"] for row in result.calls),
        len(slashed - honest),
        len(slashed & honest),
        result.steps[-1]["state"],
        {
            "finished_s": [round(row["finished_s"], 2) for row in result.steps],
            "sent_bytes": {row["traffic"]: row["sent_bytes"] for row in result.traffic},
            "calls, failed, gas": {
                f"{row['contract']}.{row['function']}": (row["calls"], row["failed"], row["gas"])
                for row in result.calls
            },
            "removals": [(row["step"], row["peer"], row["kind"]) for row in result.removals],
            "notices": [one for one in result.summary["notices"] if as_notice(one).code not in about_deadlines],
        },
    )


def predict(case: str, device: DeviceProfile) -> Figures:
    """Return the simulated figures of a case; a process that is killed is a peer that crashes."""
    crash = {"name": "crash", "peers": [KILLED_PEER], "start_step": KILLED_AFTER_STEPS}
    world = build(
        scenario_of(case, **{"peers.device": device, "faults": [crash] if case.endswith("killed") else []})
    )
    exchanges: list[tuple[int, float]] = []

    def watch(peer: int, track: str, name: str, began_s: float, ended_s: float) -> None:
        if name in EXCHANGES:
            exchanges.append((peer, ended_s - began_s))

    for peer in world.peers:
        peer.watch = watch
    return figures_of(world.run(), exchanges)


def measure(case: str, anvil: str) -> Figures:
    """Return the figures of a case in a live run."""
    from simdfl.live.journal import Lasted
    from simdfl.live.running import run_live

    kills = {KILLED_PEER: KILLED_AFTER_STEPS} if case.endswith("killed") else {}
    result, recording = run_live(scenario_of(case), anvil, kills=kills, limit_s=LIMIT_S)
    exchanges = [
        (peer, entry.duration_s)
        for peer, journal in enumerate(recording.journals)
        for entry in journal.entries
        if isinstance(entry, Lasted) and entry.phase in EXCHANGES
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


def attempt(what: str, work: Callable[[], Figures]) -> Figures | None:
    """Print and return the figures of a run; if it fails, print why and return None, so that others go on."""
    began_s = time.monotonic()
    try:
        figures = work()
    except Exception as error:
        print(f"{what}: failed: {error}", flush=True)
        if not isinstance(error, UserError):
            traceback.print_exc()
        return None
    print(f"{what}, in {time.monotonic() - began_s:.0f} s: {figures}", flush=True)
    return figures


def compare(cases: Sequence[str]) -> bool:
    """Print the device profile, the predictions, each live run and the table; return whether none failed."""
    for case in cases:
        if case not in CASES:
            raise unknown_name("case", case, CASES)
    print(f"Load average of the minute before: {os.getloadavg()[0]:.1f}\n")
    anvil, device = require(), measure_device()
    print(as_module(device), flush=True)
    predictions = {case: attempt(f"{case}, predicted", partial(predict, case, device)) for case in cases}
    rows = []
    try:
        for case, predicted in predictions.items():
            live = attempt(f"\n{case}, live", partial(measure, case, anvil))
            if predicted is not None and live is not None:
                rows.append(row(case, predicted, live))
                print(rows[-1], flush=True)
    finally:  # also after Ctrl-C
        print("", HEADER, f"|{' --- |' * (HEADER.count('|') - 1)}", *rows, sep="\n", flush=True)
    return len(rows) == len(predictions)


if __name__ == "__main__":
    try:
        sys.exit(0 if compare(sys.argv[1:] or USUAL) else 1)
    except UserError as error:
        sys.exit(f"simdfl: {error}")
    except KeyboardInterrupt:
        sys.exit("simdfl: interrupted")
