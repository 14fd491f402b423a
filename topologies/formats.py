"""Graph files of any format, which is told by the content."""

import io
import re
import unicodedata
import warnings
from collections.abc import Callable
from pathlib import PurePath
from tokenize import TokenError
from typing import Any, Literal

import networkx as nx
import numpy as np

from simdfl.data.files.packing import decode, unpack
from simdfl.data.tabular import read_matrix, read_table
from simdfl.errors import UserError
from topologies.dot import read_dot
from topologies.edge_lists import from_matrix, is_adjacency, read_adjacency_list, read_edge_list
from topologies.errors import TopologyError, require, too_large
from topologies.json_graphs import read_json_graph
from topologies.matrix_market import read_matrix_market
from topologies.nested_lists import could_be_links
from topologies.pajek import read_pajek
from topologies.sizes import FILE_BYTES, QUICK_LINKS, check_links, check_nodes
from topologies.sizes import MOST_LINKS as MOST_LINKS

Format = Literal[
    "edge_list", "adjacency_list", "matrix", "graphml", "gexf", "gml", "json", "dot", "pajek", "matrix_market"
]

NPY = b"\x93NUMPY"
STRIPE = 256
"""Rows of a matrix that are looked at together, so that counting its links takes little memory."""
COMMENT = r"(?:\s+|/\*.*?\*/|(?://|#)[^\n]*\n|```\w*)*+"
BEGINNINGS = {
    "graphml": re.compile(r"\s*(```\w*\s*)?<.*?<?(\w+:)?graphml[\s>]", re.DOTALL),
    "gexf": re.compile(r"\s*<.*?<?gexf[\s>]", re.DOTALL),
    "dot": re.compile(rf"{COMMENT}(strict\s+)?(di)?graph\b\s*(\"[^\"]*\"|[\w.]*){COMMENT}\{{", re.DOTALL | re.I),
    "gml": re.compile(rf"{COMMENT}(\w+[ \t]+(\"[^\"]*\"|[\d.]+)\s+){{0,9}}graph\s*\[", re.DOTALL),
    "json": re.compile(rf"{COMMENT}(\{{\s*[\"}}]|\[\s*[\[{{\]])", re.DOTALL),
    "matrix_market": re.compile(r"\s*%%?MatrixMarket\s", re.IGNORECASE),
    "pajek": re.compile(r"(\s+|[%#][^\n]*\n)*+\*(vertices|network)\s", re.IGNORECASE),
}
LINK_MARKS = {
    "graphml": ("<edge ",),
    "gexf": ("<edge ",),
    "gml": ("source ",),
    "json": ('"source"', "],"),
    "dot": ("--", "->"),
    "pajek": ("\n",),
    "adjacency_list": (" ",),
}
"""What occurs about once for each link: counting is a thousand times as fast as parsing."""


def read_graph(raw: bytes, name: str, form: Format | None = None, most_nodes: int | None = None) -> nx.Graph:
    """Return the graph in the bytes of a file, with its nodes and attributes as they are written.

    Parameters
    ----------
    raw : bytes
        Compressed or not, in any encoding.
    name : str
        Of the file, for messages; the ending matters only for an adjacency list (``.adjlist``).
    form : str, optional
        The format; found from the content unless given.
    most_nodes : int, optional
        A long file with more nodes is refused before it has been parsed.

    Returns
    -------
    graph : nx.Graph
        Formats without directions give a directed graph whose attribute ``is_directed`` is False.

    Raises
    ------
    TopologyError
        If it holds no graph, or too large a one.
    """
    require(len(raw) <= FILE_BYTES, f"{name} has more than the {FILE_BYTES:_} bytes that a graph file may have")
    try:
        with warnings.catch_warnings(action="ignore"):
            return _read(unpack(raw, name, FILE_BYTES), name, form, most_nodes)
    except TopologyError:
        raise
    except UserError as error:
        raise TopologyError(str(error)) from error
    except Exception as error:  # the parsers of other libraries raise whatever they run into
        reason = " ".join(f"{'no ' if isinstance(error, KeyError) else ''}{error}".split())[:200]
        raise TopologyError(
            f"{name} cannot be read as a graph ({reason}); correct it or save it again"
        ) from error


