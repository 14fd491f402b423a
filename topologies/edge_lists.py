"""Graphs as rows of text: edge lists, adjacency lists and adjacency matrices."""

import ast
import json
import re
import unicodedata
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from functools import lru_cache
from itertools import chain, islice
from typing import Any

import networkx as nx
import numpy as np

from simdfl.data.tabular import Table, key_of
from simdfl.data.tabular.layout import are_units, is_rule, with_units, without_footer
from simdfl.data.tabular.numerals import is_missing, is_number, is_quantity
from simdfl.data.tabular.rows import SAMPLE_ROWS, Row, split_rows, stated_separator
from topologies.errors import TopologyError, require, too_large

HEAD_ROWS = 20_000
"""Up to this many rows a file is read whole; beyond, no further once it has more nodes than are wanted."""
NODE = r"(n|node|vertex|peer|id|nid|nodeid|name)"
SOURCE = re.compile(rf"{NODE}?(source|src|from|start|sender|origin|tail){NODE}?|{NODE}[1a]|[uia]|v1")
TARGET = re.compile(rf"{NODE}?(target|dst|dest|destination|to|end|receiver|head){NODE}?|{NODE}[2b]|[vjb]|v2")
WHOLE_LINE = re.compile(r"^[ \t\"]*(?:#|%|//|```).*", re.MULTILINE)
ARROW = re.compile(r"(?<=[^\s<])[ \t]*+(->|→)[ \t]*+(?=\S)|(?<=\S)[ \t]++(--|<->)[ \t]++(?=\S)")


@dataclass
class _Layout:
    """Which cells of a row hold its ends, and what the others are called."""

    source: int = 0
    target: int = 1
    names: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)

    def name_of(self, column: int) -> str:
        if column < len(self.names) and self.names[column]:
            return self.names[column]
        return "weight" if column == 2 else f"column_{column + 1}"


def read_edge_list(
    text: str, name: str, most_nodes: int | None = None, is_stated: bool = False
) -> nx.MultiDiGraph:
    r"""Return the links of an edge list as they are written, with further columns as their attributes.

    The graph's attribute ``is_directed`` says whether the file draws arrows, ``notes`` what was left out. Unless
    the user has stated the format (`is_stated`), rows that look like another one are refused.

    >>> list(read_edge_list("from;to;ms\nlab#1;lab#2;5\n", "x").edges(data=True))
    [('lab#1', 'lab#2', {'ms': '5'})]

    Raises
    ------
    TopologyError
        If it holds no links, a row is cut short, or it is long and has more than `most_nodes` nodes.
    """
    stated, text = stated_separator(text)
    comments = [line.strip(' \t"#%/') for line in WHOLE_LINE.findall(text[:10_000])]
    is_matrix_market = text.startswith("%%MatrixMarket")
    text, dicts = _without_dicts(WHOLE_LINE.sub("", text))
    arrow = ARROW.search(text[:10_000].lstrip().partition("\n")[0])
    text = ARROW.sub(" ", text) if arrow else text
    separator = stated or _separator(text, name)
    text = re.sub(r"[ \t]#.*" if separator == " " else r"[ \t]#(?!\S).*", "", text) if "#" in text else text
    rows = (row for row in split_rows(text, separator, name) if not is_rule(row[1]))
    head = list(islice(rows, int(is_matrix_market), HEAD_ROWS))
    layout, head = _find_layout(head, comments, name, separator)
    if not is_stated:
        _check_is_list(head, layout, name)
    links: dict[tuple[str, ...], dict[str, Any]] = {}  # a log of contacts repeats its links
    nodes = set[str]()
    for line, ends, attributes in _links(chain(head, rows), layout, name):
        attributes = dicts.get(line, attributes)
        links[*ends, repr(attributes)] = attributes
        nodes.update(ends)
        if len(links) >= HEAD_ROWS // 2 and most_nodes is not None and len(nodes) > most_nodes:
            raise too_large(name, f"about {text.count(chr(10)):_} links among more than {most_nodes:_} nodes")
    require(bool(links), f"{name} holds no links; write one on each line, as two nodes such as '0 1'")
    is_directed = bool(arrow and arrow[1]) or (is_matrix_market and "general" in comments[0])
    graph: nx.MultiDiGraph = nx.MultiDiGraph(notes=layout.notes, is_directed=is_directed, separator=separator)
    graph.graph["says_directed"] = any(comment.lower().startswith("directed") for comment in comments)
    layout.notes += _lookalikes(nodes, name)
    whole = _whole_numbers(nodes)
    graph.add_edges_from(
        (whole.get(a, a), whole.get(b, b), attributes) for (a, b, _), attributes in links.items()
    )
    return graph


