"""A user's graph, latencies and devices have their effect in a run."""

import io
from pathlib import Path

import networkx as nx
import numpy as np
import pandas as pd
import pytest

import simdfl
from simdfl.errors import UserError
from simdfl.notices import collecting
from simdfl.rng import Rng
from simdfl.scenario import load
from simdfl.scenario.contract_terms import deadlines
from simdfl.scenario.from_python import load_given
from simdfl.simulation import build
from simdfl.simulation.assembly.overlay import draw_overlay
from simdfl.simulation.assembly.placement import latency_table
from tests.support.gossip_runs import give_models, models, stop_learning
from topologies import RegionLatency

SMALL = {
    "protocol": {"name": "gossip_sgd", "steps": 2},
    "learning": {"model": {"name": "logistic"}, "optimiser": {"name": "sgd"}},
    "network": {"jitter": 0, "transport": "ideal"},
    "beacon": {"group": "ideal"},
}
RING = "".join(f"n{node} n{(node + 1) % 12}\n" for node in range(12))


def scenario(changes):
    return load_given(SMALL, changes, None, ()).scenario


def world(changes):
    return build(scenario(changes))


def ring(kind=nx.Graph, **values):
    graph = nx.cycle_graph(4, kind)
    for key, value in values.items():
        nx.set_edge_attributes(graph, value, key)
    return graph


def column(rows, name):
    return [row[name] for row in rows]


def said(run, words):
    return any(words in notice for notice in run.notices)


