"""Checks of what is random: topologies, the determinism of a run, and rates."""

import math
from collections.abc import Callable

import networkx as nx
import numpy as np

from simdfl.rng import Rng
from simdfl.testing.tools import insist, shortened


def check_topology(make: Callable[[int, np.random.Generator], nx.Graph], n: int, draws: int = 10) -> None:
    """Check that ``make(n, rng)`` draws simple graphs on the peers 0 … n-1 from its generator alone.

    One draw may be disconnected, as :func:`topologies.build` redraws; of `draws` at least one must be connected.

    Raises
    ------
    AssertionError
        With the first broken promise.
    """
    connected = 0
    for draw in range(draws):
        graph = make(n, Rng(draw).stream("topology"))
        insist(isinstance(graph, nx.Graph), f"the topology must be a networkx Graph, got {shortened(graph)}")
        is_simple = not graph.is_directed() and not graph.is_multigraph() and not nx.number_of_selfloops(graph)
        insist(is_simple, "the topology must be simple: without directions, parallel links and loops")
        insist(set(graph) == set(range(n)), f"the peers must be 0 … {n - 1}, got {shortened(list(graph))}")
        again = make(n, Rng(draw).stream("topology"))
        same = nx.utils.graphs_equal(graph, again)
        insist(same, "the topology differs for equal generators; draw from the one that is given only")
        connected += nx.is_connected(graph)
    insist(connected > 0, f"the topology was connected in none of {draws} draws with n={n}; use more links")


def check_deterministic(run: Callable[[], str]) -> None:
    """Check that `run` returns the same digest twice.

    >>> check_deterministic(lambda: "2cf24dba")

    Raises
    ------
    AssertionError
        If it does not, or returns no text.
    """
    first, second = run(), run()
    insist(isinstance(first, str), f"the run must return its digest as text, got {shortened(first)}")
    insist(first == second, f"two runs of the same scenario and seed differ: {first!r}, then {second!r}")


def assert_rate(hits: int, n: int, p: float, alpha: float = 1e-6) -> None:
    """Check that `hits` of `n` independent trials are compatible with probability `p`, by Hoeffding.

    The rate may be off by eps = sqrt(ln(2 / alpha) / (2 n)). False alarm: at most `alpha` for a right p. Power:
    a true probability that is 2 eps or more from p passes with probability at most alpha / 2; between eps and
    2 eps the power grows from about one half. With the default alpha and 10,000 trials eps is 0.027.

    >>> assert_rate(hits=5_040, n=10_000, p=0.5)

    Raises
    ------
    AssertionError
        If the rate is too far from p.
    """
    insist(0 <= hits <= n and n > 0, f"there must be 0 <= hits <= n trials, got hits={hits}, n={n}")
    eps = math.sqrt(math.log(2.0 / alpha) / (2.0 * n))
    insist(
        abs(hits / n - p) <= eps,
        f"the rate {hits}/{n} = {hits / n:.4g} is further than {eps:.3g} from p = {p:.4g} "
        f"(false-alarm probability {alpha:g})",
    )
