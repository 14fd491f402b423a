"""What a TCP connection adds to the time that the lines need for a message.

A connection may have only so many bytes on their way, its window. What does not fit waits for an answer, one
round trip later, and every answer lets the window grow: it doubles each round trip until the line is full. One or
two packets leave at once, whatever the window is. Two ways to control congestion are known here:

BBR
    spreads a window evenly over a round trip, and keeps it while the connection is idle. At first it sends
    faster than it has measured, until losses show that this gains nothing. From then on it speeds up only while
    more than two packets of a message leave after the first answer. If ten seconds pass without a pause it looks
    for the shortest round trip: for 0.2 s only four packets are under way.
cubic
    sends a window at once, and halves it for every time-out that the connection has been idle.

A window that messages do not fill grows to twice of what was under way.

A lost packet is noticed when three later ones are answered, at the latest a quarter of a round trip after the
first answer; it costs nothing if the rest of the message takes longer than that. Behind the last packet nothing
comes: the sender notices by a time-out, counted from the last answer.

The functions are plain arithmetic on whole numbers. What limits a long message is in ``throughput``.

References
----------
N. Cardwell, Y. Cheng, C. S. Gunn, S. H. Yeganeh, V. Jacobson, "BBR: congestion-based congestion control", ACM
Queue 14(5), 2016, and Linux, net/ipv4/tcp_bbr.c. RFC 9438 (cubic), RFC 6928 (initial window), RFC 5681, section
4.1 (idle connections), RFC 8985 (detection of losses).
"""

from __future__ import annotations

from simdfl.network.clock import NEVER_NS

IDEAL, BBR, CUBIC = range(3)
CONTROLS = {"ideal": IDEAL, "tcp": BBR, "tcp_cubic": CUBIC}
"""What controls congestion, by the name of the transport."""

PACKET_BYTES = 1448
SHORT_BYTES = 2 * PACKET_BYTES
"""What leaves at once; anything longer is a flow."""
FIRST_WINDOW = 10 * PACKET_BYTES
FIRST_PACE = 2885 * FIRST_WINDOW // 1000
"""Bytes a round trip at which BBR begins: 2 / ln 2 times its first window."""
DUPLICATES = 3
"""A lost packet is sent again at once when so many later ones have been answered."""
START_LOSSES = 4
"""After so many losses without a time-out, BBR no longer sends faster than it has measured: it measures anew each
time, and has to find three times that it was not faster than the first time."""
PROBE_EVERY_NS = 10_000_000_000
PROBE_NS = 200_000_000
OPENED_NS = 3_000_000_000
"""Connections are opened within so long before a run begins."""
PROBE_BYTES = 4 * PACKET_BYTES
"""What may be on its way while BBR looks for the shortest round trip."""
MINIMUM_TIMEOUT_NS = 200_000_000
"""What Linux adds to the round trip, at least, for its retransmission time-out."""
MAXIMUM_TIMEOUT_NS = 60_000_000_000
"""Upper bound of the doubled time-out (RFC 6298, section 2.5)."""
MAXIMUM_ROUNDS = 1_000
"""So often is a packet sent again at most; reached only at losses far beyond what a link can be used at."""


def first_mark(phase: int) -> int:
    """Return when a connection has seen its shortest round trip before the run, at different moments.

    `phase` is one of 65,536.
    """
    return -(phase * OPENED_NS >> 16)