def format_of(text: str, name: str) -> str | None:
    """Return the format that a text's beginning or its file's name tells; None for edge lists and matrices."""
    form = next((form for form, begins in BEGINNINGS.items() if begins.match(text[:20_000])), None)
    return "adjacency_list" if form is None and ".adjlist" in PurePath(name.lower()).suffixes else form


def read_array(raw: bytes, name: str) -> np.ndarray:
    """Return the array in the bytes of an ``.npy`` file; pickles are never loaded."""
    try:
        return np.asarray(np.load(io.BytesIO(raw), allow_pickle=False))
    except (ValueError, EOFError, SyntaxError, MemoryError, TokenError) as error:
        raise TopologyError(f"{name} is damaged or holds objects; save an array of numbers") from error


def _read(raw: bytes, name: str, form: str | None, most_nodes: int | None) -> nx.Graph:
    if raw.startswith(NPY):
        values = read_array(raw, name)
        require(
            values.ndim != 3,
            f"{name} holds several matrices; name it in the params of graph_sequence or mixing_matrix",
        )
        return _as_matrix(values, None, name)
    if raw.startswith(b"PAR1") and raw.endswith(b"PAR1"):
        raw = read_table(raw, name).frame().to_csv(index=False).encode()
    declared = re.match(rb"<\?xml[^>]*encoding=[\"']((?!utf)[\w-]+)", raw, re.IGNORECASE)
    text = decode(raw, name, declared and declared[1].decode())
    text = text if text.isascii() else unicodedata.normalize("NFC", text).replace("\xa0", " ")
    require(bool(text.strip()), f"{name} is empty; write one link on each line, as two nodes such as '0 1'")
    form = form or format_of(text, name)
    require(
        form is not None or not text.lstrip().startswith("<"),
        f"{name} is XML or HTML, but neither GraphML nor GEXF; give the graph itself",
    )
    if form == "matrix_market":
        return read_matrix_market(text, name, most_nodes)
    if form in LINK_MARKS:
        check_nodes(text.count("node [" if form == "gml" else "<node "), name, most_nodes)
        check_links(max(map(text.count, LINK_MARKS[form])), name, most_nodes)
        text = re.sub(r"(?m)^```\w*$", "", text)
        return read_pajek(text, name, most_nodes) if form == "pajek" else PARSERS[form](text, name)
    lines = text.count("\n")
    if form != "edge_list" and most_nodes is not None and most_nodes + 100 < lines:
        last = text.rstrip().rpartition("\n")[2]
        if max(map(last.count, ",; \t")) > lines // 2:  # a matrix
            raise too_large(name, f"a matrix of about {lines:_} nodes, far more than {most_nodes:_}")
    matrix = None if form == "edge_list" else read_matrix(text, name)
    if matrix is not None and (form == "matrix" or is_adjacency(matrix)):
        values = np.column_stack([matrix.numbers(column) for column in range(len(matrix))])
        graph = _as_matrix(values, matrix.columns if matrix.has_header else None, name, most_nodes)
        graph.graph["notes"] = list(matrix.notes)
        if form is None and not matrix.has_header and could_be_links(list(zip(*matrix.cells))):
            graph.graph["notes"].append(f"{name} is read as a matrix; for links, set format to edge_list.")
        return graph
    require(form != "matrix", f"{name} is no square matrix of numbers; give as many rows as columns")
    check_links(lines, name, None)
    if lines > QUICK_LINKS and most_nodes is not None and 2 * most_nodes**2 < lines:
        # So many links are repeats or have too many nodes, which the beginning nearly always shows.
        head = "\n".join(text[:2_000_000].split("\n", QUICK_LINKS // 10)[:-1])
        if len(read_edge_list(head, name, is_stated=True)) > most_nodes:
            raise too_large(name, f"about {lines:_} links among more than {most_nodes:_} nodes")
    return read_edge_list(text, name, most_nodes, is_stated=form == "edge_list")


def _as_matrix(
    values: np.ndarray, labels: list[str] | None, name: str, most_nodes: int | None = None
) -> nx.Graph:
    check_links(links_in(values), name, most_nodes)
    return from_matrix(values, labels, name)


def links_in(values: np.ndarray) -> int:
    """Return how many links a matrix has; a symmetric one states each twice, and an empty cell none."""
    if values.ndim != 2 or values.shape[0] != values.shape[1] or values.dtype.kind not in "biuf":
        return 0
    links, is_symmetric = 0, True
    for first in range(0, len(values), STRIPE):
        rows, columns = values[first : first + STRIPE], values[:, first : first + STRIPE]
        linked = np.isfinite(rows) & (rows != 0)
        links += int(np.count_nonzero(linked) - np.count_nonzero(linked.diagonal(first)))
        is_symmetric = is_symmetric and np.array_equal(rows, columns.T, equal_nan=True)
    return links // 2 if is_symmetric else links


def _xml(text: str) -> str:
    """Return XML without its declaration, whose encoding no longer holds."""
    return re.sub(r"\A\s*<\?xml[^>]*>", "", text).strip()


def _graphml(text: str, name: str) -> nx.Graph:
    text = re.sub(
        r"<graphml(?![^>]*xmlns=)", '<graphml xmlns="http://graphml.graphdrawing.org/xmlns"', _xml(text)
    )
    reader: Any = nx.GraphMLReader(force_multigraph=True)
    graphs: list[nx.Graph] = list(reader(string=text))
    require(len(graphs) == 1, f"{name} holds {'several graphs; keep' if graphs else 'no graph; give'} one")
    keys, defaults = reader.find_graphml_keys(reader.xml)
    for key, value in defaults.items():
        if keys[key]["for"] in ("all", None):  # networkx drops these; GraphML takes a key without "for" so too
            for kind in ("node_default", "edge_default"):
                graphs[0].graph[kind].setdefault(keys[key]["name"], value)
    return _with_defaults(graphs[0])


def _with_defaults(graph: nx.Graph) -> nx.Graph:
    """Give links and nodes the default attributes that networkx only notes."""
    defaults = graph.graph.get("edge_default", {})
    for _, _, attributes in graph.edges(data=True):
        attributes.update(defaults | attributes)
    for _, attributes in graph.nodes(data=True):
        attributes.update(graph.graph.get("node_default", {}) | attributes)
    return graph


def _gexf(text: str, name: str) -> nx.Graph:
    return _with_defaults(nx.read_gexf(io.BytesIO(_xml(text).encode())))


def _gml(text: str, name: str) -> nx.Graph:
    """Parse GML; the Internet Topology Zoo has parallel links without saying so, and labels that repeat."""
    text = re.sub(r"(?m)^\s*multigraph\s+\d", "", text).encode("ascii", "xmlcharrefreplace").decode()
    graph: nx.Graph = nx.parse_gml(re.sub(r"\bgraph\s*\[", "graph [ multigraph 1 ", text, count=1), label="id")
    labels = {node: str(label) for node, label in graph.nodes(data="label", default="")}
    stems = {re.sub(r"\d+", "0", label) for label in labels.values()}
    are_numbered = len(stems) == 1 and len(set(labels.values())) == len(labels)  # as networkx writes its nodes
    return nx.relabel_nodes(graph, labels) if are_numbered else graph


PARSERS: dict[str, Callable[[str, str], nx.Graph]] = {
    "graphml": _graphml,
    "gexf": _gexf,
    "gml": _gml,
    "json": read_json_graph,
    "dot": read_dot,
    "adjacency_list": read_adjacency_list,
}
