"""The records of all bulk transfers. They hold only numbers, begin as zeros, and refer to each other by row.

Rates and capacities are bytes per nanosecond.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

import numpy as np

from simdfl.network.bulk.agenda import Entry

NONE = -1
"""No row, or no time."""


@dataclass(slots=True)
class Link:
    """One direction of a link; the fields from `scope` on are the solver's scratch space."""

    capacity: float = 0.0
    load: float = 0.0
    users: int = 0
    first: int = 0
    """Head of the list of its active flows' crossings."""
    is_bottleneck: bool = False
    is_metered: bool = False
    tick_ns: int = 0
    """When it may be solved again."""
    soonest_ns: int = 0
    """When the first of its flows ends, by the last solution."""
    idle_ns: float = 0.0
    """Its unused capacity up to `counted_ns`, as a time."""
    counted_ns: int = 0
    limiting_ns: float = 0.0
    """For how long it has limited flows, summed over these."""
    given_at: int = 0
    through_at: int = 0
    """Where ``State.control_ns`` has its control messages' total transmission time, and when they drain."""
    scope: int = 0
    first_covered: int = 0
    covered: int = 0
    available: float = 0.0
    unset: int = 0
    spare: float = 0.0


@dataclass(slots=True)
class Flow:
    """A flow on a fixed path, used again and again; the fields from `is_covered` on are scratch space."""

    first: int = 0
    end: int = 0
    """Its crossings are ``range(first, end)``."""
    cap: float = 0.0
    cap_cause: int = 0
    """The row of the links that counts as its limit while it runs at its cap."""
    rate: float = 0.0
    limit: int = 0
    left: float = 0.0
    """Bytes to go at `counted_ns`."""
    counted_ns: int = 0
    began_ns: int = 0
    alone_ns: float = 0.0
    """Its duration on an idle network."""
    due_ns: int = 0
    is_active: bool = False
    is_covered: bool = False
    new_rate: float = 0.0


@dataclass(slots=True)
class Crossing:
    """One link of one flow, chained by link."""

    flow: int = 0
    link: int = 0
    next: int = 0
    previous: int = 0
    next_covered: int = 0


@dataclass(slots=True)
class Connection:
    """The bulk messages from one host to another; it has the same row as its flow."""

    source: int = 0
    target: int = 0
    latency_ns: int = 0
    spread_ns: int = 0
    alone: float = 0.0
    """Its rate on an idle network."""
    first_head: int = 0
    n_heads: int = 0
    """The list of its *heads*: the transfers that are leaving, one of each traffic class."""
    planned: float = 0.0
    """The bytes that its flow was last told to send."""
    rank: int = 0
    """Orders the busy connections by when they became so."""
    carried: int = 0
    """Bytes sent so far, lost packets included."""
    place: int = 0
    """Where it reads the tables of jitter and loss next."""
    losses: int = 0
    window: int = 0
    mark_ns: int = 0
    flight: int = 0
    flight_ns: int = 0
    """The state of :func:`simdfl.network.tcp.stall`."""
    flowed_ns: int = 0
    stalled_ns: int = 0
    """When its last message had flowed, and how long that then stalled in slow start."""
    waited_ns: int = 0
    repair_ns: int = 0
    """The time that its transfers have spent on latency and slow start, and on losses near their ends."""


@dataclass(slots=True)
class Transfer:
    """One copy of a bulk message."""

    flow: int = 0
    traffic: int = 0
    size_bytes: int = 0
    behind: int = 0
    """The next transfer in its queue."""
    last: int = 0
    next_head: int = 0
    """While it is a head: the end of its queue, and the head of the connection's next queue."""
    left: float = 0.0
    """Bytes until it is through, as of the connection's last update."""
    uncounted: int = 0
    """Its bytes that are not yet counted as sent."""
    sent_bytes: int = 0
    asked_ns: int = 0
    began_ns: int = 0
    """When it began to leave, or ``NONE``; this and `ends_ns` move on by the time that it is blocked."""
    blocked_ns: int = 0
    """Since when it is blocked, if it had begun."""
    ends_ns: int = 0
    rate: float = 0.0
    """Once it has flowed: when TCP lets its last byte leave, and its mean rate."""
    expires_s: float = 0.0
    """While its receiver is offline, when it is given up."""
    first_backlog: int = 0
    has_backlogs: bool = False
    has_losses: bool = False


@dataclass(slots=True)
class Backlog:
    """For one link of a transfer's path, the control time less the idle time that it has already waited for."""

    time_ns: float = 0.0


@dataclass(slots=True)
class Common:
    """The settings and counters that all connections share."""

    control: int = 0
    streams: int = 0
    loss: float = 0.0
    loss_rate: float = 0.0
    ranks: int = 0
    work: int = 0
    """How many rates have been computed."""
    metered_bytes: int = 0


class State(NamedTuple):
    """Everything that flows read and write; the fields from `control_ns` on belong to the transport."""

    common: Sequence[Common]
    links: Sequence[Link]
    flows: Sequence[Flow]
    crossings: Sequence[Crossing]
    connections: Sequence[Connection]
    transfers: Sequence[Transfer]
    backlogs: Sequence[Backlog]
    solutions: Sequence[Entry]
    """The agenda of the links that are to be solved."""
    ends: Sequence[Entry]
    """The agenda of the active flows."""
    arrivals: Sequence[Entry]
    """The agenda of the transfers that have flowed."""
    control_ns: Sequence[int]
    jitter: Sequence[int]
    losses: Sequence[float]
    sent: np.ndarray
    received: np.ndarray
