"""Fluid flows over time: they start and stop, links are solved when due, and the next end is known."""

from __future__ import annotations

from array import array
from collections.abc import Callable, Iterable, Sequence
from functools import cache
from heapq import heapify, heappop, heappush
from inspect import isfunction
from math import inf
from typing import Any, get_args, get_type_hints

import numpy as np

from simdfl.network.bulk import fairness
from simdfl.network.bulk.fairness import (
    NONE,
    CrossingTable,
    FlowTable,
    LinkTable,
    count_idle,
    count_progress,
    due_at,
    next_tick,
)
from simdfl.network.clock import NEVER_NS
from simdfl.support.numba_cache import cached_if_possible

WORTH_COMPILING = 200_000
"""After this many rates in Python, about a second's work, numba compiles the solver. No result depends on it."""
NEAR_FLOWS = 512
"""The heap of ends holds at least this many of the earliest: later ends would mostly move before they are due."""
ANY_END_NS = NEVER_NS - 1


class Flows:
    """Flows on links of these capacities, in bytes per nanosecond.

    A flow has a fixed path and can be used again and again. Its owner calls :meth:`advance` at :meth:`head_ns`,
    and answers each end with :meth:`send` or :meth:`stop`.
    """

    def __init__(self, capacities: Sequence[float]) -> None:
        self.links, self._flows, self._crossings = _empty(LinkTable), _empty(FlowTable), _empty(CrossingTable)
        _reserve(self.links, len(capacities))
        for link, capacity in enumerate(capacities):
            self.links.capacity[link], self.links.first[link] = capacity, NONE
        self._n_flows = self._n_crossings = 0
        self.work = 0
        """How many rates have been computed."""
        self._active: set[int] = set()
        self._ends: list[tuple[int, int]] = []
        """A heap of (time, flow) with every end up to the horizon, and outdated ones."""
        self._horizon_ns, self._most_ends = ANY_END_NS, 4 * NEAR_FLOWS
        self._solutions: list[tuple[int, int]] = []
        """A heap of (time, link); an entry counts if `_planned_ns` agrees."""
        self._planned_ns = [NEVER_NS] * len(capacities)

    def add(self, path: Sequence[int]) -> int:
        """Return a new, idle flow over these links, all of finite capacity."""
        flow, first, flows, crossings = self._n_flows, self._n_crossings, self._flows, self._crossings
        self._n_flows, self._n_crossings = flow + 1, first + len(path)
        _reserve(flows, self._n_flows)
        _reserve(crossings, self._n_crossings)
        flows.first[flow], flows.end[flow], flows.due_ns[flow] = first, self._n_crossings, NEVER_NS
        for crossing, link in enumerate(path, first):
            crossings.flow[crossing], crossings.link[crossing] = flow, link
        return flow

    def set_cap(self, flow: int, cap: float, cause: int) -> None:
        """Limit the rate of an idle flow; its time at that rate is booked on the link `cause`."""
        self._flows.cap[flow], self._flows.cap_cause[flow] = cap, cause

    def set_capacities(self, capacities: Iterable[float], now_ns: int) -> None:
        """Change the links, while all flows are idle."""
        for link, capacity in enumerate(capacities):
            count_idle(self.links, link, now_ns)
            self.links.capacity[link] = capacity

    def send(self, flow: int, size_bytes: float, now_ns: int) -> None:
        """Let a flow end after `size_bytes` from now, whether it is idle or active."""
        links, flows = self.links, self._flows
        path = self._crossings.link[flows.first[flow] : flows.end[flow]]
        if flow in self._active:
            count_progress(links, flows, flow, now_ns)
        else:
            self._join(flow, now_ns)
        fastest = flows.cap[flow]
        for link in path:
            fastest = min(fastest, links.capacity[link])
        flows.left[flow], flows.began_ns[flow], flows.alone_ns[flow] = size_bytes, now_ns, size_bytes / fastest
        for link in path:
            if links.tick_ns[link] > now_ns:
                self._hurry(link, flow, now_ns)
        if flows.rate[flow]:
            flows.due_ns[flow] = due_at(now_ns, size_bytes, flows.rate[flow])
            self._note_ends((flow,))
        else:
            self._plan(flows.limit[flow], now_ns)

    def _join(self, flow: int, now_ns: int) -> None:
        """Put a flow on its links: at its cap if all have room for that, else waiting for the tightest."""
        links, flows, crossings = self.links, self._flows, self._crossings
        own, cap = range(flows.first[flow], flows.end[flow]), flows.cap[flow]
        rate, limit, least = cap, flows.cap_cause[flow], inf
        for crossing in own:
            link = crossings.link[crossing]
            following, links.first[link] = links.first[link], crossing
            crossings.previous[crossing], crossings.next[crossing] = NONE, following
            if following != NONE:
                crossings.previous[following] = crossing
            links.users[link] += 1
            capacity = links.capacity[link]
            if links.load[link] + cap > capacity and capacity / links.users[link] < least:
                rate, limit, least = 0.0, link, capacity / links.users[link]
        for crossing in own if rate else ():
            count_idle(links, crossings.link[crossing], now_ns)
            links.load[crossings.link[crossing]] += rate
        flows.rate[flow], flows.limit[flow], flows.counted_ns[flow] = rate, limit, now_ns
        self._active.add(flow)

    def _hurry(self, link: int, flow: int, now_ns: int) -> None:
        """Bring a link's tick forward for a new flow: a short one must not wait as long as long ones may."""
        links, flows = self.links, self._flows
        shared_ns = flows.left[flow] * links.users[link] / links.capacity[link]
        tick_ns = next_tick(now_ns, max(flows.alone_ns[flow], min(shared_ns, links.soonest_ns[link] - now_ns)))
        if tick_ns < links.tick_ns[link]:
            links.tick_ns[link] = tick_ns
            if self._planned_ns[link] < NEVER_NS:
                self._plan(link, now_ns)

    def stop(self, flow: int, now_ns: int) -> None:
        """Take an active flow off its links."""
        links, flows, crossings = self.links, self._flows, self._crossings
        count_progress(links, flows, flow, now_ns)
        for crossing in range(flows.first[flow], flows.end[flow]):
            link, before, after = crossings.link[crossing], crossings.previous[crossing], crossings.next[crossing]
            if before == NONE:
                links.first[link] = after
            else:
                crossings.next[before] = after
            if after != NONE:
                crossings.previous[after] = before
            count_idle(links, link, now_ns)
            links.load[link] -= flows.rate[flow]
            links.users[link] -= 1
            if not links.users[link]:
                links.load[link], links.is_bottleneck[link], links.tick_ns[link] = 0.0, False, now_ns
                self._planned_ns[link] = NEVER_NS
            elif links.is_bottleneck[link]:
                self._plan(link, now_ns)
        flows.rate[flow], flows.due_ns[flow] = 0.0, NEVER_NS
        self._active.remove(flow)

    def rate(self, flow: int) -> float:
        """Return a flow's present rate."""
        return self._flows.rate[flow]

    def left(self, flow: int, now_ns: int) -> float:
        """Return the bytes that an active flow has to go."""
        flows = self._flows
        passed_ns = now_ns - flows.counted_ns[flow]
        return max(0.0, flows.left[flow] - passed_ns * flows.rate[flow]) if passed_ns else flows.left[flow]

    def idle_ns(self, link: int, now_ns: int) -> float:
        """Return the capacity that flows have left unused on a link so far, as a time."""
        count_idle(self.links, link, now_ns)
        return self.links.idle_ns[link]

    def limiting_ns(self, now_ns: int) -> list[float]:
        """Return for how long each link has limited flows so far, summed over these."""
        times_ns = list(self.links.limiting_ns[: len(self._planned_ns)])
        for flow in sorted(self._active):
            times_ns[self._flows.limit[flow]] += now_ns - self._flows.counted_ns[flow]
        return times_ns

    # ---- what happens next

    def head_ns(self) -> int:
        """Return when a flow ends or a link is solved next."""
        ends, solutions, due_ns = self._ends, self._solutions, self._flows.due_ns
        while ends and due_ns[ends[0][1]] != ends[0][0]:
            heappop(ends)
        if not ends and self._horizon_ns < ANY_END_NS:
            self._move_horizon()
        while solutions and self._planned_ns[solutions[0][1]] != solutions[0][0]:
            heappop(solutions)
        return min(ends[0][0] if ends else NEVER_NS, solutions[0][0] if solutions else NEVER_NS)

    def advance(self, now_ns: int) -> int | None:
        """Do the one thing that :meth:`head_ns` has just announced; return the flow that has ended, if any."""
        if self._ends and self._ends[0][0] == now_ns:
            return heappop(self._ends)[1]
        solve = _compiled_solver() if self.work >= WORTH_COMPILING else fairness.solve
        seed = heappop(self._solutions)[1]
        moved, solved, deferred, work = solve(
            self.links, self._flows, self._crossings, seed, now_ns, self._horizon_ns
        )
        self.work += work
        for link in solved:
            self._planned_ns[link] = NEVER_NS
        for link in deferred:
            self._plan(link, now_ns)
        self._note_ends(moved)
        return None

    def _plan(self, link: int, now_ns: int) -> None:
        at_ns = max(now_ns, self.links.tick_ns[link])
        if at_ns < self._planned_ns[link]:
            self._planned_ns[link] = at_ns
            heappush(self._solutions, (at_ns, link))

    def _note_ends(self, moved: Sequence[int]) -> None:
        if len(self._ends) + len(moved) > self._most_ends:
            self._move_horizon()
            return
        for flow in moved:
            if (due_ns := self._flows.due_ns[flow]) <= self._horizon_ns:
                heappush(self._ends, (due_ns, flow))

    def _move_horizon(self) -> None:
        """Build the heap of ends anew, from the earliest."""
        due_ns, near = np.array(self._flows.due_ns)[: self._n_flows], NEAR_FLOWS + self._n_flows // 128
        ends_ns = due_ns[due_ns <= ANY_END_NS]
        self._horizon_ns = int(np.partition(ends_ns, near)[near]) if len(ends_ns) > near else ANY_END_NS
        flows = np.flatnonzero(due_ns <= self._horizon_ns)
        self._ends[:] = zip(due_ns[flows].tolist(), flows.tolist())
        heapify(self._ends)
        self._most_ends = 4 * max(near, len(flows))


def _empty(table: Any) -> Any:
    return table(*(array(code) for code in _type_codes(table)))


@cache
def _type_codes(table: type) -> list[str]:
    return ["d" if get_args(column) == (float,) else "q" for column in get_type_hints(table).values()]


def _reserve(table: Any, rows: int) -> None:
    """Let a table have at least this many rows; new ones hold zeros."""
    if rows > len(table[0]):
        for column in table:
            column.frombytes(bytes(column.itemsize * rows))


@cache
def _compiled_solver() -> Callable[..., Any]:
    from numba import njit
    from numba.extending import register_jitable

    from simdfl.network.compiled.code import Called

    for function in vars(fairness).values():
        if isfunction(function) and function.__module__ == fairness.__name__:
            register_jitable(forceinline=True)(function)
    return Called(cached_if_possible(njit(fairness.solve)))
