"""The bulk messages from one host to another: their queues, and what TCP adds at their start and their tail.

Messages of one traffic class queue; the classes share the connection equally, like multiplexed streams. Sending
more messages thus buys no larger share of a link, and a block does not wait for a whole gradient.
"""

from collections.abc import Sequence

from simdfl.network.bulk.rows import NONE, Common, Connection, Transfer
from simdfl.network.links import draw_repairs, first_place
from simdfl.network.tcp import FIRST_WINDOW, IDEAL, after_loss, first_mark, stall

TransferTable = Sequence[Transfer]


def establish(connection: Connection, source: int, target: int, n_hosts: int) -> None:
    """Fill the row of a new connection."""
    connection.source = source
    connection.target = target
    connection.first_head = NONE
    connection.place = first_place(source * n_hosts + target)
    connection.window = FIRST_WINDOW
    connection.mark_ns = first_mark(connection.place)


def head_of(transfers: TransferTable, connection: Connection, traffic: int) -> int:
    """Return the transfer of a class that is leaving, or ``NONE``."""
    head = connection.first_head
    while head != NONE and transfers[head].traffic != traffic:
        head = transfers[head].next_head
    return head


def queue_from(transfers: TransferTable, row: int) -> list[int]:
    """Return a transfer and all behind it."""
    queue = []
    while row != NONE:
        queue.append(row)
        row = transfers[row].behind
    return queue


def heads(transfers: TransferTable, connection: Connection) -> list[int]:
    """Return the transfers that are leaving: the first of each class."""
    rows = [connection.first_head]
    while rows[-1] != NONE:
        rows.append(transfers[rows[-1]].next_head)
    return rows[:-1]


def queued(transfers: TransferTable, connection: Connection) -> list[int]:
    """Return all transfers that are not through."""
    return [row for head in heads(transfers, connection) for row in queue_from(transfers, head)]


def put_last(transfers: TransferTable, head: int, row: int) -> None:
    """Put a transfer at the end of a head's queue."""
    transfers[row].behind = NONE
    transfers[transfers[head].last].behind = row
    transfers[head].last = row


def put_first(transfers: TransferTable, connection: Connection, row: int) -> None:
    """Make a transfer the head of its class."""
    transfer = transfers[row]
    head = transfer.behind = head_of(transfers, connection, transfer.traffic)
    if head == NONE:
        connection.n_heads += 1
        transfer.last = row
        transfer.next_head = NONE
    else:
        transfer.last = transfers[head].last
        transfer.next_head = transfers[head].next_head
    _relink(transfers, connection, head, row)


def remove_head(transfers: TransferTable, connection: Connection, row: int) -> None:
    """Take a head out of its queue, and let the next of its class take its place."""
    transfer = transfers[row]
    if transfer.behind == NONE:
        connection.n_heads -= 1
        _relink(transfers, connection, row, transfer.next_head)
    else:
        transfers[transfer.behind].last = transfer.last
        transfers[transfer.behind].next_head = transfer.next_head
        _relink(transfers, connection, row, transfer.behind)


def remove(transfers: TransferTable, connection: Connection, row: int) -> None:
    """Take any transfer out of its queue."""
    head = before = head_of(transfers, connection, transfers[row].traffic)
    if head == row:
        remove_head(transfers, connection, row)
        return
    while transfers[before].behind != row:
        before = transfers[before].behind
    transfers[before].behind = transfers[row].behind
    if transfers[head].last == row:
        transfers[head].last = before


def _relink(transfers: TransferTable, connection: Connection, old: int, new: int) -> None:
    """In the list of heads, turn the reference to `old` into one to `new`."""
    if connection.first_head == old:
        connection.first_head = new
        return
    before = transfers[connection.first_head]
    while before.next_head != old:
        before = transfers[before.next_head]
    before.next_head = new


def stalls_ns(
    common: Common, draws: Sequence[float], connection: Connection, transfer: Transfer, span_ns: int
) -> tuple[int, int]:
    """Return what slow start and losses add to a transfer that has flowed for `span_ns`."""
    late_ns = repair_ns = 0
    round_trip_ns = 2 * connection.latency_ns
    alone_ns = min(span_ns, int(transfer.size_bytes / connection.alone))
    part_bytes = -(-transfer.size_bytes // common.streams)
    if common.control != IDEAL:
        late_ns, connection.window, connection.mark_ns, connection.flight, connection.flight_ns = stall(
            common.control,
            connection.losses,
            transfer.began_ns,
            part_bytes,
            span_ns,
            span_ns - alone_ns,
            round_trip_ns,
            connection.window,
            connection.mark_ns,
            connection.flight,
            connection.flight_ns,
        )
        # A message that follows at once inherits the stall, less what the connection had to spare.
        spare_ns = max(0, transfer.began_ns + span_ns - alone_ns - connection.flowed_ns)
        late_ns = connection.stalled_ns = max(late_ns, connection.stalled_ns - spare_ns)
        connection.flowed_ns = transfer.began_ns + span_ns
    if common.loss:
        repair_ns, timeouts, resent = draw_repairs(
            draws,
            common.loss,
            common.loss_rate,
            transfer.size_bytes,
            alone_ns + late_ns,
            round_trip_ns,
            connection.place,
        )
        transfer.has_losses = resent > 0
        if repair_ns:
            connection.losses, connection.window = after_loss(
                connection.losses, timeouts, connection.window, part_bytes
            )
    return late_ns, repair_ns
