"""The memory layout of the compiled engine: rows of integers.

Rows are packed by what is read together, and a host's row begins with a line of the processor's cache: the loop
is bound by how many lines it touches. Indices are unsigned where they are stored, and read by ``np.int64``: a
number that cannot be negative needs no check for indices from the end, and mixing unsigned with signed ones would
make numba compute in floating point.
"""

from typing import NamedTuple

import numpy as np

# Columns of a host's row: what sending needs, what receiving needs, and the rest; each is a line of the cache.
# UP_SHORT and UP_GIVEN are when an uplink's queue of control messages drains, and their total transmission time.
UP_SHORT, UP_PS, FIRST_LINK, END_LINK, SENT = range(5)
DOWN_SHORT, DOWN_PS, DOWN_GIVEN, N_KEPT, RECEIVED = range(8, 13)
IS_DOWN, MAY_REFUSE, SIDE, UP_GIVEN, LONGEST_QUEUE, IS_METERED = range(16, 22)
HOST_COLUMNS = 24
TRAFFIC_COLUMNS = 4
"""Bytes by class, from ``SENT`` and ``RECEIVED`` on."""
# Columns of a link's ends and of its row; PLACE is where it reads the table of jitter next.
SOURCE, TARGET = range(2)
# The last four are those of :class:`simdfl.network.event.Connection`.
LATENCY, SPREAD, PLACE, CARRIED, WINDOW, CREDIT, OPENED, FREE = range(8)
LINK_COLUMNS = 8
# Columns of a message's row: which waits it counts for, whether each delivery is reported, copies and deliveries
# that are still to come or kept back, whether relays check it.
SIZE, VALIDATE, SLOT, REPORTED, TRAFFIC, SEEN_ROW, LIVE, IS_CHECKED = range(8)
MESSAGE_COLUMNS = 8
# What is kept back for a host: 15 messages a row and the next row, in a chain like that of a bucket.
FIRST_KEPT, END_KEPT = range(2)
KEPT_ENTRIES, NEXT_PENDING, PENDING_COLUMNS = 15, 15, 16
NOTHING_KEPT = KEPT_ENTRIES
# Entries of the state's numbers.
TRANSMISSIONS, FREE_PENDING, N_FINISHED, HEALS = range(4)
STOP_TIME, STOP_LINK, STOP_MESSAGE = range(4, 7)
LOSSY, SPLIT, PENDING_USED, METERED, CONTROL, STREAMS = range(7, 13)
N_NUMBERS = 13
# What happens to a copy, and how it is packed beside its link and message.
ARRIVE, COMPLETE, RELAY, AGAIN = range(4)
LINK_SHIFT, MESSAGE_SHIFT, LINK_MASK = 2, 34, (1 << 32) - 1
MESSAGE_MASK = (1 << 29) - 1
# Why the loop stopped.
DONE, DELIVERED, ASKS, FULL = range(4)
NONE = -1
NO_INBOX = -1


class State(NamedTuple):
    """Everything the loop reads and writes."""

    hosts: np.ndarray
    ends: np.ndarray
    links: np.ndarray
    messages: np.ndarray
    seen: np.ndarray
    near: np.ndarray
    far: np.ndarray
    run: np.ndarray
    half_sorted: np.ndarray
    tallies: np.ndarray
    buckets: np.ndarray
    chunks: np.ndarray
    queue: np.ndarray
    kept: np.ndarray
    pending: np.ndarray
    row_of_slot: np.ndarray
    remaining: np.ndarray
    jitter: np.ndarray
    losses: np.ndarray
    loss: np.ndarray
    """The share of lost packets, its rate (:class:`~simdfl.network.links.Links`), and a send buffer's bytes."""
    finished: np.ndarray
    numbers: np.ndarray
