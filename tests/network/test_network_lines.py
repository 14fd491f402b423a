"""How messages share a peer's uplink and downlink."""

from __future__ import annotations

import networkx as nx
import numpy as np
import pytest
from test_network_conditions import KB, Line

from simdfl.network import Message, Traffic
from tests.support.engines import both_engines


@both_engines
def test_bulk_flows_share_an_uplink_equally_and_control_messages_leave_one_by_one(fidelity):
    """Three flows of 10 ms share the uplink: all have left after 30. Three messages of 1 ms follow each other."""
    line = Line(fidelity, nx.star_graph(3), down_bps=np.full(4, np.inf))
    for at_s, size in ((0.0, 10 * KB), (1.0, KB)):
        message = Message("X", 0, 0, None, size - 24, Traffic.CONTROL)
        line.env.at(at_s, lambda message=message: line.network.broadcast(message))
    assert line.play() == [(0.04, 1), (0.04, 2), (0.04, 3), (1.011, 1), (1.012, 2), (1.013, 3)]


@both_engines
def test_a_relay_shares_its_uplink_among_its_neighbours(fidelity):
    graph = nx.Graph([(0, 1), (1, 2), (1, 3)])
    line = Line(fidelity, graph)
    line.env.at(0.0, lambda: line.network.broadcast(Message("X", 0, 0, None, 10 * KB - 24, Traffic.CONTROL)))
    assert line.play() == [(0.02, 1), (0.05, 2), (0.05, 3)]


@both_engines
def test_a_long_upload_blocks_neither_control_messages_nor_a_short_flow(fidelity):
    """Beside an upload of one second, 1 kB leaves at once, and 10 kB get half of the uplink."""
    line = Line(fidelity, nx.complete_graph(3))
    line.send(0.0, 0, 1, size=1000 * KB)
    line.send(0.1, 0, 1, size=KB)
    line.send(0.2, 0, 2, size=10 * KB)
    line.send(0.3, 2, 1, size=KB)
    assert line.play() == [(0.111, 1), (0.23, 2), (0.311, 1), (1.021, 1)]


@both_engines
def test_flows_wait_for_queued_control_messages_and_then_share_the_uplink(fidelity):
    """A hundred messages of 1 ms, then two flows of 10 and 20 ms: the second one ends when all has left."""
    line = Line(fidelity, nx.complete_graph(3), down_bps=np.full(3, np.inf))
    for _ in range(100):
        line.send(0.0, 0, 1)
    line.send(0.0, 0, 1, size=10 * KB)
    line.send(0.0, 0, 2, size=20 * KB)
    assert line.play()[-2:] == [(0.13, 1), (0.14, 2)]


@both_engines
def test_two_flows_are_not_slowed_by_a_downlink_as_fast_as_both_uplinks_together(fidelity):
    line = Line(fidelity, nx.complete_graph(3), down_bps=np.full(3, 16e6))
    line.send(0.0, 0, 2, size=20 * KB)
    line.send(0.0, 1, 2, size=20 * KB)
    assert line.play() == [(0.03, 2), (0.03, 2)]


@both_engines
def test_a_slow_downlink_limits_the_flows_into_it(fidelity):
    """10 ms of upload each, 40 ms of download each: the last one is there after 80."""
    line = Line(fidelity, nx.complete_graph(3), down_bps=np.full(3, 2e6))
    line.send(0.0, 0, 2, size=10 * KB)
    line.send(0.0, 1, 2, size=10 * KB)
    assert line.play()[-1] == (0.09, 2)


@both_engines
def test_finished_flows_take_no_share_of_a_link(fidelity):
    """Beside a minute of upload, each message of 10 ms gets half of the uplink, however many came before."""
    line = Line(fidelity, nx.complete_graph(3), down_bps=np.full(3, np.inf))
    line.send(0.0, 0, 1, size=60_000 * KB)
    for k in range(50):
        line.send(1.0 + k, 0, 2, size=10 * KB)
    assert line.play()[:-1] == [(round(1.03 + k, 6), 2) for k in range(50)]


@both_engines
def test_an_overloaded_uplink_carries_no_more_than_its_capacity(fidelity):
    """It is given 1.5 s of uploads in each of 20 seconds, so it needs 30 s."""
    line = Line(fidelity, nx.complete_graph(3), down_bps=np.full(3, np.inf))
    for k in range(20):
        line.send(k, 0, 1, size=1000 * KB)
        for part in range(5):
            line.send(k + 0.1 + part / 10, 0, 2, size=100 * KB)
    assert line.play()[-1] == (30.01, 1)


@both_engines
def test_the_messages_of_one_connection_leave_one_after_another(fidelity):
    line = Line(fidelity, nx.complete_graph(2), down_bps=np.full(2, np.inf))
    for _ in range(2000):
        line.send(0.0, 0, 1, size=10 * KB)
    assert line.play() == [(round(0.01 + 0.01 * k, 6), 1) for k in range(1, 2001)]


@both_engines
@pytest.mark.parametrize("narrow", ["up_bps", "down_bps"])
def test_many_messages_on_one_connection_leave_other_connections_their_share_of_a_link(fidelity, narrow):
    """Beside 500 messages between peers 0 and 1, one of 10 ms between peers 0 and 2 takes 20 ms."""
    lines = {
        "up_bps": np.full(3, np.inf),
        "down_bps": np.full(3, np.inf),
        narrow: np.array([8e6, np.inf, np.inf]),
    }
    line, arrivals = Line(fidelity, nx.complete_graph(3), **lines), []
    line.network.transport.on_delivery = lambda time_s, to, sent: arrivals.append((time_s, sent.size_bytes))
    for at_s, other, size in [(0.0, 1, 100 * KB)] * 500 + [
        (1.0, 2, 10 * KB),
        (1.0, 2, 10 * KB),
        (2.0, 2, 10 * KB),
    ]:
        line.send(at_s, *((0, other) if narrow == "up_bps" else (other, 0)), size=size)
    line.play()
    assert [time_s for time_s, size in arrivals if size == 10 * KB] == pytest.approx([1.03, 1.05, 2.03])
    assert arrivals[-1][0] == pytest.approx(50.04)


@both_engines
def test_a_connection_gets_one_share_of_a_link_however_many_messages_it_has_queued(fidelity):
    """Two flows of 10 ms queue behind one of a second, which has half of the link from 0.2 s on."""
    line, arrivals = Line(fidelity, nx.complete_graph(3), down_bps=np.full(3, np.inf)), []
    line.network.transport.on_delivery = lambda time_s, to, sent: to == 2 and arrivals.append(time_s)
    for at_s, target, size in [(0.0, 2, 1000), (0.1, 2, 10), *[(0.2, 1, 100)] * 500, (0.3, 2, 10)]:
        line.send(at_s, 0, target, size=size * KB)
    line.play()
    assert arrivals == pytest.approx([1.81, 1.83, 1.85])
