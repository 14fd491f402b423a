"""Long transfers that were measured over real TCP, and the same transfers simulated.

``benchmarks/data/measured_tcp_flows.csv`` has the goodput of single endless flows. ``measured_tcp_exchanges.csv``
has rounds of large messages, which ``tests/real`` measures; no constant is fitted to these.
"""

from collections import defaultdict
from dataclasses import dataclass, field
from itertools import pairwise
from statistics import median

import networkx as nx
from pydantic import TypeAdapter

from benchmarks.measurements import read_table
from simdfl.kernel import Environment, Inbox
from simdfl.kernel.actor import Life
from simdfl.network import Message, Network, Traffic
from simdfl.network.tcp import PACKET_BYTES
from simdfl.rng import Rng
from simdfl.scenario.sections import Network as NetworkSection
from simdfl.simulation.assembly.link_conditions import draw_conditions

PAYLOAD_SHARE = PACKET_BYTES / 1500
"""The emulated links count IP and TCP headers."""
ROUNDS, COMPUTE_S = 4, 0.3
ENDLESS_MB = 4000


@dataclass(frozen=True)
class Exchange:
    """Rounds in which each of the first `senders` peers sends a message to all others; the others send a header.

    `median_s` is the measured median of the rounds but the first.
    """

    transport: str
    n_peers: int
    senders: int
    megabytes: float
    round_trip_ms: float
    mbps: float
    loss: float = 0.0
    socket_buffer_mb: int = 4
    connections: int = 1
    median_s: float = field(default=float("nan"), compare=False)

    @property
    def tolerance(self) -> float:
        """The model's relative error at most: where the buffer limits BBR above 1 % of loss, it is too slow."""
        return 0.35 if self.loss > 0.01 else 0.25

    def __str__(self) -> str:
        who = "one flow" if self.senders == 1 else f"{self.n_peers} peers"
        return (
            f"{who}, {self.megabytes:g} MB, {'cubic' if self.transport == 'tcp_cubic' else 'BBR'}, "
            f"{self.round_trip_ms:g} ms, {self.mbps:g} Mbit/s, {100 * self.loss:g} % lost, "
            f"{self.connections} × {self.socket_buffer_mb} MiB"
        )


def read_exchanges() -> list[Exchange]:
    """Return the recorded rounds."""
    return TypeAdapter(list[Exchange]).validate_python(read_table("measured_tcp_exchanges.csv"))


def read_flows() -> dict[Exchange, list[float]]:
    """Return the recorded goodputs in Mbit/s, by the exchange that stands for an endless flow."""
    goodputs = defaultdict(list)
    for row in read_table("measured_tcp_flows.csv"):
        round_trip_ms, mbps, loss = (float(row[key]) for key in ("round_trip_ms", "mbps", "loss"))
        flow = Exchange(row["transport"], 2, 1, ENDLESS_MB, round_trip_ms, mbps, loss)
        goodputs[flow].append(float(row["goodput_mbps"]))
    return dict(goodputs)


def simulate_rounds(exchange: Exchange) -> float:
    """Return the simulated median of the rounds but the first, seconds."""
    keys = {key: getattr(exchange, key) for key in ("transport", "loss", "socket_buffer_mb", "connections")}
    keys |= dict.fromkeys(("uplink_mbps", "downlink_mbps"), exchange.mbps * PAYLOAD_SHARE)
    keys["host"] = {"name": "ideal"}  # the measured peers wrote ready bytes to their sockets
    section = NetworkSection(latency_ms=exchange.round_trip_ms / 2, access_latency_ms=0, jitter=0, **keys)
    n, env, rng, ends_s = exchange.n_peers, Environment(), Rng(1), [0.0] * ROUNDS
    network = Network(env, nx.complete_graph(n), draw_conditions(section, n, rng), rng, 0.0)

    def live(peer: int) -> Life:
        network.attach(peer, inbox := Inbox(env))
        size_bytes = round(1e6 * exchange.megabytes) if peer < exchange.senders else 0
        for step in range(ROUNDS):
            yield env.sleep(COMPUTE_S)
            network.send_each(Message("UPDATE", step, peer, None, size_bytes, Traffic.GRADIENT), range(n))
            yield inbox.collect("UPDATE", step, n)
            ends_s[step] = env.now

    env.run(env.all_of([env.process(live(peer)) for peer in range(n)]))
    return median(end_s - begin_s for begin_s, end_s in pairwise(ends_s))