def stall(
    control: int,
    losses: int,
    now_ns: int,
    size_bytes: int,
    span_ns: int,
    slack_ns: int,
    round_trip_ns: int,
    window: int,
    mark_ns: int,
    flight: int,
    flight_ns: int,
) -> tuple[int, int, int, int, int]:
    """Return how long the lines stand idle for a message, and the connection's state afterwards.

    Parameters
    ----------
    control : int
        ``BBR`` or ``CUBIC``.
    losses : int
        How often BBR has measured anew because of losses, as :func:`after_loss` counts.
    now_ns : int
        When the message begins to leave.
    size_bytes, span_ns : int
        Its size, and how long the lines need for it.
    slack_ns : int
        How much less they would need if it had them for itself: others fill a pause, and end sooner for it.
    round_trip_ns : int
        Time until an answer comes.
    window : int
        Bytes that may be on their way.
    mark_ns : int
        For BBR the end of the last search for the shortest round trip, for cubic the end of the last message.
        A search begins with the first answer.
    flight, flight_ns : int
        Bytes sent within a round trip, and since when.

    Examples
    --------
    Ten packets and a round trip later twenty more, on a line that is hardly ever busy:

    >>> stall(CUBIC, 0, 0, 30 * PACKET_BYTES, 0, 0, 100, FIRST_WINDOW, 0, 0, 0)[:2]
    (100, 28960)
    """
    idle_ns = 0
    if now_ns >= flight_ns + round_trip_ns:  # all answers are there
        window = max(window, 2 * min(window, flight))
        flight, flight_ns = 0, now_ns
        if control == BBR and size_bytes > PROBE_BYTES:
            idle_ns = max(0, min(mark_ns - now_ns, size_bytes // PROBE_BYTES * round_trip_ns) - slack_ns)
            mark_ns = now_ns if now_ns >= mark_ns + PROBE_EVERY_NS else mark_ns
    if control == CUBIC:
        halvings = max(0, now_ns - mark_ns) // (round_trip_ns + MINIMUM_TIMEOUT_NS)
        window = max(FIRST_WINDOW, window >> min(halvings, 60))
    byte_ps, rest, is_full = span_ns * 1000 // size_bytes, size_bytes, False
    if flight > 0 and window < flight + rest:  # what does not fit waits for the answers to what is under way
        fits = max(0, window - flight)
        flight_ns += round_trip_ns
        idle_ns += max(0, flight_ns - now_ns - fits * byte_ps // 1000)
        window += min(window, flight)
        rest, flight = rest - fits, 0
    while rest > window and not is_full:
        busy_ns = window * byte_ps // 1000
        if busy_ns >= round_trip_ns:
            is_full = True
        else:
            idle_ns += round_trip_ns - busy_ns
            flight_ns += round_trip_ns
            rest -= window
            window *= 2
    if control == BBR and not is_full:
        has_started = losses >= START_LOSSES
        more, pace = (SHORT_BYTES, window // 2) if has_started else (-PACKET_BYTES, max(window, FIRST_PACE))
        pace_ns = max(0, rest + more) * (round_trip_ns // 1000) // pace * 1000
        idle_ns += max(0, pace_ns - rest * byte_ps // 1000)
    flight += rest
    needs_ns = span_ns + idle_ns
    left_ns = now_ns + needs_ns - mark_ns - PROBE_EVERY_NS
    if control == CUBIC:
        mark_ns = now_ns + needs_ns
    elif left_ns > 0:
        rounds = size_bytes // PROBE_BYTES * (left_ns // 1000) // (needs_ns // 1000 + 1)
        mark_ns = max(now_ns, mark_ns + PROBE_EVERY_NS) + round_trip_ns + PROBE_NS
        idle_ns += max(0, min(round_trip_ns + PROBE_NS, rounds * round_trip_ns) - slack_ns)
    return idle_ns, window, mark_ns, flight, flight_ns


def repair(behind: int, packets: int, span_ns: int, round_trip_ns: int, timeouts: int) -> tuple[int, int]:
    """Return how much later a message of `packets` is there as one was lost, and how many time-outs it had.

    `behind` packets follow the lost one; the message leaves in `span_ns`.

    >>> repair(0, 1, 0, 100, 0), repair(0, 9, 0, 100, 0), repair(4, 9, 0, 100, 0), repair(4, 8, 100, 100, 0)
    ((200000100, 1), (200000200, 1), (100, 0), (77, 0))
    """
    gap_ns, notices_ns = span_ns // packets, round_trip_ns // 4
    if behind >= DUPLICATES:
        notices_ns = min(notices_ns, DUPLICATES * gap_ns)
    if behind > 0:
        return max(0, round_trip_ns + notices_ns - gap_ns * behind), timeouts
    timeout_ns = min((round_trip_ns + MINIMUM_TIMEOUT_NS) << min(timeouts, 20), MAXIMUM_TIMEOUT_NS)
    return timeout_ns + (round_trip_ns if packets > 1 else 0), timeouts + 1


def after_loss(losses: int, timeouts: int, window: int, size_bytes: int) -> tuple[int, int]:
    """Return `losses` and `window` as BBR goes on after a message of `size_bytes` has lost packets.

    The window is measured anew. A time-out lets a connection that still starts begin to count again.

    >>> after_loss(2, 0, 90, 30), after_loss(2, 1, 90, 30), after_loss(START_LOSSES, 1, 50, 30)
    ((3, 60), (0, 60), (4, 50))
    """
    if losses < START_LOSSES:
        losses = 0 if timeouts > 0 else losses + 1
    return losses, min(window, 2 * size_bytes)


def resent_at(start_ns: int, round_trip_ns: int, heals_ns: int) -> int:
    """Return when TCP tries for the first time after a split has healed, at most ``NEVER_NS``."""
    if heals_ns >= NEVER_NS:
        return NEVER_NS
    timeout_ns = round_trip_ns + MINIMUM_TIMEOUT_NS
    while start_ns < heals_ns:
        start_ns += timeout_ns
        timeout_ns = min(2 * timeout_ns, MAXIMUM_TIMEOUT_NS)
    return start_ns
