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

from __future__ import annotations

from collections.abc import MutableSequence
from heapq import heapify, heappop, heappush
from math import frexp
from typing import NamedTuple

from simdfl.network.clock import NEVER_NS

NONE = -1
FEW_FLOWS = 24
"""Up to this many coupled flows are solved at every change."""
PATIENCE = 1 / 128
"""The share of its duration for which a flow among more may have to wait for a new rate."""
OUTSIDE, BORDER, INSIDE = range(3)
"""Whether a solution covers none, some or all of a link's flows."""
UNSET = -1.0


class LinkTable(NamedTuple):
    """Columns with a row for each link; those from `scope` on are scratch space of :func:`solve`."""

    capacity: MutableSequence[float]
    load: MutableSequence[float]
    users: MutableSequence[int]
    first: MutableSequence[int]
    """Head of the list of its active flows' crossings."""
    is_bottleneck: MutableSequence[int]
    tick_ns: MutableSequence[int]
    """When it may be solved again."""
    soonest_ns: MutableSequence[int]
    """When the first of its flows ends, by the last solution."""
    idle_ns: MutableSequence[float]
    """Its unused capacity up to `counted_ns`, as a time."""
    counted_ns: MutableSequence[int]
    limiting_ns: MutableSequence[float]
    """For how long it has limited flows, summed over these."""
    scope: MutableSequence[int]
    first_covered: MutableSequence[int]
    covered: MutableSequence[int]
    available: MutableSequence[float]
    unset: MutableSequence[int]
    spare: MutableSequence[float]


class FlowTable(NamedTuple):
    """Columns with a row for each flow; those from `is_covered` on are scratch space of :func:`solve`."""

    first: MutableSequence[int]
    end: MutableSequence[int]
    """Its crossings are ``range(first, end)``."""
    cap: MutableSequence[float]
    cap_cause: MutableSequence[int]
    """The row of the links that counts as its limit while it runs at its cap."""
    rate: MutableSequence[float]
    limit: MutableSequence[int]
    left: MutableSequence[float]
    """Bytes to go at `counted_ns`."""
    counted_ns: MutableSequence[int]
    began_ns: MutableSequence[int]
    alone_ns: MutableSequence[float]
    """Its duration on an idle network."""
    due_ns: MutableSequence[int]
    is_covered: MutableSequence[int]
    new_rate: MutableSequence[float]


class CrossingTable(NamedTuple):
    """Columns with a row for each link of each flow, chained by link."""

    flow: MutableSequence[int]
    link: MutableSequence[int]
    next: MutableSequence[int]
    previous: MutableSequence[int]
    next_covered: MutableSequence[int]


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


def count_idle(links: LinkTable, link: int, now_ns: int) -> None:
    """Bring a link's idle time up to date, before its load changes."""
    links.idle_ns[link] += (now_ns - links.counted_ns[link]) * (1.0 - links.load[link] / links.capacity[link])
    links.counted_ns[link] = now_ns


def count_progress(links: LinkTable, flows: FlowTable, flow: int, now_ns: int) -> None:
    """Bring a flow's bytes up to date, before its rate changes."""
    passed_ns = now_ns - flows.counted_ns[flow]
    if passed_ns:
        flows.left[flow] = max(0.0, flows.left[flow] - passed_ns * flows.rate[flow])
        flows.counted_ns[flow] = now_ns
        links.limiting_ns[flows.limit[flow]] += passed_ns


def solve(
    links: LinkTable, flows: FlowTable, crossings: CrossingTable, seed: int, now_ns: int, horizon_ns: int
) -> tuple[list[int], list[int], list[int], int]:
    """Give new rates to the flows of the link `seed`, and to all that depend on them and may be solved now.

    Returns
    -------
    moved : list of int
        The flows with a new end, if it is not after `horizon_ns`.
    solved, deferred : list of int
        The links that are up to date, and the bottlenecks that must be solved at their next tick.
    work : int
        The number of flows that were covered.
    """
    inside, touched = [seed], [seed]
    covered, gathered = inside[:0], 0  # an empty list of a type that numba knows
    _touch(links, seed, now_ns)
    links.scope[seed] = INSIDE
    while gathered < len(inside):
        while gathered < len(inside):
            _gather(links, flows, crossings, inside[gathered], now_ns, covered, touched, inside)
            gathered += 1
        for link in _fill(links, flows, crossings, covered, touched):
            if links.covered[link] < links.users[link]:
                _widen(links, link, now_ns, inside)
    moved = _apply_rates(flows, covered, now_ns, horizon_ns)
    solved, deferred = inside[:0], inside[:0]
    for link in touched:
        links.scope[link] = OUTSIDE
        links.load[link] = links.capacity[link] - links.spare[link]
        if links.covered[link] == links.users[link]:
            _set_tick(links, flows, crossings, link, now_ns, len(covered) > FEW_FLOWS)
            solved.append(link)
        elif links.is_bottleneck[link]:
            deferred.append(link)
    return moved, solved, deferred, len(covered)


def _touch(links: LinkTable, link: int, now_ns: int) -> None:
    count_idle(links, link, now_ns)
    links.scope[link], links.covered[link], links.first_covered[link] = BORDER, 0, NONE
    links.available[link] = links.capacity[link] - links.load[link]


