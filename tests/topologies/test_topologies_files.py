"""Graphs as people save them give the same overlay, or one sentence."""

import gzip
import io
import json

import networkx as nx
import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from topologies import TopologyError, build
from topologies.formats import read_graph
from topologies.overlays import as_overlay, one_way_links

LINKS = [(0, 1), (0, 2), (0, 4), (1, 2), (2, 3), (3, 4)]
KITE = nx.Graph(LINKS)
MATRIX = nx.to_numpy_array(KITE, nodelist=range(5), dtype=int)


def rows(form, head="", name=str):
    return head + "".join(form.format(name(a), name(b)) + "\n" for a, b in LINKS)


def matrix(separator, values=MATRIX):
    return "\n".join(separator.join(map(str, row)) for row in values)


def saved(write, *arguments):
    file = io.BytesIO()
    write(*(file if item is ... else item for item in arguments))
    return file.getvalue()


def overlay(content, name="net.txt", **options):
    raw = content.encode() if isinstance(content, str) else content
    return as_overlay(read_graph(raw, name), name, **options)


FORMS = {
    "blanks": rows("{} {}"),
    "commas and a header": rows("{},{}", "source,target\n"),
    "semicolons and titles": rows("{};{};", "Links of May\n\nFrom node;To node;\n"),
    "columns in another order": rows("x,{1},{0}", "kind,target,source\n"),
    "comments": rows("{}\t{} # a link", "# Nodes: 5\n% more\n"),
    "count of nodes first": rows("{} {}", "5\n"),
    "both directions": rows("{0} {1}\n{1} {0}"),
    "networkx dicts": rows("{} {} {{'colour': 'red', 'kind': 'a b'}}"),
    "floats": rows("{} {}", name=lambda node: f"{node:.18e}"),
    "hashes in names": rows("{} {}", name=lambda node: f"lab#{node * 5}"),
    "blanks in names": rows("{}, {}", name=lambda node: f"Site {'ABCDE'[node]}"),
    "tabs and blanks": rows("{}\t{}", name=lambda node: f"New York {node}"),
    "dashes": rows("{} -- {}"),
    "utf-16": rows("{}\t{}\r", name=lambda node: f"Zürich{node}").encode("utf-16"),
    "gzip": gzip.compress(rows("{} {}").encode()),
    "matrix market": rows("{} {}", "%%MatrixMarket matrix coordinate pattern symmetric\n5 5 6\n"),
    "matrix": matrix(","),
    "matrix with exponents": matrix(",", [[f"{value:.0E}" for value in row] for row in MATRIX]),
    "triangle": matrix(" ", np.triu(MATRIX)),
    "labelled matrix": nx.to_pandas_adjacency(KITE, range(5))
    .rename(index="edcba".__getitem__, columns="edcba".__getitem__)
    .to_csv(),
    "numbered matrix": nx.to_pandas_adjacency(KITE).to_csv(sep=";"),
    "matrix without its index": nx.to_pandas_adjacency(KITE).to_csv(index=False),
    "npy": saved(np.save, ..., MATRIX),
    "parquet": nx.to_pandas_edgelist(KITE).to_parquet(),
    "graphml": saved(nx.write_graphml, nx.relabel_nodes(KITE, lambda node: f"n{node * 5}"), ...),
    "gexf": saved(nx.write_gexf, KITE, ...),
    "gml": saved(nx.write_gml, KITE, ...),
    "gml of the zoo": "graph [\n"
    + "".join(
        f'node [ id {node} label "{label}" ]\n' for node, label in enumerate(["Wien", "Köln", "?", "?", "A"])
    )
    + rows("edge [ source {0} target {1} ] edge [ source {0} target {1} ]")
    + "]",
    "pajek": saved(nx.write_pajek, KITE, ...),
    "node-link": json.dumps(nx.node_link_data(KITE, edges="edges")),
    "d3": json.dumps(
        {"nodes": [{"name": n} for n in "edcba"], "links": [{"source": a, "target": b} for a, b in LINKS]}
    ),
    "json by node": json.dumps(nx.to_dict_of_lists(KITE)),
    "dot, terse": 'strict graph "g" {\n# a\n0 [label=<<b>x</b>>] 0--1,2 // b\n1--2 [a="]"][b=c]; 2--3--4--0;}',
    "json pairs": json.dumps(LINKS),
    "dot": '/* a */ graph { node [a=b]; 0 -- {1 "2"}; subgraph s { 1 -- 2:n -- 3 } 3 -- 4 -- 0; label="x" }',
}


