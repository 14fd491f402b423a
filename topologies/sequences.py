"""The topology ``graph_sequence``: one graph for each step of gossip."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import networkx as nx
import numpy as np

from topologies.edge_lists import from_matrix
from topologies.errors import TopologyError, require
from topologies.files import checked, object_or_file, read_file
from topologies.formats import NPY, Format, read_array, read_graph
from topologies.objects import as_graph
from topologies.overlays import as_overlay
from topologies.plans import PLAN, MixingPlan, metropolis_of
from topologies.sizes import check_links

WHERE = "the sequence of graphs"


def graph_sequence(
    n: int, rng: np.random.Generator, graphs: Any, format: Format | None = None, directed: bool | None = None
) -> nx.Graph:
    """Return a time-varying graph: step k of gossip uses graph k, with its Metropolis weights; then they repeat.

    Nodes are matched by name. A graph may lack some nodes and need not be connected, if their union is.

    Parameters
    ----------
    n : int
        Number of peers.
    rng : np.random.Generator
        Unused.
    graphs : list
        Files or graphs, in any form that ``topology`` takes; or one ``.npy`` file of shape (steps, n, n).
    format, directed : optional
        As for ``from_file``.

    Raises
    ------
    TopologyError
        If one of them cannot be read, or their union is not connected or has not n nodes.
    """
    return checked(read_sequence(graphs, format, directed), n, WHERE)


def read_sequence(graphs: Any, format: Format | None = None, directed: bool | None = None) -> nx.Graph:
    """Return the overlay of the links of all graphs, with their plan; parameters as in :func:`graph_sequence`."""
    named = _read_all(graphs, format)
    require(len(named) > 0, f"{WHERE} is empty; list a graph for each step")
    check_links(sum(graph.number_of_edges() for _, graph in named), WHERE)
    if len({isinstance(node, str) for _, graph in named for node in graph}) > 1:  # a file's nodes are texts
        named = [(name, nx.relabel_nodes(graph, str)) for name, graph in named]
    nodes = _all_nodes(named)
    overlays = []
    for name, graph in named:
        whole = graph.copy()
        whole.add_nodes_from(nodes.items())
        overlays.append(as_overlay(whole, name, directed=directed))
    union = join(overlays)
    union.graph[PLAN] = MixingPlan(tuple(map(metropolis_of, overlays)))
    return union


def join(overlays: Sequence[nx.Graph]) -> nx.Graph:
    """Return the overlay that has the links and the notes of several on the same peers."""
    union: nx.Graph = nx.compose_all(overlays)
    union.graph = {"notes": list(dict.fromkeys(note for one in overlays for note in one.graph["notes"]))}
    if any("arcs" in one.graph for one in overlays):
        union.graph["arcs"] = nx.compose_all([nx.DiGraph(one.graph.get("arcs", one)) for one in overlays])
        union.graph["arcs"].graph = {}
    return union


def _read_all(graphs: Any, form: Format | None) -> list[tuple[str, nx.Graph]]:
    if isinstance(graphs, str):
        raw, name = read_file(graphs)
        stack: np.ndarray = read_array(raw, name) if raw.startswith(NPY) else np.empty(0)
        require(
            stack.ndim == 3, f"{name} is no .npy file of shape (steps, n, n); list a file for each step instead"
        )
        return [(f"graph {step} of {name}", from_matrix(one, None, name)) for step, one in enumerate(stack)]
    require(isinstance(graphs, (list, tuple)), f"graphs is a {type(graphs).__name__}; list a graph for each step")
    return [_read_one(given, step, form) for step, given in enumerate(graphs)]


def _read_one(given: Any, step: int, form: Format | None) -> tuple[str, nx.Graph]:
    given = object_or_file(given)
    if isinstance(given, str):
        raw, name = read_file(given)
        return name, read_graph(raw, name, form)
    name = f"graph {step}"
    if isinstance(given, nx.Graph):
        return name, given
    if isinstance(given, (list, tuple)) and not given:
        return name, nx.Graph()
    try:
        return name, as_graph(given, name)
    except TopologyError as error:
        raise TopologyError(f"{name} of the sequence: {error}") from error


def _all_nodes(named: Sequence[tuple[str, nx.Graph]]) -> dict[Any, dict[str, Any]]:
    """Return the attributes of all nodes. Matrices number their rows, so their labels must agree."""
    nodes: dict[Any, dict[str, Any]] = {}
    for where, graph in named:
        for node, attributes in graph.nodes(data=True):
            known = nodes.setdefault(node, {})
            names = {str(one["name"]) for one in (known, attributes) if "name" in one} - {str(node)}
            require(
                len(names) < 2,
                f"{where}: node {node} is called both {' and '.join(sorted(names))}; list the nodes in the same "
                "order in all graphs",
            )
            known.update(attributes | known)
    return nodes
