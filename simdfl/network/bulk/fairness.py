"""Max-min fair rates by progressive filling, for the part of the network that a change can reach.

A change spreads only through *bottlenecks*, the links that limit some flow. :func:`solve` gathers the flows
connected in this way, and shares among them what all other flows leave. A crowded link is solved at most once in
a small fraction of its flows' duration (:func:`next_tick`), so n² flows need no n² solutions. Until then its
flows keep their rates, which never exceed its capacity.

The functions run as they stand, or compiled by numba. They use only IEEE's four basic operations, in a fixed
order, so every machine gets the same bits either way. Rates are bytes per nanosecond.

References
----------
D. Bertsekas, R. Gallager, "Data Networks", 2nd edition, 1992, section 6.5.2.
"""

from collections.abc import Sequence
from heapq import heapify, heappop, heappush
from math import frexp

from simdfl.network.bulk.agenda import Agenda, schedule, unschedule
from simdfl.network.bulk.rows import NONE, Crossing, Flow, Link
from simdfl.network.clock import NEVER_NS

FEW_FLOWS = 24
"""Up to this many coupled flows are solved at every change."""
PATIENCE = 1 / 128
"""The share of its duration for which a flow among more may have to wait for a new rate."""
OUTSIDE, BORDER, INSIDE = range(3)
"""Whether a solution covers none, some or all of a link's flows."""
UNSET = -1.0
LinkTable = Sequence[Link]
FlowTable = Sequence[Flow]
CrossingTable = Sequence[Crossing]


def next_tick(now_ns: int, duration_ns: float) -> int:
    """Return until when a flow of this duration may wait; a multiple of a power of two, so that links coincide.

    >>> next_tick(1000, 128 * 300.0)
    1024
    """
    shift = min(max(frexp(duration_ns * PATIENCE)[1] - 1, 0), 50)
    return ((now_ns >> shift) + 1) << shift


def due_at(now_ns: int, left: float, rate: float) -> int:
    """Return when `left` bytes are through at this rate."""
    if rate <= 0.0 or left / rate >= NEVER_NS - now_ns:
        return NEVER_NS
    return now_ns + int(left / rate + 0.5)


def count_idle(link: Link, now_ns: int) -> None:
    """Bring a link's idle time up to date, before its load changes."""
    link.idle_ns += (now_ns - link.counted_ns) * (1.0 - link.load / link.capacity)
    link.counted_ns = now_ns


def count_progress(links: LinkTable, flow: Flow, now_ns: int) -> None:
    """Bring a flow's bytes up to date, before its rate changes."""
    passed_ns = now_ns - flow.counted_ns
    if passed_ns:
        flow.left = max(0.0, flow.left - passed_ns * flow.rate)
        flow.counted_ns = now_ns
        links[flow.limit].limiting_ns += passed_ns


def plan(links: LinkTable, solutions: Agenda, row: int, now_ns: int) -> None:
    """Have a link solved at its next tick, unless that is planned for sooner."""
    at_ns = max(now_ns, links[row].tick_ns)
    place = solutions[row].place
    if not place or at_ns < solutions[place].time_ns:
        schedule(solutions, row, at_ns, row)


def solve(
    links: LinkTable, flows: FlowTable, crossings: CrossingTable, solutions: Agenda, ends: Agenda, now_ns: int
) -> int:
    """Give new rates to the flows of the first link that is due, and to dependent ones that may be solved now.

    Their ends move, and bottlenecks that must wait are planned. Return the number of flows that were covered.
    """
    seed = solutions[1].item
    inside = [seed]
    touched = [seed]
    covered = inside[:0]  # an empty list of a type that numba knows
    gathered = 0
    _touch(links[seed], now_ns)
    links[seed].scope = INSIDE
    while gathered < len(inside):
        while gathered < len(inside):
            _gather(links, flows, crossings, inside[gathered], now_ns, covered, touched, inside)
            gathered += 1
        for row in _fill(links, flows, crossings, covered, touched):
            if links[row].covered < links[row].users and _widen(links[row], now_ns):
                inside.append(row)  # noqa: PERF401, as numba compiles no generators here
    for row in covered:
        flow = flows[row]
        flow.is_covered = False
        if flow.new_rate != flow.rate:
            flow.rate = flow.new_rate
            flow.due_ns = due_at(now_ns, flow.left, flow.rate)
            schedule(ends, row, flow.due_ns, row)
    for row in touched:
        link = links[row]
        link.scope = OUTSIDE
        link.load = link.capacity - link.spare
        if link.covered == link.users:
            link.tick_ns = now_ns
            if len(covered) > FEW_FLOWS:
                _put_off_tick(links, flows, crossings, link, now_ns)
            unschedule(solutions, row)
        elif link.is_bottleneck:
            plan(links, solutions, row, now_ns)
    return len(covered)