def _widen(links: LinkTable, link: int, now_ns: int, inside: list[int]) -> None:
    """Let the solution cover all flows of a bottleneck, unless it was solved a moment ago."""
    if links.scope[link] == BORDER and links.tick_ns[link] <= now_ns:
        links.scope[link] = INSIDE
        inside.append(link)


def _gather(
    links: LinkTable,
    flows: FlowTable,
    crossings: CrossingTable,
    link: int,
    now_ns: int,
    covered: list[int],
    touched: list[int],
    inside: list[int],
) -> None:
    """Cover the flows of one link: their present rates become available on all their links."""
    entry = links.first[link]
    while entry != NONE:
        flow, entry = crossings.flow[entry], crossings.next[entry]
        if flows.is_covered[flow]:
            continue
        flows.is_covered[flow] = True
        covered.append(flow)
        count_progress(links, flows, flow, now_ns)
        for crossing in range(flows.first[flow], flows.end[flow]):
            other = crossings.link[crossing]
            if links.scope[other] == OUTSIDE:
                _touch(links, other, now_ns)
                touched.append(other)
                if links.is_bottleneck[other]:
                    _widen(links, other, now_ns, inside)
            crossings.next_covered[crossing], links.first_covered[other] = links.first_covered[other], crossing
            links.covered[other] += 1
            links.available[other] += flows.rate[flow]


def _fill(
    links: LinkTable, flows: FlowTable, crossings: CrossingTable, covered: list[int], touched: list[int]
) -> list[int]:
    """Raise all covered rates together, and fix each at its cap or first full link; return these links."""
    for link in touched:
        links.unset[link], links.spare[link] = links.covered[link], max(0.0, links.available[link])
        if links.covered[link] == links.users[link]:
            links.spare[link], links.is_bottleneck[link] = links.capacity[link], False
    # A level is a link's equal share, or a flow's cap under the flow's complement. Shares only ever rise.
    levels = [(links.spare[link] / links.unset[link], link) for link in touched if links.unset[link]]
    for flow in covered:
        flows.new_rate[flow] = UNSET
        levels.append((flows.cap[flow], ~flow))
    heapify(levels)
    full, unset = touched[:0], len(covered)
    while unset:
        level, link = heappop(levels)
        if link < 0:
            unset -= _fix(links, flows, crossings, ~link, level, flows.cap_cause[~link])
        elif links.unset[link] and links.spare[link] / links.unset[link] > level:
            heappush(levels, (links.spare[link] / links.unset[link], link))
        elif links.unset[link]:
            links.is_bottleneck[link], crossing = True, links.first_covered[link]
            full.append(link)
            while crossing != NONE:
                unset -= _fix(links, flows, crossings, crossings.flow[crossing], level, link)
                crossing = crossings.next_covered[crossing]
    return full


def _fix(links: LinkTable, flows: FlowTable, crossings: CrossingTable, flow: int, rate: float, limit: int) -> int:
    """Give a flow its rate unless it has one; return how many flows got one."""
    if flows.new_rate[flow] != UNSET:
        return 0
    flows.new_rate[flow], flows.limit[flow] = rate, limit
    for crossing in range(flows.first[flow], flows.end[flow]):
        link = crossings.link[crossing]
        links.spare[link] -= rate
        links.unset[link] -= 1
    return 1


def _apply_rates(flows: FlowTable, covered: list[int], now_ns: int, horizon_ns: int) -> list[int]:
    moved = covered[:0]
    for flow in covered:
        flows.is_covered[flow], rate = False, flows.new_rate[flow]
        if rate != flows.rate[flow]:
            flows.rate[flow], due_ns = rate, due_at(now_ns, flows.left[flow], rate)
            if due_ns != flows.due_ns[flow] and due_ns <= horizon_ns:
                moved.append(flow)
            flows.due_ns[flow] = due_ns
    return moved


def _set_tick(
    links: LinkTable, flows: FlowTable, crossings: CrossingTable, link: int, now_ns: int, is_crowded: bool
) -> None:
    """Set when a link may be solved again, from two lower bounds on the duration of its flows."""
    links.tick_ns[link], crossing = now_ns, links.first_covered[link]
    if not is_crowded:
        return
    soonest_ns, latest_ns, alone_ns = NEVER_NS, 0, float(NEVER_NS)
    while crossing != NONE:
        flow, crossing = crossings.flow[crossing], crossings.next_covered[crossing]
        # A flow that waits for a deferred link can get a higher rate at that link's tick.
        limit, due_ns = flows.limit[flow], flows.due_ns[flow]
        if links.covered[limit] < links.users[limit]:
            due_ns = min(due_ns, links.tick_ns[limit])
        if due_ns < soonest_ns:
            soonest_ns = due_ns
        if flows.began_ns[flow] > latest_ns:
            latest_ns = flows.began_ns[flow]
        if flows.alone_ns[flow] < alone_ns:
            alone_ns = flows.alone_ns[flow]
    links.soonest_ns[link] = soonest_ns
    links.tick_ns[link] = next_tick(now_ns, max(alone_ns, float(soonest_ns - latest_ns)))
