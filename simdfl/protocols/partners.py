"""With whom a peer of ``gossip_sgd`` mixes in a step: all neighbours, or a few that change from step to step.

Sending to one neighbour a step costs a constant number of bytes however large the network is. The product of the
one-peer exponential graph's mixing matrices over log2 n steps is the exact average where n is a power of two.

References
----------
Ying, Yuan, Chen, Hu, Pan, Yin, "Exponential graph is provably efficient for decentralized deep training", NeurIPS
2021, section 4.
De Vos, Farhadkhani, Guerraoui, Kermarrec, Pires, Sharma, "Epidemic Learning: boosting decentralized learning with
randomized communication", NeurIPS 2023 (EL-Local and EL-Oracle).
"""

from abc import ABC, abstractmethod
from collections.abc import Sequence

import networkx as nx
import numpy as np

from simdfl.errors import UserError
from simdfl.rng import Rng
from simdfl.support.memo import Memo
from topologies.plans import PLAN, MixingPlan

KEPT_STEPS = 64
"""Draws that are remembered; for a peer that lags further behind, they are repeated."""


class Partners(ABC):
    """Who sends to whom in a step, and what a received model weighs."""

    @abstractmethod
    def targets(self, step: int, peer: int) -> Sequence[int]:
        """Return to whom a peer sends its model."""

    @abstractmethod
    def sources(self, step: int, peer: int) -> Sequence[int]:
        """Return whose models a peer waits for."""

    def most(self, peer: int) -> int:
        """Return for how many models in a step a peer's rule is made."""
        return 1

    def weights(self, peer: int, heard: Sequence[int], step: int = 0) -> np.ndarray:
        """Return the weights (1 + k,) of the own model and of those heard; they sum to 1."""
        return np.full(1 + len(heard), 1.0 / (1 + len(heard)))


class AllNeighbours(Partners):
    """Every overlay neighbour in every step, by Metropolis weights; see ``metropolis_weights``.

    In a directed graph a peer sends to its successors and hears its predecessors. Its weights still sum to 1, but
    consensus is the plain mean only where all degrees are equal.
    """

    def __init__(self, overlay: nx.Graph) -> None:
        self._neighbours = [sorted(overlay.neighbors(peer)) for peer in range(len(overlay))]
        self._heard = self._neighbours
        if isinstance(overlay, nx.DiGraph):
            self._heard = [sorted(overlay.predecessors(peer)) for peer in range(len(overlay))]

    def targets(self, step: int, peer: int) -> Sequence[int]:
        """Return the neighbours."""
        return self._neighbours[peer]

    def sources(self, step: int, peer: int) -> Sequence[int]:
        """Return the neighbours."""
        return self._heard[peer]

    def most(self, peer: int) -> int:
        """Return how many neighbours a peer hears; a rule is made for at least one."""
        return max(1, len(self._heard[peer]))

    def weights(self, peer: int, heard: Sequence[int], step: int = 0) -> np.ndarray:
        """Return ``1 / (1 + max(in-degree_i, out-degree_j))`` of those heard; the rest stays at home."""
        own = len(self._heard[peer])
        others = [1.0 / (1.0 + max(own, len(self._neighbours[other]))) for other in heard]
        weights = np.array([0.0, *others])
        weights[0] = 1.0 - weights[1:].sum()
        return weights


class Planned(Partners):
    """The neighbours and weights of a user's mixing matrix, or of one graph for each step."""

    def __init__(self, plan: MixingPlan) -> None:
        self._plan = plan

    def targets(self, step: int, peer: int) -> Sequence[int]:
        """Return who hears a peer in this step."""
        return self._plan.targets(step, peer)

    def sources(self, step: int, peer: int) -> Sequence[int]:
        """Return whom a peer hears in this step."""
        return tuple(self._plan.heard(step, peer))

    def most(self, peer: int) -> int:
        """Return the most neighbours that a peer hears in a step; a rule is made for at least one."""
        return max(1, *(len(weights[peer]) for weights in self._plan.steps))

    def weights(self, peer: int, heard: Sequence[int], step: int = 0) -> np.ndarray:
        """Return this step's weights of those heard; the rest stays at home."""
        planned = self._plan.heard(step, peer)
        others = [planned.get(other, 0.0) for other in heard]
        return np.array([max(0.0, 1.0 - sum(others)), *others])


class OnePeerExponential(Partners):
    """In step k everybody sends to the peer 2^(k mod log2 n) places on, around a circle."""

    def __init__(self, overlay: nx.Graph) -> None:
        self._n = len(overlay)
        self._hops = [1 << k for k in range((self._n - 1).bit_length())]
        for peer in overlay:
            for hop in self._hops:
                if not overlay.has_edge(peer, (peer + hop) % self._n):
                    raise UserError(
                        f"protocol.gossip.partners: one_peer_exponential needs the link of peer {peer} to peer "
                        f"{(peer + hop) % self._n}; use topology.name exponential"
                    )

    def _hop(self, step: int) -> int:
        return self._hops[step % len(self._hops)]

    def targets(self, step: int, peer: int) -> Sequence[int]:
        """Return the one peer."""
        return [(peer + self._hop(step)) % self._n]

    def sources(self, step: int, peer: int) -> Sequence[int]:
        """Return the one peer as many places back."""
        return [(peer - self._hop(step)) % self._n]


