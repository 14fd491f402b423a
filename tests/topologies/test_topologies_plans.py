"""Mixing matrices, sequences of graphs, and the shapes of graphs that could be mistaken for others."""

import json

import networkx as nx
import numpy as np
import pandas as pd
import pytest
from scipy.sparse import csr_array

import topologies
from simdfl.errors import UserError
from simdfl.notices import collecting
from simdfl.rng import Rng
from simdfl.scenario import load, scenario_digest
from simdfl.scenario.from_python import load_given
from simdfl.simulation.assembly.overlay import draw_overlay
from simdfl.simulation.setups.gossip import most_byzantine_in_a_step, most_byzantine_sources
from tests.support.nodes import PlainFedAvg, each_step, run, world_of
from topologies import TopologyError, plans
from topologies.formats import read_graph
from topologies.mixing_matrices import read_mixing
from topologies.objects import as_graph
from topologies.overlays import as_overlay, names_of
from topologies.sequences import read_sequence

W = np.array([[0.5, 0.5, 0], [0, 0.75, 0.25], [0.125, 0, 0.875]])
HEARD = (({1: 0.5}, {2: 0.25}, {0: 0.125}),)
CHAIN = [(0, 1), (1, 2), (2, 3), (3, 4)]
LAZY_RING = {"name": "mixing_matrix", "params": {"matrix": 0.9 * np.eye(8) + 0.1 * np.roll(np.eye(8), 1, 0)}}
MATCHINGS = [nx.Graph([(peer, (peer + 1) % 8) for peer in range(first, 8, 2)]) for first in (0, 1)]


def overlay_of(topology, **changes):
    scenario = load_given({"protocol.name": "gossip_sgd", "topology": topology}, changes, None, ()).scenario
    return draw_overlay(scenario, frozenset(), Rng(1))


@pytest.mark.parametrize("form", ["csv", "labelled", "json", "npy", "list", "sparse", "frame"])
def test_a_mixing_matrix_means_the_same_in_every_form(tmp_path, form):
    frame = pd.DataFrame(W, index=list("cab"), columns=list("cab"))
    np.savetxt(tmp_path / "csv", W, delimiter=",")
    frame[list("abc")].to_csv(tmp_path / "labelled", sep=";", decimal=",")
    (tmp_path / "json").write_text(json.dumps({"W": W.tolist()}))
    np.save(tmp_path / "w.npy", W)
    in_python = {"list": W.tolist(), "sparse": csr_array(W), "frame": frame, "npy": str(tmp_path / "w.npy")}
    overlay = read_mixing(in_python.get(form, str(tmp_path / form)))
    assert overlay.graph["plan"].steps == HEARD
    assert sorted(overlay.graph["arcs"].edges) == [(0, 2), (1, 0), (2, 1)]
    assert "".join(names_of(overlay, range(3))) == ("cab" if form in ("labelled", "frame") else "012")
    assert "not doubly stochastic" in overlay.graph["notes"][0]


def test_numbered_rows_of_a_matrix_are_the_peers_of_these_numbers():
    shuffled = pd.DataFrame(W).loc[[2, 0, 1], [1, 2, 0]]
    assert read_mixing(shuffled).graph["plan"].steps == HEARD


def test_directed_and_undirected_graphs_may_alternate():
    overlay = read_sequence([nx.DiGraph([(0, 1)]), nx.Graph([(1, 2)])])
    assert sorted(overlay.graph["arcs"].edges) == [(0, 1), (1, 2), (2, 1)]
    assert overlay.graph["plan"].steps == (({}, {0: 0.5}, {}), ({}, {2: 0.5}, {1: 0.5}))


def test_a_node_that_receives_an_earlier_step_waits_for_that_step_s_sources():
    heard = {}

    def one_step_behind(node):
        for target in node.targets:
            node.send(target, "hello", 1)
        if node.step:
            heard[node.index] = list((yield from node.receive("hello", step=0)))

    run(each_step(one_step_behind, pattern="neighbours"), {"topology": MATCHINGS, "protocol.steps": 2})
    assert heard[2] == [3]