def _touch(link: Link, now_ns: int) -> None:
    count_idle(link, now_ns)
    link.scope = BORDER
    link.covered = 0
    link.first_covered = NONE
    link.available = link.capacity - link.load


def _widen(link: Link, now_ns: int) -> bool:
    """Take a bottleneck into the solution, unless it was solved a moment ago; return whether it is new there."""
    is_new = link.scope == BORDER and link.tick_ns <= now_ns
    if is_new:
        link.scope = INSIDE
    return is_new


def _gather(
    links: LinkTable,
    flows: FlowTable,
    crossings: CrossingTable,
    row: int,
    now_ns: int,
    covered: list[int],
    touched: list[int],
    inside: list[int],
) -> None:
    """Cover the flows of one link: their present rates become available on all their links."""
    entry = links[row].first
    while entry != NONE:
        user = crossings[entry]
        entry = user.next
        flow = flows[user.flow]
        if flow.is_covered:
            continue
        flow.is_covered = True
        covered.append(user.flow)
        count_progress(links, flow, now_ns)
        for place in range(flow.first, flow.end):
            crossing = crossings[place]
            link = links[crossing.link]
            if link.scope == OUTSIDE:
                _touch(link, now_ns)
                touched.append(crossing.link)
                if link.is_bottleneck and _widen(link, now_ns):
                    inside.append(crossing.link)
            crossing.next_covered = link.first_covered
            link.first_covered = place
            link.covered += 1
            link.available += flow.rate


def _fill(
    links: LinkTable, flows: FlowTable, crossings: CrossingTable, covered: list[int], touched: list[int]
) -> list[int]:
    """Raise all covered rates together, and fix each at its cap or first full link; return these links."""
    # A level is a link's equal share, or a flow's cap under the flow's complement. Shares only ever rise.
    levels = []
    for row in touched:
        link = links[row]
        link.unset = link.covered
        link.spare = max(0.0, link.available)
        if link.covered == link.users:
            link.spare = link.capacity
            link.is_bottleneck = False
        if link.unset:
            levels.append((link.spare / link.unset, row))
    for row in covered:
        flows[row].new_rate = UNSET
        levels.append((flows[row].cap, ~row))
    heapify(levels)
    full = touched[:0]
    unset = len(covered)
    while unset:
        level, row = heappop(levels)
        if row < 0:
            unset -= _fix(links, crossings, flows[~row], level, flows[~row].cap_cause)
            continue
        link = links[row]
        if link.unset and link.spare / link.unset > level:
            heappush(levels, (link.spare / link.unset, row))
        elif link.unset:
            link.is_bottleneck = True
            full.append(row)
            place = link.first_covered
            while place != NONE:
                unset -= _fix(links, crossings, flows[crossings[place].flow], level, row)
                place = crossings[place].next_covered
    return full


def _fix(links: LinkTable, crossings: CrossingTable, flow: Flow, rate: float, limit: int) -> int:
    """Give a flow its rate unless it has one; return how many flows got one."""
    if flow.new_rate != UNSET:
        return 0
    flow.new_rate = rate
    flow.limit = limit
    for place in range(flow.first, flow.end):
        link = links[crossings[place].link]
        link.spare -= rate
        link.unset -= 1
    return 1


def _put_off_tick(links: LinkTable, flows: FlowTable, crossings: CrossingTable, link: Link, now_ns: int) -> None:
    """Set when a crowded link may be solved again, from two lower bounds on the duration of its flows."""
    soonest_ns = NEVER_NS
    latest_ns = 0
    alone_ns = float(NEVER_NS)
    place = link.first_covered
    while place != NONE:
        flow = flows[crossings[place].flow]
        place = crossings[place].next_covered
        # A flow that waits for a deferred link can get a higher rate at that link's tick.
        limit = links[flow.limit]
        if limit.covered < limit.users and limit.tick_ns < soonest_ns:
            soonest_ns = limit.tick_ns
        if flow.due_ns < soonest_ns:
            soonest_ns = flow.due_ns
        if flow.began_ns > latest_ns:
            latest_ns = flow.began_ns
        if flow.alone_ns < alone_ns:
            alone_ns = flow.alone_ns
    link.soonest_ns = soonest_ns
    link.tick_ns = next_tick(now_ns, max(alone_ns, float(soonest_ns - latest_ns)))


WITH_LISTS = (solve, _gather, _fill)
"""The functions that allocate memory."""
