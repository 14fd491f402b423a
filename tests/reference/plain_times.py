"""Random calm jobs, and the time of their steps by arithmetic. Nothing here asks simdfl.

A step is a list of phases, and a phase a list of transfers (source, target, bytes). A phase lasts at least as
long as its busiest host, link or connection needs.
"""

import random
from collections import Counter
from dataclasses import dataclass
from itertools import permutations

import networkx as nx

PROTOCOLS = (
    *("verified", "partitioned", "btard", "all_reduce", "parameter_server", "scaffold"),
    *("secure_aggregation", "fedbuff", "gossip_sgd", "gradient_tracking", "async_gossip"),
)
WITH_SERVER = ("parameter_server", "scaffold", "secure_aggregation", "fedbuff")
ASYNCHRONOUS = ("fedbuff", "async_gossip")
CHECKED = ("verified", "partitioned", "btard")
BLOCKS = {"verified": 2, "partitioned": 3}
BLOCK_S, STEPS, SERVER = 2, 4, "server"
FLOPS_PER_S = 1.25e11
"""Of a round of ``cross_silo``: 7.5e12 take 60 s."""
BUFFER_BYTES = 4 * 2**20
"""A TCP stream has at most this much in flight."""
HOST_BYTES_PER_S = 175e6
"""Of the default host."""
TOP_K = {"name": "top_k", "params": {"keep": 8, "chunk": 64, "bits": 4}, "error_feedback": 0}
BYTES_PER_VALUE = {"none": 4, "float16": 2, "int8": 1, "top_k": (4 + 8 * (6 + 4) / 8) / 64}


@dataclass(frozen=True)
class Job:
    protocol: str
    compression: str
    n: int
    parameters: int
    computing_s: float
    up_mbps: dict
    down_mbps: dict
    latency_ms: float
    shape: str
    bridge_mbps: float
    routing: str

    @property
    def graph(self):
        if self.shape != "two sites":
            return {"ring": nx.cycle_graph, "wheel": nx.wheel_graph, "complete": nx.complete_graph}[self.shape](
                self.n
            )
        graph = nx.disjoint_union(nx.complete_graph(3), nx.complete_graph(self.n - 3))
        graph.add_edge(0, 3, bandwidth=self.bridge_mbps)
        return graph

    def changes(self):
        """Return what makes this job of ``cross_silo``."""
        peers = range(self.n)
        links = {"uplink_mbps": self.up_mbps, "downlink_mbps": self.down_mbps}
        changes = {
            "protocol.name": self.protocol,
            "protocol.steps": STEPS,
            "protocol.validators": 1,
            "contracts.assumed_byzantine": 1,
            "peers.count": self.n,
            "peers.speed_spread": 0,
            "peers.table": {key: [mbps[peer] for peer in peers] for key, mbps in links.items()},
            "learning.partition": {"name": "iid", "params": {}},
            "learning.compression": TOP_K if self.compression == "top_k" else self.compression,
            "learning.nominal_parameters": self.parameters,
            "learning.nominal_flops": self.computing_s * FLOPS_PER_S,
            "network.latency_ms": self.latency_ms,
            "network.access_latency_ms": 0,
            "network.routing": self.routing,
            "topology": self.graph,
        }
        if self.protocol == "partitioned":
            changes |= {"protocol.name": "verified", "protocol.exchange": "partitioned"}
        if self.protocol in WITH_SERVER:
            changes["network.server"] = {key: mbps[SERVER] for key, mbps in links.items()}
        return changes

    def phases(self, validator=None):
        """Return the transfers of a step in which one peer may validate in place of contributing."""
        n, dense = self.n, 4 * self.parameters
        update = BYTES_PER_VALUE[self.compression] * self.parameters
        total = min(dense / 4, n * update) if self.compression == "top_k" else update
        pairs = list(permutations(range(n), 2))
        sent = [pair for pair in pairs if pair[0] != validator]
        arcs = list(self.graph.to_directed().edges)
        up, down = [(peer, SERVER) for peer in range(n)], [(SERVER, peer) for peer in range(n)]
        phases = {
            "verified": [(sent, update)],
            "partitioned": [(sent, update / n), (pairs, dense / n)],
            "btard": [(sent, update / n), (pairs, dense / n)],
            "all_reduce": [(pairs, update)]
            if n * update < update + total
            else [(pairs, update / n), (pairs, total / n)],
            "parameter_server": [(up, update), (down, total)],
            "scaffold": [(down, 2 * dense), (up, update + dense)],
            "secure_aggregation": [(down, dense), (up, self.parameters * (22 + (n - 1).bit_length()) / 8)],
            "gossip_sgd": [(arcs, update)],
            "gradient_tracking": [(arcs, update + dense)],
        }
        return [[(*pair, size) for pair in ends] for ends, size in phases[self.protocol]]

    def busiest_s(self, transfers):
        """Return how long the busiest link or connection needs for transfers between directly connected hosts."""
        seconds = Counter()
        for source, target, size in transfers:
            seconds["up", source] += 8e-6 * size / self.up_mbps[source]
            seconds["down", target] += 8e-6 * size / self.down_mbps[target]
            seconds[source, target] += size / BUFFER_BYTES * 2e-3 * self.latency_ms
            if self.shape == "two sites" and SERVER not in (source, target) and (source < 3) != (target < 3):
                seconds["bridge", source < 3] += 8e-6 * size / self.bridge_mbps
        return max(seconds.values())

    def handling_s(self, transfers):
        """Return how long the busiest host needs for what it sends."""
        sent = Counter()
        for source, _, size in transfers:
            sent[source] += size
        return max(sent.values()) / HOST_BYTES_PER_S

    def least_transfer_s(self):
        """Return a lower bound: phases may overlap, and relays save uploads, but not the last download."""
        bounds = []
        for validator in range(self.n) if self.protocol in CHECKED else [None]:
            phases = self.phases(validator)
            if self.routing == "direct":
                transfers = [transfer for phase in phases for transfer in phase]
                bounds.append(max(self.busiest_s(transfers), self.handling_s(transfers)))
            else:
                seconds = Counter()
                for _, target, size in phases[-1]:
                    seconds[target] += 8e-6 * size / self.down_mbps[target]
                bounds.append(max(seconds.values()))
        return min(bounds)

    @property
    def blocks_s(self):
        return BLOCK_S * BLOCKS.get(self.protocol, 0)


def draw(seed):
    """Return a job; successive seeds take the protocols in turn."""
    rng = random.Random(seed)
    protocol, n = PROTOCOLS[seed % len(PROTOCOLS)], rng.randint(6, 9)

    def links():
        usual = rng.choice([20, 100, 1000])
        slow = rng.sample(range(n), rng.choice([0, 0, 1, 3]))
        return {peer: usual / 10 if peer in slow else usual for peer in range(n)} | {
            SERVER: rng.choice([50, 1000, 10_000])
        }

    can_be_routed = protocol in (*CHECKED, "all_reduce")
    return Job(
        protocol=protocol,
        compression="none" if protocol == "secure_aggregation" else rng.choice([*BYTES_PER_VALUE, "top_k"]),
        n=n,
        parameters=rng.choice([1, 25, 25, 200]) * 10**6,
        computing_s=rng.choice([1, 10, 60]),
        up_mbps=links(),
        down_mbps=links(),
        latency_ms=rng.choice([1, 20, 100]),
        shape=rng.choice(["complete", "ring", "wheel", "two sites", "two sites"]),
        bridge_mbps=rng.choice([10, 100]),
        routing=rng.choice(["direct", "direct", "overlay"]) if can_be_routed else "direct",
    )