@pytest.fixture
def here(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("study").mkdir()
    Path("study/ring.txt").write_text(RING)


def test_the_number_of_peers_follows_from_each_graph_unless_it_is_given(here):
    Path("study/small.dot").write_text("graph { a -- b -- c -- d -- e }")
    Path("study/s.yaml").write_text("name: s\ntopology: ring.txt\nbaselines: {few: {topology: small.dot}}\n")
    loaded = load("study/s.yaml")
    assert (loaded.scenario.peers.count, loaded.baselines["few"].peers.count) == (12, 5)
    assert load("quick", ["topology=study/ring.txt", "peers.count=null"]).scenario.peers.count == 12
    with pytest.raises(UserError, match=r"12 peers.*peers.count"):
        world({"topology": "study/ring.txt", "peers.count": 6})
    assert scenario({"peers.table": {"speed": [1, 2, 3, 4, 5]}}).peers.count == 5
    assert scenario({"peers.table": [{"peer": 3, "speed": 2}]}).peers.count == 16


@pytest.mark.extended
def test_a_saved_run_has_the_names_and_runs_again_without_the_original_files(here):
    Path("study/pings.csv").write_text("from,to,rtt_ms\nx,y,90\n")
    run = simdfl.simulate(SMALL, {"topology": "study/ring.txt", "network.latency": "study/pings.csv"})
    run.save("run")
    Path("study").rename("gone")
    assert run.peers["name"].tolist() == [f"n{node}" for node in range(12)]
    assert run.peers["region"].tolist() == ["x", "y"] * 6
    assert simdfl.simulate("run/scenario.yaml").digest == run.digest


def test_a_huge_graph_for_few_peers_is_refused_when_the_scenario_is_read(here):
    Path("big.txt").write_text("".join(f"{node} {node + 1}\n" for node in range(60_000)))
    with pytest.raises(UserError, match=r"peers.count"):
        scenario({"topology": "big.txt", "peers.count": 6})


def test_a_model_travels_along_the_arrows_only():
    run = world({"topology": ring(nx.DiGraph), "protocol.steps": 1})
    stop_learning(run)
    give_models(run, np.arange(4.0)[:, None] * np.ones(run.training.n_parameters))
    result = run.run()
    assert models(run)[:, 0].tolist() == [1.5, 0.5, 1.5, 2.5]
    assert column(result.topology, "direction") == ["to_neighbour", "to_peer", "to_neighbour", "to_neighbour"]


@pytest.mark.parametrize("protocol", ["gossip_sgd", "async_gossip"])
def test_the_source_of_a_directed_graph_hears_nobody_and_its_sink_sends_nothing(protocol):
    run = world({"topology": nx.path_graph(4, nx.DiGraph), "protocol.name": protocol, "protocol.steps": 6})
    peers = run.run().peers
    assert [size > 0 for size in column(peers, "sent_gradient_bytes")] == [True, True, True, False]
    assert peers[0]["received_gradient_bytes"] == 0
    assert said(run, "strongly connected")


def test_other_protocols_say_that_they_ignore_directions_and_links_both_ways_are_no_directions():
    assert said(world({"topology": ring(nx.DiGraph), "protocol.name": "all_reduce"}), "undirected")
    both, plain = (world({"topology": graph}) for graph in (ring().to_directed(), ring()))
    assert (both.run().trace_digest, both.notices) == (plain.run().trace_digest, plain.notices)


@pytest.mark.parametrize("fidelity", ["event", "kernel"])
def test_a_step_takes_the_latency_of_the_links(fidelity):
    run = world({"topology": ring(latency_ms=900), "network.fidelity": fidelity})
    result = run.run()
    assert result.summary["step_s"] == pytest.approx(0.9, abs=0.01)
    assert column(result.topology, "latency_s") == [0.9] * 4
    assert run.network.transport.links.between(0, 2)[0] == 1_800_000_000


@pytest.mark.parametrize("parameters", [None, 5_000])
def test_one_narrow_link_delays_short_and_long_messages(parameters):
    graph = ring(latency_ms=0, bandwidth_mbps=1000)
    graph.edges[0, 1]["bandwidth_mbps"] = 0.01
    result = world({"topology": graph, "learning.nominal_parameters": parameters}).run()
    message_bytes = result.peers[0]["sent_gradient_bytes"] / 4
    assert result.summary["step_s"] == pytest.approx(8 * message_bytes / 1e4, rel=0.01)
    assert result.peers[2]["up_bps"] == 2e9


def test_all_reduce_uses_the_values_of_links_and_else_says_that_links_have_no_effect():
    slow, plain = (
        world({"topology": graph, "protocol.name": "all_reduce"}) for graph in (ring(delay_s=1), ring())
    )
    told = [
        any("topology" in notice and "no effect" in notice for notice in run.notices) for run in (slow, plain)
    ]
    assert (slow.network.conditions.one_way_s(0, 2), told) == (2, [False, True])


def test_a_stated_latency_replaces_those_of_the_links_and_says_so():
    run = world({"topology": ring(latency_ms=900), "network.latency_ms": 10, "network.access_latency_ms": 0})
    assert (run.network.conditions.one_way_s(0, 1), said(run, "no effect beside network.latency_ms")) == (
        0.01,
        True,
    )


def test_byzantine_peers_that_cut_a_fixed_graph_are_named_but_cannot_cut_a_server_off():
    cut = {"topology.name": "ring", "peers.count": 10, "adversaries": [{"name": "sign_flip", "peers": [2, 5]}]}
    with pytest.raises(UserError, match=r"peers 2 and 5 .* 3 and 4 .*adversaries.0.peers"):
        world(cut)
    assert world(cut | {"protocol.name": "parameter_server"}).run().completed


@pytest.mark.parametrize(
    ("params", "sentence"), [({"p": "high"}, r"topology.params.p"), ({"mean_degre": 3}, "'mean_degree'")]
)
def test_parameters_of_topologies_are_checked(params, sentence):
    with pytest.raises(UserError, match=sentence):
        world({"topology": {"name": "erdos_renyi", "params": params}})


MILLISECONDS = np.array([[0, 10, 20, 30], [10, 0, 40, 50], [20, 40, 0, 60], [30, 50, 60, 0.0]])
NAMES = list("abcd")


@pytest.mark.parametrize(
    "changes",
    [
        {"network.latency": MILLISECONDS},
        {"network.latency": 2 * MILLISECONDS, "network.latency_kind": "round_trip"},
        {"network.latency": pd.DataFrame(MILLISECONDS, NAMES, NAMES).iloc[::-1]},
        {"network.latency": RegionLatency("mine", tuple(NAMES), MILLISECONDS / 1e3, np.zeros((4, 4)))},
    ],
)
def test_a_matrix_gives_every_pair_its_latency(changes):
    run = world({"topology": nx.complete_graph(NAMES), "network.access_latency_ms": 0} | changes)
    found = [[run.network.conditions.one_way_s(a, b) for b in range(4)] for a in range(4)]
    np.testing.assert_allclose(found, MILLISECONDS / 1e3)


def test_a_table_of_devices_gives_each_peer_its_values():
    table = pd.DataFrame(
        {
            "speed": [1, 0.25, None, 1],
            "uplink_mbps": [5, None, 1, 8],
            "downlink_mbps": [50, 60, 70, 80],
            "region": ["Japan", "EUROPE", "europe", "north america"],
        },
        pd.Index(["pi", "phone", "laptop", "server"], name="name"),
    )
    peers = world({"peers.table": table, "network.uplink_mbps": 2}).run().peers
    assert column(peers, "name") == list(table.index)
    assert column(peers, "up_bps") == [5e6, 2e6, 1e6, 8e6]
    assert column(peers, "down_bps") == [5e7, 6e7, 7e7, 8e7]
    assert column(peers, "region") == ["JAPAN", "EUROPE", "EUROPE", "NORTH_AMERICA"]
    assert [row["gradient_s"] / peers[0]["gradient_s"] for row in peers] == pytest.approx([1, 4, 1, 1])


@pytest.mark.parametrize("protocol", ["gossip_sgd", "parameter_server", "all_reduce"])
def test_nobody_hears_from_a_peer_while_it_is_offline(protocol):
    outage = {"peers.count": 4, "peers.table": [{"peer": 1, "offline": "0-1"}], "protocol.name": protocol}
    result = world(outage).run()
    assert result.completed
    assert 1 < result.steps[0]["finished_s"] < 1.5
    assert column(result.peers, "offline_s") == [0, 1, 0, 0]


@pytest.mark.parametrize(
    ("protocol", "offline"), [("parameter_server", "0.1-"), ("parameter_server", "0.1-100"), ("btard", "0.1-")]
)
def test_the_others_finish_when_a_peer_is_gone_for_long_in_the_middle_of_a_step(protocol, offline):
    outage = {"peers.count": 6, "peers.table": [{"peer": 1, "offline": offline}], "protocol.name": protocol}
    result = world(outage).run()
    assert (result.completed, {row["peer"] for row in result.removals} - {1}) == (True, set())


@pytest.mark.extended
def test_deadlines_allow_for_the_slowest_device_and_the_narrowest_link():
    def allowed_s(changes):
        run = world({"protocol.name": "verified", "topology": ring(), "network.bandwidth": "unlimited"} | changes)
        return sum(deadlines(run.scenario).values())

    lines = {"network.uplink_mbps": 20, "network.downlink_mbps": 20}
    slow = {"peers.table": {"compute_factor": [1, 1e6, 1, 1]}, "learning.batch_size": 999}
    assert allowed_s(slow) > allowed_s(lines) < allowed_s(lines | {"topology": ring(bandwidth_mbps=0.001)})


@pytest.mark.parametrize("table", [{}, {"network.latency": np.full((4, 4), 9.0)}])
def test_one_latency_for_all_says_that_it_replaces_a_chosen_table(table):
    made = world({"peers.count": 4, "topology": "ring", "network.latency_ms": 50, **table})
    assert said(made, "no effect beside network.latency_ms") == bool(table)


@pytest.mark.parametrize(
    ("changes", "cure"),
    [
        ({"network.latency": "50ms"}, "network.latency_ms"),
        ({"network.bandwidth": "10 Mbit/s"}, "network.uplink_mbps"),
        ({"topology": np.ones((4, 5))}, "square matrix"),
    ],
)
def test_numbers_in_place_of_a_name_are_refused_with_the_way_in(changes, cure):
    with pytest.raises(UserError, match=cure):
        world(changes)


def test_nodes_state_access_links_unless_the_scenario_or_the_table_does():
    graph = ring(packet_loss=0.01)
    nx.set_node_attributes(graph, {node: f"{node + 1} Mbit" for node in graph}, "host_bandwidth_up")
    nx.set_node_attributes(graph, "9 Mbit", "host_bandwidth_down")
    built = world({"topology": graph, "peers.table": {"uplink_mbps": [None, 7, None, None]}})
    assert list(built.network.conditions.up_bps[:4]) == [1e6, 7e6, 3e6, 4e6]
    assert list(built.network.conditions.down_bps[:4]) == [9e6] * 4
    assert any("network.loss" in notice for notice in built.notices)
    built = world({"topology": graph, "network.downlink_mbps": 5})
    assert list(built.network.conditions.down_bps[:4]) == [5e6] * 4
    assert any("network.downlink_mbps" in notice for notice in built.notices)


CONTAINERS = {
    "pairs": lambda graph: list(graph.edges),
    "set": lambda graph: set(graph.edges),
    "view": lambda graph: graph.edges,
    "triples": lambda graph: list(graph.edges(data=True)),
    "array of pairs": lambda graph: np.array(graph.edges),
    "neighbours": nx.to_dict_of_lists,
    "by name": lambda graph: nx.to_dict_of_dicts(nx.relabel_nodes(graph, "abcd".__getitem__)),
    "matrix": nx.to_numpy_array,
    "sparse": nx.to_scipy_sparse_array,
    "frame": nx.to_pandas_edgelist,
    "columns": lambda graph: nx.to_pandas_edgelist(graph).to_dict("list"),
    "labelled matrix": nx.to_pandas_adjacency,
    "file in memory": lambda graph: io.StringIO("\n".join(nx.generate_gml(graph))),
}


@pytest.mark.parametrize("form", CONTAINERS)
def test_any_container_of_links_is_a_graph(form):
    loaded = scenario({"topology": CONTAINERS[form](ring())})
    assert list(draw_overlay(loaded, frozenset(), Rng(1)).edges) == sorted(ring().edges)


def test_an_open_file_stands_for_its_path(tmp_path):
    (tmp_path / "ring.txt").write_text(RING)
    with (tmp_path / "ring.txt").open("rb") as file:
        assert scenario({"topology": file}) == scenario({"topology": tmp_path / "ring.txt"})


@pytest.mark.parametrize(
    "given",
    [
        {"a": {"b": 45}},
        {("a", "b"): 45},
        [("a", "b", 45)],
        [{"from": "a", "to": "b", "rtt_ms": 90}],
        {"from": ["a"], "to": ["b"], "rtt_ms": [90]},
        io.BytesIO(b"from,to,rtt_ms\na,b,90\n"),
    ],
)
def test_any_container_of_latencies_is_a_table(given):
    with collecting():
        table, _ = latency_table(scenario({"network.latency": given}).network)
    assert (table.regions, table.one_way_s[1][0]) == (("a", "b"), pytest.approx(0.045))