def test_rounded_rows_are_divided_by_their_sums():
    overlay = read_mixing([[0.33] * 3] * 3)
    assert overlay.graph["plan"].heard(7, 0) == pytest.approx({1: 1 / 3, 2: 1 / 3})
    assert ["sums to 0.99" in note for note in overlay.graph["notes"]] == [True]


@pytest.mark.parametrize(
    ("matrix", "told"),
    [
        (W.T, "transpose it"),
        (np.ones((3, 3)), "row 0, counted from 0, sums to 3.*divide each row"),
        ([[1.5, -0.5], [0, 1]], "row 0 has the weight -0.5 in column 1"),
        ([[0.5, 0.5], [np.nan, 1]], "row 1 has the weight nan"),
        ([[0.5, 0.5]], r"shape \(1, 2\)"),
        ([W, np.eye(2)], "no matrix of numbers"),
        (np.eye(3), "no link leads from the others to 1 and 2; add one$"),
    ],
)
def test_what_is_no_mixing_matrix_is_refused(matrix, told):
    with pytest.raises(UserError, match=told):
        overlay_of({"name": "mixing_matrix", "params": {"matrix": matrix}})


def test_listed_files_are_matched_by_name_and_count_by_their_content(tmp_path):
    (tmp_path / "even.edges").write_text("north east\n")
    (tmp_path / "odd.edges").write_text("west north\nwest east\n")
    (tmp_path / "s.yaml").write_text("name: s\nprotocol: {name: gossip_sgd}\ntopology: [even.edges, odd.edges]\n")
    scenario = load(tmp_path / "s.yaml").scenario
    with collecting() as said:
        overlay = draw_overlay(scenario, frozenset(), Rng(1))
    assert "even.edges has only 2 of the 3 nodes" in " ".join(said)
    assert names_of(overlay, range(scenario.peers.count)) == ["east", "north", "west"]
    assert [overlay.graph["plan"].targets(step, 0) for step in range(3)] == [(1,), (2,), (1,)]
    (tmp_path / "even.edges").write_text("north west\n")
    changed = load(tmp_path / "s.yaml").scenario
    assert changed.topology.params["graphs"][0].digest != scenario.topology.params["graphs"][0].digest


def test_a_stack_in_a_file_an_array_and_a_function_give_the_same_sequence(tmp_path):
    stack = np.array([nx.to_numpy_array(graph, range(8)) for graph in MATCHINGS])
    np.save(tmp_path / "stack.npy", stack)
    of_file = {"name": "graph_sequence", "params": {"graphs": tmp_path / "stack.npy"}}
    expected = read_sequence(MATCHINGS).graph["plan"].steps
    for topology in (of_file, stack, lambda n, rng: MATCHINGS):
        assert overlay_of(topology, **{"peers.count": 8}).graph["plan"].steps == expected
    with pytest.raises(UserError, match=r"holds several matrices; .* graph_sequence"):
        overlay_of(tmp_path / "stack.npy")


def test_labelled_matrices_in_different_orders_are_refused():
    frames = [pd.DataFrame(1 - np.eye(3), index=list(order), columns=list(order)) for order in ("abc", "cab")]
    with pytest.raises(TopologyError, match=r"node 0 is called both a and c"):
        read_sequence(frames)


@pytest.mark.parametrize("dense", [500, 0])
def test_the_spectral_gap_is_that_of_the_plan(monkeypatch, dense):
    monkeypatch.setattr(plans, "DENSE", dense)
    monkeypatch.setattr(plans, "ITERATED_STEPS", 200)
    first, second = (topologies.metropolis_weights(graph) for graph in MATCHINGS)
    rate = np.sort(np.abs(np.linalg.eigvals(second @ first)))[-2] ** 0.5
    assert topologies.measure(read_sequence(MATCHINGS)).spectral_gap == pytest.approx(1 - rate, abs=0.01)
    assert read_mixing(np.full((4, 4), 0.25)).graph["plan"].spectral_gap() == 1


@pytest.mark.parametrize(
    ("protocol", "changes", "words"),
    [
        ("gossip_sgd", {"protocol.rule": "median"}, "not its weights"),
        ("async_gossip", {}, "not its weights"),
        (
            each_step(lambda node: node.local_update(node.initial_weights), pattern="neighbours"),
            {},
            "not its weights",
        ),
        ("all_reduce", {}, "weights have no effect"),
        (PlainFedAvg, {}, "weights have no effect"),
    ],
)
def test_a_run_says_where_own_weights_have_no_effect(protocol, changes, words):
    notices = run(protocol, {"topology": LAZY_RING, "protocol.steps": 1}, changes).summary["notices"]
    assert [(notice.code, notice.key) for notice in notices if words in notice] == [("inert_key", "topology")]