def _without_dicts(text: str) -> tuple[str, dict[int, dict[str, Any]]]:
    """Cut off the attributes that networkx writes behind a link; return them by line."""
    if "{" not in text:
        return text, {}
    lines, dicts = text.split("\n"), {}
    for index, line in enumerate(lines):
        ends, brace, rest = line.partition("{")
        if brace and "}" in rest:
            attributes = _literal("{" + rest[: rest.rindex("}") + 1])
            if attributes is not None:
                lines[index], dicts[index + 1] = ends.rstrip(' ,;\t"'), attributes
    return "\n".join(lines), dicts


@lru_cache(maxsize=1024)
def _literal(text: str) -> dict[str, Any] | None:
    """Return a dict as Python prints it; None for braces in a name. JSON's parser is ten times as fast."""
    text = re.sub(r"np\.\w+\(([^()]*)\)", r"\1", text) if "np." in text else text
    for parse, spelt in ((json.loads, text.replace("'", '"')), (ast.literal_eval, text)):
        with suppress(ValueError, SyntaxError, TypeError, AttributeError, MemoryError, RecursionError):
            return {str(key): value for key, value in parse(spelt).items()}
    return None


def _separator(text: str, name: str) -> str:
    """Return the separator of the two ends: a mark that is in most lines, unless it only follows both."""
    lines = [line.split(" #")[0] for line in islice(filter(str.strip, text[:200_000].split("\n")), SAMPLE_ROWS)]
    words = [line.split()[:2] for line in lines]
    for mark in "\t;|,":
        marked = [line for line in lines if mark in line.strip()]
        is_behind = all(len(pair) == 2 and mark not in "".join(pair).rstrip(mark) for pair in words)
        if mark == "\t":  # "0 1<tab>5", as against "New York<tab>Los Angeles"
            is_behind = all(is_number(word) for pair in words for word in pair)
        elif is_behind:  # "0 1 2,5", as against "Site A, Site B"
            is_behind = not any(
                pair[1].endswith(mark) and line.rstrip()[-1] != mark for pair, line in zip(words, lines)
            )
        if 2 * len(marked) > len(lines) and not is_behind:
            return mark
    return " "


def named_ends(cells: list[str]) -> tuple[int, int] | None:
    """Return the columns of a header that name the ends of a link, if there are such."""
    keys = [key_of(cell) for cell in cells]
    found = [[index for index, key in enumerate(keys) if word.fullmatch(key)] for word in (SOURCE, TARGET)]
    if not all(found) or any(map(is_quantity, cells)):
        return None
    source, target = (max(indices, key=lambda index: len(keys[index]) > 1) for indices in found)
    return source, target


def names_ends(cells: list[str]) -> bool:
    """Return whether a row is the header of an edge list; ``a, b, c, d`` is not."""
    ends = named_ends(cells)
    return ends is not None and (len(key_of(cells[ends[0]])) > 1 or key_of(cells[ends[0]]) == "u")


