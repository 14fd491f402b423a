"""The topology ``graph_sequence``: one graph for each step of gossip."""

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
    n: int,
    rng: np.random.Generator,
    graphs: Any,
    format: Format | None = None,
    directed: bool | None = None,
    attributes: dict[str, str | None] | None = None,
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
    format, directed, attributes : optional
        As for ``from_file``.

    Raises
    ------
    TopologyError
        If one of them cannot be read, or their union is not connected or has not n nodes.
    """
    return checked(read_sequence(graphs, format, directed, attributes), n, WHERE)


def read_sequence(
    graphs: Any,
    format: Format | None = None,
    directed: bool | None = None,
    attributes: dict[str, str | None] | None = None,
) -> nx.Graph:
    """Return the overlay of the links of all graphs, with their plan; parameters as in :func:`graph_sequence`."""
    named = _read_all(graphs, format)
    require(len(named) > 0, f"{WHERE} is empty; list a graph for each step")
    check_links(sum(graph.number_of_edges() for _, graph in named), WHERE)
    if len({isinstance(node, str) for _, graph in named for node in graph}) > 1:  # a file's nodes are texts
        named = [(name, nx.relabel_nodes(graph, str)) for name, graph in named]
    _check_matrices(named)
    nodes = _all_nodes(named)
    overlays = []
    for name, graph in named:
        whole = graph.copy()
        whole.add_nodes_from(nodes.items())
        overlays.append(as_overlay(whole, name, directed=directed, attributes=attributes))
    union = join(overlays)
    if smaller := [(name, len(graph)) for name, graph in named if len(graph) < len(nodes)]:
        name, size = smaller[0]
        union.graph["notes"].append(
            f"{name} has only {size} of the {len(nodes)} nodes in {WHERE}; nodes are matched by name, and one "
            "that a graph lacks has no neighbours in that step."
        )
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
        try:
            raw, name = read_file(given)
        except TopologyError as error:
            raise TopologyError(
                f"{error}; a sequence takes no names of topologies, so list files, or in Python graphs such as "
                "networkx.cycle_graph(8)"
            ) from error
        return name, read_graph(raw, name, form)
    name = f"graph {step}"
    if isinstance(given, nx.Graph):
        return name, given
    if isinstance(given, (list, tuple)) and not given:
        return name, nx.Graph()
    try:
        graph = as_graph(given, name)
    except TopologyError as error:
        raise TopologyError(f"{name} of the sequence: {error}") from error
    if hasattr(given, "tocoo"):  # as the rows of a dense matrix are
        nx.set_node_attributes(graph, {node: str(node) for node in graph}, "name")
    return name, graph


def _check_matrices(named: Sequence[tuple[str, nx.Graph]]) -> None:
    """Refuse matrices of different sizes whose rows have only their numbers as names."""
    by_size = {}
    for name, graph in named:
        labels = [graph.nodes[node].get("name") for node in graph]
        if labels and labels == list(map(str, range(len(graph)))):
            by_size[len(graph)] = name
    if len(by_size) > 1:
        small, large = min(by_size), max(by_size)
        raise TopologyError(
            f"{by_size[small]} has {small} rows and {by_size[large]} has {large}, so it is not known whose they "
            "are; give each matrix a row and a column for every peer, with zeros for one without links"
        )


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
