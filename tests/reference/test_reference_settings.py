"""Plain top-k, an own mixing matrix and a graph for each step against loops in NumPy, on full batches."""

import networkx as nx
import numpy as np
import pytest

from simdfl.protocols.node import Node, Weights
from tests.reference.test_reference_algorithms import FULL, OUTER_RATE, assert_ends_at, gradient
from tests.support.nodes import CRASH, STEPS, N, PlainFedAvg, codes, world_of

ADAPT_FIRST = {"protocol.gossip.order": "adapt_then_combine"}
TENTH = {"learning.compression": {"name": "plain_top_k", "params": {"share": 0.1}}}


def stochastic(seed):
    """Return a directed matrix whose columns do not sum to 1, so that transposing it shows."""
    rng = np.random.default_rng(seed)
    weights = rng.random((N, N)) * (rng.random((N, N)) < 0.4) + np.roll(np.eye(N), 1, axis=1)
    return weights / weights.sum(axis=1, keepdims=True)


def metropolis(graph):
    weights = np.zeros((N, N))
    for i, j in graph.edges:
        weights[i, j] = weights[j, i] = 1 / (1 + max(graph.degree[i], graph.degree[j]))
    return weights + np.diag(1 - weights.sum(axis=1))


GRAPHS = [nx.path_graph(5), nx.Graph([(7, 4), (7, 5), (7, 6), (0, 2)]), nx.Graph([(1, 6)])]
PLANS = {
    "matrix": ({"name": "mixing_matrix", "params": {"matrix": stochastic(1)}}, [stochastic(1)]),
    "matrices": (
        {"name": "mixing_matrix", "params": {"matrix": [stochastic(1), stochastic(2)]}},
        [stochastic(1), stochastic(2)],
    ),
    "graphs": (GRAPHS, list(map(metropolis, GRAPHS))),
}


class PlainGossip(Node):
    def run(self):
        x = self.initial_weights
        for _ in range(self.steps):
            x = self.descend(x, (yield from self.local_update(x)))
            for target in self.targets:
                self.send(target, "model", Weights(x))
            x = yield from self.mix(x, (yield from self.receive("model")))
            self.finish(x)


def gradients(world, x):
    return np.array([gradient(world, peer, x[peer]) for peer in range(N)])


def first_models(world):
    return np.tile(world.training.genesis.params.astype(float), (N, 1))


def top_tenth(vector):
    return np.where(np.abs(vector) >= np.sort(np.abs(vector))[-round(len(vector) / 10)], vector, 0)


@pytest.mark.parametrize("plan", PLANS)
@pytest.mark.parametrize("protocol", ["gossip_sgd", PlainGossip, "gradient_tracking"])
def test_step_k_mixes_with_matrix_k(protocol, plan):
    topology, matrices = PLANS[plan]
    world = world_of(protocol, FULL, {"topology": topology}, ADAPT_FIRST if protocol == "gossip_sgd" else {})
    x = first_models(world)
    y = gradients(world, x)
    for step in range(STEPS):
        weights, before = matrices[step % len(matrices)], gradients(world, x)
        x = weights @ (x - OUTER_RATE * (y if protocol == "gradient_tracking" else before))
        y = weights @ y + gradients(world, x) - before
    result = assert_ends_at(world, x.mean(axis=0))
    assert "inert_key" not in codes(result)
    assert result.steps[-1]["finished_s"] < 5  # nobody has waited for a neighbour of another step


def test_the_weight_of_a_crashed_neighbour_stays_at_home():
    topology, [weights] = PLANS["matrix"]
    world = world_of("gossip_sgd", FULL, {"topology": topology, "protocol.steps": 3}, CRASH)
    x = first_models(world)
    without = weights * (np.arange(N) != 2) + np.diag(weights[:, 2])
    for matrix in (weights, weights, without):
        x = matrix @ x - OUTER_RATE * gradients(world, x)
    assert_ends_at(world, np.delete(x, 2, axis=0).mean(axis=0))


@pytest.mark.parametrize("protocol", ["parameter_server", "all_reduce", PlainFedAvg])
def test_plain_top_k_sends_the_largest_tenth_of_each_update(protocol):
    world = world_of(protocol, FULL, TENTH)
    x = first_models(world)
    for _ in range(STEPS):
        x = x - OUTER_RATE * np.mean([top_tenth(row) for row in gradients(world, x)], axis=0)
    assert_ends_at(world, x[0])


def test_in_gossip_plain_top_k_sends_the_largest_tenth_of_each_model_s_change():
    world = world_of("gossip_sgd", FULL, TENTH, ADAPT_FIRST, {"topology": "ring"})
    weights = metropolis(nx.cycle_graph(N))
    x = known = first_models(world)
    for _ in range(STEPS):
        x = x - OUTER_RATE * gradients(world, x)
        known = known + np.array([top_tenth(row) for row in x - known])
        x = weights @ known + np.diag(weights)[:, None] * (x - known)
    assert_ends_at(world, x.mean(axis=0))
