"""Bulk transfers obey arithmetic, and agree with a plain loop and with SimGrid."""

import json
import shutil
import subprocess
from functools import partial
from pathlib import Path
from random import Random

import networkx as nx
import numpy as np
import pytest
from random_flows import Case
from test_network_conditions import KB, Line, go_offline

from simdfl.network import Message, Traffic
from simdfl.network.bulk import flows
from simdfl.network.bulk.fairness import count_idle
from simdfl.network.schedule import Schedule, Spell
from tests.support.engines import both_engines

MB = 1000 * KB


@pytest.mark.parametrize("seed", range(16))
def test_flows_end_at_the_times_of_a_reference_that_solves_all_rates_at_every_event(seed):
    """The error is below 0.001 % for up to 24 flows, and below 3 % for more."""
    case = Case(seed)
    assert case.largest_error(case.by_plain_loop()) < (0.03 if len(case.flows) > 24 else 1e-5)


@pytest.mark.slow
def test_flow_completion_times_are_within_3_percent_of_simgrid_in_a_hundred_random_cases():
    python = shutil.which("python3", path="/usr/bin")
    if not python or subprocess.run([python, "-c", "import simgrid"], capture_output=True).returncode:
        pytest.skip("needs SimGrid: apt-get install python3-simgrid")
    errors = []
    for case in (Case(seed, most_peers=20) for seed in range(1000, 1100)):
        asked = json.dumps({"links": case.links, "flows": case.flows})
        told = subprocess.check_output(
            [python, Path(__file__).with_name("simgrid_peer.py")], input=asked, text=True
        )
        errors.append(case.largest_error(json.loads(told)))
    print(f"largest error of a case: median {np.median(errors):.2%}, at most {max(errors):.2%}")
    assert max(errors) < 0.03


def test_an_all_to_all_exchange_needs_at_most_about_forty_rate_computations_per_flow():
    n, random = 30, Random(0)
    line = Line("event", nx.complete_graph(n))
    for source, target in nx.complete_graph(n, nx.DiGraph).edges:
        line.send(random.uniform(0, 0.1), source, target, MB)
    assert line.play()[-1][0] == pytest.approx(n - 1, rel=0.02)
    assert line.network.transport.bulk.flows.work < 40 * n * n


@pytest.mark.parametrize("seed", range(12))
def test_through_bandwidth_drops_partitions_and_outages_no_link_exceeds_its_capacity_or_loses_bytes(seed):
    case, random = Case(seed, most_peers=8), Random(seed)
    loss = random.choice([0.0, 0.05])
    env, network, ends_s = case.stage(loss=loss)
    Schedule(env, network, [Spell(4, 4, scale_bandwidth=0.2), Spell(random.uniform(0, 9), 3, split=((0, 1),))])
    for peer in random.sample(range(case.n), 2):
        env.at(at_s := random.uniform(0, 15), partial(network.set_down, peer, True))
        env.at(at_s + random.uniform(0, 9), partial(network.set_down, peer, False))
    before = {}
    for second in range(40):
        env.run(until=second + 1)
        network.transport.count_unfinished()
        now = network.transport.bytes_between()
        for link, capacity in case.links.items():
            pairs = [pair for pair, flow in zip(case.pairs, case.flows) if link in flow[2]]
            carried = sum(now[pair] - before.get(pair, 0) for pair in pairs)
            assert carried <= capacity * (0.2 if 4 <= second < 8 else 1) + 100
        before = now
    env.run()
    total = sum(size for _, size, _ in case.flows)
    assert None not in ends_s
    assert network.transport.received_bytes.sum() == total
    assert network.transport.sent_bytes.sum() == pytest.approx(total / (1 - loss), rel=1e-4)


def lone_s(transport, size, mbps, latency_s, loss, buffer, streams):
    links = {"up_bps": np.full(2, 1e6 * mbps), "down_bps": np.full(2, 1e10), "loss": loss}
    tcp = {"transport": transport, "socket_buffer_bytes": buffer, "connections": streams}
    line = Line("event", nx.complete_graph(2), region_latency_s=np.full((1, 1), latency_s), **links, **tcp)
    line.send(0.0, 0, 1, size)
    return line.play()[0][0]


