"""The steady goodput of one TCP stream, from its socket buffer, round trip, packet loss and congestion control.

Two windows limit it, and the smaller one counts. The *send buffer* holds every byte until all before it are
acknowledged. The *congestion window* is what the algorithm sustains under random loss. Links are not considered
here, nor the start and the tail of a message (:mod:`simdfl.network.tcp`).

Only the basic operations and square roots are used, which give the same bits on every machine.

References
----------
RFC 9438, section 5.1 (cubic's response function). M. Mathis, J. Semke, J. Mahdavi, T. Ott, "The macroscopic
behavior of the TCP congestion avoidance algorithm", 1997. Linux, net/ipv4/tcp_bbr.c.
"""

from functools import lru_cache
from math import inf, sqrt
from typing import NamedTuple

from simdfl.network.clock import NS
from simdfl.network.tcp import (
    BBR,
    IDEAL,
    MAXIMUM_ROUNDS,
    MAXIMUM_TIMEOUT_NS,
    MINIMUM_TIMEOUT_NS,
    PACKET_BYTES,
    PROBE_BYTES,
    PROBE_EVERY_NS,
    PROBE_NS,
)

MEBIBYTE = 1 << 20
STOCK_BUFFER_BYTES = 4 * MEBIBYTE
"""Linux's default maximum of ``net.ipv4.tcp_wmem``."""
USABLE_SHARE = 2 / 3
"""Of the send buffer: Linux wakes a blocked writer only when a third of it is free."""
CUBIC_RESPONSE = 1.054
"""Cubic's mean window is this times (round trip in seconds / loss) ^ 3/4."""
RENO_RESPONSE = 0.75
"""Reno's mean window, with delayed acknowledgements, is the root of this over the loss."""
PROBE_GAIN = 1.25
"""BBR sends at this multiple of its bandwidth estimate in one of eight round trips."""
BEST_OF_EIGHT = 1.42
"""The expected maximum of eight normal draws, in standard deviations."""


class Goodput(NamedTuple):
    """What a stream carries, and whether packet loss limits that more than the size of the buffer does."""

    bytes_per_s: float
    is_limited_by_loss: bool


def steady_goodput(control: int, round_trip_s: float, loss: float, buffer_bytes: float) -> Goodput:
    """Return the goodput of a long stream on links of unlimited bandwidth.

    >>> round(8e-6 * steady_goodput(BBR, 0.2, 0.0, STOCK_BUFFER_BYTES).bytes_per_s)
    108
    """
    if control == IDEAL:
        return Goodput(inf, False)
    round_trip_s = max(round_trip_s, 1 / NS)
    packets = USABLE_SHARE * buffer_bytes / PACKET_BYTES
    per_s = lossless_per_s = packets / round_trip_s
    if loss:
        window = min(packets, _bbr_window(loss) if control == BBR else _cubic_window(round_trip_s, loss))
        congested_per_s = window * (1 - loss) / (round_trip_s + _timeouts_s(window, round_trip_s, loss))
        per_s = min(per_s / _rounds_to_deliver(packets, loss), congested_per_s)
    active = PROBE_EVERY_NS / (PROBE_EVERY_NS + PROBE_NS + round_trip_s * NS) if control == BBR else 1.0
    return Goodput(max(1.0, active * per_s * PACKET_BYTES), 2 * per_s < lossless_per_s)


stream_goodput = lru_cache(4096)(steady_goodput)


def _rounds_to_deliver(packets: float, loss: float) -> float:
    """Return the expected round trips until all of some packets have arrived; only then is their buffer free."""
    rounds, still_lost = 1.0, loss
    while packets * still_lost > 1e-6 and rounds < MAXIMUM_ROUNDS:
        rounds += 1 - _power(1 - still_lost, packets)
        still_lost *= loss
    return rounds


def _cubic_window(round_trip_s: float, loss: float) -> float:
    """Return cubic's mean window in packets; on short paths it grows like Reno's."""
    root = sqrt(round_trip_s / loss)
    return max(1.0, CUBIC_RESPONSE * root * sqrt(root), sqrt(RENO_RESPONSE / loss))


def _bbr_window(loss: float) -> float:
    """Return the packets a round trip at which BBR's bandwidth estimate stops decaying.

    The estimate is the highest recent delivery rate. It holds while probing makes up for the packets that are not
    acknowledged at once. Beyond that loss it shrinks, until windows are so small that chance fills the gap.
    """
    answered = (1 - loss) * (1 - loss)
    gap = (1 / PROBE_GAIN - answered) / BEST_OF_EIGHT
    return inf if gap <= 0 else max(PROBE_BYTES / PACKET_BYTES, answered * (1 - answered) / (gap * gap))


def _timeouts_s(window: float, round_trip_s: float, loss: float) -> float:
    """Return the expected pause in a round trip: if no packet is acknowledged, a timer doubles until one is."""
    unanswered, longest_s = 1 - (1 - loss) * (1 - loss), MAXIMUM_TIMEOUT_NS / NS
    chance, timeout_s, pause_s = _power(unanswered, window), round_trip_s + MINIMUM_TIMEOUT_NS / NS, 0.0
    while timeout_s < longest_s:
        pause_s += chance * timeout_s
        chance, timeout_s = chance * unanswered, 2 * timeout_s
    return pause_s + chance * longest_s / ((1 - loss) * (1 - loss))


def _power(base: float, exponent: float) -> float:
    """Return a power by squaring, linear between whole exponents: the last bit of ``**`` depends on libm."""
    whole = int(exponent)
    result = 1 - (exponent - whole) * (1 - base)
    while whole:
        result, base, whole = result * base if whole & 1 else result, base * base, whole >> 1
    return result
