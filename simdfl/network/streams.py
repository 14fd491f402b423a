"""TCP's limit on a stream of control messages, for both engines.

A connection sends them in *windows*, and a window opens no sooner than a round trip after the one before. The
first holds ten packets, so sparse traffic never waits. Windows that follow each other closely double, as in slow
start, until they carry the goodput of a long flow (:mod:`simdfl.network.throughput`). Where loss allows less than
ten packets in a round trip, windows keep that size and open less often.
"""

from simdfl.network.clock import NEVER_NS, NS
from simdfl.network.tcp import CUBIC, FIRST_WINDOW, IDEAL, MAXIMUM_TIMEOUT_NS, MINIMUM_TIMEOUT_NS
from simdfl.network.throughput import steady_goodput

Tcp = tuple[int, int, float, float]
"""The congestion control, the number of parallel streams, the bytes of each one's send buffer, and the loss."""


def next_window(
    tcp: Tcp, round_trip_ns: int, now_ns: int, idle_ns: int, window: int, credit: int, opened_ns: int
) -> tuple[int, int, int]:
    """Return a connection's window, its unused bytes (`credit`), and when it opens.

    Call it when a message has overdrawn the credit, or follows a pause of over ``MINIMUM_TIMEOUT_NS``. A new
    connection has a window of 0.

    >>> next_window((CUBIC, 1, 4e6, 0.0), 100, 5, 0, 14_480, -60, 0)
    (28960, 28900, 100)
    """
    control, streams, buffer_bytes, loss = tcp
    least = streams * FIRST_WINDOW
    if control == IDEAL:
        return NEVER_NS, NEVER_NS, now_ns
    if not window:
        return least, least + credit, now_ns
    if control == CUBIC:
        window = max(least, window >> min(idle_ns // (round_trip_ns + MINIMUM_TIMEOUT_NS), 60))
    if credit >= 0:
        return window, min(window, credit), opened_ns
    rate = streams * steady_goodput(control, round_trip_ns / NS, loss, buffer_bytes).bytes_per_s / NS
    period_ns = max(round_trip_ns, int(min(least / rate, float(MAXIMUM_TIMEOUT_NS))))
    if now_ns < opened_ns + 2 * period_ns:
        window *= 2
    window = max(least, int(min(float(window), rate * round_trip_ns)))
    return window, window + credit, max(now_ns, opened_ns + period_ns)