def test_drawn_partners_are_refused_beside_a_plan():
    with pytest.raises(UserError, match=r"partners: is random_matching, but the topology already says"):
        world_of("gossip_sgd", {"topology": MATCHINGS, "protocol.gossip.partners": "random_matching"})


def test_an_asynchronous_peer_pushes_along_the_graph_of_its_step(monkeypatch):
    world, sent = world_of("async_gossip", {"topology": MATCHINGS, "protocol.steps": 3}), []
    monkeypatch.setattr(world.network, "send", lambda message, to: sent.append((message.sender, to)))
    world.run()
    assert [to for sender, to in sent if sender == 2] == [3, 1, 3]


def test_an_aggregator_is_made_for_the_byzantine_neighbours_of_one_step():
    graphs = [nx.Graph([(0, 1)]), nx.Graph([(0, 2)]), nx.path_graph([0, 3, 4, 5, 6, 7])]
    world = world_of("gossip_sgd", {"topology": graphs, "adversaries": [{"name": "sign_flip", "peers": [1, 2]}]})
    assert most_byzantine_sources(world, world.network.overlay) == 2
    assert most_byzantine_in_a_step(world, world.network.overlay) == 1
    assert list(world.peers[0].job.neighbours(1, 0)) == [2]


SHAPES = [
    {"chain": [[1], [0, 2], [1, 3], [2, 4], [3]]},
    [[1], [0, 2], [1, 3], [2, 4], [3]],
    {"topology": CHAIN},
    {"matrix": nx.to_numpy_array(nx.Graph(CHAIN)).tolist()},
    {"graph": nx.to_dict_of_lists(nx.Graph(CHAIN))},
    nx.to_dict_of_dicts(nx.Graph(CHAIN)),
    {"source": [0, 1, 2, 3], "target": [1, 2, 3, 4]},
]


@pytest.mark.parametrize("shape", [*SHAPES, [[2.0], [1, "3"], [2, 4], [3, 5], [4]]])
def test_a_graph_in_json_has_the_links_that_it_lists(shape):
    overlay = as_overlay(read_graph(json.dumps(shape).encode(), "x.json"), "x.json")
    assert (sorted(overlay.edges), names_of(overlay, overlay)) == (CHAIN, list("01234"))


@pytest.mark.parametrize("shape", SHAPES[:4])
def test_so_has_a_graph_in_python(shape):
    assert sorted(overlay_of(shape).edges) == CHAIN


def test_the_neighbours_of_a_grid_s_nodes_are_no_weights():
    assert as_overlay(as_graph(nx.to_dict_of_lists(nx.grid_2d_graph(2, 3)), "it"), "it").number_of_edges() == 7


def test_three_rows_of_zeros_and_ones_are_a_matrix_and_a_third_entry_is_kept():
    assert sorted(as_overlay(read_graph(b"[[0,1,1],[1,0,0],[1,0,0]]", "x"), "x").edges) == [(0, 1), (0, 2)]
    links = read_graph(b'{"edges": [[0, 1, {"latency_ms": 5}]]}', "x").edges(data=True)
    assert list(links) == [("0", "1", {"latency_ms": 5})]


@pytest.mark.parametrize(
    ("shape", "told"),
    [
        ([[1, 4], [0, 2], [1, 3], [2, 4], [0, 3]], "could be links, or the neighbours"),
        ([[2, 5], [1, 3], [2, 4], [3, 5], [1, 4]], "could be links, or the neighbours"),
        ({"even": [[0, 1]], "odd": [[1, 2]]}, "more than names of nodes"),
        ([[[0, 1]], [[1, 2]]], "lists within its rows"),
        ({"edges": [[0, 1, 2, 3]]}, "is no link of two nodes"),
        ({"edges": [[[0, 1], [1, 2]]]}, "is no name of a node"),
        ({"a": {"b": "near"}, "b": {}}, "has no values of a link"),
    ],
)
def test_a_shape_that_is_not_understood_is_refused_with_the_accepted_forms(shape, told):
    with pytest.raises(TopologyError, match=f'{told}.*"edges"'):
        read_graph(json.dumps(shape).encode(), "x.json")


