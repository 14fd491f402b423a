"""Links with a latency, a bandwidth and a direction of their own."""

import networkx as nx
import numpy as np
import pytest

from simdfl.kernel import Environment, Inbox
from simdfl.network import Conditions, Message, Network, Traffic
from simdfl.network.routes import Routes
from simdfl.network.schedule import Schedule, Spell
from simdfl.protocols.partners import make_partners
from simdfl.rng import Rng
from topologies import build

MEGABYTE = 10**6


def line(kind=nx.Graph):
    graph = kind()
    graph.add_edge(0, 1, latency_s=0.1, bandwidth_mbps=8)
    graph.add_edge(1, 2, latency_s=0.2, bandwidth_mbps=80)
    graph.add_edge(0, 3, latency_s=0.1, bandwidth_mbps=800)
    graph.add_edge(3, 2, latency_s=0.5, bandwidth_mbps=800)
    return graph


def arrivals(sendings, spells=()):
    """Return when messages of (target, bytes) that peer 0 sends at 1 s arrive, with unlimited access lines."""
    overlay, env, times_s = build(line(), 4, None), Environment(), {}
    zero, unlimited = np.zeros((1, 1)), np.full(4, np.inf)
    conditions = Conditions(
        np.zeros(4, int), zero, zero, np.zeros(4), unlimited, unlimited, routes=Routes(overlay)
    )
    network = Network(env, overlay, conditions, Rng(1), 0.0)
    Schedule(env, network, spells)
    for peer in range(4):
        network.attach(peer, Inbox(env))
    network.transport.on_delivery = lambda time_s, target, message: times_s.update({message.step: time_s - 1})
    for step, (target, size) in enumerate(sendings):
        message = Message("X", step, 0, None, size, Traffic.GRADIENT)
        env.at(1.0, lambda message=message, target=target: network.send(message, target))
    env.run(until=100)
    return [times_s[step] for step in range(len(sendings))]


def test_bulk_messages_queue_on_a_link_without_delaying_control_messages_or_other_links():
    times_s = arrivals([(1, MEGABYTE), (1, MEGABYTE), (1, 100), (3, MEGABYTE)])
    assert times_s == pytest.approx([1.1, 2.1, 0.1, 0.11], abs=0.002)


def test_control_messages_and_flows_of_several_connections_share_a_link():
    assert arrivals([(1, MEGABYTE), (2, MEGABYTE)]) == pytest.approx([2.1, 2.3], abs=0.002)
    assert arrivals([(2, 1976)] * 500 + [(1, MEGABYTE)])[-2:] == pytest.approx([1.3, 2.1], abs=0.005)


def test_a_route_minimises_total_latency_and_has_the_bandwidth_of_its_slowest_link():
    assert arrivals([(2, MEGABYTE)]) == pytest.approx([1.3], abs=0.002)


def test_a_scheduled_episode_scales_the_latency_and_bandwidth_of_graph_links():
    slow = Spell(0.5, scale_latency=3.0, scale_bandwidth=0.5)
    assert arrivals([(1, MEGABYTE)], [slow]) == pytest.approx([2.3], abs=0.002)


def test_each_direction_of_a_link_keeps_its_own_latency_and_bandwidth():
    graph = line(nx.DiGraph)
    graph.add_edge(1, 0, latency_s=0.4, bandwidth_mbps=1)
    routes = Routes(build(graph, 4, None))
    assert [routes.between(*ends) for ends in ((0, 1), (1, 0), (2, 1))] == [(0.1, 8e6), (0.4, 1e6), (0.2, 8e7)]


def test_on_a_directed_graph_a_peer_with_many_sources_keeps_a_mixing_weight_for_itself():
    partners = make_partners("all", build(nx.DiGraph([(1, 0), (2, 0), (3, 0), (0, 1)]), 4, None))
    assert partners.weights(0, partners.sources(0, 0)).tolist() == [0.25] * 4
