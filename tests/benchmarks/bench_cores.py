"""A round's wall time on all cores, and its ratio to that on one.

Run ``python tests/benchmarks/bench_cores.py [--turns 5] [CASE ...]``. It needs Fashion-MNIST and the extras
``flax`` and ``privacy``.

Twelve peers train on batches of 64 out of 5,000 images; ``niid_bench`` has its ten clients, and one local epoch.
The set-up and the first rounds are left out. Only ``niid_bench`` evaluates, on 100 images. The case ``small``
has 64 peers, and the default model and data.
"""

from __future__ import annotations

import argparse
from functools import cache, partial
from time import perf_counter
from typing import Any

import simdfl  # noqa: F401 - it must come before NumPy, as in a command

# isort: split
from alternating import compare
from bench_training import cost_of_run

from simdfl.support.machine import usable_cores, using_cores

DATA = {"learning.dataset": {"name": "fashion_mnist", "params": {"n_train": 5000, "n_test": 100}}}
PEERS = {"peers.count": 12, "protocol.steps": 200, "learning.evaluate_every": 10**6}
LENET = PEERS | DATA | {"learning.model": "lenet", "learning.batch_size": 64}
SERVER = {"protocol.name": "parameter_server"}
DP = {
    "learning.privacy.dp": {"unit": "sample", "clip": 1.0, "noise_multiplier": 1.0},
    "learning.privacy.data": "private",
}
CASES = {
    "server": (LENET, SERVER, 1, 4),
    "verified": (LENET, {"beacon.group": "ideal"}, 5, 6),
    "flax": (LENET, SERVER, 6, 16),
    "niid_bench": ("niid_bench", DATA | {"learning.local_steps.epochs": 1}, 1, 3),
    "dp": (LENET, SERVER | DP, 1, 2),
    "small": (PEERS, SERVER | {"peers.count": 64}, 40, 40),
}
"""By name: a scenario, its changes, and the numbers of rounds to leave out and to measure."""


def flax_cnn() -> Any:
    from flax import linen

    layers = []
    for channels in (16, 32):
        layers += [linen.Conv(channels, (3, 3), strides=2), linen.relu]
    return linen.Sequential(
        [*layers, lambda x: x.reshape(len(x), -1), linen.Dense(64), linen.relu, linen.Dense(10)]
    )


@cache
def scenario(case: str) -> Any:
    from simdfl.scenario.from_python import load_given

    given, changes, *_ = CASES[case]
    model = {"learning.model": flax_cnn()} if case == "flax" else {}
    return load_given(given, changes | model, None, ()).scenario


def round_s(case: str, cores: int) -> float:
    *_, warm, rounds = CASES[case]
    with using_cores(cores):
        return cost_of_run(scenario(case), rounds, perf_counter, warm)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("cases", nargs="*", default=list(CASES), metavar="CASE", help=", ".join(CASES))
    parser.add_argument("--turns", type=int, default=5, help="turns of which the median counts")
    asked = parser.parse_args()
    for case in asked.cases:
        rows = {f"{case} on {cores}": partial(round_s, case, cores) for cores in (1, usable_cores())}
        compare(rows, f"{case} on 1", asked.turns, all_cores=True)
