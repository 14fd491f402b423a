"""The first demo and the sweep ``network_conditions`` from cold caches, in wall time, against another commit.

Run ``python -m tests.benchmarks.bench_cold [--against 95391dea] [--seeds N] [demo] [sweep]``.

Each command runs once, on all cores, in a fresh copy of its commit with an empty cache folder. The copy on this
side is of ``HEAD``. The demo runs twice here: as it is shipped, and from the other commit's file.
"""

import argparse
import os
import re
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory
from time import perf_counter

import pandas as pd

from tests.digests.compare import unpack


def seconds(commit, words):
    with TemporaryDirectory() as folder:
        unpack(commit, folder)
        variables = {key: value for key, value in os.environ.items() if not key.startswith(("SIMDFL", "NUMBA"))}
        variables |= {"PYTHONPATH": folder, "PYTHONDONTWRITEBYTECODE": "", "SIMDFL_CACHE": f"{folder}/cache"}
        began_s = perf_counter()
        command = [sys.executable, "-m", "simdfl", *words]
        done = subprocess.run(command, cwd=folder, env=variables, check=False, capture_output=True, text=True)
        took_s = perf_counter() - began_s
        # A sweep has status 1 if any of its runs is refused or aborts, as some of this one are meant to.
        tables = list(Path(folder).glob("*/*/runs.parquet")) if words[0] == "sweep" else []
        if done.returncode > len(tables):
            sys.exit(done.stderr)
        for table in tables:
            outcomes = pd.read_parquet(table)["outcome"]
            print(
                f"{commit}: {len(outcomes)} runs, {(outcomes == 'completed').sum()} completed, {took_s:.0f} s",
                flush=True,
            )
        return took_s


def show(name, before_s, now_s):
    print(f"{name:<28}{before_s:7.0f} s there,{now_s:7.0f} s here: {now_s / before_s:.2f}", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("cases", nargs="*", default=["demo", "sweep"], metavar="CASE", help="demo, sweep")
    parser.add_argument("--against", default="95391dea", help="the commit that is the baseline")
    parser.add_argument("--seeds", type=int, help="seeds of the sweep, in place of its own number")
    options = parser.parse_args()
    with TemporaryDirectory() as there:
        unpack(options.against, there)
        if "demo" in options.cases:
            before_s = seconds(options.against, ["run", "byzantine_30pct"])
            show("demo, as shipped", before_s, seconds("HEAD", ["run", "byzantine_30pct"]))
            show(
                "demo, equal settings",
                before_s,
                seconds("HEAD", ["run", f"{there}/scenarios/byzantine_30pct.yaml"]),
            )
        if "sweep" in options.cases:
            file = Path(there, "scenarios/sweeps/network_conditions.yaml")
            if options.seeds:
                file.write_text(re.sub(r"(?m)^seeds: .*", f"seeds: {options.seeds}", file.read_text()))
            show("sweep", *(seconds(commit, ["sweep", str(file)]) for commit in (options.against, "HEAD")))


if __name__ == "__main__":
    main()
