"""Steps that were measured over real TCP, and the same steps simulated.

The measured ones stand in ``benchmarks/data/measured_tcp_steps.csv``: processes in network namespaces exchanged
as many bytes as the protocols do, over lines with a delay, a rate and sometimes losses; ``tests/real`` measures
more. Seconds are those of a step without its computing.
"""

import itertools
from dataclasses import dataclass
from functools import partial
from statistics import median
from typing import Any

import networkx as nx
from pydantic import TypeAdapter

from benchmarks.measurements import read_table
from simdfl.kernel import Environment
from simdfl.network import Message, Network, Traffic
from simdfl.plugins.protocols import known_traits
from simdfl.rng import Rng
from simdfl.scenario import Scenario
from simdfl.scenario.sections import Network as NetworkSection
from simdfl.simulation.assembly.link_conditions import draw_conditions
from simdfl.simulation.build import build

FLOPS_PER_S = 25e12
"""Of the device ``gpu_h100``, on which a step's computing takes as long as the scenario says."""


@dataclass(frozen=True)
class Cell:
    """One measurement: who exchanged what over which lines, and the median of its steps but the first.

    Lines are described by what was measured on them: latency one way, and bytes of payload a second.
    """

    condition: str
    transport: str
    traffic: str
    n_peers: int
    parameters: int
    one_way_ms: float
    up_mbps: float
    down_mbps: float
    loss: float
    compute_s: float
    steps: int
    median_s: float = float("nan")
    lowest_s: float = float("nan")
    highest_s: float = float("nan")
    remark: str = ""


def read_cells() -> list[Cell]:
    """Return all recorded measurements."""
    return TypeAdapter(list[Cell]).validate_python(read_table("measured_tcp_steps.csv"))


def simulate(cell: Cell, fidelity: str = "event", seed: int = 1) -> float:
    """Return the simulated median of the steps but the first, seconds."""
    steps_s = (_flood if cell.traffic == "flood" else _train)(cell, fidelity, seed)
    return median(steps_s[1:])


def _lines(cell: Cell, fidelity: str) -> dict[str, object]:
    return {
        "latency_ms": 0,
        "access_latency_ms": cell.one_way_ms / 2,
        "uplink_mbps": cell.up_mbps,
        "downlink_mbps": cell.down_mbps,
        "jitter": 0,
        "loss": cell.loss,
        "transport": cell.transport,
        "fidelity": fidelity,
        "host": {"name": "ideal"},  # the measured peers wrote ready bytes to their sockets
    }


def _train(cell: Cell, fidelity: str, seed: int) -> list[float]:
    """Return how long the steps of a protocol take without computing."""
    network = _lines(cell, fidelity)
    if known_traits(cell.traffic).has_server:
        network["server"] = {"access_latency_ms": cell.one_way_ms / 2}
    tree = {
        "name": "measured",
        "seed": seed,
        "protocol": {"name": cell.traffic, "steps": cell.steps, "verification": "sampled", "validators": 1},
        "peers": {"count": cell.n_peers, "device": "gpu_h100"},
        "topology": {"name": "complete"},
        "network": network,
        "learning": {
            "nominal_parameters": cell.parameters,
            "nominal_flops": cell.compute_s * FLOPS_PER_S,
            "batch_size": 1,
            "evaluate_every": cell.steps,
            "model": {"params": {"hidden": [1]}},
        },
    }
    return exchange_times(tree)


def exchange_times(tree: dict[str, Any]) -> list[float]:
    """Run a scenario on devices ``gpu_h100``; return how long its steps take without computing, seconds."""
    world = build(Scenario.model_validate(tree))
    compute_s = world.training.engine.sizes.gradient_flops / FLOPS_PER_S
    world.run()
    ends_s = [0.0] + [row["finished_s"] for _, row in sorted(world.observer.steps.items())]
    return [end_s - begin_s - compute_s for begin_s, end_s in itertools.pairwise(ends_s)]


def _flood(cell: Cell, fidelity: str, seed: int) -> list[float]:
    """Return how long broadcasts take to reach all; each peer in turn sends one, to four neighbours."""
    section, rng, env = NetworkSection.model_validate(_lines(cell, fidelity)), Rng(seed), Environment()
    overlay = nx.circulant_graph(cell.n_peers, [1, 4])
    network = Network(env, overlay, draw_conditions(section, cell.n_peers, rng), rng, 1e-4, fidelity=fidelity)
    steps_s = [0.0] * cell.steps

    def on_delivery(time_s: float, target: int, message: Message) -> None:
        steps_s[message.step] = max(steps_s[message.step], time_s - cell.compute_s * message.step)

    network.transport.on_delivery = on_delivery
    for step in range(cell.steps):
        sender = step % cell.n_peers
        message = Message("MODEL", step, sender, None, 4 * cell.parameters, Traffic.GRADIENT)
        env.at(cell.compute_s * step, partial(network.broadcast, message))
    env.run()
    return steps_s
