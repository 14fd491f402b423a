"""Hivemind's rounds on cloud machines, measured and simulated: ``python -m benchmarks.hivemind_rounds``.

It prints the fit of the profile ``hivemind`` to the rounds within one data centre, and the prediction of all
rounds. The rounds across continents are the test, and never enter the fit. Only what a user would know goes into
a scenario: the sites, what ping and iperf measured between them, the machines' 7 Gbit/s, and the model's size.
``benchmarks/data/README.md`` credits the measurements.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from statistics import linear_regression
from typing import NamedTuple

from pydantic import TypeAdapter

from benchmarks.measurements import DATA, read_table
from simdfl.network.hosts import HostProfile
from simdfl.scenario.from_python import load_given
from simdfl.simulation.build import build

STEPS = 2
"""The first opens the connections' windows, and the last counts."""
EXCHANGES = 2
"""Of one all-reduce: partitions go to their aggregators, and averages come back."""
LINK_MBPS = 7000


@dataclass(frozen=True)
class MeasuredRound:
    """One setting: the median time of its averaging, and what a peer sent in a round."""

    run: int
    sites: str
    parameters: int
    averaging_s: float
    sent_mb: float

    @property
    def is_fitted(self) -> bool:
        """Whether all peers stood in one data centre."""
        return len(set(self.sites.split())) == 1


class Prediction(NamedTuple):
    """The simulated time of a round's averaging, and what a peer sends in it."""

    averaging_s: float
    sent_mb: float


def read_rounds() -> list[MeasuredRound]:
    """Return all measured settings."""
    return TypeAdapter(list[MeasuredRound]).validate_python(read_table("hivemind_rounds.csv"))


def predict(measured: MeasuredRound, host: str = "hivemind") -> Prediction:
    """Simulate a setting without its computing; a tiny model stands in."""
    sites = measured.sites.split()
    network = {
        "host": host,
        "latency": str(DATA / "hivemind_links.csv"),
        "access_latency_ms": 0,
        "jitter": 0,
        "uplink_mbps": LINK_MBPS,
        "downlink_mbps": LINK_MBPS,
    }
    learning = {
        "compression": "float16",
        "nominal_parameters": measured.parameters,
        "nominal_flops": 1,
        "model": {"params": {"hidden": [1]}},
    }
    tree = {
        "protocol": {"name": "all_reduce", "steps": STEPS},
        "peers": {"count": len(sites), "device": "gpu_rtx4090", "table": {"region": sites}},
        "network": network,
        "learning": learning,
    }
    world = build(load_given(tree, {}, None, ()).scenario)
    world.run()
    before_s, end_s = (world.observer.steps[step]["finished_s"] for step in (STEPS - 2, STEPS - 1))
    sent_bytes = world.network.transport.sent_bytes.sum()
    return Prediction(end_s - before_s, 1e-6 * float(sent_bytes) / len(sites) / STEPS)


def fit(rounds: Sequence[MeasuredRound]) -> HostProfile:
    """Return the profile that explains, by least squares, what ideal hosts leave of the fitted rounds' times."""
    ideal = {measured: predict(measured, "ideal") for measured in rounds if measured.is_fitted}
    sent_bits = [8e6 * predicted.sent_mb for predicted in ideal.values()]
    missing_s = [measured.averaging_s - predicted.averaging_s for measured, predicted in ideal.items()]
    s_per_bit, fixed_s = linear_regression(sent_bits, missing_s)
    return HostProfile(1 / s_per_bit, fixed_s / EXCHANGES)


def main() -> None:
    """Print the fit, and each round's prediction with the shipped profile."""
    rounds = read_rounds()
    print(fit(rounds))
    for measured in rounds:
        predicted = predict(measured)
        print(
            f"{'fit ' if measured.is_fitted else 'test'} {measured.sites:30} {measured.parameters / 1e6:.0f} M: "
            f"{predicted.averaging_s:5.1f} s for {measured.averaging_s:5.1f} s "
            f"({predicted.averaging_s / measured.averaging_s:.2f}), "
            f"bytes {predicted.sent_mb / measured.sent_mb:.3f}"
        )


if __name__ == "__main__":
    main()
