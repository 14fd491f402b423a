"""All-reduce sends what an engineer's would: relays add up, and sparse updates go to all directly."""

import networkx as nx
import numpy as np
import pytest

from tests.support.nodes import CRASH, STEPS, N, run

LARGE = {
    "learning.nominal_parameters": 25_000_000,
    "learning.nominal_flops": 1,
    "peers.device": "gpu_rtx4090",
    "network": {"uplink_mbps": 20, "downlink_mbps": 20, "latency_ms": 1},
}
"""An update has 100 MB, and takes 40 s on a link."""


def over(graph):
    return {"topology": graph, "network.routing": "overlay"}


def top(keep):
    return {"learning.compression": {"name": "top_k", "params": {"keep": keep, "chunk": 64, "bits": 2}}}


@pytest.mark.parametrize("graph", [nx.cycle_graph(N), nx.path_graph(N), nx.star_graph(N - 1), nx.cubical_graph()])
def test_on_any_graph_a_mean_takes_the_bytes_of_ring_all_reduce(graph):
    routed = run("all_reduce", LARGE, over(graph))
    assert routed.summary["gradient_bytes"] == pytest.approx(2 * (N - 1) / N * 1e8, rel=1e-3)
    assert np.array_equal(routed.params, run("all_reduce").params)


@pytest.mark.parametrize(
    "graph", [nx.cycle_graph(8), nx.cycle_graph(9), nx.wheel_graph(8), nx.random_regular_graph(4, 16, seed=1)]
)
def test_a_graph_that_contains_a_ring_takes_the_time_of_ring_all_reduce(graph):
    result = run("all_reduce", LARGE, over(graph), {"peers.count": len(graph), "learning.partition": "iid"})
    assert result.summary["step_s"] == pytest.approx(2 * (len(graph) - 1) / len(graph) * 40, rel=0.05)


def test_no_ring_is_used_where_one_connection_cannot_fill_a_link():
    far = {"network.uplink_mbps": 1000, "network.downlink_mbps": 1000, "network.latency_ms": 100}
    assert run("all_reduce", LARGE, far, over(nx.cubical_graph())).settings["protocol.form"] == "partial_sums"


def test_a_ring_leaves_out_a_thin_link():
    graph = nx.wheel_graph(N)
    graph.edges[0, 1]["bandwidth"] = 10
    result = run("all_reduce", LARGE, over(graph), {"network.host": "ideal"})
    assert result.summary["step_s"] == pytest.approx(70, rel=0.03)


def test_aggregates_bypass_a_peer_that_breaks_the_ring():
    """It goes offline while the first aggregates travel, which is from 35 to 70 s."""
    gone = {"peers.table": {"peer": [2], "offline": ["50-100000"]}, "protocol.steps": 1}
    assert run("all_reduce", LARGE, over(nx.wheel_graph(N)), gone).summary["distinct_models"] <= 2


def test_an_attack_on_relaying_changes_no_step_before_it_begins():
    late = {"adversaries": [{"name": "selective_relay", "peers": [3], "start_step": 3}]}
    calm, attacked = (run("all_reduce", LARGE, over("ring"), more).steps for more in ({}, late))
    assert attacked[1]["finished_s"] == pytest.approx(calm[1]["finished_s"], abs=0.01)
    assert attacked[4]["finished_s"] > calm[4]["finished_s"] + 1


def test_a_robust_aggregator_gets_every_partition_by_itself():
    """On a ring of eight, a peer's partitions make 1 + 1 + 2 + 2 + 3 + 3 + 4 hops, and its aggregate seven."""
    result = run("all_reduce", LARGE, over("ring"), {"protocol.rule": "median"})
    assert result.summary["gradient_bytes"] == pytest.approx((16 + 7) / N * 1e8, rel=1e-3)


@pytest.mark.parametrize(
    "fault",
    [
        CRASH,
        {"faults": [{"name": "late", "peers": [2], "params": {"delay_s": 60}}]},
        {"faults": [{"name": "dropout", "peers": [2], "start_step": 2}]},
    ],
)
@pytest.mark.parametrize("size", [{}, LARGE], ids=["trees", "ring"])
def test_a_faulty_relay_loses_no_other_update(fault, size):
    assert np.array_equal(run("all_reduce", size, fault, over("ring")).params, run("all_reduce", fault).params)


@pytest.mark.parametrize(("keep", "form"), [(3, "all_gather"), (5, "all_gather"), (6, "butterfly")])
def test_sparse_updates_take_the_form_with_fewer_bytes(keep, form):
    """Of 64 values, which have 256 bytes, an update has 4 bytes and one for each that it keeps.

    A dense sum has a byte for each value.
    """
    result, update = run("all_reduce", LARGE, top(keep)), (4 + keep) / 256 * 1e8
    least = min((N - 1) * update, (N - 1) / N * (update + min(0.25e8 * (1 + 4 / 4096), N * update)))
    assert result.settings["protocol.form"] == form
    assert result.summary["gradient_bytes"] == pytest.approx(least, rel=1e-4)
    rounding = 1e-6 if N * update < 0.25e8 else 0.05
    assert np.allclose(result.params, run("parameter_server", LARGE, top(keep)).params, atol=rounding)
    assert result.summary["updates_used"] == N * STEPS


@pytest.mark.parametrize(("attack", "form"), [("sign_flip", "all_gather"), ("withhold_aggregate", "butterfly")])
def test_an_attack_on_aggregators_keeps_them(attack, form):
    result = run("all_reduce", LARGE, top(4), {"adversaries": [{"name": attack, "count": 1}]})
    assert result.settings["protocol.form"] == form


def test_a_sparse_sum_grows_with_its_terms_until_it_is_dense():
    """Towards an aggregator, each half of a ring of 11 carries 1 to 5 terms of 15 bytes; a dense sum has 64."""
    result = run("all_reduce", LARGE, over("ring"), top(11), {"peers.count": 11})
    partitions = (2 * (15 + 30 + 45 + 60 + 64) + 10 * 64) / 256
    assert result.summary["gradient_bytes"] == pytest.approx(partitions * 1e8 / 11, rel=2e-3)
