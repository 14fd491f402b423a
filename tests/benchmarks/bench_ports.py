"""What the ports cost, and what ``network.knowledge: local`` does, in processor time.

Run ``python tests/benchmarks/bench_ports.py [--against CHECKOUT] [--n 24] [--steps 12] [--repeats 5]``.

The model is linear and the beacon's group ideal, so nearly all time goes into the protocol. Each variant has a
process of its own, and they take turns; the fastest run of each counts. ``--against`` names a checkout of another
commit as the baseline, such as release 0.3.0, whose peers hold the simulator's objects directly.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

ROOT = Path(__file__).parents[2]
WORKER = """
import sys, time
from simdfl.scenario import loads
from simdfl.simulation import build

for _ in sys.stdin:
    world = build(loads("name: bench", "bench", sys.argv[1:]).scenario)
    start = time.process_time()
    assert world.run().completed
    print(time.process_time() - start, flush=True)
"""
CHEAP = ("beacon.group=ideal", "learning.model.name=logistic", "learning.nominal_parameters=20000")


def start(checkout: Path, overrides: list[str]) -> subprocess.Popen[str]:
    """Start a process that times one run for each line that it reads."""
    return subprocess.Popen(
        [sys.executable, "-c", WORKER, *overrides],
        cwd=checkout,
        env={**os.environ, "PYTHONPATH": str(checkout.resolve())},
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    )


def time_run(worker: subprocess.Popen[str]) -> float:
    """Return the processor seconds of one run."""
    assert worker.stdin is not None
    assert worker.stdout is not None
    print(file=worker.stdin, flush=True)
    return float(worker.stdout.readline())


def main() -> None:
    """Print each variant's time, and its ratio to the first."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--against", type=Path, help="checkout of another commit")
    parser.add_argument("--n", type=int, default=24, help="peers")
    parser.add_argument("--steps", type=int, default=12)
    parser.add_argument("--repeats", type=int, default=5)
    options = parser.parse_args()
    settings = [*CHEAP, f"peers.count={options.n}", f"protocol.steps={options.steps}"]
    variants = {"baseline": (options.against, settings)} if options.against else {}
    variants |= {"shared": (ROOT, settings), "local": (ROOT, [*settings, "network.knowledge=local"])}
    with ExitStack() as stack:
        workers = [stack.enter_context(start(*variant)) for variant in variants.values()]
        rounds = [[time_run(worker) for worker in workers] for _ in range(options.repeats)]
    best_s = [min(times_s) for times_s in zip(*rounds, strict=True)]
    for name, time_s in zip(variants, best_s, strict=True):
        print(f"{name:<10} {time_s:6.2f} s {time_s / best_s[0]:6.2f}")


if __name__ == "__main__":
    main()
