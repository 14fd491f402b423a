"""Record weights and step times of shipped scenarios in portable arithmetic, which hold on every machine.

    python -m tests.digests.record               # all
    python -m tests.digests.record quick eclipse # these

``pytest tests/digests`` compares them. Record anew only where a result is meant to change.

Where an aggregator uses BLAS, the weights are recorded for this machine's kernel. To add another kernel that the
processor can run, record those scenarios again with a setting such as ``OPENBLAS_CORETYPE=Haswell``. Add kernels
only on unchanged code, as a small change would pass for their rounding. If a result moves on a known kernel, the
digests of the others are dropped.
"""

import argparse
import json
from pathlib import Path

import threadpoolctl

from tests.digests.outcome import QUICK, differences, outcome_of

FILE = Path(__file__).with_name("recorded.json")
BULK = ("cross_silo", "protocol.name=all_reduce", "protocol.steps=3")
VARIANTS = {
    "bulk_stock_hosts": BULK,
    "bulk_ideal_hosts": (*BULK, "network.host=ideal"),
    "bulk_cubic_with_loss": (*BULK, "network.transport=tcp_cubic", "network.loss=0.01"),
    "bulk_narrow_overlay": (*BULK, "network.routing=overlay", "network.uplink_mbps=50"),
}
"""The quick scenarios hardly show transfer times: their models fit two packets, or steps end with blocks."""
UNPORTABLE = {"tolerant_devices", "committee"}
"""The last bit of a loss can change a committee's score, and so whom it seats."""
SAMPLED_DEMO = {
    "byzantine_30pct_sampled": (
        "byzantine_30pct",
        "protocol={verification: sampled, clip_radius: 1.3}",
        "beacon.epoch_outputs=32",
        "contracts.assumed_byzantine=6",
    )
}
"""With these two keys, the demo gives the results of release 0.6.0."""
PORTABLE = [*(name for name in QUICK if name not in UNPORTABLE), "cross_silo", *VARIANTS, *SAMPLED_DEMO]
BY_BLAS = {"cnn_digits", "fedavg", "gossip_learning", "rules_parameter_server", *VARIANTS}
"""Their aggregators round as the processor's BLAS kernel does. So they have a digest for each known kernel, and a
sample of weights for the others."""
TOLERANCE = 3e-3
"""How far that sample may differ on an unknown kernel; ReLUs amplify rounding."""


def blas_kernel():
    """Return the library, version and kernel of NumPy's BLAS, or None unless it is the one in NumPy's wheel."""
    for library in threadpoolctl.threadpool_info():
        if library["user_api"] == "blas" and Path(library["filepath"]).parent.name == "numpy.libs":
            return f"{library['internal_api']} {library['version']} {library['architecture']}"
    return None


def recorded():
    return json.loads(FILE.read_text("utf-8"))


def portable_outcome(name, *settings):
    outcome = outcome_of(
        *(VARIANTS | SAMPLED_DEMO).get(name, [name]), "protocol.arithmetic.name=portable", *settings
    )
    del outcome["trace"]  # it covers the chain, whose manifest names the versions of libraries
    if name not in BY_BLAS:
        del outcome["sample"]
    return outcome


def with_kernels(before, outcome, kernel):
    """Return the record of a scenario in `BY_BLAS`; unless it has moved, it keeps other kernels' digests."""
    digests = {kernel: outcome["weights"]}
    if before is None or not agrees(before, outcome, kernel):
        return outcome | {"weights": digests}
    return before | {"weights": dict(sorted((before["weights"] | digests).items()))}


def agrees(record, outcome, kernel):
    """Return whether an outcome has the recorded step times and weights: exactly, if the kernel is known."""
    if record["step_ends_us"] != outcome["step_ends_us"]:
        return False
    if kernel in record["weights"]:
        return record["weights"][kernel] == outcome["weights"]
    largest = max(abs(one - other) for one, other in zip(record["sample"], outcome["sample"], strict=True))
    return largest <= TOLERANCE


def what_changed(before, now):
    if before is None:
        return "new"
    moved = differences(before, now)
    if moved == ["weights"] and "sample" in before and before["weights"].items() < now["weights"].items():
        return "new kernel"
    return f"MOVED: {', '.join(moved)}" if moved else "same"


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="SCENARIO")
    names, known = parser.parse_args().names or PORTABLE, recorded()
    if unknown := set(names) - set(PORTABLE):
        parser.error(f"{min(unknown)} is not recorded; choose from {', '.join(PORTABLE)}")
    if blas_kernel() is None and (by_blas := BY_BLAS.intersection(names)):
        parser.error(f"{min(by_blas)} needs the OpenBLAS of NumPy's wheel for Linux; record it there")
    for name in names:
        before, outcome = known.get(name), portable_outcome(name)
        known[name] = with_kernels(before, outcome, blas_kernel()) if name in BY_BLAS else outcome
        print(f"{name:<28} {what_changed(before, known[name])}")
        lines = (f"  {json.dumps(name)}: {json.dumps(known[name])}" for name in sorted(known))
        FILE.write_text("{\n" + ",\n".join(lines) + "\n}\n", "utf-8")


if __name__ == "__main__":
    main()
