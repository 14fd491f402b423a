"""A user's plan for gossip: whom each peer hears in each step, and with which weight.

An overlay that has one holds it as its attribute ``plan``, and has the links of all steps.
"""

from dataclasses import dataclass
from functools import cached_property

import networkx as nx
import numpy as np
import scipy

PLAN = "plan"
DENSE = 500
"""Peers up to which all eigenvalues are computed."""
ITERATED_STEPS = 2000

Weights = tuple[dict[int, float], ...]
"""By peer, the weight of each other peer that it hears, in ascending order. The rest of 1 is its own."""


@dataclass(frozen=True, eq=False)
class MixingPlan:
    """The weights of some `steps`, which repeat; they are the user's own numbers, or else Metropolis weights."""

    steps: tuple[Weights, ...]
    has_own_weights: bool = False

    def heard(self, step: int, peer: int) -> dict[int, float]:
        """Return the weight of each model that a peer receives in a step."""
        return self.steps[step % len(self.steps)][peer]

    def targets(self, step: int, peer: int) -> tuple[int, ...]:
        """Return who hears a peer in a step."""
        return self._targets[step % len(self.steps)][peer]

    @cached_property
    def _targets(self) -> list[list[tuple[int, ...]]]:
        by_step = []
        for weights in self.steps:
            targets: list[list[int]] = [[] for _ in weights]
            for peer, heard in enumerate(weights):
                for source in heard:
                    targets[source].append(peer)
            by_step.append(list(map(tuple, targets)))
        return by_step

    def spectral_gap(self) -> float:
        """Return 1 minus the factor by which the peers' disagreement shrinks in a step, in the long run."""
        matrices, n = list(map(_matrix, self.steps)), len(self.steps[0])
        if n > DENSE:
            return 1.0 - _iterated_factor(matrices, n)
        product, logarithm = np.eye(n), 0.0
        for matrix in matrices:
            product = matrix @ product
            product -= product.mean(axis=0)
            if (length := float(np.abs(product).max())) < 1e-12:
                return 1.0
            product, logarithm = product / length, logarithm + np.log(length)
        radius = np.abs(np.linalg.eigvals(product)).max()
        return max(0.0, float(1.0 - radius ** (1 / len(matrices)) * np.exp(logarithm / len(matrices))))


def metropolis_of(overlay: nx.Graph) -> Weights:
    """Return ``1 / (1 + max(in-degree_i, out-degree_j))`` for each link from j to i.

    >>> metropolis_of(nx.path_graph(2))
    ({1: 0.5}, {0: 0.5})
    """
    arcs = overlay.graph.get("arcs", overlay).to_directed(as_view=True)
    heard, sent = dict(arcs.in_degree), dict(arcs.out_degree)
    return tuple(
        {source: 1.0 / (1.0 + max(heard[peer], sent[source])) for source in sorted(arcs.pred[peer])}
        for peer in range(len(overlay))
    )


def _matrix(weights: Weights) -> scipy.sparse.csr_array:
    entries = [(peer, source, weight) for peer, heard in enumerate(weights) for source, weight in heard.items()]
    entries += [(peer, peer, 1.0 - sum(heard.values())) for peer, heard in enumerate(weights)]
    rows, columns, values = map(np.array, zip(*entries))
    return scipy.sparse.csr_array((values, (rows, columns)), shape=(len(weights), len(weights)))


def _iterated_factor(matrices: list[scipy.sparse.csr_array], n: int) -> float:
    """Estimate the factor by mixing one vector; the first half of the steps lets the fast modes die out."""
    x, lengths = np.sin(np.arange(n, dtype=float) ** 2), []
    for matrix in matrices * (2 * -(-ITERATED_STEPS // len(matrices))):
        x = matrix @ x
        x -= x.mean()
        lengths.append(float(np.linalg.norm(x)))
        if lengths[-1] < 1e-12:
            return 0.0
        x /= lengths[-1]
    return min(1.0, float(np.exp(np.log(lengths[len(lengths) // 2 :]).mean())))
