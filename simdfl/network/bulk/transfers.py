"""Bulk messages on their way: the Python side of ``loop``, which also handles partitions and outages.

The loop adds the stalls of slow start after a transfer has flowed, but in reality they come first. So a transfer
that meets a change while it stalls is *recalled*: the bytes that could not have left yet flow again, under the
new conditions.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from math import fsum, inf
from typing import Protocol

import numpy as np

from simdfl.network.bulk import loop
from simdfl.network.bulk.agenda import earliest_ns, schedule, unschedule
from simdfl.network.bulk.connection import establish, head_of, heads, put_first, queue_from, queued, remove
from simdfl.network.bulk.flows import Flows, bytes_left, likely_rate, rate_alone, stop
from simdfl.network.bulk.limits import Limits, limits_of
from simdfl.network.bulk.rows import NONE
from simdfl.network.clock import NEVER_NS, NS, to_seconds
from simdfl.network.links import Links
from simdfl.network.message import Copies, Copy, Message
from simdfl.network.tcp import resent_at

WORTH_COMPILING = 400_000
"""After this many rates in Python, a few seconds' work, the loop is compiled. No result depends on it."""
RATE_S, TRANSFER_S = 8e-6, 25e-6
"""Roughly the real time that compiled code saves on one rate, and on one transfer."""
RATES_A_REPORT, TRANSFERS_A_REPORT = 2000, 500
"""How often Python's loop reports its work: see :meth:`Transfers.compile_when`."""


class Hosts(Protocol):
    """What transfers need of their transport."""

    links: Links
    down: set[int]
    lasts_s: float
    on_copy: Callable[[Copy], None] | None
    on_bulk: Callable[[float, int, int], None] | None
    sent: np.ndarray
    received: np.ndarray


@dataclass(slots=True, eq=False)
class Pair:
    """Python's handle on the connection from one host to another."""

    source: int
    target: int
    flow: int
    n_links: int
    epoch: int = NONE
    """The state of the links for which its latency and its cap hold."""


