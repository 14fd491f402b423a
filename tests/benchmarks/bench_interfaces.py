"""What each interface adds to a run: wall time, and its ratio to ``simdfl.simulate`` in a warm process.

Run ``python -m tests.benchmarks.bench_interfaces [--sizes small large] [JOB ...]``.

Every job is verified and runs on one core, without baselines. Commands are fresh processes. A sweep's time is
that of one of its four runs with its twin, and an audit recomputes the command's run. The first call in Python
fills the caches, and does not count. ``bench_lab`` measures the lab.
"""

import argparse
import subprocess
import sys
import time
import warnings
from contextlib import chdir
from pathlib import Path
from tempfile import TemporaryDirectory

import yaml

import simdfl
from simdfl.rng import Rng

SIZES = {
    "small": {"peers.count": 7, "protocol.steps": 20},
    "large": {"peers.count": 36, "protocol.steps": 45},
}
JOBS = {
    "default": {},
    "attacked": {"adversaries": [{"name": "sign_flip", "count": 2, "start_step": 8}]},
    "replays": {"learning.local_steps.count": 4, "learning.compression": "top_k"},
    "overlap": {"protocol.overlap": True, "learning.nominal_parameters": 30_000_000, "network.host": "hivemind"},
    "texts": {"learning.dataset": {"name": "table", "params": {"file": "texts.csv"}}},
}
SEEDS = 4


def write_texts(path, count=6000):
    """Write sentences of made-up words, whose second half depends on the label."""
    rng = Rng(0).stream("texts")
    lines = ["text,label"]
    for label in rng.integers(3, size=count):
        words = [*rng.integers(3000, size=8), *rng.integers(400, size=8) * 3 + label]
        lines.append(" ".join(f"w{word}x" for word in words) + f",topic {label}")
    Path(path).write_text("\n".join(lines))


def python_s(settings):
    began = time.perf_counter()
    simdfl.simulate(settings, baselines=False, twin=False, cores=1)
    return time.perf_counter() - began


def command_s(*words):
    command = [sys.executable, "-m", "simdfl", *words, "--cores=1"]
    began = time.perf_counter()
    ended = subprocess.run(command, capture_output=True, text=True)
    assert ended.returncode in (0, 3), ended.stderr
    return time.perf_counter() - began


def measure(name, settings):
    Path(f"{name}.yaml").write_text(yaml.safe_dump({"name": name} | settings))
    Path(f"{name}-sweep.yaml").write_text(yaml.safe_dump({"name": name, "base": f"{name}.yaml", "seeds": SEEDS}))
    python_s(settings | {"seed": 99})
    warm_s = python_s(settings)
    others_s = [
        command_s("run", f"{name}.yaml", "--no-baselines", f"--out={name}"),
        command_s("sweep", f"{name}-sweep.yaml", f"--out={name}-sweep") / SEEDS,
        command_s("audit", name, f"--head={simdfl.load(name).head}"),
    ]
    cells = "".join(f"{seconds:8.1f} ({seconds / warm_s:4.1f})" for seconds in others_s)
    print(f"{name:<16}{warm_s:8.1f}{cells}", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("jobs", nargs="*", default=list(JOBS), metavar="JOB", help=", ".join(JOBS))
    parser.add_argument("--sizes", nargs="+", default=list(SIZES), choices=SIZES)
    options = parser.parse_args()
    warnings.simplefilter("ignore")
    print(f"{'seconds':<16}{'Python':>8}{'command':>15}{'sweep':>15}{'audit':>15}")
    with TemporaryDirectory() as folder, chdir(folder):
        write_texts("texts.csv")
        for size in options.sizes:
            for job in options.jobs:
                measure(f"{job}-{size}", SIZES[size] | JOBS[job])


if __name__ == "__main__":
    main()
