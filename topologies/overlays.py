"""From any networkx graph to an overlay: a simple undirected graph on the peers 0 … n-1.

Nothing is dropped in silence. Nodes keep their names as the attribute ``name``, links their ``latency_s`` and
``bandwidth_bps``. The graph's attribute ``arcs`` is the directed graph, if there was one, and ``notes`` has a
sentence for all that was assumed or left out.
"""

import math
import numbers
import re
from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Any

import networkx as nx

from simdfl.support import formatting
from topologies.errors import require
from topologies.link_values import BANDWIDTH, LATENCY, link_values

NAMED = 6
"""Nodes that a sentence lists."""


def as_overlay(
    graph: nx.Graph,
    where: str,
    *,
    directed: bool | None = None,
    attributes: Mapping[str, str | None] | None = None,
    largest_component: bool = False,
) -> nx.Graph:
    """Return the overlay of a graph, whatever its nodes are.

    Parameters
    ----------
    graph : nx.Graph
        Of any class; it is not changed.
    where : str
        Names it in messages.
    directed : bool, optional
        Whether links lead one way; as the graph says unless given.
    attributes : mapping, optional
        What attributes of links mean, see :func:`~topologies.link_values.link_values`.
    largest_component : bool
        Whether to keep only the largest connected part.

    Examples
    --------
    >>> list(as_overlay(nx.Graph([("n10", "n2"), ("n2", "n1")]), "it").nodes(data="name"))
    [(0, 'n1'), (1, 'n2'), (2, 'n10')]
    """
    notes = list(graph.graph["notes"]) if isinstance(graph.graph.get("notes"), list) else []
    if directed is None and graph.graph.get("says_directed"):
        notes.append(
            f"{where} calls itself directed, but is read as undirected unless topology.params.directed is true."
        )
    graph = _with_its_arcs(graph)
    require(
        graph.is_directed() or not directed, f"{where} is an undirected graph; leave the parameter directed out"
    )
    is_directed = graph.graph.get("is_directed", graph.is_directed()) if directed is None else directed
    nodes = natural_order(_largest_part(graph, where, notes) if largest_component else graph)
    peer_of = {node: peer for peer, node in enumerate(nodes)}
    links = [link for link in graph.edges(data=True) if link[0] in peer_of]
    loops = [a for a, b, _ in links if peer_of[a] == peer_of[b]]
    if loops:
        notes.append(f"{where}: {len(loops)} links from a node to itself are left out ({listed(loops)}).")
        links = [link for link in links if peer_of[link[0]] != peer_of[link[1]]]
    values, told = link_values(links, attributes or {}, where, str(graph.graph.get("separator", ",")))
    ends = [(peer_of[a], peer_of[b]) for a, b, _ in links]
    overlay: nx.Graph = nx.Graph(notes=notes + told)
    overlay.add_nodes_from((peer, _named(node, peer, graph.nodes[node])) for node, peer in peer_of.items())
    clashes = _add_links(overlay, ends, values)
    if is_directed:
        arcs: nx.DiGraph = nx.DiGraph()
        arcs.add_nodes_from(overlay)
        clashes, overlay.graph["arcs"] = _add_links(arcs, ends, values), arcs
    if clashes:
        a, b = (overlay.nodes[peer]["name"] for peer in clashes[0])
        overlay.graph["notes"].append(
            f"{where}: {len(clashes)} links, first that of {a} and {b}, stand again with other values; the "
            "lowest latency and the highest bandwidth count."
        )
    return overlay


def _with_its_arcs(graph: nx.Graph) -> nx.Graph:
    """Return the directed form of what is an overlay already, unless its links have been changed since."""
    arcs = graph.graph.get("arcs")
    if not isinstance(arcs, nx.DiGraph) or set(map(frozenset, arcs.edges)) != set(map(frozenset, graph.edges())):
        return graph
    arcs = arcs.copy()
    arcs.add_nodes_from(graph.nodes(data=True))
    return arcs