@pytest.mark.parametrize("transport", ["ideal", "tcp", "tcp_cubic"])
def test_a_worse_link_never_speeds_up_a_lone_transfer(transport):
    random = Random(transport)
    for _ in range(25):
        good = {"size": int(10 ** random.uniform(4, 9)), "mbps": 10 ** random.uniform(0, 3.5), "streams": 2}
        good |= {"latency_s": 10 ** random.uniform(-3, -0.5), "buffer": 10 ** random.uniform(5, 8)}
        good |= {"loss": random.choice([0, 10 ** random.uniform(-4, -1)])}
        good_s, factor = lone_s(transport, **good), random.uniform(1.05, 3)
        worse = {"mbps": good["mbps"] / factor, "buffer": good["buffer"] / factor, "streams": 1}
        worse |= {"latency_s": good["latency_s"] * factor, "loss": good["loss"] * factor or 0.01}
        for key, value in worse.items():
            assert lone_s(transport, **good | {key: value}) >= good_s - 1e-5, (good, key, value)


@both_engines
@pytest.mark.parametrize(
    ("spell", "expected_s"),
    [
        (Spell(1, scale_bandwidth=0.1), 1 + 90),
        (Spell(0, 2, scale_bandwidth=0.1), 2 + 9.8),
        (Spell(1, 4, loss=0.5), 10 + 2),
        (Spell(1, 3, split=((0,),)), 10 + 0.22 * (1 + 2 + 4 + 8)),
    ],
)
def test_a_running_transfer_responds_to_a_change_of_bandwidth_or_loss_and_to_a_partition(
    fidelity, spell, expected_s
):
    line = Line(fidelity, nx.complete_graph(2))
    Schedule(line.env, line.network, [spell])
    line.send(0.0, 0, 1, 10 * MB)
    assert line.play() == [(pytest.approx(expected_s + 0.01), 1)]


def test_a_rise_in_latency_slows_a_running_transfer_that_its_socket_buffer_limits():
    """Two thirds of a buffer of 15 kB in each round trip: 500 kB/s at 20 ms, and 125 kB/s at 80 ms."""
    line = Line("event", nx.complete_graph(2), transport="tcp_cubic", socket_buffer_bytes=15 * KB)
    Schedule(line.env, line.network, [Spell(10, scale_latency=4)])
    line.send(0.0, 0, 1, 10 * MB)
    assert line.play() == [(pytest.approx(10 + 40, rel=0.01), 1)]


@both_engines
@pytest.mark.parametrize(("host", "for_s", "arrivals_s"), [(0, 500, [510.01]), (1, 65, [75.01]), (1, 75, [])])
def test_an_outage_pauses_a_transfer_and_only_a_long_outage_of_the_receiver_drops_it(
    fidelity, host, for_s, arrivals_s
):
    line = Line(fidelity, nx.complete_graph(2))
    go_offline(line, host, (1, 1 + for_s))
    line.send(0.0, 0, 1, 10 * MB)
    assert [time_s for time_s, _ in line.play()] == arrivals_s
    assert line.network.transport.sent_bytes.sum() == pytest.approx((10 if arrivals_s else 1) * MB, abs=1)


def test_a_message_in_slow_start_does_not_cross_a_partition():
    line = Line("event", nx.complete_graph(2), transport="tcp_cubic", region_latency_s=np.full((1, 1), 0.5))
    Schedule(line.env, line.network, [Spell(1, 30, split=((0,),))])
    line.send(0.0, 0, 1, 200 * KB)
    assert 33 < line.play()[0][0] < 45


