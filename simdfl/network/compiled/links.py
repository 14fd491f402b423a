"""The fidelity ``kernel``, compiled part: a copy leaves, by an uplink and a link.

The arithmetic is that of :mod:`simdfl.network.event`, statement by statement.
"""

from __future__ import annotations

import numpy as np

from simdfl.network import links, tcp
from simdfl.network.clock import NEVER_NS
from simdfl.network.compiled.code import entry_point, machine_code
from simdfl.network.compiled.kept import release
from simdfl.network.compiled.queue import N_FAR, N_FREE_CHUNKS, N_NEAR, put
from simdfl.network.compiled.rows import (
    ARRIVE,
    CONTROL,
    DOWN_PS,
    END_LINK,
    FIRST_LINK,
    FLIGHT,
    FLIGHT_NS,
    FLOW,
    FLOW_LINK,
    FLOW_MESSAGE,
    FREE_FLOW,
    FREE_PENDING,
    HEALS,
    IS_DOWN,
    LATE,
    LATENCY,
    LEVEL,
    LINK_SHIFT,
    LIVE,
    LOSSES,
    LOSSY,
    MASK,
    MESSAGE_SHIFT,
    N_FLOWS,
    N_FREE_FLOWS,
    NEXT_FLOW,
    PACE,
    PLACE,
    SENT,
    SIDE,
    SIZE,
    SOURCE,
    SPAN,
    SPREAD,
    TARGET,
    TCP_MARK,
    TOTAL,
    TRAFFIC,
    TRANSMISSIONS,
    UP_END,
    UP_FREE,
    UP_PS,
    UP_SHORT,
    WINDOW,
)
from simdfl.network.links import BINARY_PLACES, EVERYWHERE
from simdfl.network.tcp import IDEAL, MAXIMUM_ROUNDS, PACKET_BYTES, SHORT_BYTES

transmission = machine_code(links.transmission_ns)
stall, repair, resend_after = machine_code(tcp.stall), machine_code(tcp.repair), machine_code(tcp.resent_at)
learn = machine_code(tcp.after_loss)


@machine_code
def push(s, time, what, link, message):  # type: ignore[no-untyped-def]
    """Let something happen to a copy at `time`."""
    put(s, time, what | (link << LINK_SHIFT) | (message << MESSAGE_SHIFT))


@machine_code
def has_room(s, spare):  # type: ignore[no-untyped-def]
    """Return whether `spare` more entries and flows fit wherever they belong, and one more kept delivery."""
    return (
        s.queue[N_NEAR] + spare <= len(s.near)
        and s.queue[N_FAR] + spare <= len(s.far)
        and s.queue[N_FREE_CHUNKS] >= spare
        and s.numbers[FREE_PENDING] < len(s.pending)
        and s.numbers[N_FREE_FLOWS] >= 2 * spare
    )


@machine_code
def take_row(s):  # type: ignore[no-untyped-def]
    """Return a free row of the flows."""
    row = s.numbers[FREE_FLOW]
    s.numbers[FREE_FLOW] = s.flows[row, NEXT_FLOW]
    s.numbers[N_FREE_FLOWS] -= 1
    return row


@machine_code
def free_row(s, row):  # type: ignore[no-untyped-def]
    """Let a row of the flows be used again."""
    s.flows[row, NEXT_FLOW] = s.numbers[FREE_FLOW]
    s.numbers[FREE_FLOW] = row
    s.numbers[N_FREE_FLOWS] += 1


