"""Rounds of local steps whose exchange somebody has timed over the internet, and the same rounds simulated.

They stand in ``benchmarks/data/published_rounds.csv`` with their sources. Where a source gives a range of
bandwidths, a round has one row for each end. A small model stands in for the published one; sizes and durations
are those of the published one.

OpenDiLoCo and INTELLECT-1 send as many bytes as ``all_reduce`` does: Hivemind sums part by part, as here, and a
ring passes 2 (n - 1) / n messages up and down every line too. Covenant-72B puts whole messages into a store, and
every peer takes out all of them: that is ``parameter_server`` with ``top_k``, whose sums are no shorter than the
messages that they are made of, and a server whose lines are never busy.
"""

from dataclasses import dataclass
from statistics import median
from typing import Any

from pydantic import TypeAdapter

from benchmarks.measured_steps import FLOPS_PER_S, exchange_times
from benchmarks.measurements import read_table
from simdfl.plugins.protocols import known_traits

ROUNDS = 3
ROUND_TRIP_MS = 247.0
"""No source gives latencies: the longest round trip between AWS regions of the USA, Europe and Asia."""
TUNED = {"socket_buffer_mb": 32, "connections": 8}
STORE = {"access_latency_ms": 0.0, "uplink_mbps": 1e6, "downlink_mbps": 1e6}


@dataclass(frozen=True)
class PublishedRound:
    """A round as its source describes it; ``lines`` says which end of a range its bandwidths are."""

    round: str
    lines: str
    protocol: str
    n_peers: int
    parameters: int
    compression: str
    local_steps: int
    compute_s: float
    up_mbps: float
    down_mbps: float
    exchange_s: float
    source: str


def read_rounds() -> list[PublishedRound]:
    """Return all published rounds."""
    return TypeAdapter(list[PublishedRound]).validate_python(read_table("published_rounds.csv"))


def simulate_exchange(published: PublishedRound, is_tuned: bool = False) -> float:
    """Return the simulated median of the rounds but the first, without computing, seconds.

    Hosts are stock Linux with one stream, or with `is_tuned` have the settings of :data:`TUNED`.
    """
    network: dict[str, Any] = {
        "latency_ms": 0,
        "access_latency_ms": ROUND_TRIP_MS / 4,
        "uplink_mbps": published.up_mbps,
        "downlink_mbps": published.down_mbps,
        "jitter": 0,
        "host": {"name": "ideal"},  # no source describes its software's cost
        **(TUNED if is_tuned else {}),
    }
    if known_traits(published.protocol).has_server:
        network["server"] = STORE
    tree = {
        "name": "published_round",
        "protocol": {"name": published.protocol, "steps": ROUNDS, "verification": "sampled", "validators": 1},
        "peers": {"count": published.n_peers, "device": "gpu_h100"},
        "topology": {"name": "complete"},
        "network": network,
        "learning": {
            "local_steps": {"count": published.local_steps},
            "compression": {"name": published.compression},
            "optimiser": {"name": "sgd", "learning_rate": 1.0},
            "nominal_parameters": published.parameters,
            "nominal_flops": published.compute_s * FLOPS_PER_S / published.local_steps,
            "batch_size": 1,
            "evaluate_every": ROUNDS,
            "model": {"params": {"hidden": [1]}},
        },
    }
    return median(exchange_times(tree)[1:])