def _add_links(graph: nx.Graph, ends: list[tuple[int, int]], values: list[dict[str, float]]) -> list[Any]:
    """Add links, of parallel ones the best values; return those whose values differed."""
    merged: dict[tuple[int, int], dict[str, float]] = {}
    clashes, is_directed = [], graph.is_directed()
    for (a, b), own in zip(ends, values):
        link = (a, b) if is_directed or a < b else (b, a)
        known = merged.setdefault(link, own)
        if known != own:
            both = own.keys() & known.keys()
            if any(known[key] != own[key] for key in both):
                clashes.append(link)
            best = {key: {LATENCY: min, BANDWIDTH: max}[key](known[key], own[key]) for key in both}
            merged[link] = known | own | best
    graph.add_edges_from((a, b, merged[a, b]) for a, b in sorted(merged))
    return clashes


def _named(node: Any, peer: int, attributes: Mapping[str, Any]) -> dict[str, Any]:
    given = (attributes.get(key) for key in ("name", "label"))
    name = next((str(name) for name in given if name not in (None, "", "\\N")), _name_of(node))
    return {**attributes, "name": str(peer) if " at 0x" in name else name}  # an address differs in every process


def _name_of(node: Any) -> str:
    if isinstance(node, frozenset):
        return f"{{{', '.join(sorted(map(_name_of, node)))}}}"
    return f"({', '.join(map(_name_of, node))})" if isinstance(node, tuple) else str(node)


def natural_order(nodes: Iterable[Any]) -> list[Any]:
    """Return nodes as a person would sort them; objects that are neither numbers nor texts keep their order.

    >>> natural_order(["n10", "n2"]), natural_order(["10", "-1", "2.5"]), natural_order([(0, 10), (0, 2)])
    (['n2', 'n10'], ['-1', '2.5', '10'], [(0, 2), (0, 10)])
    """
    nodes = list(nodes)
    if not all(isinstance(node, (str, bytes, numbers.Real, tuple, frozenset)) for node in nodes):
        return nodes
    with suppress(TypeError, ValueError, OverflowError):
        if all(math.isfinite(float(node)) for node in nodes):
            return sorted(nodes, key=lambda node: (float(node), _runs(str(node))))  # 64-bit ids are no floats
    names = {node: _name_of(node) for node in nodes}
    return (
        nodes
        if any(" at 0x" in name for name in names.values())
        else sorted(nodes, key=lambda node: _runs(names[node]))
    )


def _runs(name: str) -> tuple[list[Any], str]:
    parts = re.split(r"([0-9]{1,100})", name)
    return [int(part) if index % 2 else part for index, part in enumerate(parts)], name


def _largest_part(graph: nx.Graph, where: str, notes: list[str]) -> list[Any]:
    largest = max(nx.connected_components(graph.to_undirected(as_view=True)), key=len, default=set())
    others = natural_order(node for node in graph if node not in largest)
    if others:
        notes.append(
            f"{where}: {len(others)} nodes outside the largest component are left out ({listed(others)})."
        )
    return [node for node in graph if node in largest]


def listed(nodes: Iterable[Any]) -> str:
    """Return some nodes for a sentence.

    >>> listed([4, 5]), listed(range(9))
    ('4 and 5', '0, 1, 2, 3, 4, 5 and 3 more')
    """
    return formatting.listed((str(node)[:40] for node in nodes), NAMED)


def cut_off(graph: nx.Graph) -> list[int]:
    """Return the peers outside the largest connected part of an undirected graph, ascending."""
    largest = max(nx.connected_components(graph), key=len, default=set())
    return sorted(set(graph) - largest)


def names_of(overlay: nx.Graph, peers: Iterable[int]) -> list[str]:
    """Return the names that peers had as nodes; in a generated topology, their numbers."""
    return [overlay.nodes[peer].get("name", str(peer)) for peer in peers]


def one_way_links(overlay: nx.Graph) -> int:
    """Return how many of an overlay's links lead one way only."""
    arcs = overlay.graph.get("arcs")
    return 0 if arcs is None else int(2 * overlay.number_of_edges() - arcs.number_of_edges())