def _find_layout(rows: list[Row], comments: list[str], name: str, separator: str) -> tuple[_Layout, list[Row]]:
    """Return the layout, and the rows without titles, header and footer."""
    layout = _Layout()
    rows = _without_margin(rows, separator)
    counts: dict[str, int] = {}
    for _, cells in rows:
        for cell in cells[:2]:
            counts[cell] = counts.get(cell, 0) + 1
    first = 0
    for index, (line, cells) in enumerate(rows[:30]):
        ends, present = named_ends(cells), [cell for cell in cells if cell]
        is_alone = all(counts[cell] == 1 for cell in cells[:2] if cell)
        if ends is not None and (is_alone or ends != (0, 1)):
            layout.source, layout.target, layout.names, first = *ends, cells, index + 1
            break
        # Two words that occur nowhere else are no link of a connected graph.
        is_title = len(present) < 2 or (is_alone and not all(map(is_number, present[:2])))
        has_numbers = len(layout.names) == len(cells) > 2 and any(map(is_quantity, cells[2:]))  # below a header
        if is_title and first == index and index + 2 < len(rows) and not has_numbers:
            first, layout.names = index + 1, cells
            if len(present) > 1:
                layout.notes.append(f"{name}: line {line} is taken for a header, as no link names its nodes.")
    if not layout.names and comments and rows:
        words = [word for _, cells in split_rows(comments[-1], separator, name) for word in cells]
        layout.names = words if len(words) == len(rows[0][1]) and named_ends(words) == (0, 1) else []
    if rows[first:] and len(layout.names) != len(rows[first][1]) and named_ends(layout.names) is None:
        layout.names = []
    body = rows[first:]
    if body and named_ends(layout.names) and are_units(body[0][1]) and "" in body[0][1]:
        layout.names, body = with_units(layout.names, body[0][1]), body[1:]
    body = without_footer(body, name, layout.notes) if len(rows) < HEAD_ROWS - 1 and separator != " " else body
    return layout, [row for row in body if row[1] != layout.names]


def _without_margin(rows: list[Row], separator: str) -> list[Row]:
    """Return the rows without empty columns at their left."""
    while separator != " " and 0 < len(rows) < HEAD_ROWS - 1 and not any(cells[0] for _, cells in rows):
        rows = [(line, cells[1:]) for line, cells in rows]
    return rows


def _check_is_list(rows: list[Row], layout: _Layout, name: str) -> None:
    """Refuse rows that would be read as links and are something else."""
    if not rows or named_ends(layout.names) is not None:
        return
    sample = [[cell for cell in cells if cell] for _, cells in rows[:SAMPLE_ROWS]]
    widths = {len(cells) for cells in sample if len(cells) > 1}
    ends = {cell for cells in sample for cell in cells[:2]}
    are_bits = min(widths, default=0) > 2 and ends <= {"0", "1", "0.0", "1.0"}
    if len(rows) > 2 and (are_bits or (min(widths, default=0) > 6 and all(map(is_number, sample[-1][1:])))):
        raise TopologyError(
            f"{name} looks like an adjacency matrix, but has {len(rows)} rows of "
            f"{' or '.join(map(str, sorted(widths)[:3]))} cells; make it square, or call two columns source and "
            "target"
        )
    firsts = [cells[0] for cells in sample]
    are_distinct = len(set(firsts)) == len(firsts)
    if are_distinct and len(widths) > 1 and {cell for cells in sample for cell in cells[2:]} <= ends:
        raise TopologyError(
            f"{name} has rows of different lengths, which may list neighbours or values; set the topology's "
            "parameter format to adjacency_list or edge_list"
        )
    seconds = {cells[1] for cells in sample if len(cells) > 1}
    if are_distinct and len(seconds) > 2 and not seconds & set(firsts) and min(widths) > 2 and layout.names:
        raise TopologyError(
            f"{name} is no edge list: its first two columns ({sample[0][0][:30]!r}, {sample[0][1][:30]!r}) share "
            "no node; call the columns of a link's ends source and target"
        )


def _links(rows: Iterator[Row], layout: _Layout, name: str) -> Iterator[tuple[int, list[str], dict[str, Any]]]:
    source, target, is_told = layout.source, layout.target, False
    for line, cells in rows:
        ends = [cells[source], cells[target]] if len(cells) > max(source, target) else [""]
        if all(ends):
            others = enumerate(cells) if len(cells) > 2 else ()
            yield (
                line,
                ends,
                {layout.name_of(i): cell for i, cell in others if i != source and i != target and cell},
            )
        elif len(cells) > 1:
            raise TopologyError(f"{name}:{line}: a link needs two nodes, and one is missing; complete the row")
        elif not is_told:
            layout.notes.append(f"{name}: line {line} names one node only, and is left out like all such lines.")
            is_told = True


