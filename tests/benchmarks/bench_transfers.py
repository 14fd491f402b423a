"""One bulk transfer in all-reduce among 64 peers, against one of SimPy's timeouts: processor time.

Run ``python tests/benchmarks/bench_transfers.py [--turns 5]``.

Whole runs of ``cross_silo`` count, with all that peers do. A shorter run is subtracted from a longer one, so that
set-up cancels. Under overlay routing, each hop is a transfer, and its announcements count towards it. Every row
is scaled to a thousand transfers or timeouts, so its milliseconds are the microseconds of one.
"""

from __future__ import annotations

import time
import warnings
from functools import cache, partial

import simpy
from alternating import compare, turns_asked

JOB = ("protocol.name=all_reduce", "peers.count=64", "network.fidelity=kernel")


def timeouts_s(processes: int = 100, each: int = 4000) -> float:
    def wait():
        for _ in range(each):
            yield env.timeout(1)

    env = simpy.Environment()
    for _ in range(processes):
        env.process(wait())
    start = time.process_time()
    env.run()
    return 1000 * (time.process_time() - start) / (processes * each)


def run(routing: str, steps: int) -> tuple[float, int]:
    """Return the seconds and the transfers of a run."""
    from simdfl.notices import SimdflNotice
    from simdfl.scenario import load
    from simdfl.simulation import build

    warnings.simplefilter("ignore", SimdflNotice)
    world = build(load("cross_silo", [*JOB, f"network.routing={routing}", f"protocol.steps={steps}"]).scenario)
    start = time.process_time()
    world.run()
    return time.process_time() - start, world.network.transport.bulk.started


warm_up = cache(run)


def transfers_s(routing: str, few_steps: int, many_steps: int) -> float:
    warm_up(routing, many_steps)
    few_s, few = run(routing, few_steps)
    many_s, many = run(routing, many_steps)
    return 1000 * (many_s - few_s) / (many - few)


if __name__ == "__main__":
    rows = {
        "SimPy's timeouts": timeouts_s,
        "direct transfers": partial(transfers_s, "direct", 4, 10),
        "hops on the overlay": partial(transfers_s, "overlay", 1, 2),
    }
    compare(rows, "SimPy's timeouts", turns_asked(__doc__))
