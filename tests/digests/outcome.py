"""What is compared of a run. As a script it prints that as JSON, for the checkout that PYTHONPATH names.

It uses only what every release since b52e0420 offers, so that `compare` can run it on any of them.
"""

import hashlib
import json
import sys
from pathlib import Path

import simdfl  # before NumPy, whose BLAS would otherwise round as its number of threads has it

# isort: split
import numpy as np

from simdfl.scenario import load
from simdfl.simulation import build

CHECKOUT = Path(simdfl.__file__).parents[1]
QUICK = """
    anchoring assurance attack_table beacon_bias byzantine_30pct canaries classroom_attack cnn_digits contribution
    data_centre eclipse fedavg fee_market five_continents flaky_mobile gossip_learning home_dsl live_small
    membership partition_and_heal private_data proof_of_work quick rules_parameter_server shared_sequencer
    tolerant_devices committee
""".split()  # noqa: SIM905
"""The shipped scenarios that run in seconds."""


def file_of(name):
    return CHECKOUT / "scenarios" / f"{name}.yaml"


def outcome_of(name, *settings):
    """Run a shipped scenario without its baselines."""
    result = build(load(file_of(name), list(settings)).scenario).run()
    return {
        "weights": hashlib.sha256(result.params.tobytes()).hexdigest(),
        "sample": result.params[np.linspace(0, result.params.size - 1, 24, dtype=int)]
        .astype(float)
        .round(6)
        .tolist(),
        "step_ends_us": [round(row["finished_s"] * 1e6) for row in result.steps],
        "trace": result.trace_digest,
    }


def differences(before, now):
    """Return the names of the entries of `before` that have moved."""
    return [key for key in before if before[key] != now[key]]


if __name__ == "__main__":
    outcomes = {name: outcome_of(name) for name in sys.argv[1:] if file_of(name).is_file()}
    print(json.dumps({"checkout": str(CHECKOUT), "outcomes": outcomes}))
