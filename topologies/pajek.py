"""Pajek's networks: vertices by number, and any sequence of sections of edges, arcs, their lists, or a matrix.

networkx reads one section of links only, takes lists for weighted links, and merges vertices of equal labels.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

import networkx as nx

from simdfl.data.tabular.numerals import is_number
from topologies.errors import TopologyError, require
from topologies.link_values import Link
from topologies.sizes import check_links, check_nodes

WORD = re.compile(r'"([^"]*)"|(\S+)')
LINKS = ("edges", "arcs", "edgeslist", "arcslist", "matrix")
OTHER_OBJECTS = ("partition", "vector", "permutation", "cluster", "hierarchy")
"""What a project file holds beside its network; each has a section of vertices of its own."""
SHAPES = {"ellipse", "box", "diamond", "triangle", "cross", "empty", "house", "man", "woman"}
DRAWING = {"w", "c", "p", "s", "a", "ap", "l", "lp", "lr", "lphi", "lc", "la", "fos", "font"}
"""Parameters that only say how a link is drawn."""


@dataclass
class _Section:
    """A line that begins with a star, and the rows below it, each with its place in the file."""

    where: str
    kind: str
    arguments: list[str]
    rows: list[tuple[str, list[str]]] = field(default_factory=list)


def read_pajek(text: str, name: str, most_nodes: int | None = None) -> nx.MultiDiGraph:
    r"""Return a network with each edge as two arcs; distinct labels are its nodes, and else the numbers are.

    >>> list(read_pajek("*Vertices 3\n*Edges\n1 2\n*Arcs\n2 3", "x.net").edges())
    [('1', '2'), ('2', '1'), ('2', '3')]

    Raises
    ------
    TopologyError
        With the line of the first thing that is no Pajek.
    """
    first, *sections = _network(text, name)
    sizes = [int(word) for word in first.arguments[:2] if word.isdecimal()]
    require(first.kind == "vertices" and bool(sizes), f"{first.where}: a Pajek file begins as '*Vertices 5' does")
    check_nodes(sizes[0], name, most_nodes)
    vertices = _vertices(first, sizes[0])
    labels = {number: own.get("label", number) for number, own in vertices.items()}
    nodes = labels if len(set(labels.values())) == len(labels) else {number: number for number in labels}
    graph: nx.MultiDiGraph = nx.MultiDiGraph()
    graph.add_nodes_from((nodes[number], own) for number, own in vertices.items())
    known = {node: node for node in graph} | nodes
    check_links(sum(len(row) - 1 for one in sections if "list" in one.kind for _, row in one.rows), name)
    for section in sections:
        links = _matrix(section, list(vertices), sizes[1:]) if section.kind == "matrix" else _links(section)
        is_mutual = section.kind.startswith("edges") or (section.kind == "matrix" and len(sizes) > 1)
        for where, (a, b, attributes) in links:
            for end in (a, b):
                require(end in known, f"{where}: there is no vertex {end!r:.40}; use 1 to {len(nodes)}")
            pairs = [(a, b), (b, a)] if is_mutual and a != b else [(a, b)]
            graph.add_edges_from((known[tail], known[head], attributes) for tail, head in pairs)
    graph.graph["is_directed"] = any(one.rows and not one.kind.startswith("edges") for one in sections)
    return graph


def _network(text: str, name: str) -> list[_Section]:
    """Return the sections of a file's only network."""
    sections: list[_Section] = []
    is_network = True
    for number, line in enumerate(map(str.strip, text.split("\n")), 1):
        where, words = f"{name}:{number}", [quoted or bare for quoted, bare in WORD.findall(line)]
        kind = words[0][1:].lower() if line.startswith("*") else None
        if kind in ("network", *OTHER_OBJECTS):
            is_network = kind == "network"
        elif is_network and kind is not None:
            require(kind != "vertices" or not sections, f"{where}: a second network begins; keep one")
            require(kind in ("vertices", *LINKS), f"{where}: {words[0]!r:.40} is unknown; use *Edges or *Arcs")
            sections.append(_Section(where, kind, words[1:]))
        elif is_network and sections and line and not line.startswith(("%", "#")):
            sections[-1].rows.append((where, words))
    require(len(sections) > 1, f"{name} has no *Edges or *Arcs after its *Vertices; get the whole file again")
    return sections


def _vertices(section: _Section, count: int) -> dict[str, dict[str, Any]]:
    """Return the attributes of all vertices by number; those without any need not be listed."""
    listed = {}
    for _, (number, *words) in section.rows:
        rest = words[1:]
        while rest and (is_number(rest[0]) or rest[0].lower() in SHAPES):  # where and how it is drawn
            rest.pop(0)
        listed[number] = dict(zip(rest[::2], rest[1::2])) | ({"label": words[0]} if any(words[:1]) else {})
    if len(listed) == count:  # networkx writes whatever ids its nodes have
        return listed
    vertices: dict[str, dict[str, Any]] = {str(number + 1): {} for number in range(count)}
    for where, words in section.rows:
        require(
            words[0] in vertices, f"{where}: *Vertices declares 1 to {count}, not {words[0]!r:.40}; correct it"
        )
    return vertices | listed


def _links(section: _Section) -> Iterator[tuple[str, Link]]:
    for where, row in section.rows:
        words = row[row[0].endswith(":") :]  # the number of a relation
        if section.kind.endswith("list"):
            yield from ((where, (words[0], other.lstrip("-"), {})) for other in words[1:])
            continue
        require(len(words) > 1, f"{where}: a link needs two vertices, and one is missing; complete the row")
        rest = ["weight", *words[2:]] if any(map(is_number, words[2:3])) else words[2:]
        attributes = {key: value for key, value in zip(rest[::2], rest[1::2]) if key not in DRAWING}
        yield where, (words[0], words[1], attributes)


def _matrix(section: _Section, numbers: list[str], first_mode: list[int]) -> Iterator[tuple[str, Link]]:
    """Yield a matrix's links; in a two-mode network its rows are the first vertices, its columns the rest."""
    tails, heads = (numbers[: first_mode[0]], numbers[first_mode[0] :]) if first_mode else (numbers, numbers)
    cells = [cell for _, row in section.rows for cell in row]
    if len(cells) != len(tails) * len(heads):
        raise TopologyError(f"{section.where}: got {len(cells)} numbers; give {len(tails)} rows of {len(heads)}")
    linked = [place for place, cell in enumerate(cells) if float(cell)]
    check_links(len(linked), section.where)
    for place in linked:
        yield section.where, (tails[place // len(heads)], heads[place % len(heads)], {"weight": cells[place]})