@both_engines
@pytest.mark.parametrize(("source", "target"), [(0, 2), (2, 1)], ids=["uplink", "downlink"])
def test_control_messages_take_bandwidth_from_a_bulk_flow_on_the_same_link(fidelity, source, target):
    """They need half of the link, so a flow of one second takes two."""
    line, ends_s = Line(fidelity, nx.complete_graph(3)), {}
    line.network.transport.on_delivery = lambda time_s, to, sent: ends_s.update({sent.size_bytes: time_s})
    for k in range(800):
        line.send(k / 250, source, target, 2 * KB)
    line.send(0.1, 0, 1, MB)
    line.play()
    assert ends_s[MB] == pytest.approx(2.11, rel=0.01)


def test_another_class_of_traffic_shares_a_connection_instead_of_queuing():
    line = Line("event", nx.complete_graph(2))
    line.send(0.0, 0, 1, MB)
    line.env.at(0.1, lambda: line.network.send(Message("BLOCK", 0, 0, None, 10 * KB - 24, Traffic.CHAIN), 1))
    assert line.play() == [(0.13, 1), (1.02, 1)]


@pytest.mark.parametrize("transport", ["tcp", "tcp_cubic"])
def test_a_queued_message_does_not_overtake_one_in_slow_start(transport):
    line = Line("event", nx.complete_graph(2), transport=transport, region_latency_s=np.full((1, 1), 0.3))
    for _ in range(3):
        line.send(0.0, 0, 1, MB)
    assert np.diff([time_s for time_s, _ in line.play()]).min() >= 1 - 1e-5


def far(routing="direct", **more):
    """Two peers with 1 Gbit/s and a round trip of 200 ms, over which 1 MB spends 1.2 s in slow start."""
    links = {"up_bps": np.full(2, 1e9), "down_bps": np.full(2, 1e9), "region_latency_s": np.full((1, 1), 0.1)}
    return Line("event", nx.complete_graph(2), routing, **links | {"transport": "tcp"} | more)


@pytest.mark.parametrize("at_s", [0.01, 0.073, 0.5, 1.2])
def test_an_outage_delays_a_message_in_slow_start_by_the_outages_duration(at_s):
    calm, struck = far(), far()
    go_offline(struck, 0, (at_s, at_s + 0.001))
    for line in (calm, struck):
        line.send(0.0, 0, 1, MB)
    assert struck.play()[0][0] == pytest.approx(calm.play()[0][0] + 0.001, abs=1e-5)


def test_a_message_in_slow_start_is_slowed_by_a_drop_of_bandwidth():
    line = far()
    Schedule(line.env, line.network, [Spell(0.1, scale_bandwidth=1e-4)])
    line.send(0.0, 0, 1, MB)
    assert line.play()[0][0] == pytest.approx(80, rel=0.02)


@pytest.mark.parametrize("routing", ["direct", "overlay"])
@pytest.mark.parametrize(
    ("outage_s", "more"),
    [*(((k / 20, 9.5), {}) for k in range(160, 185, 2)), ((8, 80), {"transport": "tcp_cubic", "loss": 0.01})],
)
def test_a_receivers_outage_neither_loses_nor_doubles_a_download(routing, outage_s, more):
    line = far(routing, **more)
    go_offline(line, 1, outage_s)
    line.send(0.0, 0, 1, 100 * MB)
    assert len(line.play()) == 1
    assert line.network.transport.received_bytes.sum() == pytest.approx(100 * MB, abs=100)


def test_transport_callbacks_report_each_transfers_true_arrival_time_and_bytes():
    case, copies, changes = Case(2), [], []
    env, network, ends_s = case.stage(loss=0.05)
    network.transport.on_copy, network.transport.on_bulk = copies.append, lambda *told: changes.append(told)
    Schedule(env, network, [Spell(0.5, 4, scale_bandwidth=0.2)])
    env.run()
    assert sorted(copy.arrives_s for copy in copies) == sorted(ends_s)
    assert sum(copy.sent_bytes for copy in copies) == network.transport.sent_bytes.sum()
    for at_s in ends_s:
        under_way = sum(size for (start_s, size, _), end_s in zip(case.flows, ends_s) if start_s <= at_s < end_s)
        assert sum(change for time_s, _, change in changes if time_s <= at_s) == under_way