@pytest.mark.parametrize("form", FORMS)
def test_every_form_gives_the_same_links_without_a_notice(form):
    found = overlay(FORMS[form])
    assert (list(found.edges), one_way_links(found), found.graph["notes"]) == (LINKS, 0, [])


def test_an_adjacency_list_is_known_by_its_ending_and_else_asked_for():
    text = "0 1 2 4\n1 2\n2 3\n3 4\n4\n"
    assert list(overlay(text, "net.adjlist").edges) == LINKS
    with pytest.raises(TopologyError, match="adjacency_list"):
        overlay(text)


@pytest.mark.parametrize(
    "nodes",
    [
        [f"n{number}" for number in (0, 1, 2, 10, 11)],
        [-3, 0.25, 0.5, 7, 10],
        [(0, 1), (0, 2), (0, 10), (1, 0), (10, 0)],
        [1, 2, "a", "b", "c"],
    ],
)
def test_nodes_of_any_kind_are_peers_in_their_natural_order(nodes):
    graph = nx.Graph([(nodes[b], nodes[a]) for a, b in reversed(LINKS)])
    found = build(graph, 5, None)
    assert list(found.edges) == LINKS
    assert [name for _, name in found.nodes(data="name")] == [str(node) for node in nodes]


def test_objects_keep_their_order_and_have_no_address_as_their_name():
    nodes = [object() for _ in range(5)]
    graph = nx.MultiGraph()
    graph.add_nodes_from(nodes)
    graph.add_edges_from([(nodes[a], nodes[b]) for a, b in LINKS * 2])
    found = build(graph, 5, None)
    assert (list(found.edges), found.nodes[3]["name"]) == (LINKS, "3")


@pytest.mark.parametrize(
    ("content", "values", "notes"),
    [
        (rows("{},{},900,10", "source,target,latency_ms,Bandwidth (Mbit/s)\n"), (0.9, 1e7), 0),
        (rows("{};{};0,5", "from;to;rtt_s\n"), (0.25, None), 0),
        (rows("{} {} {{'delay': '5ms', 'bw': '1 Gbit/s'}}"), (0.005, 1e9), 0),
        (rows("{} {} {{'latency': 20, 'capacity': 1e8}}"), (0.02, 1e8), 2),
        (rows("{} {} 7", "# src dst bandwidth\n"), (None, 7e6), 1),
        (rows("{} {} {{'LinkSpeed': '10', 'LinkSpeedRaw': 1e10}}"), (None, 1e10), 0),
        (rows("{} {} 12.5"), (None, None), 1),
        (rows("{0},{1},9\n{1},{0},4", "u,v,latency_ms\n"), (0.004, None), 1),
        ("graph { edge [latency_ms=3]; 0 -- 1 }", (0.003, None), 0),
    ],
)
def test_latency_and_bandwidth_are_kept_and_all_that_is_assumed_or_unused_is_told(content, values, notes):
    found = overlay(content)
    link = found.edges[0, 1]
    assert (link.get("latency_s"), link.get("bandwidth_bps")) == pytest.approx(values)
    assert len(found.graph["notes"]) == notes


@pytest.mark.parametrize("name", ["capacity", "latency_ms"])
def test_impossible_link_values_are_refused_unless_ignored(name):
    content = rows("{},{},-1", f"from,to,{name}\n")
    with pytest.raises(TopologyError, match=f"{name}: null"):
        overlay(content)
    assert not overlay(content, attributes={name: None}).edges[0, 1]


def test_the_user_says_what_a_column_means():
    with pytest.raises(TopologyError, match="from 0 to 1"):
        overlay(rows("{} {} -1"), attributes={"weight": "latency_ms"})
    found = overlay(rows("{} {} 12,5"), attributes={"weight": "rtt_ms"})
    assert (found.edges[0, 1], found.graph["notes"]) == ({"latency_s": pytest.approx(0.00625)}, [])
    assert overlay(rows("{} {} {{'latency_ms': 5}}"), attributes={"latency_ms": None}).edges[0, 1] == {}


@pytest.mark.parametrize(
    ("content", "options"),
    [
        (rows("{} {}"), {"directed": True}),
        (rows("{} -> {}"), {}),
        (rows("{} -> {};", "digraph {\n") + "}", {}),
        (saved(nx.write_graphml, nx.DiGraph(LINKS), ...), {}),
    ],
)
def test_directions_are_kept(content, options):
    assert list(overlay(content, **options).graph["arcs"].edges) == LINKS
    assert "arcs" not in overlay(content, directed=False).graph