@machine_code
def join(s, line, host, free, short, now, own):  # type: ignore[no-untyped-def]
    """Let a flow share a line with those that are not through; `free` and `short` are columns of its host."""
    flows, start, level = s.flows, max(now, s.hosts[host, short]), own
    s.hosts[host, free] = max(start, s.hosts[host, free])
    left, first = s.hosts[host, free] - start, flows[line, NEXT_FLOW]
    while flows[line, N_FLOWS] > 0 and flows[line, N_FLOWS] * flows[first, LEVEL] <= flows[line, TOTAL] - left:
        flows[line, TOTAL] -= flows[first, LEVEL]
        flows[line, N_FLOWS] -= 1
        flows[line, NEXT_FLOW] = flows[first, NEXT_FLOW]
        free_row(s, first)
        first = flows[line, NEXT_FLOW]
    if flows[line, N_FLOWS] > 0:
        level += (flows[line, TOTAL] - left) // flows[line, N_FLOWS]
    row, before = take_row(s), line
    while flows[flows[before, NEXT_FLOW], LEVEL] < level:
        before = flows[before, NEXT_FLOW]
    flows[row, LEVEL], flows[row, NEXT_FLOW] = level, flows[before, NEXT_FLOW]
    flows[before, NEXT_FLOW] = row
    flows[line, TOTAL] += level
    flows[line, N_FLOWS] += 1
    s.hosts[host, free] += own


@machine_code
def carry_flow(s, line, host, free, short, link, ends, now, own):  # type: ignore[no-untyped-def]
    """Return when a flow is through that has joined a line now; `ends` is a column of its link's connection."""
    start, flows, earlier = max(now, s.hosts[host, short]), s.flows[line, N_FLOWS], s.connections[link, ends]
    end = min(s.hosts[host, free], start + flows * own)
    if flows > len(s.hosts):
        end = min(end, max(start, earlier) + len(s.hosts) * own)
    s.connections[link, ends] = max(earlier, end)
    return end


