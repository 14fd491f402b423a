"""Each format means what it means to its own tools, and a cut file gets one sentence."""

import io

import networkx as nx
import numpy as np
import pytest
from scipy import sparse
from scipy.io import mmwrite

from simdfl.network.latency_tables import one_way, read_latencies
from topologies import TopologyError
from topologies.formats import read_graph
from topologies.overlays import as_overlay

RING = "1 2\n2 3\n3 4\n4 1\n"
FORWARD = {(0, 1), (1, 2), (2, 3), (3, 0)}
BOTH = FORWARD | {(b, a) for a, b in FORWARD}


def overlay(content):
    return as_overlay(read_graph(content.encode() if isinstance(content, str) else content, "net"), "net")


def arcs(content):
    found = overlay(content)
    return set(found.graph.get("arcs", found.to_directed()).edges)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (f"*Vertices 4\n*Edges\n{RING}", BOTH),
        (f"*Vertices 4\n*Arcs\n*Edges\n{RING}", BOTH),
        (f"*Vertices 4\n*Edges\n{RING}*Arcs\n1 3", BOTH | {(0, 2)}),
        (f'*vertices 4\n1 "a"\n2 "b c"\n3 "a"\n*arcs :1 "likes"\n{RING}', FORWARD),
        ("*Vertices 4\n*Edgeslist\n1 2 4\n3 2 4", BOTH),
        ("*Vertices 4\n*Arcslist\n1 2 3\n2 3\n3 4\n4 1", FORWARD | {(0, 2)}),
        ("*Vertices 4\n*Matrix\n0 1 0 0\n0 0 1 0\n0 0 0 1\n1 0 0 0", FORWARD),
        ("*Vertices 3 1\n*Matrix\n1 1", {(0, 1), (1, 0), (0, 2), (2, 0)}),
        (f"*Network n\n*Vertices 4\n*Edges\n{RING}\n*Partition p\n*Vertices 4\n1\n1\n2\n2", BOTH),
        ("digraph { edge [dir=both]; a->b->c->d->a }", BOTH),
        ("digraph { a->b->c->d->a [dir=none]; a->c }", BOTH | {(0, 2)}),
        ("digraph { a->d->c->b->a [dir=back] }", FORWARD),
        ("graph { a--b--c--d--a; a--c [dir=forward] }", BOTH | {(0, 2)}),
        ("strict digraph { a->b->c->d->a [dir=both]; a->b [dir=forward] }", BOTH - {(1, 0)}),
    ],
)
def test_links_and_their_directions(text, expected):
    assert arcs(text) == expected


def test_pajek_keeps_the_attributes_that_networkx_writes():
    graph = nx.Graph([("b", "a", {"latency": "5 ms"})])
    graph.nodes["a"]["uplink_mbps"] = "3"
    found = overlay("\n".join(nx.generate_pajek(graph)))
    assert (found.edges[0, 1], found.nodes[0]["uplink_mbps"]) == ({"latency_s": 0.005}, "3")


def test_defaults_of_nodes_hold_within_their_subgraph():
    found = overlay("graph { a; {node [bw=5]; a -- b} b -- c }")
    assert list(found.nodes(data="bw")) == [(0, None), (1, "5"), (2, None)]


@pytest.mark.parametrize("layout", [np.asarray, sparse.coo_array])
@pytest.mark.parametrize("kind", [nx.Graph, nx.DiGraph])
@pytest.mark.parametrize("alone", [0, 1])
def test_matrix_market_gives_the_matrix_that_scipy_wrote(layout, kind, alone):
    matrix, file = np.pad(nx.to_numpy_array(nx.cycle_graph(5, kind), dtype=int), (0, alone)), io.BytesIO()
    mmwrite(file, layout(matrix))
    content = file.getvalue()
    assert (len(overlay(content)), arcs(content)) == (5 + alone, set(zip(*matrix.nonzero())))
    for end in range(len(content) - 1):
        with pytest.raises(TopologyError):
            overlay(content[:end])