def test_a_matrix_leads_from_row_to_column():
    ring = nx.cycle_graph(5, nx.DiGraph)
    assert list(overlay(matrix(" ", nx.to_numpy_array(ring))).graph["arcs"].edges) == list(ring.edges)


def test_names_that_look_alike_are_one_node_or_told():
    assert len(overlay("Zürich,New York\nNew\xa0York,Rome\nRome,Zu\u0308rich\n")) == 3
    assert "two nodes" in overlay("Oslo,Rome\nRome,oslo\n").graph["notes"][0]


def test_four_links_with_two_values_are_no_matrix():
    assert list(overlay("0 1 5 9\n1 2 5 9\n2 3 5 9\n3 0 5 9\n").edges) == [(0, 1), (0, 3), (1, 2), (2, 3)]


def test_nodes_that_are_cut_off_are_named_and_can_be_left_out(tmp_path):
    (path := tmp_path / "net.edges").write_text(rows("n{} n{}") + "x y\n")
    with pytest.raises(TopologyError, match=r"net.edges .* x and y.*largest_component"):
        build("from_file", 7, None, path=str(path))
    found = build("from_file", 5, None, path=str(path), largest_component=True)
    assert (list(found.edges), "x and y" in found.graph["notes"][0]) == (LINKS, True)


@pytest.mark.parametrize(
    ("content", "sentence"),
    [
        ("0,1\n1,\n2,0\n", "net.txt:2"),
        (matrix(",", MATRIX[:4]), "square"),
        ("City,Average,Min\nA,1ms,1\nB,2ms,1\nC,3ms,1\nD,4ms,1\nE,4ms,1\n", "source and target"),
        ('{"nodes": [{"id": 0}], "links": [{"source": 0, "target": 1}]}', "not listed"),
        ("graph {\n 0 -- }", "net.txt:2: cannot be read"),
        ("graph { 0 -- 1 } graph { 1 -- 2 }", "end of the file"),
        ("<html><body>Not found</body></html>", "HTML"),
        (matrix(",").replace("1", "x", 1), "net.txt:1.*no number"),
        ("# nothing\n", "no links"),
    ],
)
def test_what_is_no_graph_is_one_sentence(content, sentence, capsys):
    with pytest.raises(TopologyError, match=sentence):
        overlay(content)
    assert capsys.readouterr().out == ""


@pytest.mark.parametrize(
    ("link", "begin"),
    [
        ("{} {}\n", ""),
        ("{} {} {{'a': 1}}\n", ""),
        ("{} -- {}\n", "graph {"),
        ('<edge source="{}" target="{}"/>', "<graphml><graph>"),
    ],
)
def test_a_long_file_for_few_peers_is_refused_before_its_end(link, begin):
    text = begin + "".join(link.format(node, node + 1) for node in range(60_000)) + ',"never read\n'
    with pytest.raises(TopologyError, match=r"about 60_00.*peers.count"):
        read_graph(text.encode(), "big", most_nodes=6)


PIECES = [*',;\t \n\n\n"#{}[]<>:', "1", "0", "2.5", "a", "->", "--", "graph", "node", "id", '"links"', "source"]


@st.composite
def damaged(draw):
    content = FORMS[draw(st.sampled_from(sorted(FORMS)))]
    raw = content.encode() if isinstance(content, str) else content
    begin = draw(st.integers(0, len(raw)))
    return raw[:begin] + draw(st.sampled_from(PIECES)).encode() + raw[begin + draw(st.integers(0, 20)) :]


@settings(max_examples=200, derandomize=True, deadline=None, database=None)
@given(st.binary(max_size=40) | st.lists(st.sampled_from(PIECES)).map(lambda p: "".join(p).encode()) | damaged())
def test_any_bytes_give_an_overlay_or_one_sentence(raw):
    try:
        found = overlay(raw)
    except TopologyError as error:
        assert "net.txt" in str(error)  # noqa: PT017
    else:
        assert list(found) == list(range(len(found)))
        assert nx.number_of_selfloops(found) == 0


@pytest.mark.parametrize("form", FORMS)
def test_a_cut_file_is_a_smaller_graph_or_gets_one_sentence(form):
    content, sentences = FORMS[form], []
    for end in range(0, len(content), 1 + len(content) // 40):
        try:
            assert overlay(content[:end]).number_of_edges() <= len(LINKS)
        except TopologyError as error:
            sentences.append(str(error))
    assert sentences
    assert all(sentence.startswith("net.txt") and "\n" not in sentence for sentence in sentences)
