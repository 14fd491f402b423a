"""Graphs in JSON. A shape that is none of the known ones is refused, and never read as another."""

import re
from typing import Any

import networkx as nx
import numpy as np

from simdfl.data.files.json_tables import read_json_table
from topologies.edge_lists import from_matrix, named_ends, names_ends
from topologies.errors import TopologyError, require
from topologies.nested_lists import from_neighbours, lists_neighbours

KEYS = ("edges", "links", "elements", "nodes")
"""Keys that say what their value is; any other single key only wraps the graph."""
NO_NUMBERS = ("nan", "inf", "-inf", "n/a")
"""What programs write where the number of a node is missing."""
FORMS = (
    'write links as {"edges": [[0, 1], …]}, neighbours as {"0": [1, 2], …}, a square matrix, or '
    "networkx's node_link_data"
)


def read_json_graph(text: str, name: str) -> nx.Graph:
    """Return the graph in a JSON text.

    >>> list(read_json_graph('{"chain": [[1], [0, 2], [1]]}', "x.json").edges())
    [('0', '1'), ('1', '0'), ('1', '2'), ('2', '1')]
    """
    data, title = read_json_table(re.sub(r"(?m)^\s*//.*", "", text).encode(), name)
    if title.lower() in KEYS:
        data = {title: data}
    if isinstance(data, list) and len(data) == 1 and isinstance(data[0], dict) and "nodes" in data[0]:
        data = data[0]
    if isinstance(data, list) and all(isinstance(row, list) for row in data):
        return _of_rows(data, name)
    if isinstance(data, list):
        return _node_link({}, data, name)
    require(isinstance(data, dict), f"{name} holds no graph; {FORMS}")
    return _of_object(data, name)


def _of_rows(rows: list[list[Any]], name: str) -> nx.Graph:
    is_flat = not any(isinstance(entry, list) for row in rows for entry in row)
    if is_flat and _is_matrix(rows):
        return from_matrix(np.array(rows, dtype=float), None, name)
    if is_flat and lists_neighbours(rows, name):
        return from_neighbours(rows)
    require(is_flat, f"{name} has lists within its rows; {FORMS}, and give each graph of a sequence its own file")
    return _node_link({}, rows, name)


def _is_matrix(rows: list[list[Any]]) -> bool:
    """Return whether rows are a square, and not two or three links."""
    if any(len(row) != len(rows) for row in rows):
        return False
    if len(rows) > 3:
        return True
    entries = [entry for row in rows for entry in row]
    are_weights = all(isinstance(entry, (int, float)) and 0 <= entry <= 1 for entry in entries)
    is_symmetric = rows == [list(column) for column in zip(*rows)]
    return are_weights or (is_symmetric and all(row[index] == 0 for index, row in enumerate(rows)))


def _of_object(written: dict[str, Any], name: str) -> nx.Graph:
    data = {str(key).lower(): value for key, value in written.items()}
    if "elements" in data:  # Cytoscape
        data |= {key: [entry["data"] for entry in entries] for key, entries in data["elements"].items()}
    if "adjacency" in data and "nodes" in data:
        return nx.adjacency_graph(data)
    if "edges" in data or "links" in data:
        return _node_link(data, data["edges" if "edges" in data else "links"], name)
    is_by_key = "nodes" not in data and all(isinstance(value, (list, dict)) for value in written.values())
    require(is_by_key, f"{name} is JSON without 'edges' or 'links'; {FORMS}")
    if names_ends(list(map(str, written))):
        return _node_link({}, _links_in_columns(written, name), name)
    graph: nx.MultiDiGraph = nx.MultiDiGraph(is_directed=False)
    graph.add_nodes_from(map(str, written))
    for node, near in written.items():
        is_known = isinstance(near, dict) or not any(isinstance(one, (list, dict)) or one is None for one in near)
        require(is_known, f"{name}: the list under {node!r:.40} holds more than names of nodes; {FORMS}")
        for other in near:
            values = near[other] if isinstance(near, dict) else {}
            is_link = isinstance(values, dict) or (isinstance(values, (int, float)) and values != 0)
            require(is_link, f"{name}: under {node!r:.40}, {other!r:.40} has no values of a link; {FORMS}")
            graph.add_edges_from(
                [(str(node), _key(other), values if isinstance(values, dict) else {"weight": values})]
            )
    return graph


def _links_in_columns(columns: dict[str, Any], name: str) -> list[dict[str, Any]]:
    """Return the rows of an edge list that pandas has written by column."""
    keys, ends = list(columns), named_ends(list(columns))
    assert ends is not None
    keys[ends[0]], keys[ends[1]] = "source", "target"
    cells = [list(column.values()) if isinstance(column, dict) else column for column in columns.values()]
    require(len(set(map(len, cells))) == 1, f"{name}: its columns differ in length; give each link both ends")
    return [dict(zip(keys, row)) for row in zip(*cells)]


def _link_of(row: Any, name: str) -> dict[str, Any]:
    """Return a link that is written as its two ends, and perhaps its weight or its attributes."""
    if not isinstance(row, list) or len(row) not in (2, 3):
        raise TopologyError(f"{name}: {row!r:.40} is no link of two nodes; {FORMS}")
    values = row[2] if row[2:] and isinstance(row[2], dict) else dict(zip(["weight"], row[2:]))
    return values | {"source": row[0], "target": row[1]}


def _node_link(data: dict[str, Any], links: list[Any], name: str) -> nx.Graph:
    """Return a graph in node-link form; 3 and "3" are one node, and D3 links nodes without ids by position."""
    nodes = [_lower(node) if isinstance(node, dict) else {"id": node} for node in data.get("nodes", [])]
    pairs = [_lower(link) if isinstance(link, dict) else _link_of(link, name) for link in links]
    is_directed = str(data.get("directed")).lower() in ("true", "1")
    graph: nx.MultiDiGraph = nx.MultiDiGraph(is_directed=is_directed)
    by_position = all(type(link.get("source")) is int for link in pairs) and all("id" not in n for n in nodes)
    for index, node in enumerate(nodes):
        key = index if by_position else node.get("id", node.get("name"))
        require(key is not None, f"{name}: node {index} of the list has no 'id'; give every node one")
        graph.add_nodes_from([(_key(key), node)])
    for index, link in enumerate(pairs):
        ends = [
            link.pop(end, None) if end in link else link.pop(other, None)
            for end, other in (("source", "from"), ("target", "to"))
        ]
        require(None not in ends, f"{name}: link {index} of the list lacks 'source' or 'target'; give it both")
        is_named = nodes or not any(isinstance(end, (list, dict)) for end in ends)
        require(bool(is_named), f"{name}: an end of link {index} is no name of a node; {FORMS}")
        is_whole = all(str(end).lower() not in NO_NUMBERS for end in ends)
        require(is_whole, f"{name}: link {index} of the list has no node at one end; give it both")
        unknown = [end for end in ends if nodes and _key(end) not in graph]
        require(
            not unknown,
            f"{name}: link {index} names the node {''.join(map(repr, unknown[:1]))}, which is not listed; add it",
        )
        graph.add_edges_from([(_key(ends[0]), _key(ends[1]), link)])
    return graph


def _lower(entry: dict[str, Any]) -> dict[str, Any]:
    return {
        key.lower() if key.lower() in ("id", "source", "target", "name") else key: item
        for key, item in entry.items()
    }


def _key(node: Any) -> str:
    return str(int(node) if isinstance(node, float) and node.is_integer() else node).strip()
