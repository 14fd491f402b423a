"""A graph as a list of lists, in JSON or in Python: links, each node's neighbours, or an adjacency matrix."""

from collections.abc import Sequence
from typing import Any

import networkx as nx

from topologies.errors import require


def could_be_links(rows: Sequence[Sequence[Any]]) -> bool:
    """Return whether a square could be two links, or three with values that are not 0; one of bits is a matrix.

    >>> could_be_links([[0, 1], [1, 2]]), could_be_links([[0, 1], [1, 0]]), could_be_links([[0, 2], [0.5, 0]])
    (True, False, False)
    """
    if len(rows) not in (2, 3) or any(len(row) != len(rows) for row in rows):
        return False
    ends = [[str(end).removesuffix(".0") for end in row[:2]] for row in rows]
    are_pairs = all(a.isdecimal() and b.isdecimal() and a != b for a, b in ends)
    have_values = all(str(value).strip("0.") for row in rows for value in row[2:])
    return are_pairs and have_values and any(int(end) > 1 for pair in ends for end in pair)


def lists_neighbours(rows: Sequence[Sequence[Any]], name: str) -> bool:
    """Return whether row i lists the neighbours of node i, and not the ends of a link.

    >>> lists_neighbours([[1], [0, 2], [1]], "it"), lists_neighbours([[0, 1], [1, 2], [2, 0]], "it")
    (True, False)

    Raises
    ------
    TopologyError
        If both readings fit and give different graphs, or if neither fits well.
    """
    numbered = _as_node_numbers(rows)
    if numbered is None:
        return False
    arcs = {(node, other) for node, row in enumerate(numbered) for other in row}
    links = {(a, b) for a, b in arcs if a != b}
    n_loops = len(arcs) - len(links)  # each node may count among its own neighbours
    is_mutual = all((b, a) in links for a, b in links) and len(arcs) == sum(map(len, rows))
    widths = set(map(len, rows))
    if not widths <= {2, 3}:
        return True
    if len(widths) == 1:
        is_mutual = is_mutual and n_loops in (0, len(rows))
        is_clear = not is_mutual or set(map(frozenset, links)) == {frozenset(row[:2]) for row in numbered}
    else:
        is_clear = is_mutual
    require(
        is_clear,
        f'{name}: its rows could be links, or the neighbours of one node each; write them as {{"edges": '
        '[[0, 1], …]}, or as {"0": [1, 2], …}',
    )
    return is_mutual


def from_neighbours(rows: Sequence[Sequence[Any]]) -> nx.Graph:
    """Return the graph of rows of which :func:`lists_neighbours` holds."""
    by_node = {str(node): list(map(str, row)) for node, row in enumerate(_as_node_numbers(rows) or ())}
    return nx.MultiDiGraph(by_node, is_directed=False)


def _as_node_numbers(rows: Sequence[Sequence[Any]]) -> list[list[int]] | None:
    """Return the entries as numbers of rows from 0, if they count the rows from 0, or from 1 up to the last."""
    texts = [[str(entry).removesuffix(".0") for entry in row] for row in rows]
    if not all(text.isdecimal() and len(text) < 10 for row in texts for text in row):
        return None
    numbers = {int(text) for row in texts for text in row}
    first = int(len(rows) in numbers)
    if not all(0 <= number - first < len(rows) for number in numbers):
        return None
    return [[int(text) - first for text in row] for row in texts]
