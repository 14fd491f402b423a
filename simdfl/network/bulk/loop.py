"""The event loop of bulk transfers: each busy connection is a flow.

A transfer queues on its connection, flows over all links of its path at once, stalls for what TCP adds, and
arrives one latency later. Lost packets take their share of every link. Control messages have priority: a
transfer also waits for the time that they took on its links, as far as these had no capacity to spare.
"""

from math import ceil, inf

from simdfl.network.bulk.agenda import earliest_ns, schedule, unschedule
from simdfl.network.bulk.connection import TransferTable, head_of, put_first, put_last, remove_head, stalls_ns
from simdfl.network.bulk.fairness import PATIENCE, count_idle, solve
from simdfl.network.bulk.flows import bytes_left, send, stop
from simdfl.network.bulk.rows import NONE, Common, Connection, Flow, State, Transfer
from simdfl.network.links import BINARY_PLACES, MASK, PACE

TOO_WIDE = -2
"""Returned by :func:`advance` in place of a transfer: the next end needs Python's unbounded integers."""


def submit(state: State, row: int, flow: int, size_bytes: int, traffic: int, may_flow: bool, now_ns: int) -> None:
    """Fill a transfer's row, and queue it on the connection of a flow."""
    connection = state.connections[flow]
    transfer = state.transfers[row]
    transfer.flow = flow
    transfer.traffic = traffic
    transfer.size_bytes = transfer.uncounted = size_bytes
    transfer.left = float(size_bytes)
    transfer.asked_ns = now_ns
    transfer.began_ns = transfer.blocked_ns = transfer.ends_ns = NONE
    transfer.sent_bytes = 0
    transfer.expires_s = 0.0
    transfer.has_backlogs = transfer.has_losses = False
    head = head_of(state.transfers, connection, traffic)
    if head != NONE:
        put_last(state.transfers, head, row)
        return
    catch_up(state.transfers, connection, state.flows[flow], now_ns)
    put_first(state.transfers, connection, row)
    if may_flow:
        go_on(state, flow, now_ns)


def advance(state: State, limit_ns: int, most_work: int) -> tuple[int, int]:
    """Process events before `limit_ns` until a transfer arrives; return the time, and that transfer or ``NONE``.

    At one instant, arrivals precede ends, and ends precede solutions. It also stops after `most_work` rates.
    """
    common = state.common[0]
    while True:
        arrives_ns = earliest_ns(state.arrivals)
        ends_ns = earliest_ns(state.ends)
        now_ns = min(min(arrives_ns, ends_ns), earliest_ns(state.solutions))
        if now_ns >= limit_ns or common.work >= most_work:
            return now_ns, NONE
        if now_ns == arrives_ns:
            row = state.arrivals[1].item
            unschedule(state.arrivals, row)
            return now_ns, row
        if now_ns < ends_ns:
            common.work += solve(state.links, state.flows, state.crossings, state.solutions, state.ends, now_ns)
        elif _is_too_wide(state.transfers, state.connections[state.ends[1].item], now_ns):
            return now_ns, TOO_WIDE
        else:
            end_first(state, now_ns)


def _is_too_wide(transfers: TransferTable, connection: Connection, now_ns: int) -> bool:
    """Return whether TCP's products of bytes and times might overflow 64 bits, as for a terabyte in an hour."""
    head = connection.first_head
    while head != NONE:
        transfer = transfers[head]
        span_ns = now_ns - transfer.began_ns + 1e4 * connection.latency_ns
        if span_ns > 1e15 or span_ns * transfer.size_bytes > 1e24:
            return True
        head = transfer.next_head
    return False


def next_rank(common: Common) -> int:
    """Return a number above all that were returned before."""
    common.ranks += 1
    return common.ranks


def catch_up(transfers: TransferTable, connection: Connection, flow: Flow, now_ns: int) -> None:
    """Credit what a connection's flow has carried to its transfers."""
    if not flow.is_active:
        return
    left = bytes_left(flow, now_ns)
    head = connection.first_head
    while head != NONE:
        transfer = transfers[head]
        transfer.left = max(0.0, transfer.left - (connection.planned - left) / connection.n_heads)
        head = transfer.next_head
    connection.planned = left


def go_on(state: State, row: int, now_ns: int) -> None:
    """Let a connection's flow run until the next of its transfers is through; stop it if there is none."""
    connection = state.connections[row]
    flow = state.flows[row]
    if not connection.n_heads:
        if flow.is_active:
            stop(state, row, now_ns)
        return
    head = connection.first_head
    while head != NONE:
        _begin(state, flow, state.transfers[head], now_ns)
        head = state.transfers[head].next_head
    connection.planned = _least_left(state.transfers, connection) * connection.n_heads
    if not flow.is_active:
        connection.rank = next_rank(state.common[0])
    send(state, row, connection.planned, now_ns)


