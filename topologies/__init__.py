"""Who is linked to whom, and how far apart regions are; usable in a notebook without a run.

>>> import numpy as np
>>> graph = build("torus", 12, np.random.Generator(np.random.PCG64(1)))
>>> measure(graph).diameter
3

Of simdfl, it may import only the bottom layer's readers of files, errors and small utilities.
"""

import inspect
from annotationlib import Format
from collections.abc import Callable, Iterable
from typing import Any

import networkx as nx
import numpy as np

from topologies.bandwidth import BANDWIDTHS, BandwidthTable, load_bandwidth, sample_bandwidth
from topologies.errors import TopologyError, require, unknown
from topologies.files import check_count, checked, from_file, numbered
from topologies.measures import (
    TopologyMeasures,
    check_connected,
    is_honest_connected,
    measure,
    metropolis_weights,
)
from topologies.mixing_matrices import mixing_matrix
from topologies.overlays import as_overlay
from topologies.plans import PLAN
from topologies.random_graphs import (
    barabasi_albert,
    erdos_renyi,
    random_geometric,
    random_regular,
    regions,
    watts_strogatz,
)
from topologies.regions import (
    LATENCIES,
    SHARES,
    RegionLatency,
    assign_regions,
    load_latency,
    load_shares,
    spread_shares,
)
from topologies.regular import complete, exponential, ring, star, torus
from topologies.sequences import graph_sequence, read_sequence

__all__ = [
    "BANDWIDTHS",
    "LATENCIES",
    "SHARES",
    "TOPOLOGIES",
    "BandwidthTable",
    "RegionLatency",
    "TopologyError",
    "TopologyMeasures",
    "assign_regions",
    "build",
    "check_connected",
    "is_honest_connected",
    "load_bandwidth",
    "load_latency",
    "load_shares",
    "measure",
    "metropolis_weights",
    "sample_bandwidth",
    "spread_shares",
]

TOPOLOGIES: dict[str, Callable[..., nx.Graph]] = {
    "ring": ring,
    "torus": torus,
    "complete": complete,
    "star": star,
    "exponential": exponential,
    "random_regular": random_regular,
    "erdos_renyi": erdos_renyi,
    "watts_strogatz": watts_strogatz,
    "barabasi_albert": barabasi_albert,
    "random_geometric": random_geometric,
    "regions": regions,
    "from_file": from_file,
    "graph_sequence": graph_sequence,
    "mixing_matrix": mixing_matrix,
}

GIVEN = frozenset({"from_file", "graph_sequence", "mixing_matrix"})
"""The topologies that read a user's links."""
FIXED = frozenset({"ring", "torus", "complete", "star", "exponential", *GIVEN})
MAX_DRAWS = 100


def build(
    topology: str | nx.Graph | Callable[..., nx.Graph], n: int, rng: np.random.Generator, **params: Any
) -> nx.Graph:
    """Return a connected graph on the peers 0 … n-1.

    Parameters
    ----------
    topology : str, graph or callable
        Name in ``TOPOLOGIES``; or a graph of one's own, or a function ``(n, rng, **params)`` that returns one.
    n : int
        Number of peers.
    rng : np.random.Generator
        Random topologies are drawn from it, again until connected, at most ``MAX_DRAWS`` times.
    **params
        Parameters of the topology. A graph takes `directed`, `attributes` and `largest_component`, as
        :func:`~topologies.files.from_file` does.

    Returns
    -------
    graph : nx.Graph
        Peers and links in ascending order, so that loops over them are reproducible. It is undirected; what is
        kept of a graph of one's own is described in :mod:`topologies.overlays`.

    Raises
    ------
    TopologyError
        If a name is unknown, a size impossible or no draw is connected.
    """
    name = topology if isinstance(topology, str) else getattr(topology, "__name__", "the graph")
    if isinstance(topology, nx.Graph):
        options = {key: params[key] for key in ("directed", "attributes", "largest_component") if key in params}
        return checked(as_overlay(topology, name, **options), n, name)
    if isinstance(topology, str) and topology not in TOPOLOGIES:
        raise unknown("topology", name, TOPOLOGIES)
    make = TOPOLOGIES[topology] if isinstance(topology, str) else topology
    make = with_generator(make)
    _check_parameters(name, make, params)
    draws = 1 if topology in FIXED else MAX_DRAWS
    graphs = (make(n, rng, **params) for _ in range(draws))
    if not isinstance(topology, str):
        graphs = (_of_function(graph, n, name) for graph in graphs)
    return _connected(name, graphs, draws, n)