class Transfers:
    """All bulk transfers between some hosts.

    Parameters
    ----------
    control_ns : buffer of int64
        Memory that the engine keeps up to date.
    places : iterable of (int, int)
        For each link, where that has the total transmission time of control messages, and the end of their queue.
    is_compiled : bool
        Whether the loop is compiled from the first transfer on.
    """

    def __init__(
        self, hosts: Hosts, control_ns: Sequence[int], places: Iterable[tuple[int, int]], is_compiled: bool
    ) -> None:
        self._hosts = hosts
        self._links = hosts.links
        self.flows = Flows(self._capacities())
        self._tables = self.flows.tables
        self._tables.share(
            control_ns=control_ns, jitter=hosts.links.jitter, sent=hosts.sent, received=hosts.received
        )
        for link, place in zip(self._tables.rows.links, places):
            link.given_at, link.through_at = place
        self._write_settings()
        self._submit: Callable[..., None] = loop.submit
        self._advance: Callable[..., tuple[int, int]] = loop.advance
        self._most_work = WORTH_COMPILING
        self._most_started = 0 if is_compiled else NEVER_NS
        """When either count is reached, the loop may be compiled."""
        self._pays: Callable[[float], bool] = lambda lost_s: True
        self._reported_s = 0.0
        self._pairs: dict[int, Pair] = {}
        self._open: dict[int, tuple[Copies, Pair]] = {}
        """By their rows, the transfers that are not over."""
        self._incoming: dict[int, dict[int, None]] = defaultdict(dict)
        self._free_rows: dict[int, list[int]] = defaultdict(list)
        """By the number of backlogs that they own, the unused rows of transfers."""
        self._blocked: dict[Pair, int | None] = {}
        """Connections whose messages wait, and since when a partition is the reason."""
        self._resuming: dict[int, Pair] = {}
        """The rows among the arrivals that stand for the retransmission with which a connection goes on."""
        self._n_rows = self._n_backlogs = self._epoch = 0
        self._head_ns: int | None = None
        self.started = 0
        self._arrived_row = NONE

    def _capacities(self) -> list[float]:
        """Return each link's goodput; then two rows on which the limits of socket buffer and loss are booked."""
        links = self._links
        return [*(1000 / ps * (1 - links.loss) if ps else inf for ps in links.byte_ps), inf, inf]

    def _write_settings(self) -> None:
        links = self._links
        common = self._tables.rows.common[0]
        common.control = links.control
        common.streams = links.conditions.connections
        common.loss = links.loss
        common.loss_rate = links.loss_rate
        if links.is_lossy and not self._tables.rows.losses:
            self._tables.share(losses=links.losses)

    def compile_when(self, pays: Callable[[float], bool]) -> None:
        """Switch to compiled code once ``pays(lost_s)``; it is told what Python has cost since the last call."""
        self._pays = pays
        self._most_started = self.started

    def _consider_compiling(self) -> None:
        work = self.flows.work
        before_s, self._reported_s = self._reported_s, RATE_S * work + TRANSFER_S * self.started
        if self._pays(self._reported_s - before_s):
            self._compile()
        else:
            self._most_work = work + RATES_A_REPORT
            self._most_started = self.started + TRANSFERS_A_REPORT

    def _compile(self) -> None:
        from simdfl.network.bulk import machine_code

        self._tables.pack()
        self._submit = machine_code.submit
        self._advance = machine_code.advance
        self._most_work = self._most_started = NEVER_NS

    # ---- sending

    def send(self, copies: Copies, source: int, targets: Iterable[int], now_ns: int) -> None:
        """Queue a copy on the connection to each target."""
        if self.started >= self._most_started:
            self._consider_compiling()
        self._head_ns = None
        size_bytes = int(copies.size_bytes)
        traffic = int(copies.message.traffic)
        on_bulk = self._hosts.on_bulk
        for target in targets:
            pair = self._pair(source, target)
            row = self._free_row(pair.n_links)
            self._open[row] = copies, pair
            self._incoming[target][row] = None
            self.started += 1
            if on_bulk is not None:
                on_bulk(to_seconds(now_ns), source, size_bytes)
            if pair.epoch != self._epoch:
                self._measure(pair)
            may_flow = not (pair in self._blocked or self._is_blocked(pair))
            self._submit(self._tables.native, row, pair.flow, size_bytes, traffic, may_flow, now_ns)
            if not may_flow:
                self._block(pair, now_ns)

    def cancel(self, message: Message, source: int, target: int, now_ns: int) -> int:
        """Give up a copy; return how many of its bytes have not left, at least one if it was on its way."""
        pair = self._pair(source, target)
        self._recall(lambda row: self._open[row][1] is pair and self._open[row][0].message is message, now_ns)
        state = self._tables.rows
        connection = state.connections[pair.flow]
        for row in queued(state.transfers, connection):
            if self._open[row][0].message is message:
                transfer = state.transfers[row]
                loop.catch_up(state.transfers, connection, state.flows[pair.flow], now_ns)
                loop.book(state, transfer, loop.newly_sent(transfer))
                remove(state.transfers, connection, row)
                self._close(row, now_ns)
                self._go_on(pair, now_ns)
                return max(1, transfer.uncounted)
        return 0

    def incoming(self, target: int, now_ns: int) -> Iterator[tuple[Message, float]]:
        """Yield the messages that a host is receiving, and the seconds that each needs at its present rate."""
        for row in self._incoming[target]:
            yield self._open[row][0].message, self._needs_s(row, now_ns)

    def _needs_s(self, row: int, now_ns: int) -> float:
        state = self._tables.rows
        transfer = state.transfers[row]
        connection = state.connections[transfer.flow]
        flow = state.flows[transfer.flow]
        if state.arrivals[row].place:
            return max(0, transfer.ends_ns + connection.latency_ns - now_ns) / NS
        if not flow.rate:
            return inf
        queue = queue_from(state.transfers, head_of(state.transfers, connection, transfer.traffic))
        ahead = fsum(state.transfers[each].left for each in queue[: queue.index(row) + 1]) * connection.n_heads
        return (ahead - connection.planned + bytes_left(flow, now_ns)) / flow.rate / NS

    def progress(self, message: Message, source: int, target: int, now_ns: int) -> tuple[float, float]:
        """Return the bytes of a copy that have yet to flow, and the seconds that they may need; else zeros."""
        backlog, bytes_per_s = self._outlook(self._pair(source, target), message.traffic, now_ns)
        ahead = 0.0
        for row, left in backlog.items():
            ahead += left
            if self._open[row][0].message is message:
                return left, ahead / bytes_per_s
        return 0.0, 0.0

    def forecast_s(self, size_bytes: float, traffic: int, source: int, target: int, now_ns: int) -> float:
        """Return for how long one more message would queue and flow."""
        backlog, bytes_per_s = self._outlook(self._pair(source, target), traffic, now_ns)
        return (fsum(backlog.values()) + size_bytes) / bytes_per_s

    def _outlook(self, pair: Pair, traffic: int, now_ns: int) -> tuple[dict[int, float], float]:
        """Return the bytes to go of each transfer in a class's queue, and the queue's likely bytes per second."""
        self._measure(pair)
        state = self._tables.rows
        connection = state.connections[pair.flow]
        flow = state.flows[pair.flow]
        head = head_of(state.transfers, connection, traffic)
        backlog = {row: state.transfers[row].left for row in queue_from(state.transfers, head)}
        if backlog and flow.is_active:
            backlog[head] -= (connection.planned - bytes_left(flow, now_ns)) / connection.n_heads
        return backlog, NS * likely_rate(state.links, state.crossings, flow) / (
            connection.n_heads + (not backlog)
        )

    def _pair(self, source: int, target: int) -> Pair:
        key = source * self._links.n + target
        pair = self._pairs.get(key)
        if pair is None:
            path = list(filter(self._links.byte_ps.__getitem__, self._links.path(source, target)))
            pair = self._pairs[key] = Pair(source, target, self.flows.add(path), len(path))
            self._tables.reserve("connections", len(self._pairs))
            establish(self._tables.rows.connections[pair.flow], source, target, self._links.n)
        return pair

    def _measure(self, pair: Pair) -> None:
        """Give an idle connection the latency and the cap that hold now."""
        if pair.epoch == self._epoch:
            return
        pair.epoch = self._epoch
        bytes_per_s, is_limited_by_loss = self._links.goodput(pair.source, pair.target)
        self.flows.set_cap(pair.flow, bytes_per_s / NS, len(self._links.byte_ps) + is_limited_by_loss)
        state = self._tables.rows
        connection = state.connections[pair.flow]
        connection.latency_ns, connection.spread_ns = self._links.between(pair.source, pair.target)
        connection.alone = rate_alone(state.links, state.crossings, state.flows[pair.flow])

    def _free_row(self, n_links: int) -> int:
        """Return a row for a transfer over this many links."""
        if free := self._free_rows[n_links]:
            return free.pop()
        row = self._n_rows
        self._n_rows += 1
        self._tables.reserve("transfers", self._n_rows)
        self._tables.reserve("arrivals", self._n_rows + 1)
        self._tables.rows.transfers[row].first_backlog = self._n_backlogs
        self._n_backlogs += n_links
        self._tables.reserve("backlogs", self._n_backlogs)
        return row

    # ---- what happens next

    def head_ns(self) -> int:
        """Return when something happens next."""
        if self._head_ns is None:
            state = self._tables.rows
            self._head_ns = min(
                earliest_ns(state.arrivals), earliest_ns(state.ends), earliest_ns(state.solutions)
            )
        return self._head_ns

    def advance(self, limit_ns: int) -> tuple[int, Copies, Pair] | None:
        """Process events before `limit_ns` until a copy arrives; return its time, its message and its hosts."""
        self._head_ns = None
        while True:
            now_ns, row = self._advance(self._tables.native, limit_ns, self._most_work)
            if row in self._open:
                copies, pair = self._open[row]
                if pair.target not in self._hosts.down:
                    self._close(row, now_ns)
                    self._arrived_row = row
                    return now_ns, copies, pair
                self._requeue(row, now_ns)
                self._block(pair, now_ns)
            elif now_ns >= limit_ns:
                self._head_ns = now_ns
                return None
            elif row in self._resuming:
                pair = self._end_resuming(row)
                del self._blocked[pair]
                self._go_on(pair, now_ns)
            elif row == loop.TOO_WIDE:
                loop.end_first(self._tables.rows, now_ns)
            else:
                self._consider_compiling()

    def _close(self, row: int, now_ns: int) -> None:
        self._report(row, now_ns)
        self._free_rows[self._open.pop(row)[1].n_links].append(row)

    def _report(self, row: int, now_ns: int) -> None:
        """Note that a transfer is over, and tell observers."""
        copies, pair = self._open[row]
        self._incoming[pair.target].pop(row, None)
        hosts = self._hosts
        if hosts.on_bulk is not None:
            hosts.on_bulk(to_seconds(now_ns), pair.source, -copies.size_bytes)
        if hosts.on_copy is not None:
            transfer = self._tables.rows.transfers[row]
            began_s = to_seconds(transfer.began_ns if 0 <= transfer.began_ns < now_ns else now_ns)
            ends_s = to_seconds(transfer.ends_ns if 0 <= transfer.ends_ns < now_ns else now_ns)
            times_s = to_seconds(transfer.asked_ns), began_s, ends_s, to_seconds(now_ns)
            hosts.on_copy(
                Copy(copies.message, pair.source, pair.target, *times_s, transfer.sent_bytes, transfer.has_losses)
            )

    # ---- counts

    @property
    def latency_ns(self) -> int:
        """The time that transfers have spent on latency and slow start."""
        return sum(self._tables.column("connections", "waited_ns"))

    @property
    def repair_ns(self) -> int:
        """The time that transfers have spent on losses near their ends."""
        return sum(self._tables.column("connections", "repair_ns"))

    def last_limits(self, now_ns: int) -> Limits | None:
        """Return what has limited the copy that has just arrived, unless its record is in use again."""
        if self._arrived_row in self._open:
            return None
        return limits_of(self._tables.rows, self._arrived_row, now_ns, len(self._links.byte_ps))

    def carried(self) -> Iterable[tuple[Pair, int]]:
        """Return the bytes that each connection has sent so far, lost packets included."""
        return zip(self._pairs.values(), self._tables.column("connections", "carried"))

    def meter(self, hosts: Iterable[int]) -> None:
        """Add what these hosts send from now on to :attr:`metered_bytes`."""
        for host in hosts:
            self._tables.rows.links[host].is_metered = True

    @property
    def metered_bytes(self) -> int:
        """Bulk bytes that the metered hosts have sent."""
        return self._tables.rows.common[0].metered_bytes

    def count_unfinished(self, now_ns: int) -> None:
        """At the end of a run, count what unfinished transfers have sent, and report them."""
        for pair in self._busy():
            self._count(pair, now_ns)
        for row in [row for of_host in self._incoming.values() for row in of_host]:
            self._report(row, now_ns)

    def _count(self, pair: Pair, now_ns: int) -> None:
        """Count what a busy connection has carried."""
        state = self._tables.rows
        connection = state.connections[pair.flow]
        loop.catch_up(state.transfers, connection, state.flows[pair.flow], now_ns)
        for head in heads(state.transfers, connection):
            loop.book(state, state.transfers[head], loop.newly_sent(state.transfers[head]))

    # ---- changes of links, partitions and outages

    @contextmanager
    def changing_links(self, now_ns: int) -> Iterator[None]:
        """Return a context in which the links may change; all transfers go on under the new conditions."""
        self._recall(lambda row: self._is_stalling(row, now_ns), now_ns)
        busy = self._busy()
        for pair in busy:
            self._halt(pair, now_ns)
        yield
        self._epoch += 1
        self._write_settings()
        self.flows.set_capacities(self._capacities(), now_ns)
        for pair in busy:
            self._go_on(pair, now_ns)
        self.check_reach(now_ns)

    def check_reach(self, now_ns: int) -> None:
        """Block the connections whose ends no longer reach each other, and let the others go on."""
        for row in list(self._resuming):  # retransmissions are planned anew
            self._end_resuming(row)
        self._recall(lambda row: self._is_blocked(self._open[row][1]) and self._is_stalling(row, now_ns), now_ns)
        for pair in [*self._busy(self._is_blocked), *self._blocked]:
            if self._is_blocked(pair):
                self._block(pair, now_ns)
            else:
                self._drop_expired(pair, now_ns)
                self._plan_resuming(pair, now_ns)

    def _plan_resuming(self, pair: Pair, now_ns: int) -> None:
        row = self._free_row(0)
        self._resuming[row] = pair
        state = self._tables.rows
        cut_ns = self._blocked[pair]
        at_ns = (
            now_ns if cut_ns is None else resent_at(cut_ns, 2 * state.connections[pair.flow].latency_ns, now_ns)
        )
        schedule(state.arrivals, row, at_ns, loop.next_rank(state.common[0]))

    def _end_resuming(self, row: int) -> Pair:
        unschedule(self._tables.rows.arrivals, row)
        self._free_rows[0].append(row)
        return self._resuming.pop(row)

    def _busy(self, is_wanted: Callable[[Pair], bool] | None = None) -> list[Pair]:
        """Return the connections whose flows are active, oldest first."""
        state = self._tables.rows
        pairs = filter(is_wanted, {pair for _, pair in self._open.values()})
        busy = [pair for pair in pairs if state.flows[pair.flow].is_active]
        return sorted(busy, key=lambda pair: state.connections[pair.flow].rank)

    def _go_on(self, pair: Pair, now_ns: int) -> None:
        """Let a connection send what it has, unless it is blocked."""
        if pair not in self._blocked:
            if self._tables.rows.connections[pair.flow].n_heads:
                self._measure(pair)
            loop.go_on(self._tables.rows, pair.flow, now_ns)

    def _halt(self, pair: Pair, now_ns: int) -> None:
        """Stop a connection's flow, and count what it has carried."""
        if self._tables.rows.flows[pair.flow].is_active:
            self._count(pair, now_ns)
            stop(self._tables.rows, pair.flow, now_ns)

    def _is_stalling(self, row: int, now_ns: int) -> bool:
        return self._tables.rows.transfers[row].ends_ns > now_ns

    def _recall(self, is_affected: Callable[[int], bool], now_ns: int) -> None:
        """Begin a change: put transfers that have flowed, but not arrived, back on their connections."""
        self._head_ns = None
        arrivals = self._tables.rows.arrivals
        entries = [entry for entry in arrivals[1 : arrivals[0].item + 1] if entry.item in self._open]
        affected = [(entry.time_ns, entry.rank, entry.item) for entry in entries if is_affected(entry.item)]
        for _, _, row in sorted(affected, reverse=True):
            unschedule(arrivals, row)
            self._requeue(row, now_ns)

    def _requeue(self, row: int, now_ns: int) -> None:
        """Let the bytes that TCP's stalls still hold back flow again, ahead of all others of their class."""
        state = self._tables.rows
        transfer = state.transfers[row]
        pair = self._open[row][1]
        self._halt(pair, now_ns)
        held_bytes = min(transfer.size_bytes, int(transfer.rate * max(0, transfer.ends_ns - now_ns)))
        loop.book(state, transfer, -held_bytes)
        transfer.left = float(held_bytes)
        transfer.has_backlogs = False
        put_first(state.transfers, state.connections[pair.flow], row)
        self._go_on(pair, now_ns)

    def _is_blocked(self, pair: Pair) -> bool:
        down = self._hosts.down
        return pair.source in down or pair.target in down or self._links.is_cut(pair.source, pair.target)

    def _block(self, pair: Pair, now_ns: int) -> None:
        self._halt(pair, now_ns)
        self._measure(pair)
        if self._blocked.get(pair) is None:
            self._blocked[pair] = now_ns if self._links.is_cut(pair.source, pair.target) else None
        state = self._tables.rows
        for row in queued(state.transfers, state.connections[pair.flow]):
            transfer = state.transfers[row]
            if transfer.blocked_ns == NONE and transfer.began_ns != NONE:
                transfer.blocked_ns = now_ns
        self._drop_expired(pair, now_ns)

    def _drop_expired(self, pair: Pair, now_ns: int) -> None:
        """Give up what an offline receiver could have had more than ``lasts_s`` ago, and start that clock."""
        now_s = to_seconds(now_ns)
        state = self._tables.rows
        connection = state.connections[pair.flow]
        for row in queued(state.transfers, connection):
            transfer = state.transfers[row]
            if 0.0 < transfer.expires_s < now_s:
                remove(state.transfers, connection, row)
                self._close(row, now_ns)
            elif pair.target not in self._hosts.down:
                transfer.expires_s = 0.0
            elif not transfer.expires_s:
                transfer.expires_s = now_s + transfer.left / connection.alone / NS + self._hosts.lasts_s
