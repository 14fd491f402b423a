"""The delay that TCP's slow start and loss recovery add to a message's transmission time.

The congestion window limits the bytes in flight. The rest of a message waits a round trip for acknowledgements
(ACKs), and the window doubles in each round trip until the link is saturated. Messages of one or two packets are
in ``streams``. A window that messages do not fill grows to twice the bytes in flight.

*BBR* paces a window over a round trip, and keeps it while idle. In start-up it sends faster than its bandwidth
estimate, until losses show that this gains nothing. From then on it speeds up only while more than two packets of
a message leave after the first ACK. After ten busy seconds it probes the minimum round trip (ProbeRTT), with only
four packets in flight for 0.2 s.

*Cubic* sends a window in one burst, and halves it for every retransmission timeout that it spends idle.

A loss is detected when three later packets are acknowledged, or a quarter of a round trip after the first such
ACK. It adds no delay if the rest of the message takes longer than that. A lost last packet is detected only by a
timeout, counted from the last ACK.

All functions use integer arithmetic. The steady rate of a long flow is in ``throughput``.

References
----------
N. Cardwell, Y. Cheng, C. S. Gunn, S. H. Yeganeh, V. Jacobson, "BBR: congestion-based congestion control", ACM
Queue 14(5), 2016, and Linux, net/ipv4/tcp_bbr.c. RFC 9438 (cubic), RFC 6928 (initial window), RFC 5681, section
4.1 (idle connections), RFC 8985 (detection of losses).
"""

from simdfl.network.clock import NEVER_NS

IDEAL, BBR, CUBIC = range(3)
CONTROLS = {"ideal": IDEAL, "tcp": BBR, "tcp_cubic": CUBIC}
"""What controls congestion, by the name of the transport."""

PACKET_BYTES = 1448
SHORT_BYTES = 2 * PACKET_BYTES
"""Maximum size of a control message; anything longer is a flow."""
FIRST_WINDOW = 10 * PACKET_BYTES
FIRST_PACE = 2885 * FIRST_WINDOW // 1000
"""Bytes a round trip at which BBR begins: 2 / ln 2 times its first window."""
DUPLICATES = 3
"""Number of duplicate ACKs that trigger a fast retransmit."""
START_LOSSES = 4
"""Losses without a timeout after which BBR leaves start-up.

Each loss renews its bandwidth estimate, and three estimates must fail to exceed the first.
"""
PROBE_EVERY_NS = 10_000_000_000
PROBE_NS = 200_000_000
OPENED_NS = 3_000_000_000
"""Length of the period before a run in which connections are opened."""
PROBE_BYTES = 4 * PACKET_BYTES
"""Bytes in flight during BBR's ProbeRTT."""
MINIMUM_TIMEOUT_NS = 200_000_000
"""What Linux adds to the round trip, at least, for its retransmission time-out."""
MAXIMUM_TIMEOUT_NS = 60_000_000_000
"""Upper bound of the doubled time-out (RFC 6298, section 2.5)."""
MAXIMUM_ROUNDS = 1_000
"""Maximum retransmissions of a packet; reached only at loss rates that make a link unusable."""


def first_mark(phase: int) -> int:
    """Return when a connection last measured its minimum round trip before the run; this staggers ProbeRTT.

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
    """Return how long a message stalls on the congestion window, and the connection's new state.

    Parameters
    ----------
    control : int
        ``BBR`` or ``CUBIC``.
    losses : int
        How often BBR has measured anew because of losses, as :func:`after_loss` counts.
    now_ns : int
        When the message begins to leave.
    size_bytes, span_ns : int
        Its size, and its transmission time.
    slack_ns : int
        The part of that time due to competing flows, which use the link during a stall and so end sooner.
    round_trip_ns : int
        Time until an ACK arrives.
    window : int
        Bytes that may be on their way.
    mark_ns : int
        For BBR the end of the last ProbeRTT, for cubic the end of the last message.
        A probe begins with the first ACK.
    flight, flight_ns : int
        Bytes sent within a round trip, and since when.

    Examples
    --------
    Ten packets and a round trip later twenty more, on a link of unlimited bandwidth:

    >>> stall(CUBIC, 0, 0, 30 * PACKET_BYTES, 0, 0, 100, FIRST_WINDOW, 0, 0, 0)[:2]
    (100, 28960)
    """
    idle_ns = 0
    if now_ns >= flight_ns + round_trip_ns:  # everything is acknowledged
        window = max(window, 2 * min(window, flight))
        flight, flight_ns = 0, now_ns
        if control == BBR and size_bytes > PROBE_BYTES:
            idle_ns = max(0, min(mark_ns - now_ns, size_bytes // PROBE_BYTES * round_trip_ns) - slack_ns)
            mark_ns = now_ns if now_ns >= mark_ns + PROBE_EVERY_NS else mark_ns
    if control == CUBIC:
        halvings = max(0, now_ns - mark_ns) // (round_trip_ns + MINIMUM_TIMEOUT_NS)
        window = max(FIRST_WINDOW, window >> min(halvings, 60))
    byte_ps, rest, is_full = span_ns * 1000 // size_bytes, size_bytes, False
    if flight > 0 and window < flight + rest:  # the excess waits for the ACKs of the bytes in flight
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
    """Return the delay that one lost packet adds to a message of `packets`, and the number of timeouts.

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

    The window is measured anew. A time-out during start-up resets the count of losses.

    >>> after_loss(2, 0, 90, 30), after_loss(2, 1, 90, 30), after_loss(START_LOSSES, 1, 50, 30)
    ((3, 60), (0, 60), (4, 50))
    """
    if losses < START_LOSSES:
        losses = 0 if timeouts > 0 else losses + 1
    return losses, min(window, 2 * size_bytes)


def resent_at(start_ns: int, round_trip_ns: int, heals_ns: int) -> int:
    """Return the time of TCP's first retransmission after a partition has healed, at most ``NEVER_NS``."""
    if heals_ns >= NEVER_NS:
        return NEVER_NS
    timeout_ns = round_trip_ns + MINIMUM_TIMEOUT_NS
    while start_ns < heals_ns:
        start_ns += timeout_ns
        timeout_ns = min(2 * timeout_ns, MAXIMUM_TIMEOUT_NS)
    return start_ns
