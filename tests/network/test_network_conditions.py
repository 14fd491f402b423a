"""Partitions, scheduled episodes, outages and heavy-tailed jitter give the arrival times of arithmetic."""

from __future__ import annotations

import networkx as nx
import numpy as np
import pytest

from simdfl.errors import UserError
from simdfl.kernel import Environment
from simdfl.network import Conditions, Message, Network, Traffic
from simdfl.network.conditions import JITTER_ONE, jitter_table
from simdfl.network.message import HEADER_BYTES
from simdfl.network.schedule import Schedule, Spell
from simdfl.rng import Rng
from tests.support.engines import both_engines

KB = 1000


class Line:
    """Peers on one path or another, 10 ms apart, 8 Mbit/s: 1 kB takes 1 ms."""

    def __init__(self, fidelity, graph, routing="direct", **change):
        n = graph.number_of_nodes()
        given = {
            "regions": np.zeros(n, dtype=int),
            "region_latency_s": np.full((1, 1), 0.01),
            "region_jitter": np.zeros((1, 1)),
            "access_latency_s": np.zeros(n),
            "up_bps": np.full(n, 8e6),
            "down_bps": np.full(n, 8e6),
        }
        self.env = Environment()
        links = Conditions(**{**given, **change})
        self.network = Network(self.env, graph, links, Rng(1), 0.0, fidelity=fidelity, routing=routing)
        self.log = []
        self.network.transport.on_delivery = lambda time_s, to, m: self.log.append((round(time_s, 6), to))

    def send(self, at_s, sender, target, size=KB):
        note = Message("X", 0, sender, None, size - HEADER_BYTES, Traffic.CONTROL)
        self.env.at(at_s, lambda: self.network.send(note, target))

    def play(self):
        self.env.run()
        return self.log


@both_engines
def test_a_partition_delays_a_message_until_the_first_tcp_retransmission_after_it_heals(fidelity):
    """Timeouts double from 0.22 s.

    A message that leaves at 1.001 s is retried at 4.301 s; the partition ends at 3 s.
    """
    line = Line(fidelity, nx.complete_graph(4))
    Schedule(line.env, line.network, [Spell(0.5, 2.5, split=((0, 1), (2, 3)))])
    line.send(1.0, 0, 1)
    line.send(1.0, 3, 2)
    line.send(1.0, 0, 2)
    line.send(3.5, 1, 2)
    assert line.play() == [(1.011, 1), (1.011, 2), (3.511, 2), (4.312, 2)]


@both_engines
def test_a_permanent_partition_separates_peers_but_not_the_infrastructure_host(fidelity):
    line = Line(fidelity, nx.complete_graph(3))
    Schedule(line.env, line.network, [Spell(0.5, split=((0,),))])
    line.send(1.0, 0, 1)
    line.send(1.0, 0, line.network.host)
    line.send(1.0, 2, 1)
    assert line.play() == [(1.011, 1), (1.052, 3)]  # the host is 50 ms away, behind what was sent in vain


@both_engines
def test_a_scheduled_episode_scales_latency_and_bandwidth_only_while_it_lasts(fidelity):
    line = Line(fidelity, nx.complete_graph(2))
    Schedule(line.env, line.network, [Spell(1.0, 1.0, scale_latency=3.0, scale_bandwidth=0.5)])
    for at_s in (0.5, 1.5, 2.5):
        line.send(at_s, 0, 1)
    assert line.play() == [(0.511, 1), (1.532, 1), (2.511, 1)]


