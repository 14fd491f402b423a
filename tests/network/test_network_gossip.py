"""Gossip strategies: everybody is reached once, for the traffic that theory and publications say."""

from __future__ import annotations

from math import log, log2

import networkx as nx
import numpy as np
import pytest

from simdfl.errors import UserError
from simdfl.kernel import Environment, Inbox
from simdfl.network import Conditions, Message, Network, Traffic
from simdfl.network.gossipsub import GRAFT
from simdfl.network.strategies import STRATEGIES, make_gossip
from simdfl.rng import Rng
from tests.support.engines import both_engines

SPREADING = sorted(set(STRATEGIES) - {"flood"})


class Town:
    """Peers on equal links, one strategy, and who got what when."""

    def __init__(self, graph, name, params=None, fidelity="event", latency_s=0.01, jitter=0.0, seed=0):
        n = graph.number_of_nodes()
        self.env = Environment()
        links = Conditions(
            np.arange(n),
            np.full((n, n), latency_s) if np.isscalar(latency_s) else latency_s,
            np.full((n, n), jitter),
            np.zeros(n),
            np.full(n, np.inf),
            np.full(n, np.inf),
        )
        self.network = Network(
            self.env, graph, links, Rng(seed), 0.0, fidelity=fidelity, gossip=make_gossip(name, params or {})
        )
        self.log = []
        for peer in range(n):
            self.network.attach(peer, Inbox(self.env))
        self.network.transport.on_delivery = lambda time_s, to, m: self.log.append((time_s, to, m.step))

    def publish(self, sender, step=0, size=1000):
        self.network.broadcast(Message("X", step, sender, None, size, Traffic.CONTROL))

    def at(self, time_s, sender, step=0, size=1000):
        self.env.at(time_s, lambda: self.publish(sender, step, size))


@pytest.mark.parametrize("name", SPREADING)
@both_engines
def test_gossip_delivers_every_message_to_every_other_peer_exactly_once(name, fidelity):
    town = Town(nx.random_regular_graph(4, 20, seed=3), name, fidelity=fidelity)
    for step in range(3):
        town.at(0.5 * step, sender=step, step=step)
    town.env.run()
    assert sorted((step, to) for _, to, step in town.log) == [
        (step, to) for step in range(3) for to in range(20) if to != step
    ]


@pytest.mark.parametrize("name", SPREADING)
def test_both_engines_give_the_same_gossip_times_and_traffic(name):
    """The Python engine (`event`) and the compiled one (`kernel`) must agree exactly."""
    logs = []
    for fidelity in ("event", "kernel"):
        town = Town(nx.random_regular_graph(4, 12, seed=3), name, fidelity=fidelity, jitter=0.5)
        town.at(0.1, sender=2)
        town.env.run()
        logs.append((town.log, town.network.gossip.sent, town.network.transport.sent_bytes.tolist()))
    assert logs[0] == logs[1]


def test_push_gossip_on_a_complete_graph_takes_the_number_of_rounds_that_theory_predicts():
    """Pittel: log2 n + ln n + O(1); the mean of 8 runs of n = 64 lies within 3 rounds of it."""
    n, rounds = 64, []
    for seed in range(8):
        town = Town(nx.complete_graph(n), "push", {"period_s": 1.0, "fresh_s": 20.0}, latency_s=1e-6, seed=seed)
        town.at(0.0, sender=0)
        town.env.run()
        rounds.append(town.log[-1][0])
    assert abs(np.mean(rounds) - (log2(n) + log(n))) < 3.0


def test_announce_pull_sends_the_message_once_to_each_peer():
    town = Town(nx.random_regular_graph(6, 40, seed=1), "announce_pull")
    town.at(0.0, sender=0)
    town.env.run()
    sent = town.network.gossip.sent
    assert sent["message"] == sent["want"] == 39
    assert sent["have"] == 40 * 5 + 1