class DrawnPartners(Partners):
    """Partners drawn anew in each step, from a seed that all peers know: so each knows whom to wait for.

    Parameters
    ----------
    overlay : Graph or DiGraph
        The links that can be drawn.
    degree : int
        To how many peers each one sends.
    """

    def __init__(self, overlay: nx.Graph, degree: int, rng: Rng) -> None:
        self._neighbours = [np.array(sorted(overlay.neighbors(peer)), int) for peer in range(len(overlay))]
        self._degree, self._rng, self._steps = degree, rng, Memo(KEPT_STEPS)
        if degree > (most := max(map(len, self._neighbours))):
            raise UserError(
                f"protocol.gossip.degree: is {degree}, but no peer has more than {most} neighbours; lower it, or "
                "use a topology with more links"
            )

    @abstractmethod
    def draw(self, rng: np.random.Generator) -> list[list[int]]:
        """Return the targets of every peer in one step."""

    def _links(self, step: int) -> tuple[list[list[int]], list[list[int]]]:
        targets = self.draw(self._rng.stream("gossip-partners", step))
        sources: list[list[int]] = [[] for _ in targets]
        for peer, others in enumerate(targets):
            for other in others:
                sources[other].append(peer)
        return targets, sources

    def targets(self, step: int, peer: int) -> Sequence[int]:
        """Return whom a peer has drawn."""
        return self._steps.get(step, lambda: self._links(step))[0][peer]

    def sources(self, step: int, peer: int) -> Sequence[int]:
        """Return who has drawn a peer."""
        return self._steps.get(step, lambda: self._links(step))[1][peer]

    def most(self, peer: int) -> int:
        """Return the degree, which is the mean where the number of models varies."""
        return self._degree


class RandomNeighbours(DrawnPartners):
    """EL-Local: each peer draws its targets on its own, so it may hear nobody or many."""

    def draw(self, rng: np.random.Generator) -> list[list[int]]:
        """Return a sample of each peer's neighbours; all of them, if they are fewer than the degree."""
        return [rng.choice(own, min(self._degree, len(own)), replace=False).tolist() for own in self._neighbours]


class RandomRegular(DrawnPartners):
    """EL-Oracle: peers exchange models along a new random regular graph, which preserves their mean."""

    def __init__(self, overlay: nx.Graph, degree: int, rng: Rng) -> None:
        n = len(overlay)
        if any(len(overlay[peer]) < n - 1 for peer in overlay):
            raise UserError(
                "protocol.gossip.partners: random_regular can pair any two peers; use topology.name complete, "
                "or the partners random_neighbours"
            )
        super().__init__(overlay, degree, rng)
        if n * degree % 2:
            raise UserError(
                f"protocol.gossip.degree: {n} peers cannot have {degree} partners each; use an even number"
            )

    def draw(self, rng: np.random.Generator) -> list[list[int]]:
        """Return the neighbours in such a graph; a dense one is drawn as its complement, which is far quicker."""
        n = len(self._neighbours)
        sparse = min(self._degree, n - 1 - self._degree)
        graph = nx.random_regular_graph(sparse, n, seed=int(rng.integers(2**63)))
        graph = graph if sparse == self._degree else nx.complement(graph)
        return [sorted(graph[peer]) for peer in range(n)]


class RandomMatching(DrawnPartners):
    """Disjoint pairs of neighbours average their models; in a directed graph they need links both ways."""

    def __init__(self, overlay: nx.Graph, rng: Rng) -> None:
        mutual = overlay.to_undirected(reciprocal=True) if isinstance(overlay, nx.DiGraph) else overlay
        if mutual is not overlay and not nx.is_connected(mutual):
            raise UserError(
                "protocol.gossip.partners: random_matching uses only links in both directions, and these do not "
                "connect all peers; use random_neighbours"
            )
        super().__init__(mutual, 1, rng)

    def draw(self, rng: np.random.Generator) -> list[list[int]]:
        """Return a maximal matching: in random order, each free peer takes a random free neighbour."""
        mates = np.full(len(self._neighbours), -1)
        for peer in rng.permutation(len(mates)):
            around = self._neighbours[peer]
            if mates[peer] < 0 and len(free := around[mates[around] < 0]):
                mates[peer] = mate = free[rng.integers(len(free))]
                mates[mate] = peer
        return [[mate] if mate >= 0 else [] for mate in mates.tolist()]


WITH_DEGREE: dict[str, type[DrawnPartners]] = {
    "random_neighbours": RandomNeighbours,
    "random_regular": RandomRegular,
}


def make_partners(name: str, overlay: nx.Graph, degree: int = 1, rng: Rng | None = None) -> Partners:
    """Return who mixes with whom, by the name in ``protocol.gossip.partners``."""
    if PLAN in overlay.graph:
        if name != "all":
            raise UserError(
                f"protocol.gossip.partners: is {name}, but the topology already says whom each peer hears in "
                "each step; remove it"
            )
        return Planned(overlay.graph[PLAN])
    overlay, rng = overlay.graph.get("arcs", overlay), rng or Rng(0)
    if name in WITH_DEGREE:
        return WITH_DEGREE[name](overlay, degree, rng)
    if name == "random_matching":
        return RandomMatching(overlay, rng)
    return OnePeerExponential(overlay) if name == "one_peer_exponential" else AllNeighbours(overlay)
