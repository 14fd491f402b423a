"""Adjacency matrices in the Matrix Market format, which SciPy reads."""

import io
import re

import networkx as nx

from topologies.edge_lists import read_edge_list
from topologies.errors import TopologyError, require
from topologies.sizes import check_links, check_nodes

FROM_ZERO = re.compile(r"^[ \t]*(\d+[ \t]+)?0\s", re.MULTILINE)


def read_matrix_market(text: str, name: str, most_nodes: int | None = None) -> nx.MultiDiGraph:
    r"""Return the graph of a sparse or dense matrix, with a link from row to column; nodes count from 1.

    >>> graph = read_matrix_market("%%MatrixMarket matrix coordinate pattern general\n3 3 1\n1 2", "x.mtx")
    >>> list(graph), list(graph.edges())
    (['1', '2', '3'], [('1', '2')])

    Raises
    ------
    ValueError
        If the matrix is not square, too large, or has other entries than its size line declares.
    """
    from scipy import sparse
    from scipy.io import mminfo, mmread

    text = _plain(text, name)
    rows, columns, entries, layout, field, symmetry = mminfo(io.BytesIO(text.encode()))
    is_square = rows == columns > 1 and field != "complex"  # an empty one crashes SciPy
    require(is_square, f"{name} is a {field} matrix of {rows} by {columns}; give a real, square one of all peers")
    check_nodes(rows, name, most_nodes)
    is_general = symmetry == "general"
    if layout == "coordinate":
        check_links(entries, name, most_nodes)
    elif not is_general:
        entries = rows * (rows + (-1 if symmetry == "skew-symmetric" else 1)) // 2
    found = sum(1 for _ in re.finditer(r"(?m)^[ \t]*[^%\s]", text)) - 1
    require(found == entries, f"{name} declares {entries:_} entries and has {found:_}; get the whole file again")
    if layout == "coordinate" and FROM_ZERO.search(text):  # against the format, but clear
        return read_edge_list(text, name, most_nodes, is_stated=True)
    matrix = sparse.coo_array(mmread(io.BytesIO(text.encode()), spmatrix=False))
    is_directed = is_general and bool((matrix - matrix.T).count_nonzero())
    check_links(matrix.nnz if is_directed else matrix.nnz // 2, name, most_nodes)
    graph: nx.MultiDiGraph = nx.MultiDiGraph(is_directed=is_directed)
    graph.add_nodes_from(str(node + 1) for node in range(rows))
    links = zip(matrix.row.tolist(), matrix.col.tolist(), matrix.data.tolist(), strict=True)
    graph.add_edges_from((str(a + 1), str(b + 1), {"weight": weight}) for a, b, weight in links)
    return graph


def _plain(text: str, name: str) -> str:
    """Return banner and numbers alone. SciPy reads ``1,5`` as 1, and a NUL among the entries crashes it."""
    banner, _, body = text.lstrip().partition("\n")
    body = re.sub(r"%.*", "", body)
    if stray := re.search(r"[^0-9eE.+\- \t\n]", body):
        line = text.count("\n") - body.count("\n", stray.start()) + 1
        raise TopologyError(f"{name}:{line}: got {stray[0]!r}; write numbers with a point, between blanks")
    return f"%%MatrixMarket {' '.join(banner.split()[1:])}\n{body.rstrip()}\n"  # some collections write one %
