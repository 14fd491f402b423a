"""A step with a large model and tiny batches: processor time, as a multiple of the SHA-256 of its updates.

Run ``python tests/benchmarks/bench_host.py [--turns 3] [--against FOLDER]`` on an idle machine. The folder is a
checkout of another version, which then takes turns with this one.

Eight honest peers train a perceptron of 8.6 million parameters on batches of two; in ``verified``, one of them
validates. A last row has a tenth of the parameters. Each run has a new process with one thread, and measures
the steps 3 to 14. The host's share is that of the interpreter's thread, as compiled programs run on others.
"""

from __future__ import annotations

import argparse
import hashlib
import json
import os
import resource
import subprocess
import sys
import time
from pathlib import Path

import numpy as np
from bench_training import cost_of_run

PEERS = 8
SCENARIO = f"""
name: host
protocol: {{verification: sampled, steps: 16, validators: 1}}
peers: {{count: {PEERS}}}
topology: {{name: complete}}
beacon: {{group: ideal}}
contracts: {{short_deadlines: lengthen}}
learning: {{model: {{name: mlp, params: {{hidden: [2900, 2900]}}}}, batch_size: 2, evaluate_every: 1000}}
output: {{audit: false}}
"""
ROWS = {
    "verified": (),
    "verified, partitioned": ("protocol.exchange=partitioned",),
    "parameter_server": ("protocol.name=parameter_server", "protocol.rule={name: mean}"),
    "all_reduce": ("protocol.name=all_reduce", "protocol.rule={name: mean}"),
    "verified, a tenth": ("learning.model.params.hidden=[892, 892]",),
}


def measure(row: str) -> list[float]:
    """Return the seconds of a step, those on the host, those for hashing the updates, and the peak in MiB."""
    from simdfl.scenario import loads

    scenario = loads(SCENARIO, "host", ROWS[row]).scenario
    clocks = lambda: np.array([time.process_time(), time.thread_time()])  # noqa: E731
    step_s, host_s = cost_of_run(scenario, rounds=12, clock=clocks, warm=2)
    width = scenario.learning.model.params["hidden"][0]
    update = b"\1" * 4 * ((64 + 1) * width + (width + 1) * width + (width + 1) * 10)
    began_s = time.process_time()
    for _ in range(PEERS):
        hashlib.sha256(update)
    hashing_s = time.process_time() - began_s
    return [step_s, host_s, hashing_s, resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024]


def in_new_process(row: str, folder: Path) -> list[float]:
    environment = os.environ | {"PYTHONPATH": str(folder), "OMP_NUM_THREADS": "1", "SIMDFL_CORES": "1"}
    printed = subprocess.check_output([sys.executable, __file__, "--row", row], env=environment)
    return json.loads(printed)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--turns", type=int, default=3, help="turns of which the median counts")
    parser.add_argument("--against", type=Path, help="a checkout of another version")
    parser.add_argument("--row", choices=ROWS, help=argparse.SUPPRESS)
    asked = parser.parse_args()
    if asked.row:
        print(json.dumps(measure(asked.row)))
        return
    folders = [Path(__file__).resolve().parents[2], *filter(None, [asked.against])]
    for row in ROWS:
        turns = np.array([[in_new_process(row, folder) for folder in folders] for _ in range(asked.turns)])
        for folder, (step_s, host_s, hashing_s, peak_mib) in zip(folders, np.median(turns, axis=0)):
            times = f"{step_s:6.3f} s, {step_s / hashing_s:4.1f} times the hashing"
            print(f"{row:<24}{folder.name:<12}{times}, {host_s / step_s:4.0%} on the host, {peak_mib:5.0f} MiB")
        if asked.against:
            ratios = turns[:, 0, 0] / turns[:, 1, 0]
            print(f"{'':<24}ratio {np.median(ratios):.2f} ({ratios.min():.2f} to {ratios.max():.2f})", flush=True)


if __name__ == "__main__":
    main()
