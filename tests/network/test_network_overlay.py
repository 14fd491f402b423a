"""Under ``routing: overlay`` only neighbours exchange bytes. Links carry 1 MB a second and have 10 ms."""

from random import Random

import networkx as nx
import pytest
from test_network_conditions import KB, Line, go_offline

from simdfl.network import Message, Traffic
from simdfl.network.schedule import Schedule, Spell
from simdfl.scenario import load
from simdfl.simulation import build
from tests.support.engines import both_engines

MB = 1000 * KB


def update(sender=0, size=MB):
    return Message("X", 0, sender, None, size - 24, Traffic.GRADIENT)


def strangers(network):
    """Return the pairs of peers that have exchanged bytes without a link."""
    pairs = +network.transport.bytes_between()
    return [pair for pair in pairs if network.host not in pair and not network.overlay.has_edge(*pair)]


@both_engines
@pytest.mark.parametrize("size", [KB, MB])
def test_a_message_for_one_peer_takes_the_shortest_path_and_its_links(fidelity, size):
    line = Line(fidelity, nx.cycle_graph(8), routing="overlay")
    line.send(0.0, 0, 5, size)
    assert line.play() == [(pytest.approx(3 * (0.01 + size / MB)), 5)]
    assert +line.network.transport.bytes_between() == {(0, 7): size, (7, 6): size, (6, 5): size}


@both_engines
@pytest.mark.parametrize("how", ["send_each", "broadcast"])
def test_each_peer_downloads_a_broadcast_or_multicast_update_exactly_once(fidelity, how):
    line = Line(fidelity, nx.random_regular_graph(4, 12, seed=1), routing="overlay")
    getattr(line.network, how)(update(), range(12) if how == "send_each" else None)
    assert sorted(peer for _, peer in line.play()) == list(range(1, 12))
    assert line.network.received_by_class()["gradient"].tolist() == [0] + [MB] * 11


@pytest.mark.parametrize(("how", "copies"), [("send_each", [1, 1, 1, 0, 0]), ("scatter", [2, 2, 1, 0, 0])])
def test_relays_carry_one_copy_of_a_multicast_but_one_per_target_of_a_scatter(how, copies):
    line = Line("event", nx.path_graph(5), routing="overlay")
    getattr(line.network, how)(update(), [2, 3])
    assert [peer for _, peer in line.play()] == [2, 3]
    assert (line.network.bytes_by_class()["gradient"] / MB).tolist() == copies


@pytest.mark.parametrize("failure", ["outage", "partition", "crash"])
def test_a_transfer_is_rerouted_around_a_failed_relay_and_keeps_its_delivered_bytes(failure):
    """Half of the last hop is done at the failure, so the detour takes two whole hops and the other half."""
    line = Line("event", nx.cycle_graph(5), routing="overlay")
    line.send(0.0, 0, 2, MB)
    if failure == "outage":
        go_offline(line, 1, (1.51, 20))
    elif failure == "partition":
        Schedule(line.env, line.network, [Spell(1.51, 20, split=((1,),))])
    else:
        line.env.at(1.51, lambda: line.network.retire(1))
    assert line.play() == [(pytest.approx(1.51 + 2.5 + 0.03, abs=1e-3), 2)]


@pytest.mark.parametrize(
    ("absent", "until_s", "log"), [(1, 200, [(202.02, 2)]), (2, 30, [(32.02, 2)]), (2, 200, [])]
)
def test_a_message_without_a_route_waits_unless_its_target_is_offline_for_too_long(absent, until_s, log):
    line = Line("event", nx.path_graph(3), routing="overlay")
    go_offline(line, absent, (0, until_s))
    line.send(1.0, 0, 2, MB)
    assert line.play() == log


@pytest.mark.parametrize("seed", range(20))
def test_overlay_routing_delivers_every_message_exactly_once_despite_short_outages(seed):
    random, n, got = Random(seed), 8, []
    line = Line(
        "event", nx.connected_watts_strogatz_graph(n, 2 + 2 * (seed % 2), 0.3, seed=seed), routing="overlay"
    )
    line.network.transport.on_delivery = lambda time_s, to, message: got.append((message.sender, to))
    Schedule(line.env, line.network, [Spell(random.random() / 5, random.random(), split=((0, 3, 4),))])
    for peer in range(n):
        go_offline(line, peer, sorted([random.random() / 2, random.random() / 2]))
        send = random.choice([line.network.send_each, line.network.scatter])
        send(update(peer, random.choice([KB, 30 * KB])), range(n))
    line.play()
    assert sorted(got) == sorted(nx.complete_graph(n, nx.DiGraph).edges)
    assert strangers(line.network) == []


@pytest.mark.extended
@pytest.mark.parametrize(
    "setting",
    [
        "protocol.name=verified",
        "network.knowledge=local",
        "protocol.anchoring.policy=epoch",
        "protocol.name=btard",
        "protocol.name=all_reduce",
    ],
)
def test_overlay_routing_on_a_ring_slows_a_protocol_but_loses_no_update(setting):
    job = ["peers.count=8", "protocol.steps=3", "topology.name=ring", "learning.nominal_parameters=25000000"]
    job += ["network.uplink_mbps=1000", "network.downlink_mbps=1000", "network.latency_ms=100"]
    direct, routed = (
        build(load("quick", [*job, setting, f"network.routing={routing}"]).scenario)
        for routing in ("direct", "overlay")
    )
    plain, result = direct.run(), routed.run()
    assert (result.outcome, result.removals, result.summary["distinct_models"]) == ("completed", [], 1)
    assert not result.summary["skipped_steps"]
    assert not any("topology" in notice for notice in result.summary["notices"])
    assert result.summary["step_s"] > 1.1 * plain.summary["step_s"]
    assert strangers(direct.network)
    assert not strangers(routed.network)


def test_a_broadcast_stops_at_a_relay_that_refuses_to_forward_it():
    line = Line("event", nx.path_graph(3), routing="overlay")
    line.network.filter_relays(lambda *_: False, [0, 1])
    line.network.broadcast(update())
    assert [peer for _, peer in line.play()] == [1]


def test_the_estimated_transfer_time_on_a_ring_is_an_upper_bound_for_an_all_to_all_exchange():
    """Of nine peers, each sends 2 × (1 + 2 + 3 + 4) messages, its own and others'."""
    line = Line("event", nx.cycle_graph(9), routing="overlay")
    for peer in range(9):
        line.network.scatter(update(peer), range(9))
    assert 20 < line.play()[-1][0] < line.network.pace().seconds(MB, copies=8) == pytest.approx(20 + 3)