def test_a_missing_number_is_no_node():
    with pytest.raises(TopologyError, match="link 1 of the list has no node at one end"):
        read_graph(b"[[0, 1], [NaN, 2], [1, 2]]", "x.json")


def test_a_function_s_kwargs_are_no_parameter_and_networkx_s_generators_can_be_named():
    def mine(n, rng, *rest, **more):
        return nx.path_graph(n)

    for topology in (mine, "networkx:path_graph"):
        assert sorted(overlay_of(topology, **{"peers.count": 5}).edges) == CHAIN
    drawn = {"name": "networkx:random_regular_graph", "params": {"d": 3}}
    assert {degree for _, degree in overlay_of(drawn).degree} == {3}
    assert list(overlay_of(drawn).edges) == list(overlay_of(drawn).edges)
    with pytest.raises(UserError, match=r"takes no number of nodes"):
        overlay_of("networkx:petersen_graph")


@pytest.mark.parametrize(
    "topology", ["mixing_matrix, params: {matrix: W}", "graph_sequence, params: {graphs: [W]}"]
)
def test_a_file_without_an_ending_is_found_beside_the_scenario_and_is_in_its_digest(tmp_path, topology):
    (tmp_path / "s.yaml").write_text(f"name: s\nprotocol: {{name: gossip_sgd}}\ntopology: {{name: {topology}}}\n")
    digests = set()
    for matrix in (np.full((4, 4), 0.25), (1 - np.eye(4)) / 3):
        np.savetxt(tmp_path / "W", matrix)
        scenario = load(tmp_path / "s.yaml").scenario
        assert scenario.peers.count == 4
        digests.add(scenario_digest(scenario))
    assert len(digests) == 2


def test_neighbours_that_include_the_node_are_no_weighted_links():
    chain = as_graph([[0, 1], [0, 1, 2], [1, 2, 3], [2, 3, 4], [3, 4]], "it")
    assert sorted(as_overlay(chain, "it").edges) == CHAIN
    for rows in ([[0, 1, 4], [0, 1, 2], [1, 2, 3], [2, 3, 4], [0, 3, 4]], [[1, 2], [2, 3, 0], [3, 0], [0, 1]]):
        with pytest.raises(TopologyError, match="could be links"):
            as_graph(rows, "it")


def test_graphs_of_different_sizes_are_refused_or_announced():
    for form in (np.asarray, csr_array):
        with pytest.raises(TopologyError, match="graph 1 has 3 rows and graph 0 has 4"):
            read_sequence([form(np.ones((4, 4))), form(np.ones((3, 3)))])
    assert "only 3 of the 4 nodes" in read_sequence([nx.path_graph(4), nx.path_graph(3)]).graph["notes"][0]


def test_the_advice_on_matrices_can_be_followed():
    with collecting() as said:
        overlay_of({"name": "mixing_matrix", "params": {"matrix": [[1, 0, 0], [0.5, 0.5, 0], [0, 0.5, 0.5]]}})
    assert "W[j, i]" in " ".join(said)
    assert "params.directed" not in " ".join(said)
    params = {"graphs": [np.full((3, 3), 5.0)] * 2, "attributes": {"weight": "latency_ms"}}
    assert all(
        values for _, _, values in overlay_of({"name": "graph_sequence", "params": params}).edges(data=True)
    )


@pytest.mark.parametrize(
    ("topology", "cure"),
    [
        (dict(enumerate(MATCHINGS)), "graph_sequence"),
        ([[(0, 1), (2, 3)], [(1, 2), (3, 0)]], "graph_sequence"),
        ([W.tolist(), W.tolist()], "graph_sequence"),
        ({"name": "graph_sequence", "params": {"graphs": ["ring", "complete"]}}, "no names of topologies"),
    ],
)
def test_other_forms_of_a_sequence_are_refused_with_the_cure(topology, cure):
    with pytest.raises(UserError, match=cure):
        overlay_of(topology)
