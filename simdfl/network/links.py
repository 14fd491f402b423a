"""The link parameters of a run as integers, which both engines read.

Latencies are in nanoseconds, speeds in picoseconds per byte (0 is unlimited), and jitter factors are fixed-point
numbers with 20 fractional bits. So both engines do the same integer arithmetic, and agree bit for bit.

Links are numbered: the n uplinks, the n downlinks, then each direction of the graph's links that has a bandwidth.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from math import inf, isinf, log1p

import numpy as np

from simdfl.errors import UserError
from simdfl.network.clock import NEVER_NS, NS, duration_ns
from simdfl.network.conditions import JITTER_TABLE_SIZE, Conditions, jitter_table, loss_table
from simdfl.network.tcp import CONTROLS, MAXIMUM_ROUNDS, PACKET_BYTES, repair
from simdfl.network.throughput import Goodput
from simdfl.rng import Rng

BINARY_PLACES = 20
ONE = 1 << BINARY_PLACES
MASK = JITTER_TABLE_SIZE - 1
PACE = 40503
"""Stride through the jitter table between consecutive copies on a connection."""
EVERYWHERE = -1
"""The side of a host that is reachable from every side of a partition."""


@dataclass
class Links:
    """Links between all hosts; a schedule changes them during a run.

    Parameters
    ----------
    conditions : Conditions
        What they are at the start.

    Attributes
    ----------
    up_ps, down_ps : list of int
        Picoseconds that a byte takes on each host's access links.
    byte_ps : list of int
        The same for all links, by their numbers.
    side : list of int
        The side of a partition that each host is on.
    heals_ns : int
        When the present partition ends.
    loss, loss_rate : float
        Share of the packets that are lost, and ``-log(1 - loss)``.
    """

    conditions: Conditions
    rng: Rng
    loss: float = field(init=False)
    latency_factor: float = field(default=1.0, init=False)
    bandwidth_factor: float = field(default=1.0, init=False)
    side: list[int] = field(init=False)
    heals_ns: int = field(default=0, init=False)
    changes: int = field(default=0, init=False)
    """How often the parameters have been computed; what is derived from them holds until this changes."""

    def __post_init__(self) -> None:
        """Draw the tables."""
        self.n = self.conditions.n_hosts
        self.control = CONTROLS[self.conditions.transport]
        self.jitter = jitter_table(self.rng.stream("jitter"), self.conditions.jitter_tail)
        self.loss = self.conditions.loss
        self.side = [EVERYWHERE] * self.n
        self.regions: list[int] = self.conditions.regions.tolist()
        routes = self.conditions.routes
        self.graph_links = {
            ends: 2 * self.n + k for k, ends in enumerate(routes.bandwidths_bps if routes else ())
        }
        self.highest_loss, self.highest_latency_factor = self.loss, 1.0
        self._since_ns, self._mean_bps = 0, [0.0] * (2 * self.n + len(self.graph_links))
        self.refresh()

    @cached_property
    def losses(self) -> list[float]:
        """The table of loss draws, which lossless runs never compute."""
        return loss_table(self.rng.stream("loss"))

    def change(self, change: Callable[[Links], object], now_ns: int) -> None:
        """Let `change` set other conditions or factors from now on."""
        self._since_ns, self._mean_bps = now_ns, self.mean_bps(now_ns)
        change(self)
        self.refresh()
        self.highest_loss = max(self.highest_loss, self.loss)
        self.highest_latency_factor = max(self.highest_latency_factor, self.latency_factor)

    def mean_bps(self, now_ns: int) -> list[float]:
        """Return the bandwidth of each link, averaged over the time so far."""
        before = self._since_ns / max(now_ns, 1)
        pairs = zip(self._mean_bps, self.byte_ps)
        return [before * mean_bps + (1 - before) * 8e12 / ps if ps else inf for mean_bps, ps in pairs]

    def refresh(self) -> None:
        """Recompute the integer parameters after a factor has changed."""
        self.changes += 1
        c = self.conditions
        latency = c.region_latency_s * self.latency_factor
        self.region_ns = [[duration_ns(entry) for entry in row] for row in latency.tolist()]
        self.access_ns = [duration_ns(entry) for entry in (c.access_latency_s * self.latency_factor).tolist()]
        self.spread = [[round(entry * ONE) for entry in row] for row in c.region_jitter.tolist()]
        self.up_ps = [_picoseconds(bps * self.bandwidth_factor) for bps in c.up_bps.tolist()]
        self.down_ps = [_picoseconds(bps * self.bandwidth_factor) for bps in c.down_bps.tolist()]
        self.byte_ps = [*self.up_ps, *self.down_ps, *(self.link_ps(*ends) for ends in self.graph_links)]
        self.loss_rate = -log1p(-self.loss)
        self.tcp = (self.control, c.connections, float(c.socket_buffer_bytes), self.loss)
        self._check_width()

    def _check_width(self) -> None:
        """Refuse delays that 64 bits cannot hold."""
        longest = max(map(max, self.region_ns)) + 2 * max(self.access_ns)
        widest = (longest * max(map(max, self.spread))) >> BINARY_PLACES
        if widest * int(np.max(self.jitter)) >= NEVER_NS:
            raise UserError(
                f"network: a latency of {longest / NS:.3g} s with this jitter can last for decades; "
                f"use a smaller latency or jitter"
            )

    @property
    def is_lossy(self) -> bool:
        """Return whether packets can be lost."""
        return self.loss > 0.0

    def between(self, source: int, target: int) -> tuple[int, int]:
        """Return (latency_ns, spread_ns) of a link; spread is what a jitter of one adds."""
        region, other = self.regions[source], self.regions[target]
        latency = self.region_ns[region][other] + self.access_ns[source] + self.access_ns[target]
        routes = self.conditions.routes
        if routes is not None and (own_s := routes.between(source, target)[0]) is not None:
            latency = duration_ns(own_s * self.latency_factor)
        return latency, (latency * self.spread[region][other]) >> BINARY_PLACES

    def link_ps(self, source: int, target: int) -> int:
        """Return the picoseconds that a byte takes on a link itself; 0 unless the graph gives a bandwidth."""
        return _picoseconds(self.conditions.link_bps(source, target) * self.bandwidth_factor)

    def path(self, source: int, target: int) -> tuple[int, ...]:
        """Return the links that a message crosses: an uplink, those of the graph, and a downlink."""
        routes, numbers = self.conditions.routes, self.graph_links
        if routes is None:
            return source, self.n + target
        return source, *(numbers[hop] for hop in routes.hops(source, target) if hop in numbers), self.n + target

    def goodput(self, source: int, target: int) -> Goodput:
        """Return what TCP carries from one host to another now, if no link limits it."""
        round_trip_ns = self.between(source, target)[0] + self.between(target, source)[0]
        return self.conditions.goodput(source, target, round_trip_ns / NS, self.loss)

    def slowest_ps(self, source: int, target: int) -> int:
        """Return the picoseconds that a byte takes on the narrowest link from one host to another."""
        return max(map(self.byte_ps.__getitem__, self.path(source, target)))

    def alone_bytes_per_s(self, source: int, target: int) -> float:
        """Return the goodput of a bulk message on an idle network."""
        byte_ps = self.slowest_ps(source, target)
        return min(self.goodput(source, target).bytes_per_s, (1 - self.loss) * 1e12 / byte_ps if byte_ps else inf)

    def repair(self, size_bytes: int, span_ns: int, round_trip_ns: int, place: int) -> tuple[int, int, int]:
        """Draw the losses of a message that leaves in `span_ns`; return its delay, timeouts and resent bytes."""
        return draw_repairs(self.losses, self.loss, self.loss_rate, size_bytes, span_ns, round_trip_ns, place)

    def is_cut(self, source: int, target: int) -> bool:
        """Return whether a partition separates two hosts."""
        here, there = self.side[source], self.side[target]
        return here != there and here != EVERYWHERE and there != EVERYWHERE

    def split(self, sides: list[int], heals_ns: int = NEVER_NS) -> None:
        """Cut the network until `heals_ns`; `sides` has one entry a host."""
        self.side, self.heals_ns = list(sides), heals_ns

    def heal(self) -> None:
        """End the partition."""
        self.side = [EVERYWHERE] * self.n


def draw_repairs(
    draws: Sequence[float],
    loss: float,
    loss_rate: float,
    size_bytes: int,
    span_ns: int,
    round_trip_ns: int,
    place: int,
) -> tuple[int, int, int]:
    """Do :meth:`Links.repair` on plain numbers, which numba can compile."""
    packets = -(-size_bytes // PACKET_BYTES)
    delay_ns = timeouts = resent = 0
    for _ in range(MAXIMUM_ROUNDS):
        place = (place * PACE + 30011) & MASK
        if draws[place] > packets * loss_rate:
            break
        behind = int(draws[place] / loss_rate)
        more_ns, timeouts = repair(behind, packets, span_ns, round_trip_ns, timeouts)
        packets = max(1, int(packets * loss)) if behind else 1
        delay_ns += more_ns
        resent += packets
        span_ns = 0
    return delay_ns, timeouts, resent * PACKET_BYTES


def first_place(pair: int) -> int:
    """Return where the connection ``source * n + target`` begins in the tables of jitter and loss."""
    return pair * 2654435761 & MASK


def _picoseconds(bps: float) -> int:
    return 0 if isinf(bps) else round(8e12 / bps)


def transmission_ns(size_bytes: int, ps_per_byte: int) -> int:
    """Return the transmission time of `size_bytes`.

    >>> transmission_ns(1000, 1_000_000)
    1000000
    """
    return (size_bytes * ps_per_byte + 500) // 1000


def as_array(values: list[int]) -> np.ndarray:
    """Return integers as an array for the compiled engine."""
    return np.array(values, dtype=np.int64)