def answers_to(town, asker, giver, message):
    """Let a peer ask a hundred times for a message; return how many copies are sent for that."""
    gossip = town.network.gossip
    before = gossip.sent["message"]
    for _ in range(100):
        question = ("want", message) if isinstance(gossip, STRATEGIES["announce_pull"]) else ("IWANT", [message])
        gossip.tell(question[0], asker, giver, question[1])
    town.env.run(until=town.env.now + 0.5)
    return gossip.sent["message"] - before


@pytest.mark.parametrize("name", ["announce_pull", "gossipsub"])
def test_a_peer_answers_each_neighbours_request_once_and_only_for_valid_messages(name):
    """Bandwidth DoS: repeating a request must not make a peer fill its uplink with responses."""
    town = Town(nx.Graph([(0, 1), (1, 2), (2, 0), (2, 3)]), name)
    good, bad = (Message(topic, 0, 0, None, 1000, Traffic.CONTROL) for topic in "XY")
    town.network.gossip.is_valid = lambda peer, message: message is good
    for message in (good, bad):
        town.network.broadcast(message)
    town.env.run(until=10.0)
    assert [answers_to(town, asker, 1, good) for asker in (0, 2, 3)] == [1, 1, 0]
    assert answers_to(town, 2, 1, bad) == 0


@pytest.mark.parametrize("name", ["announce_pull", "gossipsub"])
@pytest.mark.parametrize(("after_s", "answers"), [(61.0, 1), (70.0, 0)])
def test_requests_for_messages_announced_long_ago_are_not_answered(name, after_s, answers):
    """Attack: collect announcements for half an hour, then request all their messages at once."""
    town, message = Town(nx.path_graph(2), name), Message("X", 0, 0, None, 1000, Traffic.CONTROL)
    town.env.at(1000.0, lambda: town.network.broadcast(message))
    town.env.run(until=1000.0 + after_s)
    assert answers_to(town, 0, 1, message) == answers


def test_gossipsub_does_not_announce_messages_that_it_no_longer_serves():
    """Announcements wait while nothing is published.

    A peer that requested one in vain would lower the announcer's score.
    """
    town, named = Town(nx.complete_graph(20), "gossipsub"), set()
    gossip, tell = town.network.gossip, town.network.gossip.tell
    town.at(0.0, sender=0)
    town.env.at(0.5, lambda: town.network.set_down(0, True))
    town.env.at(500.0, lambda: town.network.set_down(0, False))
    town.at(501.0, sender=0, step=1)
    town.env.run(until=500.5)

    def note(kind, peer, target, content, n_ids=1):
        named.update(message.step for message in (content if kind == "IHAVE" else ()))
        tell(kind, peer, target, content, n_ids)

    gossip.tell = note
    town.env.run()
    assert named == {1}


def test_announce_pull_requests_from_another_neighbour_when_the_first_does_not_respond():
    town = Town(nx.cycle_graph(4), "announce_pull", {"timeout_s": 1.0})
    town.network.filter_relays(lambda peer, to, message: False, [1])
    town.at(0.0, sender=0)
    town.env.run()
    assert sorted(to for _, to, _ in town.log) == [1, 2, 3]


def test_gossipsub_keeps_mesh_degrees_in_bounds_and_idontwant_saves_duplicates():
    graph = nx.random_regular_graph(20, 60, seed=1)
    plain, sparing = (Town(graph, "gossipsub", {"idontwant_bytes": limit}) for limit in (None, 500))
    for town in (plain, sparing):
        for step in range(5):
            town.at(1.0 + step, sender=step, step=step)
        town.env.run()
        assert len(town.log) == 5 * 59
        degrees = [len(mesh) for mesh in town.network.gossip.mesh]
        assert min(degrees) >= 4
        assert max(degrees) <= 12
        assert all(
            peer in town.network.gossip.mesh[other] for peer in graph for other in town.network.gossip.mesh[peer]
        )
    assert sparing.network.gossip.sent["message"] < plain.network.gossip.sent["message"]
    assert plain.network.gossip.sent["IDONTWANT"] == 0


