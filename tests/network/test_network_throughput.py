"""A TCP stream's steady goodput follows its model's formulas; ``test_network_tcp`` compares with real TCP."""

import math

import pytest

from simdfl.network.tcp import BBR, CUBIC, IDEAL, PACKET_BYTES
from simdfl.network.throughput import stream_goodput

HUGE_BUFFER_BYTES = 1e9


def bbr_sending_share(round_trip_s):
    """Every ten seconds, BBR pauses for 0.2 s and a round trip."""
    return 10 / (10.2 + round_trip_s)


def congested_bytes_per_s(window, round_trip_s, loss):
    """Return a window's goodput. If no packet of it is acknowledged, timeouts double up to a minute."""
    unanswered = 1 - (1 - loss) ** 2
    part, whole = math.modf(window)
    all_unanswered = (1 - part) * unanswered**whole + part * unanswered ** (whole + 1)
    timeouts_s = sum(unanswered**k * min(60, 2**k * (round_trip_s + 0.2)) for k in range(500))
    return window * (1 - loss) * PACKET_BYTES / (round_trip_s + all_unanswered * timeouts_s)


@pytest.mark.parametrize(("control", "share"), [(CUBIC, 1), (BBR, bbr_sending_share(0.3)), (IDEAL, math.inf)])
def test_without_loss_two_thirds_of_the_socket_buffer_leave_in_each_round_trip(control, share):
    assert stream_goodput(control, 0.3, 0.0, 3e6) == (pytest.approx(share * 2e6 / 0.3), False)


@pytest.mark.parametrize(
    ("round_trip_s", "loss", "window"),
    [(0.16, 0.0001, 1.054 * 1600**0.75), (0.01, 0.03, 5), (0.01, 0.12, 2.5), (0.01, 0.8, 1)],
    ids=["cubic's response function", "Reno's", "with timeouts", "one packet"],
)
def test_under_loss_cubics_goodput_follows_the_window_of_its_response_function(round_trip_s, loss, window):
    expected = max(1, congested_bytes_per_s(window, round_trip_s, loss))
    assert stream_goodput(CUBIC, round_trip_s, loss, HUGE_BUFFER_BYTES) == (pytest.approx(expected), True)


@pytest.mark.parametrize(
    ("loss", "window"), [(0.2, 0.64 * 0.36 * (1.42 / (0.8 - 0.64)) ** 2), (0.5, 4)], ids=["shrunken", "least"]
)
def test_bbrs_window_shrinks_once_probing_no_longer_makes_up_for_the_loss(loss, window):
    expected = bbr_sending_share(0.1) * congested_bytes_per_s(window, 0.1, loss)
    assert stream_goodput(BBR, 0.1, loss, HUGE_BUFFER_BYTES) == (pytest.approx(expected), True)


@pytest.mark.parametrize("loss", [0.0001, 0.001, 0.02])
def test_bbrs_goodput_under_loss_is_limited_by_retransmissions_that_occupy_the_socket_buffer(loss):
    """The round trips for 1,000 packets are the maximum of as many geometric variables."""
    rounds = sum(1 - (1 - loss**k) ** 1000 for k in range(30))
    expected = bbr_sending_share(0.1) * 1000 * PACKET_BYTES / (0.1 * rounds)
    assert stream_goodput(BBR, 0.1, loss, 1500 * PACKET_BYTES) == (pytest.approx(expected, rel=1e-5), rounds > 2)
