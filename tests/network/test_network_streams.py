"""A stream of control messages obeys TCP like one long message; sparse ones never wait."""

from functools import partial
from random import Random

import networkx as nx
import numpy as np
import pytest
from test_network_conditions import KB, Line
from test_network_fidelities import conditions, note
from test_network_flows import far
from test_network_tcp import FREE, delays

from benchmarks.measured_flows import PAYLOAD_SHARE, read_flows
from simdfl.network.schedule import Schedule, Spell
from simdfl.rng import Rng
from tests.support.engines import both_engines


def arrivals_s(fidelity, count, size=2 * KB, mbps=100, latency_s=0.1, **more):
    links = {"up_bps": np.full(2, 1e6 * mbps), "down_bps": np.full(2, 1e6 * mbps), "transport": "tcp_cubic"}
    line = Line(fidelity, nx.complete_graph(2), region_latency_s=np.full((1, 1), latency_s), **links | more)
    for _ in range(count):
        line.send(0.0, 0, 1, size)
    return [time_s for time_s, _ in line.play()]


@both_engines
@pytest.mark.parametrize("streams", [1, 3])
def test_a_burst_leaves_in_windows_of_ten_twenty_and_forty_packets(fidelity, streams):
    rounds = delays(fidelity, "tcp_cubic", *[(0.0, 1)] * 70 * streams, connections=streams)
    assert rounds == sorted(([0] * 10 + [1] * 20 + [2] * 40) * streams)


@both_engines
def test_infrequent_messages_neither_wait_for_nor_grow_the_congestion_window(fidelity):
    rounds = delays(fidelity, "tcp", *[(k / 100, 1) for k in range(100)], *[(1.0, 1)] * 11)
    assert rounds == [0] * 110 + [1]


@both_engines
@pytest.mark.parametrize(("transport", "waits"), [("tcp", False), ("tcp_cubic", True), ("ideal", False)])
def test_only_cubic_repeats_slow_start_after_an_idle_period(fidelity, transport, waits):
    assert any(delays(fidelity, transport, *[(0.0, 1)] * 160, *[(9.0, 1)] * 100)[160:]) == waits


@both_engines
def test_four_megabytes_without_loss_take_as_long_as_in_ns_3(fidelity):
    """ns-3 3.37 needs 1.7 to 1.8 s at 100 Mbit/s and a round trip of 200 ms."""
    assert 1.7 < arrivals_s(fidelity, 2000)[-1] < 1.8


@both_engines
@pytest.mark.parametrize(
    "limit", [{"loss": 0.01}, {"loss": 0.05, "connections": 2}, {"socket_buffer_bytes": 1e5}]
)
def test_small_messages_take_as_long_as_the_same_bytes_in_one_flow(fidelity, limit):
    """Under packet loss or a small socket buffer, 2,000 messages of 2 kB are within 3 % of one of 4 MB."""
    whole_s = arrivals_s(fidelity, 1, 4000 * KB, **limit)[-1]
    assert arrivals_s(fidelity, 2000, **limit)[-1] == pytest.approx(whole_s, rel=0.03)


@pytest.mark.slow
def test_the_steady_rate_of_small_messages_is_within_20_percent_of_that_measured_over_real_tcp():
    for flow, measured_mbps in read_flows().items():
        if flow.loss <= 0.1:
            path = {"mbps": PAYLOAD_SHARE * flow.mbps, "latency_s": flow.round_trip_ms / 2000, "loss": flow.loss}
            times_s = arrivals_s("event", 40_000, 2896, transport=flow.transport, **path)
            mbps = 8e-6 * 2896 * 30_000 / (times_s[35_000] - times_s[5000])
            assert mbps == pytest.approx(np.median(measured_mbps), rel=0.2), flow


def test_messages_that_waited_for_a_window_leave_no_faster_than_the_uplink():
    line = far(down_bps=np.full(2, np.inf), up_bps=np.full(2, 8e6))
    for _ in range(40):
        line.send(0.0, 0, 1)
    assert np.diff([time_s for time_s, _ in line.play()]).min() == pytest.approx(0.001)


@both_engines
def test_a_connection_recovers_when_an_episode_of_loss_ends(fidelity):
    line = Line(fidelity, nx.complete_graph(2), transport="tcp_cubic", **FREE)
    Schedule(line.env, line.network, [Spell(0, 2, loss=0.6)])
    for at_s in [1.0] * 100 + [3.0]:
        line.send(at_s, 0, 1)
    assert (3.01, 1) in line.play()


def drawn_bursts(fidelity, seed):
    random = Random(seed)
    tcp = {"transport": random.choice(["tcp", "tcp_cubic"]), "socket_buffer_bytes": random.choice([5e4, 4e6])}
    links = conditions(5, Rng(seed).stream("lines"), loss=random.choice([0, 0, 0.02, 0.2]), **tcp)
    line = Line(fidelity, nx.wheel_graph(5), **vars(links))
    Schedule(line.env, line.network, [Spell(1, 1, scale_latency=2, loss=random.choice([0, 0.1]))])
    for step in range(200):
        message = note(step=step, sender=random.randrange(5), size=random.randrange(100, 2896))
        line.env.at(random.choice([0, 1.5, 9]), partial(line.network.broadcast, message))
    return line.play()


@pytest.mark.extended
@pytest.mark.parametrize("seed", range(12))
def test_python_and_compiled_engines_give_the_same_arrival_times_for_bursts_of_broadcasts_over_tcp(seed):
    assert drawn_bursts("kernel", seed) == drawn_bursts("event", seed)