def _lookalikes(nodes: set[str], name: str) -> list[str]:
    """Return a note if two names may be one that is typed in two ways."""
    seen: dict[str, str] = {}
    for node in sorted(node for node in nodes if len(node) > 2 and not node.isdecimal()):
        other = seen.setdefault(unicodedata.normalize("NFKC", node).casefold().rstrip("."), node)
        if other != node:
            return [f"{name}: {other!r} and {node!r} are two nodes; spell them alike if they are one."]
    return []


def _whole_numbers(nodes: set[str]) -> dict[str, str]:
    """Return other names for nodes that are written as ``3.0``, as programs for numbers do."""
    pattern = re.compile(r"\d{1,15}\.0+|\d(\.\d+)?[eE]\+\d\d")
    return {node: str(int(float(node))) for node in nodes if pattern.fullmatch(node) and float(node).is_integer()}


def read_adjacency_list(text: str, name: str) -> nx.MultiDiGraph:
    r"""Return the graph in which every row is a node and its neighbours.

    >>> list(read_adjacency_list("a: b, c\nb c", "x").edges())
    [('a', 'b'), ('a', 'c'), ('b', 'c')]
    """
    lines = re.sub(r"(?m)(^|[ \t])#.*", "", text).split("\n")
    graph: nx.MultiDiGraph = nx.MultiDiGraph(is_directed=False)
    for line in filter(None, (re.sub(r"[,;]|:(?!\S)", " ", line).split() for line in lines)):
        graph.add_node(line[0])
        graph.add_edges_from((line[0], neighbour) for neighbour in line[1:])
    require(len(graph) > 0, f"{name} holds no nodes; write a node and its neighbours on each line")
    return graph


def is_adjacency(matrix: Table) -> bool:
    """Return whether a square of numbers is an adjacency matrix rather than a short edge list with values."""
    size, rows = len(matrix), list(zip(*matrix.cells))
    if names_ends(matrix.columns) or size < 3:
        return False
    is_empty = [is_missing(row[i]) or not row[i].strip("0.,eE+") for i, row in enumerate(rows)]
    is_symmetric = rows == [tuple(cells) for cells in matrix.cells]
    are_weights = all(re.fullmatch(r"[01]?([.,]\d*)?", cell) for row in rows for cell in row)
    return matrix.has_header or size > 6 or all(is_empty) or is_symmetric or are_weights


def from_matrix(values: np.ndarray, labels: list[str] | None, name: str) -> nx.MultiDiGraph:
    """Return the graph of an adjacency matrix (n, n): a link from row to column where it is neither 0 nor empty.

    A symmetric or triangular matrix is undirected. Labels name the nodes, which keep the order of the rows.
    """
    is_square = values.ndim == 2 and values.shape[0] == values.shape[1] and values.dtype.kind in "biuf"
    require(is_square, f"{name} is no square matrix of numbers, its shape is {values.shape}; give one")
    linked = np.isfinite(values) & (values != 0) & ~np.eye(len(values), dtype=bool)
    is_directed = (
        np.triu(linked).any()
        and np.tril(linked).any()
        and not np.array_equal(values * linked, (values * linked).T, equal_nan=True)
    )
    graph: nx.MultiDiGraph = nx.MultiDiGraph(is_directed=bool(is_directed))
    nodes = labels if labels and all(map(is_number, labels)) else list(map(str, range(len(values))))
    graph.add_nodes_from((node, {"name": label}) for node, label in zip(nodes, labels or nodes))
    rows, columns = (indices.tolist() for indices in np.nonzero(linked))
    graph.add_edges_from((nodes[a], nodes[b], {"weight": float(values[a, b])}) for a, b in zip(rows, columns))
    return graph
