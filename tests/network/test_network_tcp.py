"""TCP in the network: windows, idle connections, losses; and steps that were measured over real connections."""

from __future__ import annotations

import networkx as nx
import numpy as np
import pytest
from test_network_conditions import Line

from benchmarks.measured_flows import read_exchanges, read_flows, simulate_rounds
from benchmarks.measured_steps import read_cells, simulate
from simdfl.network.tcp import PACKET_BYTES
from simdfl.rng import Rng
from tests.support.engines import both_engines

FREE = {"up_bps": np.full(2, np.inf), "down_bps": np.full(2, np.inf), "socket_buffer_bytes": 2**31}
ROUND_TRIP_S = 0.02


def delays(fidelity, transport, *sendings, **lines):
    """Return how long messages from 0 to 1 take beyond the latency, in round trips; each is (when, packets)."""
    line = Line(fidelity, nx.complete_graph(2), transport=transport, **{**FREE, **lines})
    for at_s, packets in sendings:
        line.send(at_s, 0, 1, size=packets * PACKET_BYTES)
    arrivals = [time_s for time_s, _ in line.play()]
    return [
        round((time_s - at_s - ROUND_TRIP_S / 2) / ROUND_TRIP_S, 2)
        for time_s, (at_s, _) in zip(arrivals, sendings, strict=True)
    ]


@both_engines
def test_cubic_sends_ten_packets_and_twice_as_many_each_round_trip(fidelity):
    sendings = [(0.0, 10)], [(0.0, 11)], [(0.0, 30)], [(0.0, 31)], [(0.0, 70)], [(0.0, 71)]
    assert [delays(fidelity, "tcp_cubic", *sending)[0] for sending in sendings] == [0, 1, 1, 2, 2, 3]


@both_engines
def test_the_ideal_transport_has_no_slow_start(fidelity):
    assert delays(fidelity, "ideal", (0.0, 1000), (5.0, 1000)) == [0, 0]


@both_engines
def test_cubic_halves_its_window_for_every_timeout_of_idleness(fidelity):
    """150 packets leave a window of 160; it has 80, 40, 20 packets after one, two, three time-outs of 0.22 s."""
    for idle_s, packets in ((0.1, 160), (0.25, 80), (0.5, 40), (0.7, 20), (60.0, 10)):
        assert delays(fidelity, "tcp_cubic", (0.0, 150), (0.08 + idle_s, packets))[1] == 0
        assert delays(fidelity, "tcp_cubic", (0.0, 150), (0.08 + idle_s, packets + 1))[1] == 1


@both_engines
def test_bbr_keeps_its_window_while_idle_and_spreads_it_over_a_round_trip(fidelity):
    """A message that is sent again and again takes half a round trip to leave, however long it has been idle."""
    later = delays(fidelity, "tcp", *[(1.0 + 0.5 * k, 100) for k in range(10)])
    assert later[0] > 3
    assert later[-1] == pytest.approx(0.5, abs=0.02)


@both_engines
def test_bbr_probes_the_round_trip_every_ten_seconds_on_a_busy_link_but_not_on_an_idle_one(fidelity):
    """At 8 Mbit/s, 250 packets keep the link busy for 0.36 s in every 0.5 s; ten packets leave it idle."""
    slow = {"up_bps": np.full(2, 8e6)}
    busy = np.array(delays(fidelity, "tcp", *[(0.5 * k, 250) for k in range(80)], **slow))
    held_s = 0.5 * np.flatnonzero(busy > np.median(busy) + 5)
    assert 2 <= len(held_s) <= 4
    assert np.diff(held_s).min() >= 10
    assert max(delays(fidelity, "tcp", *[(0.5 * k, 10) for k in range(80)], **slow)[5:]) < 1


@both_engines
def test_a_second_message_waits_for_acknowledgements_once_the_congestion_window_is_full(fidelity):
    """The window is ten packets and eight are in flight, so two more leave at once, and a third must wait."""
    assert delays(fidelity, "tcp_cubic", (0.0, 8), (0.005, 2)) == [0, 0]
    assert delays(fidelity, "tcp_cubic", (0.0, 8), (0.005, 3)) == [0, 0.75]


@both_engines
def test_slow_start_costs_no_more_time_once_the_window_fills_the_link(fidelity):
    """8 Mbit/s carry 14 packets per round trip, so only the first window of ten packets leaves the link idle."""
    slow = {"up_bps": np.full(2, 8e6)}
    packet = PACKET_BYTES * 8 / 8e6 / ROUND_TRIP_S
    expected = 1000 * packet + 1 - 10 * packet
    assert delays(fidelity, "tcp_cubic", (0.0, 1000), **slow)[0] == pytest.approx(expected, abs=0.01)


