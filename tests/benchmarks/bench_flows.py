"""Whole runs against those of another commit, in processor time: what the flow model costs.

Run ``python tests/benchmarks/bench_flows.py [--against 29b95c51] [--turns 3] [CASE ...]``.

Each run is a process of its own, with baselines and twin, on one core; its workers count too.
The two trees take turns; the first turn fills the compilers' caches and does not count.
"""

import argparse
import os
import subprocess
import sys
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from tests.digests.compare import unpack

ROOT = Path(__file__).parents[2]
PROGRAM = """
import os
os.sched_setaffinity(0, [min(os.sched_getaffinity(0))])
import psutil, simdfl
simdfl.simulate(*{!r})
own = psutil.Process()
print(sum(sum(process.cpu_times()[:4]) for process in [own, *own.children(recursive=True)]))
"""
ALL_TO_ALL = {"protocol": {"name": "all_reduce", "steps": 2}, "peers.count": 200, "network.fidelity": "kernel"}
CASES = {
    **{name: (name,) for name in ("byzantine_30pct", "cross_silo", "ten_thousand_peers")},
    "all_to_all": (ALL_TO_ALL | {"learning": {"model": "logistic", "nominal_parameters": 25_000_000}},),
}


def seconds(checkout, case):
    program = PROGRAM.format(CASES[case])
    variables = os.environ | {"PYTHONPATH": str(checkout), "PYTHONDONTWRITEBYTECODE": ""}
    return float(
        subprocess.check_output([sys.executable, "-c", program], cwd=checkout, env=variables).split()[-1]
    )


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("cases", nargs="*", default=list(CASES), metavar="CASE", help=", ".join(CASES))
    parser.add_argument("--against", default="29b95c51", help="the commit that is the baseline")
    parser.add_argument("--turns", type=int, default=3)
    options = parser.parse_args()
    with TemporaryDirectory() as other:
        unpack(options.against, other)
        for case in options.cases:
            turns = [(seconds(other, case), seconds(ROOT, case)) for _ in range(1 + options.turns)]
            before_s, now_s = map(median, zip(*turns[1:]))
            print(f"{case:<20} {before_s:6.1f} s there, {now_s:6.1f} s here: {now_s / before_s:.2f}", flush=True)


if __name__ == "__main__":
    main()
