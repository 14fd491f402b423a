"""The topology ``mixing_matrix``: a user's own weights for gossip."""

from typing import Any

import networkx as nx
import numpy as np

from simdfl.data.files.json_tables import is_json, read_json_table
from simdfl.data.files.packing import decode, unpack
from simdfl.data.tabular import read_matrix
from simdfl.errors import UserError
from topologies.errors import TopologyError, require
from topologies.files import checked, object_or_file, read_file
from topologies.formats import NPY, read_array
from topologies.objects import as_content
from topologies.overlays import as_overlay
from topologies.plans import PLAN, MixingPlan, Weights
from topologies.sequences import join
from topologies.sizes import FILE_BYTES, check_links

WHERE = "the mixing matrix"
EXACT = 1e-6
ROUNDED = 0.0201
"""A row whose sum misses 1 by less is taken for rounded, as 0.33, 0.33, 0.33 is."""
FORMS = "give n rows of n numbers, as an array or as a CSV, JSON or .npy file, or a list of such matrices"

Matrix = tuple[str, np.ndarray, list[str] | None]
"""What messages call a matrix, its weights (n, n), and the labels of its rows."""


def mixing_matrix(n: int, rng: np.random.Generator, matrix: Any) -> nx.Graph:
    """Return the graph of a mixing matrix W, with which gossip computes ``x_i = sum_j W[i, j] x_j``.

    Peer j sends to peer i where ``W[i, j]`` is positive. No entry is negative, and each row sums to 1.

    Parameters
    ----------
    n : int
        Number of peers.
    rng : np.random.Generator
        Unused.
    matrix : str, array or list
        A matrix, or its CSV, JSON or ``.npy`` file. Of a list, step k uses matrix k; then they repeat.

    Raises
    ------
    TopologyError
        If it is no such matrix, does not connect the peers, or has not n rows.
    """
    return checked(read_mixing(matrix), n, WHERE)


def read_mixing(matrix: Any) -> nx.Graph:
    """Return the overlay of one or several mixing matrices, with their plan."""
    try:
        matrices = _matrices(matrix, WHERE)
    except UserError as error:
        raise TopologyError(str(error)) from error
    first, values, labels = matrices[0]
    for name, other, other_labels in matrices[1:]:
        is_alike = other.shape == values.shape and other_labels == labels
        require(is_alike, f"{name} has other rows than {first}; give all the same peers in the same order")
    check_links(sum(int(np.count_nonzero(values)) for _, values, _ in matrices) // 2, WHERE)
    overlays, steps = zip(*(_step(*one) for one in matrices))
    union = join(overlays)
    union.graph["notes"] = union.graph["notes"][:2]  # a long list has the same remarks on each matrix
    union.graph[PLAN] = MixingPlan(steps, has_own_weights=True)
    return union


def _matrices(given: Any, name: str) -> list[Matrix]:
    given = object_or_file(given)
    if isinstance(given, str):
        return _in_file(*read_file(given))
    if hasattr(given, "columns"):
        return _in_file(as_content(given, "") or b"", name)
    items = given if isinstance(given, (list, tuple)) else ()
    if any(isinstance(one, str) or getattr(one, "ndim", None) == 2 for one in items):
        return [found for step, one in enumerate(items) for found in _matrices(one, f"matrix {step}")]
    try:
        values = np.asarray(given.toarray() if hasattr(given, "toarray") else given, dtype=float)
    except TypeError, ValueError:
        raise TopologyError(f"{name} is no matrix of numbers; {FORMS}") from None
    is_square = values.ndim in (2, 3) and values.shape[-1] == values.shape[-2] and values.size > 0
    require(is_square, f"{name} has the shape {values.shape}; {FORMS}")
    if values.ndim == 2:
        return [(name, values, None)]
    return [(f"step {step} of {name}", one, None) for step, one in enumerate(values)]


def _in_file(raw: bytes, name: str) -> list[Matrix]:
    raw = unpack(raw, name, FILE_BYTES)
    if raw.startswith(NPY):
        return _matrices(read_array(raw, name), name)
    if is_json(raw, name):
        return _matrices(_numbers_in(read_json_table(raw, name)[0], name), name)
    table = read_matrix(decode(raw, name), name)
    if table is None:
        raise TopologyError(f"{name} is no square matrix of numbers; {FORMS}")
    values = np.column_stack([table.numbers(column) for column in range(len(table))])
    return [(name, np.where(np.isnan(values), 0.0, values), table.columns if table.has_header else None)]


def _numbers_in(content: Any, name: str) -> np.ndarray:
    """Return JSON as an array, so that no text in it is taken for the name of another file."""
    try:
        return np.array(content, dtype=float)
    except TypeError, ValueError:
        raise TopologyError(f"{name} is no matrix of numbers; {FORMS}") from None


def _step(name: str, values: np.ndarray, labels: list[str] | None) -> tuple[nx.Graph, Weights]:
    """Return the overlay of one matrix, and its weights."""
    if labels and all(label.isdecimal() for label in labels):  # numbered peers stand in the order of the numbers
        order = np.argsort(list(map(int, labels)))
        values, labels = values[np.ix_(order, order)], [labels[row] for row in order]
    notes = _check_weights(name, values)
    values = values / values.sum(axis=1, keepdims=True)
    weights = tuple(
        {source: float(row[source]) for source in np.flatnonzero(row).tolist() if source != peer}
        for peer, row in enumerate(values)
    )
    graph: nx.DiGraph = nx.DiGraph(notes=notes, is_directed=not np.array_equal(values > 0, values.T > 0))
    graph.add_nodes_from((peer, {"name": labels[peer]} if labels else {}) for peer in range(len(values)))
    graph.add_edges_from((source, peer) for peer, heard in enumerate(weights) for source in heard)
    return as_overlay(graph, name), weights


def _check_weights(name: str, values: np.ndarray) -> list[str]:
    """Refuse a matrix that is not row-stochastic; return notes if it is rounded or not doubly stochastic."""
    wrong = np.argwhere(~(np.isfinite(values) & (values >= 0)))
    if len(wrong):
        row, column = wrong[0]
        raise TopologyError(
            f"{name}: row {row} has the weight {values[row, column]:g} in column {column}, counted from 0; give "
            "weights from 0 to 1"
        )
    sums = values.sum(axis=1)
    row = int(np.abs(sums - 1).argmax())
    miss, notes = abs(sums[row] - 1), []
    column_miss = np.abs(values.sum(axis=0) - 1).max()
    is_transposed = miss > EXACT and column_miss <= EXACT
    if miss > ROUNDED or is_transposed:
        cure = "transpose it, as its columns do" if column_miss <= ROUNDED else "divide each row by its sum"
        raise TopologyError(
            f"{name}: row {row}, counted from 0, sums to {sums[row]:.6g}, but the weights that a peer gives must "
            f"sum to 1; {cure}"
        )
    if miss > EXACT:
        notes.append(f"{name}: row {row} sums to {sums[row]:.6g}, and each row is divided by its sum.")
    if np.abs((values / sums[:, None]).sum(axis=0) - 1).max() > EXACT + 2 * miss:
        notes.append(f"{name} is not doubly stochastic, so the peers agree on a weighted mean of their models.")
    return notes
