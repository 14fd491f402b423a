"""Fluid flows over time: they start and stop, links are solved when due, and the next end is known.

The owner of a flow answers its end with :func:`send` or :func:`stop`.
"""

from collections.abc import Iterable, Sequence
from itertools import compress, count
from math import inf

from simdfl.network.bulk.agenda import schedule, unschedule
from simdfl.network.bulk.fairness import (
    CrossingTable,
    LinkTable,
    count_idle,
    count_progress,
    due_at,
    next_tick,
    plan,
)
from simdfl.network.bulk.rows import NONE, Flow, Link, State
from simdfl.network.bulk.tables import Tables
from simdfl.network.clock import NEVER_NS


class Flows:
    """The tables of flows on links of these capacities, in bytes per nanosecond."""

    def __init__(self, capacities: Sequence[float]) -> None:
        self.tables = Tables()
        self.tables.reserve("links", len(capacities))
        self.tables.reserve("solutions", len(capacities) + 1)
        for link, capacity in zip(self.tables.rows.links, capacities):
            link.capacity = capacity
            link.first = NONE
        self._n_flows = self._n_crossings = 0

    @property
    def work(self) -> int:
        """How many rates have been computed."""
        return self.tables.rows.common[0].work

    def add(self, path: Sequence[int]) -> int:
        """Return a new, idle flow over these links, all of finite capacity."""
        row = self._n_flows
        first = self._n_crossings
        self._n_flows += 1
        self._n_crossings += len(path)
        self.tables.reserve("flows", self._n_flows)
        self.tables.reserve("ends", self._n_flows + 1)
        self.tables.reserve("crossings", self._n_crossings)
        flow = self.tables.rows.flows[row]
        flow.first = first
        flow.end = self._n_crossings
        for place, link in enumerate(path, first):
            crossing = self.tables.rows.crossings[place]
            crossing.flow = row
            crossing.link = link
        return row

    def set_cap(self, row: int, cap: float, cause: int) -> None:
        """Limit the rate of an idle flow; its time at that rate is booked on the link `cause`."""
        flow = self.tables.rows.flows[row]
        flow.cap = cap
        flow.cap_cause = cause

    def set_capacities(self, capacities: Iterable[float], now_ns: int) -> None:
        """Change the links, while all flows are idle."""
        for link, capacity in zip(self.tables.rows.links, capacities):
            count_idle(link, now_ns)
            link.capacity = capacity

    def limiting_ns(self, now_ns: int) -> list[float]:
        """Return for how long each link has limited flows so far, summed over these."""
        times_ns = self.tables.column("links", "limiting_ns")
        for row in compress(count(), self.tables.column("flows", "is_active")):
            flow = self.tables.rows.flows[row]
            times_ns[flow.limit] += now_ns - flow.counted_ns
        return times_ns


def send(state: State, row: int, size_bytes: float, now_ns: int) -> None:
    """Let a flow end after `size_bytes` from now, whether it is idle or active."""
    links = state.links
    flow = state.flows[row]
    if flow.is_active:
        count_progress(links, flow, now_ns)
    else:
        _join(links, state.crossings, flow, now_ns)
    flow.left = size_bytes
    flow.began_ns = now_ns
    flow.alone_ns = size_bytes / rate_alone(links, state.crossings, flow)
    for place in range(flow.first, flow.end):
        link = state.crossings[place].link
        if links[link].tick_ns > now_ns and _hurry(links[link], flow, now_ns) and state.solutions[link].place:
            plan(links, state.solutions, link, now_ns)
    if flow.rate:
        flow.due_ns = due_at(now_ns, size_bytes, flow.rate)
        schedule(state.ends, row, flow.due_ns, row)
    else:
        plan(links, state.solutions, flow.limit, now_ns)


def rate_alone(links: LinkTable, crossings: CrossingTable, flow: Flow) -> float:
    """Return a flow's rate on an idle network."""
    rate = flow.cap
    for place in range(flow.first, flow.end):
        rate = min(rate, links[crossings[place].link].capacity)
    return rate


def likely_rate(links: LinkTable, crossings: CrossingTable, flow: Flow) -> float:
    """Return a flow's rate; if it has none, the spare capacity or equal share that it can expect of its links."""
    if flow.rate:
        return flow.rate
    rate = flow.cap
    for place in range(flow.first, flow.end):
        link = links[crossings[place].link]
        share = link.capacity / (link.users + (not flow.is_active))
        rate = min(rate, max(share, link.capacity - link.load))
    return rate


def _join(links: LinkTable, crossings: CrossingTable, flow: Flow, now_ns: int) -> None:
    """Put a flow on its links: at its cap if all have room for that, else waiting for the tightest."""
    flow.is_active = True
    flow.rate = flow.cap
    flow.limit = flow.cap_cause
    flow.counted_ns = now_ns
    flow.due_ns = NEVER_NS
    least = inf
    for place in range(flow.first, flow.end):
        crossing = crossings[place]
        link = links[crossing.link]
        crossing.previous = NONE
        crossing.next = link.first
        if link.first != NONE:
            crossings[link.first].previous = place
        link.first = place
        link.users += 1
        if link.load + flow.cap > link.capacity and link.capacity / link.users < least:
            least = link.capacity / link.users
            flow.rate = 0.0
            flow.limit = crossing.link
    if flow.rate:
        for place in range(flow.first, flow.end):
            link = links[crossings[place].link]
            count_idle(link, now_ns)
            link.load += flow.rate


def _hurry(link: Link, flow: Flow, now_ns: int) -> bool:
    """Bring a link's tick forward for a new, short flow, which must not wait long; return whether it moved."""
    shared_ns = flow.left * link.users / link.capacity
    tick_ns = next_tick(now_ns, max(flow.alone_ns, min(shared_ns, float(link.soonest_ns - now_ns))))
    is_sooner = tick_ns < link.tick_ns
    if is_sooner:
        link.tick_ns = tick_ns
    return is_sooner


def stop(state: State, row: int, now_ns: int) -> None:
    """Take an active flow off its links."""
    flow = state.flows[row]
    count_progress(state.links, flow, now_ns)
    for place in range(flow.first, flow.end):
        crossing = state.crossings[place]
        link = state.links[crossing.link]
        if crossing.previous == NONE:
            link.first = crossing.next
        else:
            state.crossings[crossing.previous].next = crossing.next
        if crossing.next != NONE:
            state.crossings[crossing.next].previous = crossing.previous
        count_idle(link, now_ns)
        link.load -= flow.rate
        link.users -= 1
        if not link.users:
            link.load = 0.0
            link.is_bottleneck = False
            link.tick_ns = now_ns
            unschedule(state.solutions, crossing.link)
        elif link.is_bottleneck:
            plan(state.links, state.solutions, crossing.link, now_ns)
    flow.rate = 0.0
    flow.is_active = False
    unschedule(state.ends, row)


def bytes_left(flow: Flow, now_ns: int) -> float:
    """Return the bytes that an active flow has to go."""
    passed_ns = now_ns - flow.counted_ns
    return max(0.0, flow.left - passed_ns * flow.rate) if passed_ns else flow.left