@pytest.mark.parametrize(
    ("text", "named"),
    [
        ("*Vertices 3\n*Edges\n1 4", "net:3"),
        ("*Vertices 3\n*Edges\n1 2\n3", "net:4"),
        ("*Vertices 2\n*Edges\n1 2\n*Vertices 2", "net:4"),
        ("*Vertices 2\n*Matrix\n0 1\n1", "net:2"),
        ("*Vertices 9000000000\n*Edges\n1 2", "9_000_000_000 nodes"),
        ("%%MatrixMarket matrix coordinate pattern general\n2 3 1\n1 2", "square"),
        ("%%MatrixMarket matrix array real general\n0 0", "0 by 0"),
        ("%%MatrixMarket matrix coordinate real general\n2 2 1\n1 2 1,5", "net:3"),
        ("%%MatrixMarket matrix coordinate real general\n% a, b\n2 2 1\n1 2 1\0\n", "net:4"),
        ("%%MatrixMarket matrix coordinate pattern general\n9000 9000 3000000\n1 2", "2_000_000"),
    ],
)
def test_a_mistake_is_named(text, named):
    with pytest.raises(TopologyError, match=named):
        overlay(text)


def test_a_symmetric_matrix_counts_each_link_once(monkeypatch):
    def saved(matrix):
        np.save(file := io.BytesIO(), matrix)
        return file.getvalue()

    monkeypatch.setattr("topologies.sizes.MOST_LINKS", 10)
    monkeypatch.setattr("topologies.formats.STRIPE", 2)
    matrix = np.ones((5, 5))
    assert overlay(saved(matrix)).number_of_edges() == 10
    matrix[0, 1] = 0
    with pytest.raises(TopologyError, match="19 links"):
        overlay(saved(matrix))


@pytest.mark.parametrize(
    ("header", "cells"),
    [
        *((name, "100") for name in ("avgRtt_ms", "mean_rtt_ms", "AVGRTT", "medianPing", "RoundTripTime (ms)")),
        *((name, "50") for name in ("avg_latency_ms", "meanOneWayDelay", "lat", "wan_delay_ms", "p50_ms")),
        ("min_rtt_ms,ping_count,rtt_avg_s", "7,9,0.1"),
        ("latency_ms,rtt_ms", "7,100"),
    ],
)
def test_a_header_means_the_same_in_a_graph_and_in_a_table(header, cells):
    text = f"from,to,{header}\n" + "".join(f"{a},{b},{cells}\n" for a, b in ("ab", "ac", "bc"))
    table, _ = one_way(read_latencies(text.encode(), "net"), None)
    assert [overlay(text).edges[0, 1]["latency_s"], table.one_way_s[0][1]] == pytest.approx([0.05, 0.05])


@pytest.mark.parametrize("generate", [nx.generate_graphml, nx.generate_gexf])
def test_declared_defaults_fill_in_what_nodes_and_links_lack(generate):
    graph = nx.Graph([(0, 1, {"delay_s": 1}), (1, 2)], node_default={"bw": 7}, edge_default={"delay_s": 2})
    graph.nodes[0]["bw"] = 3
    found = overlay("\n".join(generate(graph)))
    assert [bw for _, bw in found.nodes(data="bw")] == [3, 7, 7]
    assert [seconds for *_, seconds in found.edges(data="latency_s")] == [1, 2]


@pytest.mark.parametrize("domain", ['for="edge"', 'for="all"', ""])
def test_a_default_of_graphml_reaches_the_links_that_have_no_value(domain):
    text = (
        f'<graphml><key id="k" {domain} attr.name="latency_ms" attr.type="double"><default>900</default></key>'
        '<graph edgedefault="undirected"><edge source="a" target="b"/>'
        '<edge source="b" target="c"><data key="k">5</data></edge></graph></graphml>'
    )
    overlay = as_overlay(read_graph(text.encode(), "x"), "x")
    assert [seconds for *_, seconds in overlay.edges(data="latency_s")] == pytest.approx([0.9, 0.005])
