"""A run tells what its links carried and what limited its transfers, and its deadlines follow."""

import networkx as nx
import pytest

import simdfl
from simdfl.results.text.bottleneck import CAUSES

PART_BYTES = 100e6 / 6
JOB = {
    "protocol": {"name": "all_reduce", "steps": 2},
    "peers.count": 6,
    "network": {
        "latency_ms": 100,
        "access_latency_ms": 0,
        "jitter": 0,
        "uplink_mbps": 1000,
        "downlink_mbps": 1000,
    },
    "learning": {"model": "logistic", "nominal_parameters": 25_000_000, "nominal_flops": 1},
}


def bridged():
    graph = nx.barbell_graph(3, 0)
    nx.set_edge_attributes(graph, 1000, "bandwidth")
    graph.edges[2, 3]["bandwidth"] = 1
    return graph


def simulate(changes):
    return simdfl.simulate(JOB, changes, baselines=False)


@pytest.mark.parametrize(
    ("cause", "changes", "mbps"),
    [
        ("access_link", {"network.uplink_mbps": 10}, 10 / 5),
        ("graph_link", {"topology": bridged()}, 1 / 9),
        ("socket_buffer", {"network.socket_buffer_mb": 0.015, "network.connections": 2}, 2 * 0.42),
        ("loss", {"network.transport": "tcp_cubic", "network.loss": 0.05}, 0.21),
    ],
)
def test_a_run_names_its_bottleneck_and_no_deadline_cuts_a_transfer_short(cause, changes, mbps):
    run = simulate(changes)
    assert run.figures["step_s"] == pytest.approx(2 * 8e-6 * PART_BYTES / mbps, rel=0.08)
    assert run.figures["distinct_models"] == 1
    assert run.figures["transfer_limits"][cause] > 0.9
    assert f"by {CAUSES[cause]}" in " ".join(repr(run).split())


def test_the_links_table_counts_the_bytes_of_all_nine_pairs_that_cross_a_bridge(tmp_path):
    simulate({"topology": bridged()}).save(tmp_path / "run")
    run = simdfl.load(tmp_path / "run")
    links = run.links.set_index(["source", "target"])
    assert links.loc[(2, 3), "bytes"] == pytest.approx(4 * 9 * PART_BYTES, rel=1e-3)
    assert links.loc[(0, -1), "bytes"] == links.loc[(-1, 0), "bytes"] == pytest.approx(20 * PART_BYTES, rel=1e-3)
    assert 0.99 < links.loc[(2, 3), "utilisation"] == links["utilisation"].max() <= 1
    assert "from 2 to 3" in " ".join(repr(run).split())


@pytest.mark.parametrize("factor", [0.5, 2])
def test_utilisation_is_relative_to_the_bandwidth_after_a_scheduled_change(factor):
    links = simulate(
        {"network.uplink_mbps": 10, "network.schedule": [{"at_s": 50, "scale_bandwidth": factor}]}
    ).links
    assert links[links["kind"] == "uplink"]["utilisation"].between(0.97, 1).all()


@pytest.mark.parametrize(
    ("changes", "is_beyond"),
    [
        ({"network.loss": 0.1}, False),
        ({"network.schedule": [{"at_s": 1, "for_s": 1, "loss": 0.2}]}, True),
        ({"network.schedule": [{"at_s": 1, "scale_latency": 5}]}, True),
        ({"network.connections": 64}, True),
        ({"network.loss": 0.3, "network.transport": "ideal"}, False),
    ],
)
def test_a_run_beyond_the_validated_range_of_the_tcp_model_gets_a_notice(changes, is_beyond):
    assert any("validated" in notice for notice in simulate(changes).notices) is is_beyond


def test_a_deadline_that_suffices_for_the_links_but_not_for_tcp_gets_a_notice_and_runs():
    run = simulate({"contracts.reveal_s": 5, "network.socket_buffer_mb": 0.1})
    assert any(notice.startswith("contracts.reveal_s") and "too short" in notice for notice in run.notices)


def test_lost_packets_count_towards_downlink_utilisation():
    links = simulate({"network.downlink_mbps": 10, "network.loss": 0.1, "network.transport": "ideal"}).links
    assert links[links["kind"] == "downlink"]["utilisation"].between(0.95, 1).all()


SERVED = {"protocol.name": "parameter_server", "peers.count": 13, "peers.device": "gpu_rtx4090"}


def test_one_slow_uplink_is_reported_as_the_bottleneck_despite_many_fast_transfers():
    """In each step, 100 MB take 40 s at 20 Mbit/s, while 25 other transfers take 7 s each."""
    run = simulate(SERVED | {"peers.table": {"peer": [3], "uplink_mbps": [20]}})
    worst = run.links.loc[run.links["awaited_s"].idxmax()]
    assert (worst["kind"], worst["source"]) == ("uplink", 3)
    assert worst["awaited_s"] == pytest.approx(2 * 40, rel=0.01)
    assert run.figures["transfer_limits"]["access_link"] == pytest.approx(40 / run.figures["step_s"], abs=0.02)


def test_the_link_of_a_client_that_the_server_leaves_out_is_no_bottleneck():
    slow = [{"peer": 3, "step": 0, "becomes": "slow_link", "params": {"share": 0.002}}]
    run = simulate(SERVED | {"turns": slow, "contracts.reveal_s": 30})
    assert run.figures["updates_late"] == 2
    assert run.figures["transfer_limits"]["access_link"] == 0
    assert "Steps waited most for peers" in " ".join(repr(run).split())