@both_engines
def test_a_scheduled_episode_of_packet_loss_delays_messages_only_while_it_lasts(fidelity):
    line = Line(fidelity, nx.complete_graph(2))
    Schedule(line.env, line.network, [Spell(100.0, 100.0, loss=0.5)])
    for k in range(300):
        line.send(float(k), 0, 1, size=20 * KB)
    late = [0, 0, 0]
    for time_s, _ in line.play():
        late[min(2, int(time_s // 100))] += time_s % 1.0 > 0.1
    assert late[0] == 0
    assert late[1] > 50
    assert late[2] <= 5  # of the last losses, some are repaired after the spell


def test_overlapping_partitions_are_refused():
    line = Line("event", nx.complete_graph(2))
    spells = [Spell(1.0, 10.0, split=((0,),)), Spell(5.0, 1.0, split=((1,),))]
    with pytest.raises(UserError, match=r"network\.schedule: the split at 5 s begins before"):
        Schedule(line.env, line.network, spells)


def test_pareto_jitter_has_the_90th_percentile_of_exponential_jitter_and_a_heavier_tail():
    small, heavy = (np.array(jitter_table(Rng(1).stream("j"), tail)) for tail in ("exponential", "pareto"))
    assert np.quantile(heavy, 0.9) == pytest.approx(np.quantile(small, 0.9), rel=0.05)
    assert np.quantile(heavy, 0.999) > 3 * np.quantile(small, 0.999)
    assert small.mean() == pytest.approx(JITTER_ONE, rel=0.05)


# ---- traps of other simulators


@both_engines
def test_an_uplink_is_free_after_transmission_not_after_arrival(fidelity):
    line = Line(fidelity, nx.complete_graph(3))
    line.send(0.0, 0, 1)
    line.send(0.0, 0, 2)
    assert line.play() == [(0.011, 1), (0.012, 2)]


@both_engines
def test_two_senders_share_the_bandwidth_of_the_receivers_downlink(fidelity):
    line = Line(fidelity, nx.complete_graph(3), down_bps=np.array([1e6, 8e6, 8e6]))
    line.send(0.0, 1, 0)
    line.send(0.0, 2, 0)
    assert line.play() == [(0.018, 0), (0.026, 0)]


@both_engines
def test_simultaneous_messages_arrive_in_the_order_of_sending_not_of_peer_indices(fidelity):
    line = Line(fidelity, nx.complete_graph(6))
    order = [4, 1, 5, 2, 3]
    for sender in order:
        line.send(0.0, sender, 0)
    senders = []
    line.network.transport.on_delivery = lambda time_s, to, m: senders.append(m.sender)
    line.env.run()
    assert senders == order


@both_engines
@pytest.mark.parametrize("for_s", [0.02, 1.0, 59.0])
def test_messages_to_or_from_an_offline_peer_arrive_when_it_returns(fidelity, for_s):
    """An attacker must not be able to destroy a message in transit by an outage of less than a minute."""
    line = Line(fidelity, nx.complete_graph(3))
    line.env.at(0.5, lambda: line.network.set_down(1, True))
    line.send(0.499, 0, 1)
    line.send(0.5, 1, 2)
    line.env.at(0.5 + for_s, lambda: line.network.set_down(1, False))
    back_s = 0.5 + for_s + 0.011
    assert sorted(line.play()) == [(pytest.approx(back_s), 1), (pytest.approx(back_s), 2)]


@both_engines
@pytest.mark.parametrize(("outages", "later_s"), [([(9.5, 10.5)], 1.0), ([(9.5, 10.5), (10.9, 11.9)], 2.0)])
def test_a_bulk_transfer_resumes_after_an_outage_instead_of_restarting(fidelity, outages, later_s):
    """Otherwise, brief repeated outages could keep a large message from ever arriving."""

    def arrives_s(outages):
        line = Line(fidelity, nx.complete_graph(2))
        line.send(0.0, 0, 1, 10_000 * KB)
        for from_s, until_s in outages:
            line.env.at(from_s, lambda: line.network.set_down(1, True))
            line.env.at(until_s, lambda: line.network.set_down(1, False))
        [(time_s, _)] = line.play()
        return time_s

    assert arrives_s(outages) == pytest.approx(arrives_s([]) + later_s)


@both_engines
def test_messages_are_lost_if_their_receiver_stays_offline_beyond_the_connection_timeout(fidelity):
    line = Line(fidelity, nx.complete_graph(3))
    line.env.at(0.0, lambda: line.network.set_down(1, True))
    line.send(0.5, 0, 1)
    line.send(50.0, 2, 1)
    line.env.at(100.0, lambda: line.network.set_down(1, False))
    assert line.play() == [(100.011, 1)]


@both_engines
def test_overlapping_outages_of_sender_and_receiver_lose_no_message(fidelity):
    """Each outage is shorter than the connection timeout, but together they exceed it."""
    line = Line(fidelity, nx.complete_graph(3))
    for peer, from_s, until_s in ((1, 0.5, 55.0), (0, 30.0, 85.0)):
        line.env.at(from_s, lambda peer=peer: line.network.set_down(peer, True))
        line.env.at(until_s, lambda peer=peer: line.network.set_down(peer, False))
    line.send(0.6, 0, 1)
    assert line.play() == [(85.011, 1)]


@both_engines
def test_a_returning_peer_gets_a_missed_broadcast_from_another_neighbour(fidelity):
    """The neighbour that first relayed it has gone offline in the meantime."""
    line = Line(fidelity, nx.cycle_graph(5))
    for at_s, peer, is_down in ((0.1, 2, True), (1.0, 1, True), (2.0, 2, False)):
        line.env.at(at_s, lambda peer=peer, is_down=is_down: line.network.set_down(peer, is_down))
    line.env.at(0.5, lambda: line.network.broadcast(Message("X", 0, 0, None, 8, Traffic.CONTROL)))
    assert [peer for time_s, peer in line.play() if time_s > 2.0] == [2]


@both_engines
def test_the_median_delay_of_a_flood_only_doubles_with_sixteen_times_as_many_peers(fidelity):
    """The larger network needs only a few more hops of 10 ms each."""
    medians = []
    for n in (32, 512):
        line = Line(fidelity, nx.random_regular_graph(8, n, seed=1), up_bps=np.full(n, np.inf))
        line.env.at(0.0, lambda net=line.network: net.broadcast(Message("X", 0, 0, None, 8, Traffic.CONTROL)))
        medians.append(np.median([time_s for time_s, _ in line.play()]))
    assert medians[1] < 2.1 * medians[0]


def go_offline(line, host, *spans_s):
    for from_s, until_s in spans_s:
        line.env.at(from_s, lambda: line.network.set_down(host, True))
        line.env.at(until_s, lambda: line.network.set_down(host, False))


@both_engines
def test_messages_missed_during_an_outage_share_links_with_new_traffic(fidelity):
    """The control message arrives first, then two transfers of 100 ms together. A new one gets half an uplink."""
    line = Line(fidelity, nx.complete_graph(4))
    go_offline(line, 0, (0.5, 5.0))
    line.send(1.0, 1, 0, size=100 * KB)
    line.send(2.0, 2, 0, size=100 * KB)
    line.send(3.0, 2, 0)
    line.send(5.0, 1, 3, size=50 * KB)
    assert line.play() == [(5.011, 0), (5.11, 3), (5.21, 0), (5.21, 0)]


@both_engines
def test_messages_missed_during_an_outage_are_limited_by_the_senders_uplink(fidelity):
    line = Line(fidelity, nx.complete_graph(2), down_bps=np.full(2, 80e6))
    go_offline(line, 0, (0.5, 5.0))
    line.send(1.0, 1, 0, size=100 * KB)
    line.send(2.0, 1, 0, size=100 * KB)
    assert line.play() == [(5.11, 0), (5.21, 0)]


@both_engines
def test_a_peer_with_repeated_outages_receives_and_relays_a_broadcast_without_extra_bytes(fidelity):
    line = Line(fidelity, nx.path_graph(3))
    go_offline(line, 1, *((second + 0.001, second + 1.0) for second in range(10)))
    message = Message("X", 0, 0, None, 100 * KB - HEADER_BYTES, Traffic.CONTROL)
    line.env.at(0.5, lambda: line.network.broadcast(message))
    assert [(round(time_s), peer) for time_s, peer in line.play()] == [(10, 1), (10, 2)]
    assert list(line.network.bytes_by_class()["control"]) == [100 * KB, 100 * KB, 0]


@both_engines
def test_a_backlog_of_missed_broadcasts_does_not_delay_the_neighbours_own_messages(fidelity):
    """Attack: go offline while broadcasts pile up, so that their redelivery blocks a neighbour's uplink."""
    line = Line(fidelity, nx.path_graph(2))
    go_offline(line, 0, (0.5, 50.0))
    for number in range(5000):
        message = Message("X", number, 1, None, 2 * KB - HEADER_BYTES, Traffic.CONTROL)
        line.env.at(1.0, lambda message=message: line.network.broadcast(message))
    line.send(50.001, 1, line.network.host)
    arrivals = line.play()
    assert [time_s for time_s, peer in arrivals if peer] == [pytest.approx(50.06, abs=0.05)]
    assert (len(arrivals), arrivals[-1]) == (5001, (60.01, 0))


@both_engines
def test_a_returning_peer_gets_a_broadcast_once_although_two_neighbours_relayed_it(fidelity):
    line = Line(fidelity, nx.cycle_graph(4))
    go_offline(line, 2, (0.1, 2.0))
    line.env.at(0.5, lambda: line.network.broadcast(Message("X", 0, 0, None, 10 * KB, Traffic.CONTROL)))
    assert sorted(peer for _, peer in line.play()) == [1, 2, 3]


@both_engines
def test_transfers_that_share_a_downlink_are_delayed_by_the_length_of_an_outage_only_once(fidelity):
    """Three transfers of one second each, and an outage of 0.5 s, must end after 3.5 s."""
    line = Line(fidelity, nx.complete_graph(4))
    for source in (1, 2, 3):
        line.send(0.0, source, 0, size=1000 * KB)
    go_offline(line, 0, (2.8, 3.3))
    assert 3.5 <= line.play()[-1][0] <= 3.53


@both_engines
def test_after_an_outage_one_senders_backlog_does_not_delay_another_senders_message(fidelity):
    line, got_s = Line(fidelity, nx.complete_graph(3)), {}
    go_offline(line, 0, (0.5, 5.0))
    for number in range(500):
        line.send(1.0 + 0.004 * number, 1, 0, 2 * KB)
    line.send(4.5, 2, 0)
    line.network.transport.on_delivery = lambda time_s, _, message: got_s.update({message.sender: time_s})
    line.play()
    assert got_s == pytest.approx({2: 5.011, 1: 6.011})


@both_engines
def test_messages_missed_during_an_outage_are_not_redelivered_across_a_partition(fidelity):
    line = Line(fidelity, nx.path_graph(2))
    go_offline(line, 0, (1.0, 5.0))
    Schedule(line.env, line.network, [Spell(3.0, 30.0, split=((0,), (1,)))])
    line.send(2.0, 1, 0)
    assert line.play()[0][0] > 33.0