def test_gossipsub_recovers_messages_that_the_mesh_dropped():
    """Half of all mesh sends are refused; IHAVE and IWANT bring the rest."""
    town = Town(nx.random_regular_graph(10, 30, seed=1), "gossipsub")
    refused = set()

    def relays(peer, to, message):
        first = (peer, to) not in refused
        refused.add((peer, to))
        return not first or (peer + to) % 2 == 0

    town.network.filter_relays(relays)
    town.at(0.0, sender=0)
    town.env.run()
    assert len(town.log) == 29


@pytest.mark.parametrize("params", [{"d": 3}, {"d_hi": 5}, {"heartbeat_s": 0.0}, {"degree": 6}])
def test_invalid_gossipsub_parameters_are_refused(params):
    with pytest.raises(UserError, match=r"network\.gossip"):
        make_gossip("gossipsub", params)


def test_an_unknown_strategy_is_refused_with_the_nearest_name():
    with pytest.raises(UserError, match="gossipsub"):
        make_gossip("gosipsub", {})


@pytest.mark.slow
def test_gossipsub_with_a_thousand_nodes_matches_published_message_counts():
    """vyzo's simulation of v1.0: 377,370 messages (3 %), 372,006 IHAVE (0.5 %), the histogram of delays.

    Each node dials 20 others; U(10, 150) ms a link; 5 sources; a message a second from 10 s on.
    """
    n, rng = 1000, Rng(1).stream("nodes")
    graph = nx.Graph()
    graph.add_nodes_from(range(n))
    for peer in range(n):
        graph.add_edges_from((peer, int(other)) for other in rng.choice(n, 20, replace=False) if other != peer)
    latency = np.triu(rng.uniform(0.01, 0.15, (n, n)))
    town = Town(graph, "gossipsub", latency_s=latency + latency.T, jitter=0.02, fidelity="kernel")
    for step in range(60):
        town.at(10.0 + step, sender=step % 5, step=step)
    town.env.run()
    sent = town.network.gossip.sent
    assert len(town.log) == 60 * (n - 1)
    assert abs(sent["message"] - 377_370) < 0.03 * 377_370
    assert abs(sent["IHAVE"] - 372_006) < 0.005 * 372_006
    assert abs(sent["GRAFT"] - 3_695) < 0.05 * 3_695
    delays = [time_s - (10.0 + step) for time_s, _, step in town.log]
    histogram = np.histogram(delays, [0.0, 0.1, 0.2, 0.3, 0.4])[0]
    assert histogram.sum() > 0.999 * len(town.log)
    published = np.array([1334, 20_818, 36_508, 1280])
    distance = 0.5 * np.abs(histogram - published).sum() / len(town.log)
    assert distance < 0.15  # where five sources lie moves the bins by 0.06 (standard deviation)


def test_each_peer_keeps_one_heartbeat_if_a_message_arrives_while_heartbeats_are_stopping():
    """Otherwise, well-timed broadcasts could start many heartbeat timers on each peer."""
    town = Town(nx.cycle_graph(16), "push", {"period_s": 1.0, "fresh_s": 5.0})
    gossip, beats = town.network.gossip, []
    gossip.beat = lambda peer: beats.append((int(town.env.now), peer))
    for step in range(4):
        town.at(5.5 * step, sender=0, step=step)
    town.env.run()
    assert sorted(peer for second, peer in beats if second == 19) == list(range(16))


def test_only_a_neighbour_can_join_a_peers_gossipsub_mesh():
    """Otherwise, distant attackers could graft themselves in and multiply the peer's outgoing traffic."""
    town = Town(nx.cycle_graph(8), "gossipsub")
    town.network.gossip.tell(GRAFT, 4, 0, None)
    town.env.run()
    assert town.network.gossip.mesh[0] == {1, 7}
