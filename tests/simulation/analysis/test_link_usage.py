"""The table of links and the limits of transfers, between three peers with 1 MB/s and a latency of 10 ms."""

from types import SimpleNamespace

import networkx as nx
import numpy as np
import pytest

from simdfl.kernel import Environment, Inbox
from simdfl.network import Conditions, Message, Network, Traffic
from simdfl.network.message import HEADER_BYTES
from simdfl.rng import Rng
from simdfl.simulation.analysis.link_usage import link_rows, transfer_limits
from simdfl.simulation.recording.awaited import AwaitedTransfers

SERVER = 3


def world_after(sendings, until_s, down_bps=16e6, waiting=()):
    """Return a world in which messages of (source, target, bytes) have travelled; downlinks have 2 MB/s."""
    env = Environment()
    regions = (np.zeros(3, int), np.full((1, 1), 0.01), np.zeros((1, 1)))
    conditions = Conditions(*regions, np.zeros(3), np.full(3, 8e6), np.full(3, down_bps))
    network = Network(env, nx.path_graph(3), conditions, Rng(1), 0.0)
    awaited = AwaitedTransfers(observer=None)
    network.transport.on_awaited = awaited.note
    for host in waiting:
        network.attach(host, inbox := Inbox(env))
        inbox.collect("X", 0, 1)
    for source, target, size_bytes in sendings:
        network.send(Message("X", 0, source, None, size_bytes - HEADER_BYTES, Traffic.CONTROL), target)
    env.run(until=until_s)
    return SimpleNamespace(env=env, network=network, awaited=awaited)


def used_links(world):
    rows = [row for row in link_rows(world) if row["bytes"]]
    return {(row["source"], row["target"]): (row["bytes"], row["utilisation"], row["limiting_s"]) for row in rows}


def test_a_transfer_is_booked_on_each_of_its_links_and_its_time_on_the_slowest():
    assert used_links(world_after([(1, 2, 2_500_000)], until_s=10)) == {
        (1, -1): pytest.approx((2_500_000, 0.25, 2.5)),
        (-1, 2): pytest.approx((2_500_000, 0.125, 0)),
        (1, 2): (2_500_000, None, 0),
    }


def test_an_unlimited_link_has_its_exact_bytes_and_no_utilisation():
    links = used_links(world_after([(0, 2, 1000)], until_s=1, down_bps=np.inf))
    assert links == {(0, -1): (1000, pytest.approx(0.001), 0), (-1, 2): (1000, None, 0)}


def test_control_messages_that_are_still_queued_are_not_booked():
    assert used_links(world_after([(0, 1, 1000)] * 100, until_s=0.04))[0, -1] == pytest.approx((40_000, 1, 0))


@pytest.mark.parametrize(("source", "target"), [(0, 1), (1, 2), (2, 0), (0, SERVER), (SERVER, 0)])
def test_the_servers_links_are_listed_only_if_it_has_sent_or_received(source, target):
    rows = link_rows(world_after([(source, target, 1000)], until_s=1))
    uplinks = [row["source"] for row in rows if row["kind"] == "uplink"]
    assert uplinks == [0, 1, 2] + [SERVER] * (SERVER in (source, target))


@pytest.mark.parametrize(("waiting", "expected"), [((), {}), ((1,), {0: 1}), ((1, 2), {1: 3})])
def test_time_counts_once_for_the_last_transfer_that_somebody_awaits(waiting, expected):
    world = world_after([(0, 1, 1_000_000), (1, 2, 3_000_000)], until_s=10, waiting=waiting)
    assert {row["source"]: row["awaited_s"] for row in link_rows(world) if row["awaited_s"]} == pytest.approx(
        expected
    )
    for seconds in expected.values():
        assert transfer_limits(world)["latency"] == pytest.approx(0.01 / (seconds + 0.01))


def test_the_time_of_transfers_is_shared_among_six_causes():
    """Two peers and the server have six access links; those of the graph follow."""
    awaited = SimpleNamespace(
        totals_ns=lambda: {0: 1, 5: 20, 6: 15, "socket_buffer": 9, "loss": 25, "latency": 20, "host": 10}
    )
    shares = transfer_limits(SimpleNamespace(awaited=awaited, network=SimpleNamespace(host=2)))
    assert shares == {
        "access_link": 0.21,
        "graph_link": 0.15,
        "socket_buffer": 0.09,
        "loss": 0.25,
        "latency": 0.2,
        "host": 0.1,
    }


def test_where_nobody_waits_all_transfers_count():
    world = world_after([(0, 1, 1_000_000), (1, 2, 3_000_000)], until_s=10)
    assert transfer_limits(world)["latency"] == pytest.approx(0.02 / 4.02)