@machine_code
def mend(s, link, message, span, round_trip, offset):  # type: ignore[no-untyped-def]
    """Return the delay from lost packets."""
    source, size, tcp = np.int64(s.ends[link, SOURCE]), s.messages[message, SIZE], s.connections
    packets, timeouts, delay = -(-size // PACKET_BYTES), 0, 0
    for _ in range(MAXIMUM_ROUNDS):
        offset = (offset * 40503 + 30011) & MASK
        if s.losses[offset] > packets * s.loss[1]:
            break
        behind = int(s.losses[offset] / s.loss[1])
        more, timeouts = repair(behind, packets, span, round_trip, timeouts)
        packets = max(1, int(packets * s.loss[0])) if behind > 0 else 1
        resent = packets * PACKET_BYTES
        s.hosts[source, SENT + s.messages[message, TRAFFIC]] += resent
        s.hosts[source, UP_FREE] += transmission(resent, s.hosts[source, UP_PS])
        delay += more
        span = 0
    if delay > 0 and size > SHORT_BYTES:
        tcp[link, LOSSES], tcp[link, WINDOW] = learn(tcp[link, LOSSES], timeouts, tcp[link, WINDOW], size)
    return delay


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
def depart(s, now, link, message):  # type: ignore[no-untyped-def]
    """Let the first bit of a copy leave."""
    source, target = ends_of(s, link)
    size = s.messages[message, SIZE]
    is_flow, own = size > SHORT_BYTES, transmission(size, s.hosts[source, UP_PS])
    if is_flow:
        start, span = now, carry_flow(s, 2 * source, source, UP_FREE, UP_SHORT, link, UP_END, now, own) - now
    else:
        start, span = max(now, s.hosts[source, UP_SHORT]), own
        s.hosts[source, UP_SHORT] = start + own
        s.hosts[source, UP_FREE] = max(now, s.hosts[source, UP_FREE]) + own
    round_trip = 2 * s.links[link, LATENCY]
    offset = s.links[link, PLACE] & MASK
    delay = walk(s, link)
    s.hosts[source, SENT + s.messages[message, TRAFFIC]] += size
    s.numbers[TRANSMISSIONS] += 1
    here, there = s.hosts[source, SIDE], s.hosts[target, SIDE]
    if here != there and here != EVERYWHERE and there != EVERYWHERE:
        start = resend_after(start, round_trip, s.numbers[HEALS])
        if start >= NEVER_NS:
            return
    alone, late = max(own, transmission(size, s.hosts[target, DOWN_PS])), 0
    needs = max(span, alone)
    if is_flow and s.numbers[CONTROL] != IDEAL:
        late = wait_for_answers(s, link, start, size, needs, needs - alone, round_trip)
    if s.numbers[LOSSY]:
        late += mend(s, link, message, alone + late, round_trip, offset)
    s.messages[message, LIVE] += 1
    if not is_flow:
        push(s, start + delay + late, ARRIVE, link, message)
        return
    flow = take_row(s)
    s.flows[flow, FLOW_LINK], s.flows[flow, FLOW_MESSAGE] = link, message
    s.flows[flow, SPAN], s.flows[flow, LATE] = span, late
    put(s, start + delay, FLOW | (flow << LINK_SHIFT))


@machine_code
def wait_for_answers(s, link, start, size, needs, slack, round_trip):  # type: ignore[no-untyped-def]
    """Return how long TCP lets the lines stand idle."""
    tcp = s.connections
    idle, window, mark, flight, flight_ns = stall(
        s.numbers[CONTROL],
        tcp[link, LOSSES],
        start,
        size,
        needs,
        slack,
        round_trip,
        tcp[link, WINDOW],
        tcp[link, TCP_MARK],
        tcp[link, FLIGHT],
        tcp[link, FLIGHT_NS],
    )
    tcp[link, WINDOW], tcp[link, TCP_MARK] = window, mark
    tcp[link, FLIGHT], tcp[link, FLIGHT_NS] = flight, flight_ns
    return idle


@machine_code
def fan_out(s, now, host, but, message):  # type: ignore[no-untyped-def]
    """Do what :func:`depart` does with a short message on all links of a host but that to `but`, without losses.

    What the copies have in common is read and written once: nine in ten copies leave here.
    """
    first, end, start = s.hosts[host, FIRST_LINK], s.hosts[host, END_LINK], max(now, s.hosts[host, UP_SHORT])
    size = s.messages[message, SIZE]
    own = transmission(size, s.hosts[host, UP_PS])
    packed = ARRIVE | (message << MESSAGE_SHIFT)
    copies = 0
    for link in range(first, end):
        if s.ends[link, TARGET] != but:
            put(s, start + walk(s, link), packed | (link << LINK_SHIFT))
            start += own
            copies += 1
    if copies > 0:
        s.hosts[host, UP_SHORT] = start
        s.hosts[host, UP_FREE] = max(now, s.hosts[host, UP_FREE]) + copies * own
        s.hosts[host, SENT + s.messages[message, TRAFFIC]] += copies * size
        s.messages[message, LIVE] += copies
        s.numbers[TRANSMISSIONS] += copies


@machine_code
def share(s, now, link, message):  # type: ignore[no-untyped-def]
    """Let a flow share the uplink of its source, before any of those that leave with it does."""
    source = np.int64(s.ends[link, SOURCE])
    if s.messages[message, SIZE] > SHORT_BYTES and not s.hosts[source, IS_DOWN]:
        own = transmission(s.messages[message, SIZE], s.hosts[source, UP_PS])
        join(s, 2 * source, source, UP_FREE, UP_SHORT, now, own)


@entry_point
def share_all(s, sendings, row):  # type: ignore[no-untyped-def]
    """Let what actors sent at one instant share the uplinks, from `row` on; return at which there was no room.

    A row is a time, a link and a message.
    """
    while row < len(sendings) and has_room(s, 1):
        if sendings[row, 1] >= 0:
            share(s, sendings[row, 0], sendings[row, 1], sendings[row, 2])
        row += 1
    return row


@entry_point
def accept(s, sendings, row):  # type: ignore[no-untyped-def]
    """Transmit what actors sent from `row` on; return at which row there was no room."""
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
