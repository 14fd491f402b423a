"""Links and latencies in Python's containers, which are read as the file that would hold them."""

import csv
import io
from collections.abc import Collection, Mapping
from typing import Any

import networkx as nx
import numpy as np

from topologies.edge_lists import from_matrix, names_ends
from topologies.errors import TopologyError
from topologies.formats import read_graph
from topologies.nested_lists import could_be_links, from_neighbours, lists_neighbours


def as_content(given: Any, value: str) -> bytes | None:
    r"""Return a file in memory, a table, rows or a mapping as a file's bytes; None for a matrix or anything else.

    `value` names the column of a bare number beside two ends.

    >>> as_content({"a": ["b", "c"]}, "ms"), as_content({("a", "b"): 5}, "ms")
    (b'from,to\na,b\na,c\n', b'from,to,ms\na,b,5\n')
    """
    if isinstance(given, (io.StringIO, io.BytesIO)):
        content = given.getvalue()
        return content.encode() if isinstance(content, str) else content
    frame = given.to_pandas() if hasattr(given, "to_pandas") else given
    if not (hasattr(frame, "to_csv") and hasattr(frame, "columns")):
        if not (rows := _rows(given, value)):
            return None
        text, columns = io.StringIO(), dict.fromkeys(key for row in rows for key in row)
        writer = csv.DictWriter(text, list(columns), lineterminator="\n")
        writer.writeheader()
        writer.writerows(rows)
        return text.getvalue().encode()
    is_matrix = sorted(map(str, frame.index)) == sorted(map(str, frame.columns))
    return bytes(frame.to_csv(index=is_matrix or any(frame.index.names), lineterminator="\n").encode())


def _is_collection(value: Any) -> bool:
    return isinstance(value, Collection) and not isinstance(value, (str, bytes))


def _rows(given: Any, value: str) -> list[dict[Any, Any]]:
    def row(a: Any, b: Any, more: Any = None) -> dict[Any, Any]:
        return {
            "from": a,
            "to": b,
            **(more if isinstance(more, Mapping) else {} if more is None else {value: more}),
        }

    if hasattr(given, "items"):
        held = dict(given.items())
        are_neighbours = all(isinstance(near, (list, set)) for near in held.values())  # as of a grid's nodes
        if all(isinstance(key, tuple) and len(key) == 2 for key in held) and not are_neighbours:
            return [row(a, b, more) for (a, b), more in held.items()]
        if not all(map(_is_collection, held.values())):
            return []
        if names_ends(list(map(str, held))) and len(set(map(len, held.values()))) == 1:
            return [dict(zip(held, cells)) for cells in zip(*held.values())]
        by_end = {a: near if isinstance(near, Mapping) else dict.fromkeys(near) for a, near in held.items()}
        return [row(a, b, more) for a, near in by_end.items() for b, more in near.items()]
    if not _is_collection(given) or not all(map(_is_collection, given)):
        return []
    if all(isinstance(one, Mapping) for one in given):
        return list(map(dict, given))
    is_square = all(len(one) == len(given) and not isinstance(next(iter(one)), str) for one in given)
    is_matrix = is_square and not (len(given) <= 3 and _are_links(list(map(list, given)), value))
    if is_matrix or any(len(one) not in (2, 3) for one in given):
        return []
    thirds = [third for one in given for third in list(one)[2:]]
    if any(isinstance(third, (list, tuple)) for third in thirds):  # a matrix or three links, and no link's value
        return []
    return [row(*one) for one in given]


def _are_links(square: list[list[Any]], value: str) -> bool:
    """Return whether a square lists links. Unlike a graph, a table of latencies needs all pairs of its sites."""
    if not could_be_links(square):
        return False
    return value == "weight" or len(square) == len({end for row in square for end in row[:2]}) == 3


def _has_empty_diagonal(rows: Any) -> bool:
    return all(len(row) == len(rows) and list(row)[place] == 0 for place, row in enumerate(rows))


def _unwrapped(given: Any) -> Any:
    """Return the rows under the only key of a mapping; a row is no neighbour, unless nodes are tuples."""
    if not isinstance(given, Mapping) or any(isinstance(key, tuple) for key in given):
        return given
    lists = [near for near in given.values() if _is_collection(near) and not isinstance(near, Mapping)]
    if not any(_is_collection(other) for near in lists for other in near):
        return given
    if len(given) > 1:
        raise TopologyError("this mapping has lists among the neighbours of a node; give only their names")
    [(key, rows)] = given.items()
    are_links = str(key).lower() in ("edges", "links") and all(len(row) == 2 for row in rows)
    return {tuple(row): None for row in rows} if are_links else rows


def as_graph(given: Any, name: str) -> nx.Graph:
    """Return the graph of links, of neighbours by node, of a table, or of a dense or sparse adjacency matrix.

    Raises
    ------
    TopologyError
        If it is none of these.
    """
    given = _unwrapped(given)
    is_nested = isinstance(given, (list, tuple)) and all(isinstance(row, (list, tuple, set)) for row in given)
    if is_nested and any(len(row) != len(given) for row in given):
        rows = [list(row) for row in given]
        if lists_neighbours(rows, name):
            return from_neighbours(rows)
    try:
        if hasattr(given, "tocoo"):
            kind: Any = nx.DiGraph if (given != given.T).nnz else nx.Graph
            return nx.from_scipy_sparse_array(given, create_using=kind)
        if (content := as_content(given, "weight")) is None:
            return from_matrix(np.asarray(given, dtype=float), None, name)
    except (TypeError, ValueError, AttributeError, nx.NetworkXError) as error:
        raise TopologyError(
            f"this {type(given).__name__} is no graph; give pairs of nodes, neighbours by node, a square matrix "
            "or a networkx graph"
        ) from error
    graph = read_graph(content, name)
    if (is_nested or isinstance(given, np.ndarray)) and len(given) == 2 and _has_empty_diagonal(given):
        graph.graph["notes"].append(f"{name} is read as two links; if it is a matrix, give a networkx graph.")
    if isinstance(given, Mapping):  # a node without neighbours stands in no row
        graph.add_nodes_from(str(a) for a in given if not isinstance(a, tuple) and not len(given[a]))
    return graph