def test_a_receiver_estimates_its_remaining_download_times_from_queues_and_current_rates():
    line, seen = Line("event", nx.complete_graph(3)), []
    for source in (1, 1, 2):
        line.send(0, source, 0, MB)
    for at_s in (1, 9):
        line.env.at(at_s, lambda: seen.append([needs_s for _, needs_s in line.network.incoming(0)]))
    line.play()
    assert seen == [pytest.approx([1, 3, 1]), []]


def test_an_unsaturated_link_gets_back_the_capacity_of_a_flow_that_stops():
    """Of 10 bytes/ns, two capped flows use 2 + 3 for 100 ns, and then the second uses 3 for 200 ns."""
    link = flows.Flows([10.0])
    for cap in (2.0, 3.0):
        flow = link.add([0])
        link.set_cap(flow, cap, cause=0)
        flows.send(link.tables.rows, flow, 10_000, now_ns=0)
    flows.stop(link.tables.rows, 0, now_ns=100)
    count_idle(link.tables.rows.links[0], now_ns=300)
    assert link.tables.rows.links[0].idle_ns == pytest.approx(0.5 * 100 + 0.7 * 200)


def test_a_new_flows_bottleneck_is_the_link_that_offers_it_the_smallest_share():
    """It would get all 6 bytes/ns of the first link, and half of the second's 10."""
    links = flows.Flows([6.0, 10.0])
    for path in ([1], [0, 1]):
        flow = links.add(path)
        links.set_cap(flow, np.inf, cause=0)
        flows.send(links.tables.rows, flow, 1000, now_ns=0)
    assert links.limiting_ns(now_ns=7) == [0, 2 * 7]


@both_engines
@pytest.mark.parametrize("cancelled", range(3))
def test_a_connection_sends_its_remaining_messages_after_a_queued_one_is_cancelled(fidelity, cancelled):
    line = Line(fidelity, nx.complete_graph(2))
    messages = [Message("X", step, 0, None, MB - 24, Traffic.CONTROL) for step in range(3)]
    for message in messages:
        line.network.send(message, 1)
    assert line.network.transport.cancel(messages[cancelled], 0, 1) == MB
    line.send(0.5, 0, 1, MB)
    assert line.play() == [(1.01, 1), (2.01, 1), (3.01, 1)]


@both_engines
def test_an_event_that_one_delivery_causes_precedes_the_next_delivery(fidelity):
    line = Line(fidelity, nx.complete_graph(2))

    def hear(time_s, target, message):
        line.log.append(time_s)
        line.env.at(time_s + 0.5, lambda: line.log.append(line.env.now))

    line.network.transport.on_delivery = hear
    for _ in range(2):
        line.send(0.0, 0, 1, MB)
    assert line.play() == pytest.approx([1.01, 1.51, 2.01, 2.51])


@both_engines
def test_a_bulk_broadcast_is_relayed_while_other_flows_go_on(fidelity):
    line = Line(fidelity, nx.path_graph(3))
    line.network.broadcast(Message("X", 0, 0, None, MB - 24, Traffic.CHAIN))
    line.send(0.0, 2, 0, 5 * MB)
    assert line.play() == [(1.01, 1), (2.02, 2), (5.01, 0)]


@both_engines
def test_a_message_survives_a_short_outage_although_the_one_before_it_has_expired(fidelity):
    line = Line(fidelity, nx.complete_graph(2))
    for at_s, back_s in ((0, 100), (200, 201.5)):
        line.send(at_s, 0, 1, MB)
        go_offline(line, 1, (at_s + 0.5, back_s))
    assert line.play() == [(202.01, 1)]


@both_engines
def test_metered_bytes_include_retransmissions_and_count_only_the_selected_senders(fidelity):
    line = Line(fidelity, nx.complete_graph(2), loss=0.2)
    line.network.transport.meter([0])
    line.send(0.0, 0, 1, MB)
    line.send(0.0, 1, 0, 2 * MB)
    line.play()
    assert line.network.transport.metered_bytes == MB / 0.8