def with_generator(make: Callable[..., Any]) -> Callable[..., Any]:
    """Return a generator of networkx, such as ``path_graph``, as a function ``(n, rng)``; any other as it is."""
    if not str(getattr(make, "__module__", "")).startswith("networkx."):
        return make
    taken = inspect.signature(make).parameters
    require("n" in taken, f"{make.__name__} takes no number of nodes n; give its graph, or a function (n, rng)")

    def generator(n: int, rng: np.random.Generator, **params: Any) -> Any:
        seeded = {"seed": int(rng.integers(2**32))} if "seed" in taken else {}
        try:
            return make(n=n, **seeded, **params)
        except (nx.NetworkXException, TypeError, ValueError) as error:
            raise TopologyError(f"{make.__name__}: {error}; change its parameters") from error

    own = [one for key, one in taken.items() if key not in ("n", "seed", "create_using", "backend")]
    offered = [one.replace(kind=one.KEYWORD_ONLY) for one in own if one.kind is not one.VAR_KEYWORD]
    signature = inspect.signature(generator)
    first = list(signature.parameters.values())[:2]
    vars(generator)["__signature__"] = signature.replace(parameters=[*first, *offered])
    generator.__name__ = make.__name__
    return generator


def _of_function(made: Any, n: int, name: str) -> nx.Graph:
    """Return the overlay of what a user's function has returned: a graph, or a list with one for each step."""
    is_sequence = (
        isinstance(made, (list, tuple)) and bool(made) and all(isinstance(one, nx.Graph) for one in made)
    )
    if not is_sequence:
        return numbered(made, n, name)
    overlay = read_sequence(made)
    check_count(overlay, n, name)
    return overlay


def _connected(name: str, graphs: Iterable[nx.Graph], draws: int, n: int) -> nx.Graph:
    """Return the first connected graph."""
    for graph in graphs:
        if nx.is_connected(graph):
            return _ordered(graph)
    cure = "add links to it" if draws == 1 else "use more links per peer"
    raise TopologyError(f"{name}: no connected graph with n={n} in {draws} draws; {cure}")


def _check_parameters(name: str, make: Callable[..., nx.Graph], params: dict[str, Any]) -> None:
    try:
        whole = inspect.signature(make, annotation_format=Format.FORWARDREF)
        whole.bind_partial("n", "rng")
    except TypeError:
        raise TopologyError(f"{name}: must take (n, rng)") from None
    signature = whole.parameters
    named = [key for key, one in signature.items() if one.kind not in (one.VAR_POSITIONAL, one.VAR_KEYWORD)]
    takes_any = any(one.kind is one.VAR_KEYWORD for one in signature.values())
    known = named[2:]
    for key in params:
        if key not in known and not takes_any:
            raise unknown(f"parameter of {name}:", key, known)
    for key in known:
        missing = signature[key].default is inspect.Parameter.empty and key not in params
        require(not missing, f"{name}: parameter {key!r} is missing")


def _ordered(graph: nx.Graph) -> nx.Graph:
    result: nx.Graph = nx.Graph()
    result.graph.update({key: graph.graph[key] for key in ("arcs", "notes", PLAN) if key in graph.graph})
    result.add_nodes_from((peer, graph.nodes[peer]) for peer in sorted(graph))
    result.add_edges_from((a, b, graph.edges[a, b]) for a, b in sorted(map(sorted, graph.edges)))
    return result