def _begin(state: State, flow: Flow, transfer: Transfer, now_ns: int) -> None:
    """Note the time and the links' backlogs, if a transfer begins to leave or was blocked until now."""
    if transfer.began_ns == NONE:
        transfer.began_ns = now_ns
    elif transfer.blocked_ns != NONE:
        pause_ns = now_ns - transfer.blocked_ns
        transfer.blocked_ns = NONE
        transfer.has_backlogs = False
        transfer.began_ns += pause_ns
        if transfer.ends_ns != NONE:
            transfer.ends_ns += pause_ns
    if not transfer.has_backlogs:
        transfer.has_backlogs = True
        for hop in range(flow.end - flow.first):
            link = state.links[state.crossings[flow.first + hop].link]
            count_idle(link, now_ns)
            taken_ns = state.control_ns[link.given_at] - max(0, state.control_ns[link.through_at] - now_ns)
            state.backlogs[transfer.first_backlog + hop].time_ns = taken_ns - link.idle_ns


def _least_left(transfers: TransferTable, connection: Connection) -> float:
    least = inf
    head = connection.first_head
    while head != NONE:
        least = min(least, transfers[head].left)
        head = transfers[head].next_head
    return least


def end_first(state: State, now_ns: int) -> None:
    """End the flow that is due: its transfers arrive, or flow on for the time that control messages took."""
    row = state.ends[1].item
    connection = state.connections[row]
    flow = state.flows[row]
    least = _least_left(state.transfers, connection)
    n_heads = connection.n_heads
    head = connection.first_head
    while head != NONE:
        transfer = state.transfers[head]
        transfer.left -= least
        if not transfer.left:
            owed_ns = _owed_ns(state, flow, transfer, now_ns)
            if owed_ns > 1 + PATIENCE * (now_ns - transfer.began_ns):
                transfer.left = owed_ns * flow.rate / n_heads
                for hop in range(flow.end - flow.first):
                    state.backlogs[transfer.first_backlog + hop].time_ns += owed_ns
            else:
                remove_head(state.transfers, connection, head)
                _finish(state, head, now_ns + round(owed_ns))
        head = transfer.next_head
    go_on(state, row, now_ns)


def _owed_ns(state: State, flow: Flow, transfer: Transfer, now_ns: int) -> float:
    """Return the longest time that control messages have taken from a transfer on any of its links."""
    owed_ns = 0.0
    for hop in range(flow.end - flow.first):
        link = state.links[state.crossings[flow.first + hop].link]
        count_idle(link, now_ns)
        before_ns = state.backlogs[transfer.first_backlog + hop].time_ns
        owed_ns = max(owed_ns, state.control_ns[link.given_at] - link.idle_ns - before_ns)
    return owed_ns


def _finish(state: State, row: int, flowed_ns: int) -> None:
    """Schedule the arrival of a transfer that has flowed."""
    transfer = state.transfers[row]
    connection = state.connections[transfer.flow]
    book(state, transfer, newly_sent(transfer))
    if transfer.ends_ns != NONE:  # it was recalled, and has had its stalls
        transfer.ends_ns = max(transfer.ends_ns, flowed_ns)
        arrives_ns = transfer.ends_ns + connection.latency_ns
    else:
        span_ns = flowed_ns - transfer.began_ns
        start_ns, repair_ns = stalls_ns(state.common[0], state.losses, connection, transfer, span_ns)
        transfer.rate = transfer.size_bytes / max(1, span_ns)
        transfer.ends_ns = flowed_ns + start_ns + repair_ns
        jitter_ns = (connection.spread_ns * state.jitter[connection.place]) >> BINARY_PLACES
        connection.place = (connection.place + PACE) & MASK
        arrives_ns = transfer.ends_ns + connection.latency_ns + jitter_ns
        connection.waited_ns += arrives_ns - flowed_ns - repair_ns
        connection.repair_ns += repair_ns
    schedule(state.arrivals, row, arrives_ns, next_rank(state.common[0]))


def newly_sent(transfer: Transfer) -> int:
    """Return the bytes of a transfer that have left since it was last booked."""
    return max(0, transfer.uncounted - ceil(transfer.left))


def book(state: State, transfer: Transfer, size_bytes: int) -> None:
    """Count bytes of a transfer as sent and received."""
    connection = state.connections[transfer.flow]
    with_lost = round(size_bytes / (1 - state.common[0].loss))
    transfer.uncounted -= size_bytes
    transfer.sent_bytes += with_lost
    connection.carried += with_lost
    state.sent[transfer.traffic, connection.source] += with_lost
    state.received[transfer.traffic, connection.target] += size_bytes
    if state.links[connection.source].is_metered:
        state.common[0].metered_bytes += with_lost
