"""Under ``routing: overlay``, peers leave silent and slow relays. Links carry 1 MB a second and have 10 ms."""

import gc
import weakref
from random import Random

import networkx as nx
import numpy as np
import pytest
from test_network_conditions import KB, Line, go_offline
from test_network_overlay import MB, strangers, update

import simdfl
from simdfl.errors import UserError
from simdfl.network.routes import Routes
from simdfl.protocols.node import Node
from tests.support.engines import both_engines

TIMEOUT_S = 2 * 0.02 + 0.2
PULL_S = 1.03
"""An announcement, a request, and a megabyte."""


def with_silent(relays, graph, fidelity="event", **more):
    line = Line(fidelity, graph, routing="overlay", **more)
    line.network.filter_relays(lambda *_: False, relays)
    return line


def with_thin(links, graph, silent=(), bps=8e4):
    nx.set_edge_attributes(graph, 8e6, "bandwidth_bps")
    graph.add_edges_from(links, bandwidth_bps=bps)
    wide = np.full(len(graph), np.inf)
    return with_silent(silent, graph, routes=Routes(graph), up_bps=wide, down_bps=wide)


def arrival_s(line, peer):
    return pytest.approx({to: time_s for time_s, to in line.play()}[peer], abs=0.01)


@both_engines
@pytest.mark.parametrize("size", [KB, MB])
def test_a_relay_that_drops_a_message_delays_it_by_one_hop_a_timeout_and_the_detour(fidelity, size):
    line = with_silent([1], nx.cycle_graph(5), fidelity)
    line.send(0.0, 0, 2, size)
    assert line.play() == [(pytest.approx(4 * (0.01 + size / MB) + TIMEOUT_S), 2)]


@both_engines
def test_a_multicast_recruits_other_relays_when_one_is_silent(fidelity):
    line = with_silent([1], nx.cycle_graph(5), fidelity)
    line.network.send_each(update(), [1, 2])
    assert arrival_s(line, 2) == 4 * PULL_S + 0.02 + TIMEOUT_S


@pytest.mark.parametrize("how", ["send_each", "scatter"])
def test_a_message_that_only_a_silent_relay_could_bring_is_lost_and_freed(how):
    line = with_silent([1], nx.path_graph(3))
    message = update()
    getattr(line.network, how)(message, [1, 2])
    message = weakref.ref(message)
    line.send(100.0, 1, 0)
    assert [peer for _, peer in line.play()] == [1, 0]
    gc.collect()
    assert message() is None


def test_a_message_waits_while_the_way_around_a_silent_relay_is_offline():
    line = with_silent([1], nx.cycle_graph(5))
    go_offline(line, 4, (0, 200))
    line.send(1.0, 0, 2, MB)
    line.send(100.0, 1, 0)
    assert arrival_s(line, 2) == 200 + 3 * 1.01


def test_a_relay_that_eclipses_one_peer_still_serves_another_that_returns():
    line = Line("event", nx.star_graph(3), routing="overlay")
    line.network.filter_relays(lambda peer, to, message: to != 2, [0])
    go_offline(line, 3, (0.5, 9))
    line.network.broadcast(update(1))
    assert [peer for _, peer in line.play()] == [0, 3]


def drawn_exchange(fidelity, seed):
    """Return who must get whose message, and who did when."""
    random = Random(seed)
    graph = nx.connected_watts_strogatz_graph(9, random.choice([2, 4, 4]), 0.4, seed=seed)
    silent = set(random.sample(range(9), 3))
    line = with_silent(silent, graph, fidelity, up_bps=np.array(random.choices([8e5, 8e6, 8e7], k=9)))
    line.network.transport.on_delivery = lambda time_s, to, sent: line.log.append((sent.sender, to, time_s))
    due = []
    for peer in graph:
        go_offline(line, peer, sorted([2 * random.random(), 2 * random.random()]))
        targets = random.sample(sorted(set(graph) - {peer}), random.randint(1, 8))
        send = random.choice([line.network.send_each, line.network.scatter])
        send(update(peer, random.choice([KB, 200 * KB, 200 * KB])), targets)
        due += [
            (peer, to)
            for to in targets
            if nx.has_path(graph.subgraph(set(graph) - silent | {peer, to}), peer, to)
        ]
    line.play()
    assert not strangers(line.network)
    return sorted(due), sorted(line.log)


@pytest.mark.parametrize("seeds", [range(8), pytest.param(range(8, 400), marks=pytest.mark.slow)], ids=str)
def test_a_message_arrives_once_if_and_only_if_honest_relays_connect_sender_and_receiver(seeds):
    for seed in seeds:
        due, log = drawn_exchange("event", seed)
        assert [entry[:2] for entry in log] == due, seed


@pytest.mark.extended
def test_python_and_compiled_engines_give_the_same_arrival_times_around_silent_relays():
    for seed in range(20):
        assert drawn_exchange("kernel", seed) == drawn_exchange("event", seed), seed


def test_a_download_moves_from_a_slow_link_to_a_faster_source_and_keeps_its_bytes():
    """The slow link has delivered a tenth of the message in each second until then."""
    line = with_thin([(0, 2)], nx.path_graph(3), bps=8e5)
    line.network.broadcast(update())
    assert arrival_s(line, 2) == 2 * PULL_S - PULL_S / 10
    assert line.network.received_by_class()["gradient"][2] == pytest.approx(MB, abs=50)


