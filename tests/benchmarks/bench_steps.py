"""A step with default settings, in processor time, against the same step in another commit.

Run ``python -m tests.benchmarks.bench_steps [--against 95391dea] [--turns 5] [CASE ...]``.

Each tree has one process, and they take turns. Both read the other commit's scenario files, so the settings are
equal. Set-up and the first step are left out, and a first turn that does not count fills the caches. The case
``growth`` compares the partitioned exchange among 32 and 128 peers in this tree, by the time of one message.
The case ``exchanges`` compares a partitioned step at 64 sites with a step with whole updates, also in this tree.
"""

import argparse
import os
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path
from statistics import geometric_mean, median
from tempfile import TemporaryDirectory

from tests.digests.compare import unpack

ROOT = Path(__file__).parents[2]
SILO = {"peers.count": 64, "network.uplink_mbps": 100}
PARTITIONED = SILO | {"protocol.exchange": "partitioned"}
CASES = {
    "demo": ("byzantine_30pct", {}, 24),
    "partitioned_20": ("cross_silo", PARTITIONED | {"peers.count": 20}, 8),
    "partitioned_64": ("cross_silo", PARTITIONED, 3),
    "whole_64": ("cross_silo", SILO, 5),
    "all_reduce_64": ("cross_silo", SILO | {"protocol.name": "all_reduce"}, 5),
}
WORKER = """
import ast, resource, sys, time, warnings
import simdfl
warnings.simplefilter("ignore")
for line in sys.stdin:
    file, changes, steps = ast.literal_eval(line)
    ends = []
    changes |= {"protocol.steps": steps, "learning.evaluate_every": 1}
    note = lambda row: ends.append(time.process_time())
    simdfl.simulate(file, changes, baselines=False, cores=1, on_evaluation=note)
    print((ends[-1] - ends[0]) / (len(ends) - 1), resource.getrusage(resource.RUSAGE_SELF).ru_maxrss, flush=True)
"""


def start(checkout):
    variables = os.environ | {"PYTHONPATH": str(checkout), "PYTHONDONTWRITEBYTECODE": ""}
    command = [sys.executable, "-c", WORKER]
    return subprocess.Popen(
        command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, cwd=checkout, env=variables, text=True
    )


def measure(worker, scenarios, name, changes, steps):
    """Return the seconds of a step, and the worker's peak memory so far."""
    print(repr((str(scenarios / f"{name}.yaml"), changes, steps)), file=worker.stdin, flush=True)
    return tuple(map(float, worker.stdout.readline().split()))


def compare(case, there, scenarios, turns):
    with ExitStack() as stack:
        workers = [stack.enter_context(start(checkout)) for checkout in (there, ROOT)]
        rows = [[measure(worker, scenarios, *CASES[case]) for worker in workers] for _ in range(1 + turns)][1:]
    ratios = [now_s / before_s for (before_s, _), (now_s, _) in rows]
    before_s, now_s = (median(row[tree][0] for row in rows) for tree in range(2))
    spread = f"{min(ratios):.2f} to {max(ratios):.2f}"
    memory = rows[-1][1][1] / rows[-1][0][1]
    print(f"{case:<16}{before_s:8.3f}{now_s:8.3f}{median(ratios):7.2f}  {spread}{memory:8.2f}", flush=True)
    return median(ratios)


def growth(scenarios, turns):
    with start(ROOT) as worker:

        def message_s(n):
            return measure(worker, scenarios, "cross_silo", PARTITIONED | {"peers.count": n}, 3)[0] / (
                n * (n - 1)
            )

        message_s(32)
        ratios = [message_s(128) / message_s(32) for _ in range(turns)]
    print(f"a message among 128 peers over one among 32: {median(ratios):.2f}", *(f"{r:.2f}" for r in ratios))


def exchanges(scenarios, turns):
    with start(ROOT) as worker:
        cases = CASES["partitioned_64"], CASES["whole_64"]
        rows = [[measure(worker, scenarios, *case)[0] for case in cases] for _ in range(1 + turns)][1:]
    ratios = [partitioned_s / whole_s for partitioned_s, whole_s in rows]
    print(f"a partitioned step over one with whole updates: {median(ratios):.2f}", *(f"{r:.2f}" for r in ratios))


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument(
        "cases", nargs="*", default=[*CASES, "growth", "exchanges"], metavar="CASE", help=", ".join(CASES)
    )
    parser.add_argument("--against", default="95391dea", help="the commit that is the baseline")
    parser.add_argument("--turns", type=int, default=5)
    options = parser.parse_args()
    subprocess.check_call(
        [sys.executable, "-c", "from simdfl.network import warm_up; warm_up.control()"], cwd=ROOT
    )
    with TemporaryDirectory() as there:
        unpack(options.against, there)
        scenarios = Path(there, "scenarios")
        print(f"{'seconds a step':<16}{'there':>8}{'here':>8}{'ratio':>7}  {'range':<12}{'memory':>8}")
        ratios = [compare(case, there, scenarios, options.turns) for case in options.cases if case in CASES]
        if ratios:
            print(f"geometric mean: {geometric_mean(ratios):.2f}", flush=True)
        if "growth" in options.cases:
            growth(scenarios, options.turns)
        if "exchanges" in options.cases:
            exchanges(scenarios, options.turns)


if __name__ == "__main__":
    main()
