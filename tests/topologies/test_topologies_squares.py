"""Two links, or three with values, form a square, and are still no matrix."""

import numpy as np
import pytest

from simdfl.network.latency_tables import from_object
from topologies.formats import read_graph
from topologies.objects import as_graph
from topologies.sequences import read_sequence


def links(graph):
    return {frozenset(map(int, link[:2])) for link in graph.edges}


@pytest.mark.parametrize("form", [list, np.array, lambda rows: list(map(list, rows))])
@pytest.mark.parametrize(
    "rows", [[(0, 1), (1, 2)], [(0, 1), (2, 3)], [(0, 1), (2, 0)], [(0, 1, 2), (1, 2, 3), (2, 3, 0.5)]]
)
def test_a_square_of_links_has_these_links(rows, form):
    graph = as_graph(form(rows), "it")
    assert links(graph) == {frozenset(row[:2]) for row in rows}
    assert bool(graph.graph["notes"]) == (rows[1] == (2, 0))  # it could be a directed matrix too


@pytest.mark.parametrize(
    ("rows", "count"),
    [([[0, 1], [1, 0]], 1), ([[0.5, 0.5], [0.5, 0.5]], 1), ([[0, 2, 3], [2, 0, 4], [3, 4, 0]], 3)],
)
def test_a_small_matrix_stays_one(rows, count):
    graph = as_graph(rows, "it")
    assert (len(graph), len(links(graph))) == (len(rows), count)


def test_a_sequence_of_matchings_makes_a_ring():
    ring = read_sequence([[[0, 1], [2, 3]], [[1, 2], [3, 0]]])
    assert links(ring) == {frozenset((node, (node + 1) % 4)) for node in range(4)}


def test_a_file_that_could_be_either_gets_a_note():
    assert read_graph(b"0 1 2\n1 2 3\n2 3 4\n", "it").graph["notes"]
    assert not read_graph(b"0 2 3\n2 0 4\n3 4 0\n", "it").graph["notes"]


@pytest.mark.parametrize("form", [list, np.array])
@pytest.mark.parametrize("ms", [[[0, 20], [20, 0]], [[0, 2], [3, 0]], [[1, 20, 30], [20, 2, 40], [30, 40, 1]]])
def test_a_small_matrix_of_latencies_stays_one(ms, form):
    assert from_object(form(ms), "it").seconds == pytest.approx(np.array(ms) / 1000)


def test_the_latencies_of_all_pairs_of_three_sites_are_no_matrix():
    seconds = from_object([(0, 1, 20), (1, 2, 30), (0, 2, 40)], "it").seconds
    assert seconds[[0, 1, 0], [1, 2, 2]] == pytest.approx([0.02, 0.03, 0.04])
