"""Departure over an uplink in the compiled engine.

The arithmetic is that of :mod:`simdfl.network.event`, statement by statement.
"""

import numpy as np

from simdfl.network import links, streams, tcp
from simdfl.network.clock import NEVER_NS
from simdfl.network.compiled.code import entry_point, machine_code
from simdfl.network.compiled.kept import release
from simdfl.network.compiled.queue import N_FAR, N_FREE_CHUNKS, N_NEAR, put
from simdfl.network.compiled.rows import (
    ARRIVE,
    CARRIED,
    CONTROL,
    CREDIT,
    DOWN_PS,
    END_LINK,
    FIRST_LINK,
    FREE,
    FREE_PENDING,
    HEALS,
    IS_DOWN,
    IS_METERED,
    LATENCY,
    LINK_SHIFT,
    LIVE,
    LOSSY,
    MESSAGE_SHIFT,
    METERED,
    OPENED,
    PLACE,
    SENT,
    SIDE,
    SIZE,
    SOURCE,
    SPREAD,
    STREAMS,
    TARGET,
    TRAFFIC,
    TRANSMISSIONS,
    UP_GIVEN,
    UP_PS,
    UP_SHORT,
    WINDOW,
)
from simdfl.network.links import BINARY_PLACES, EVERYWHERE, MASK, PACE
from simdfl.network.tcp import FIRST_WINDOW, MINIMUM_TIMEOUT_NS

transmission = machine_code(links.transmission_ns)


@machine_code
def push(s, time, what, link, message):  # type: ignore[no-untyped-def]
    """Schedule an event for a copy at `time`."""
    put(s, time, what | (link << LINK_SHIFT) | (message << MESSAGE_SHIFT))


@machine_code
def has_room(s, spare):  # type: ignore[no-untyped-def]
    """Return whether `spare` more entries fit wherever they belong, and one more kept delivery."""
    return (
        s.queue[N_NEAR] + spare <= len(s.near)
        and s.queue[N_FAR] + spare <= len(s.far)
        and s.queue[N_FREE_CHUNKS] >= spare
        and s.numbers[FREE_PENDING] < len(s.pending)
    )


@machine_code
def occupy(s, host, now, own):  # type: ignore[no-untyped-def]
    """Queue a transmission of duration `own` on a host's uplink; return when it starts."""
    start = max(now, s.hosts[host, UP_SHORT])
    s.hosts[host, UP_SHORT] = start + own
    s.hosts[host, UP_GIVEN] += own
    return start


@machine_code
def admit(s, link, start, size, own):  # type: ignore[no-untyped-def]
    """Return when TCP lets a message leave that has the uplink from `start` on."""
    row = s.links[link]
    start = max(start, row[FREE])
    idle = start - row[FREE]
    row[CREDIT] -= size
    if row[CREDIT] < 0 or (idle > MINIMUM_TIMEOUT_NS and row[WINDOW] > FIRST_WINDOW):
        settings = (s.numbers[CONTROL], s.numbers[STREAMS], s.loss[2], s.loss[0])
        row[WINDOW], row[CREDIT], row[OPENED] = streams.next_window(
            settings, 2 * row[LATENCY], start, idle, row[WINDOW], row[CREDIT], row[OPENED]
        )
        start = max(start, row[OPENED])
    row[FREE] = start + own
    return start


@machine_code
def ends_of(s, link):  # type: ignore[no-untyped-def]
    """Return source and target of a link."""
    return np.int64(s.ends[link, SOURCE]), np.int64(s.ends[link, TARGET])


@machine_code
def walk(s, link):  # type: ignore[no-untyped-def]
    """Return the latency of a link's next copy, jitter included."""
    place = s.links[link, PLACE] & MASK
    s.links[link, PLACE] = place + PACE
    return s.links[link, LATENCY] + ((s.links[link, SPREAD] * s.jitter[place]) >> BINARY_PLACES)


@machine_code
def count_sent(s, host, message, size):  # type: ignore[no-untyped-def]
    """Count bytes of a message that have left a host."""
    s.hosts[host, SENT + s.messages[message, TRAFFIC]] += size
    s.numbers[METERED] += size * s.hosts[host, IS_METERED]


@machine_code
def depart(s, now, link, message):  # type: ignore[no-untyped-def]
    """Let the first bit of a copy leave."""
    source, target = ends_of(s, link)
    size = s.messages[message, SIZE]
    own = transmission(size, s.hosts[source, UP_PS])
    start = admit(s, link, occupy(s, source, now, own), size, own)
    s.links[link, CARRIED] += size
    round_trip = 2 * s.links[link, LATENCY]
    offset = s.links[link, PLACE] & MASK
    delay = walk(s, link)
    count_sent(s, source, message, size)
    s.numbers[TRANSMISSIONS] += 1
    here, there = s.hosts[source, SIDE], s.hosts[target, SIDE]
    if here != there and here != EVERYWHERE and there != EVERYWHERE:
        start = tcp.resent_at(start, round_trip, s.numbers[HEALS])
        if start >= NEVER_NS:
            return
    if s.numbers[LOSSY]:
        span = max(own, transmission(size, s.hosts[target, DOWN_PS]))
        late, _, resent = links.draw_repairs(s.losses, s.loss[0], s.loss[1], size, span, round_trip, offset)
        count_sent(s, source, message, resent)
        s.links[link, CARRIED] += resent
        occupy(s, source, now, transmission(resent, s.hosts[source, UP_PS]))
        delay += late
    s.messages[message, LIVE] += 1
    push(s, start + delay, ARRIVE, link, message)


@machine_code
def fan_out(s, now, host, but, message):  # type: ignore[no-untyped-def]
    """Do what :func:`depart` does on all links of a host but that to `but`, without losses.

    What the copies have in common is read and written once: nine in ten copies leave here.
    """
    first, end, start = s.hosts[host, FIRST_LINK], s.hosts[host, END_LINK], max(now, s.hosts[host, UP_SHORT])
    size = s.messages[message, SIZE]
    own = transmission(size, s.hosts[host, UP_PS])
    packed = ARRIVE | (message << MESSAGE_SHIFT)
    copies = 0
    for link in range(first, end):
        if s.ends[link, TARGET] != but:
            put(s, admit(s, link, start, size, own) + walk(s, link), packed | (link << LINK_SHIFT))
            s.links[link, CARRIED] += size
            start += own
            copies += 1
    if copies > 0:
        s.hosts[host, UP_SHORT] = start
        s.hosts[host, UP_GIVEN] += copies * own
        count_sent(s, host, message, copies * size)
        s.messages[message, LIVE] += copies
        s.numbers[TRANSMISSIONS] += copies


@entry_point
def accept(s, sendings, row):  # type: ignore[no-untyped-def]
    """Transmit rows of a time, a link and a message, from `row` on; return at which row there was no room."""
    while row < len(sendings):
        if not has_room(s, 1):
            return row
        link, message = sendings[row, 1], sendings[row, 2]
        if link < 0:  # the last row of each sending: the message is finished if no copy left
            release(s, message, 0)
        elif not s.hosts[s.ends[link, SOURCE], IS_DOWN]:
            depart(s, sendings[row, 0], link, message)
        row += 1
    return row