@both_engines
def test_a_loss_costs_a_round_trip_inside_a_message_and_a_timeout_at_its_end(fidelity):
    """2,000 messages of ten packets, one in a hundred lost: the shares' deviations are 0.002 and 0.006."""
    waits = delays(fidelity, "ideal", *[(float(k), 10) for k in range(2000)], loss=0.01)
    rounds = np.array(waits)
    assert np.mean(rounds > 5) == pytest.approx(0.01, abs=0.012)
    assert np.mean((rounds > 0) & (rounds < 5)) == pytest.approx(1 - 0.99**9, abs=0.03)
    assert set(rounds[(rounds > 0) & (rounds < 5)]) <= {1, 1.25, 2.25, 2.5}
    assert min(rounds[rounds > 5]) == 12  # the last answer after one, then 0.2 s and another one


@both_engines
def test_after_some_losses_bbr_no_longer_sends_faster_than_it_has_measured(fidelity):
    """After losses, BBR paces a message of 14 packets over 1.14 round trips, as measured; at first, under 0.5."""
    waits = np.array(delays(fidelity, "tcp", *[(float(k), 14) for k in range(400)], loss=0.01))
    assert np.min(waits[:5]) < 0.5
    assert np.median(waits[200:]) == pytest.approx(1.14, abs=0.01)


@both_engines
def test_a_loss_early_in_a_long_message_costs_only_its_bytes(fidelity):
    line = {"loss": 0.001, "up_bps": np.full(2, 8e6)}
    plain = delays(fidelity, "ideal", (0.0, 1000), up_bps=np.full(2, 8e6))[0]
    late = np.array(delays(fidelity, "ideal", *[(10.0 * k, 1000) for k in range(200)], **line)) - plain / 0.999
    assert np.mean(late > 0.02) < 0.1  # 63 % have lost a packet


CELLS = read_cells()


def describe(cell):
    return f"{cell.condition}-{cell.transport}-{cell.traffic}-{cell.n_peers}-{cell.parameters}"


TCP = [cell for cell in CELLS if cell.transport == "tcp"]


@pytest.mark.parametrize("cell", [cell for cell in TCP if not cell.remark], ids=describe)
def test_simulated_step_times_are_within_15_percent_of_those_measured_over_real_tcp(cell):
    assert simulate(cell) == pytest.approx(cell.median_s, rel=0.15)


def test_at_most_six_of_over_forty_real_tcp_measurements_are_excluded_from_the_validation():
    assert len(TCP) > 40
    assert sum(bool(cell.remark) for cell in TCP) < 7


@pytest.mark.slow
def test_over_three_quarters_of_step_times_with_cubic_are_within_15_percent_of_measured_ones():
    """The exceptions have buffer overflows, or hundreds of packets per round trip."""
    cells = [cell for cell in CELLS if cell.transport == "tcp_cubic" and not cell.remark]
    near = [abs(simulate(cell) / cell.median_s - 1.0) < 0.15 for cell in cells]
    assert len(near) > 20
    assert np.mean(near) > 0.75


def test_the_seed_decides_which_packets_are_lost():
    cell = next(cell for cell in TCP if cell.condition == "loss")
    assert len({simulate(cell, seed=seed) for seed in range(4)}) > 1
    assert Rng(1).stream("loss").random() != Rng(2).stream("loss").random()


def test_long_flows_have_the_throughput_measured_over_real_tcp():
    """The simulation is within 20 % of the measured median for up to 10 % of packet loss.

    Above that, real runs differ fivefold and more, so it need only be within a factor of four of their range.
    """
    for flow, measured_mbps in read_flows().items():
        mbps = 8 * flow.megabytes / simulate_rounds(flow)
        if flow.loss <= 0.1:
            assert mbps == pytest.approx(np.median(measured_mbps), rel=0.2), flow
        else:
            assert min(measured_mbps) / 4 < mbps < 4 * max(measured_mbps), flow


def test_rounds_of_large_messages_take_as_long_as_real_ones():
    """Each simulated round matches the median measured over real TCP, within its stated tolerance."""
    assert len(read_exchanges()) >= 12
    for exchange in read_exchanges():
        assert simulate_rounds(exchange) == pytest.approx(exchange.median_s, rel=exchange.tolerance), exchange