def test_every_peer_that_a_silent_relay_has_stalled_asks_its_next_neighbour_at_once():
    """Peers 3 and 4 hear from 1 and then from 2, at the same time."""
    line = with_thin([], nx.Graph([(0, 1), (0, 2), (1, 3), (1, 4), (2, 3), (2, 4)]), silent=[1])
    line.network.broadcast(update())
    for peer in (3, 4):
        assert arrival_s(line, peer) == 2 * PULL_S + 0.01 + TIMEOUT_S


def test_a_download_switches_to_a_faster_source_that_announces_while_the_request_is_in_transit():
    line = with_thin([(1, 2)], nx.cycle_graph(4), bps=8e5)
    line.network.send_each(update(), [1, 2, 3])
    line.send(0.5, 0, 3, 5 * KB)  # it lets peer 3 announce a little later than peer 1
    assert line.play()[-1] == (pytest.approx(2 * PULL_S, abs=0.05), 2)


def test_a_download_stays_on_a_slow_link_if_the_fast_one_has_a_long_queue():
    line = with_thin([(0, 2)], nx.path_graph(3), bps=8e5)
    line.network.send(update(1, 30 * MB), 2)
    line.network.broadcast(update())
    assert [time_s for time_s, to in line.play() if to == 2] == pytest.approx([10.03, 30.01], abs=0.01)


def test_a_silent_relay_cannot_lure_a_peer_from_a_slow_source():
    line = with_thin([(0, 2)], nx.path_graph(3), silent=[1], bps=8e5)
    line.network.broadcast(update())
    assert arrival_s(line, 2) == 10.03


@both_engines
def test_a_download_switches_to_another_source_when_its_own_slows_down_midway(fidelity):
    line = Line(fidelity, nx.cycle_graph(4), routing="overlay")
    line.network.broadcast(update())
    line.env.at(2.5, lambda: line.network.narrow_line(1, 0.001))
    assert arrival_s(line, 2) == 1 + 2 * PULL_S + 0.01
    assert line.network.transport.bytes_between()[1, 2] > 0.4 * MB


@pytest.mark.parametrize(("bps", "expected_s"), [(8e4, 3 * 1.01), (2e6, 4.01)])
def test_a_message_for_one_peer_takes_a_detour_only_if_that_is_twice_as_fast(bps, expected_s):
    line = with_thin([(0, 3)], nx.path_graph(4), bps=bps)
    line.send(0.0, 0, 3, MB)
    assert arrival_s(line, 3) == expected_s


def test_detours_do_not_crowd_one_fast_hub():
    """Each slow direct link needs 5 s for its message, whereas a link to the hub would need 11 s for all."""
    line = with_thin(nx.complete_graph(range(1, 13)).edges, nx.star_graph(12), bps=1.6e6)
    for peer in range(1, 13):
        line.network.scatter(update(peer), range(1, 13))
    assert line.play()[-1][0] == pytest.approx(5.01)


class Everybody(Node):
    pattern = "all"

    def run(self):
        for target in self.targets:
            self.send(target, "x", bytes(MB))
        got = yield from self.receive("x")
        assert set(got) == set(self.sources)
        self.finish(self.initial_weights)


def routed(protocol, graph, **more):
    changes = {"protocol.name": protocol, "protocol.steps": 1, "topology": graph, "network.routing": "overlay"}
    return simdfl.simulate("cross_silo", changes | more, baselines=False)


SILENT_HUB = [{"name": "selective_relay", "peers": [0]}]


@pytest.mark.extended
@pytest.mark.parametrize(
    ("protocol", "own_bytes"), [("verified", 1e8), ("all_reduce", 2e8 / 13), (Everybody, MB)]
)
def test_a_hub_that_relays_nothing_uploads_only_its_own_updates_and_costs_no_accuracy(protocol, own_bytes):
    calm = routed(protocol, nx.wheel_graph(13))
    attacked = routed(protocol, nx.wheel_graph(13), adversaries=SILENT_HUB)
    sent = [run.peers.sent_gradient_bytes[0] + run.peers.sent_control_bytes[0] for run in (attacked, calm)]
    assert sent[0] < 12.1 * own_bytes < sent[1]
    assert attacked.figures["accuracy"] == pytest.approx(calm.figures["accuracy"])
    assert not any("selective_relay" in notice for notice in attacked.notices)


@pytest.mark.extended
def test_an_attack_on_relaying_in_all_reduce_is_refused_without_overlay_routing():
    with pytest.raises(UserError, match=r"network\.routing: overlay"):
        routed("all_reduce", nx.wheel_graph(13), adversaries=SILENT_HUB, **{"network.routing": "direct"})


def ring(**chord):
    graph = nx.cycle_graph(13)
    nx.set_edge_attributes(graph, 1000, "bandwidth")
    nx.set_edge_attributes(graph, 5, "latency")
    graph.add_edges_from([(0, 6)] if chord else [], **chord)
    return graph


@pytest.mark.extended
@pytest.mark.parametrize("protocol", ["verified", "all_reduce"])
@pytest.mark.parametrize("latency_ms", [2, 200])
def test_adding_a_low_bandwidth_link_to_a_ring_slows_a_round_by_less_than_5_percent(protocol, latency_ms):
    graphs = ring(), ring(bandwidth=10, latency=latency_ms)
    before_s, after_s = (routed(protocol, graph, **{"protocol.steps": 3}).figures["step_s"] for graph in graphs)
    assert after_s < 1.05 * before_s


@pytest.mark.extended
def test_gossip_learning_takes_no_detours_as_routing_has_no_effect_on_it():
    graph = ring(bandwidth=10, latency=2)
    direct = routed("gossip_sgd", graph, **{"network.routing": "direct"})
    assert routed("gossip_sgd", graph).steps.finished_s[0] == direct.steps.finished_s[0]
