"""Random transfers on random networks, and their finishing times by simdfl and by a plain loop."""

from itertools import pairwise, permutations
from random import Random

import networkx as nx
import numpy as np

from simdfl.kernel import Environment
from simdfl.network import Conditions, Message, Network, Traffic
from simdfl.network.message import HEADER_BYTES
from simdfl.network.routes import Routes
from simdfl.rng import Rng


class Case:
    """Peers without latency; for odd seeds on a tree whose links have bandwidths. A pair has one flow at most."""

    def __init__(self, seed, most_peers=12):
        random = Random(seed)
        n = self.n = random.randint(3, most_peers)
        speeds = random.choice([[1e6], [1e6, 2e6, 5e6, 2e7]])
        self.links = {f"{side}{peer}": random.choice(speeds) for side in ("up", "down") for peer in range(n)}
        self.graph, self.is_tree = nx.Graph((peer, random.randrange(peer)) for peer in range(1, n)), seed % 2
        for a, b in self.graph.edges if self.is_tree else ():
            speed = self.links[f"{a}>{b}"] = self.links[f"{b}>{a}"] = 3 * random.choice(speeds)
            self.graph.edges[a, b]["bandwidth_bps"] = 8 * speed
        self.pairs = random.sample(list(permutations(range(n), 2)), random.randint(n, n * (n - 1)))
        within_s, least = random.choice([0, 1, 30]), random.choice([4, 6.9])
        self.flows = [
            (random.uniform(0, within_s), int(10 ** random.uniform(least, 7)), self.path(*pair))
            for pair in self.pairs
        ]

    def path(self, source, target):
        hops = pairwise(nx.shortest_path(self.graph, source, target)) if self.is_tree else ()
        return [f"up{source}", *(f"{a}>{b}" for a, b in hops), f"down{target}"]

    def stage(self, fidelity="event", **more):
        """Return clock and network with all flows scheduled, and the list that gets their finishing times."""
        n, env, zero, ends_s = self.n, Environment(), np.zeros((1, 1)), [None] * len(self.flows)
        up, down = (8 * np.array([self.links[f"{side}{peer}"] for peer in range(n)]) for side in ("up", "down"))
        routes = Routes(self.graph) if self.is_tree else None
        conditions = Conditions(np.zeros(n, int), zero, zero, np.zeros(n), up, down, routes=routes, **more)
        network = Network(env, self.graph, conditions, Rng(1), 0.0, fidelity=fidelity)
        network.transport.on_delivery = lambda time_s, to, message: ends_s.__setitem__(message.step, time_s)
        for place, ((source, target), (start_s, size, _)) in enumerate(zip(self.pairs, self.flows)):
            message = Message("X", place, source, None, size - HEADER_BYTES, Traffic.GRADIENT)
            env.at(start_s, lambda message=message, target=target: network.send(message, target))
        return env, network, ends_s

    def simulated(self, fidelity="event"):
        env, _, ends_s = self.stage(fidelity)
        env.run()
        return ends_s

    def by_plain_loop(self):
        """Fill all links anew at every start and end."""
        uses = np.array([[link in path for link in self.links] for _, _, path in self.flows], float)
        starts_s, left = np.array([flow[:2] for flow in self.flows], float).T
        now_s, ends_s = 0.0, np.full(len(left), np.inf)
        while np.isinf(ends_s).any():
            active = (starts_s <= now_s) & np.isinf(ends_s)
            rates, rising = np.zeros(len(left)), active.copy()
            while rising.any():
                spare, users = list(self.links.values()) - rates @ uses, rising @ uses
                shares = np.where(users > 0, spare / np.maximum(users, 1), np.inf)
                rates[rising] += shares.min()
                rising &= uses[:, shares.argmin()] == 0
            next_s = min([*(now_s + left[active] / rates[active]), *starts_s[starts_s > now_s]])
            left, now_s = left - rates * (next_s - now_s), next_s
            ends_s[active & (left < 1e-3)] = now_s
        return ends_s

    def largest_error(self, ends_s):
        """Return the largest relative difference between a simulated duration and that of the given ends."""
        starts_s = np.array([flow[0] for flow in self.flows])
        return np.abs((self.simulated() - starts_s) / (ends_s - starts_s) - 1).max()
