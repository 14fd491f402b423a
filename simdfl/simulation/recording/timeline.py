"""The recording of phases, work, messages, blocks and queues for a timeline viewer.

It watches from outside through callbacks and schedules nothing, so the run and its trace digest are the same with
and without it. Copies are thinned evenly when they become too many: at the bound every second one is dropped, and
from then on only every second, fourth, eighth ... is taken.
"""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import partial
from heapq import heappop, heappush
from math import isinf
from typing import Any

from simdfl.chain.block import Block
from simdfl.chain.blockchain import Blockchain
from simdfl.errors import UserError
from simdfl.kernel import Environment
from simdfl.network import Network
from simdfl.network.tcp import SHORT_BYTES
from simdfl.network.transport import Copy
from simdfl.peers.peer import Peer

SAMPLE_S = 0.05
"""Minimum simulated time between two samples of a counter."""
MOST_SAMPLES = 20_000
MOST_COPIES = 5_000
"""Of each class of bytes."""


class Thinned[T]:
    """At most `most` items of a sequence, evenly spread over it.

    >>> thinned = Thinned(4)
    >>> for item in range(11):
    ...     thinned.add(item)
    >>> thinned.items
    [0, 4, 8]
    """

    def __init__(self, most: int) -> None:
        self.items: list[T] = []
        self._most = max(2, most)
        self._stride = 1
        self._seen = 0

    def add(self, item: T) -> None:
        """Keep an item, or skip it."""
        if self._seen % self._stride == 0:
            if len(self.items) == self._most:
                self.items = self.items[::2]
                self._stride *= 2
            if self._seen % self._stride == 0:
                self.items.append(item)
        self._seen += 1


@dataclass(frozen=True)
class Slice:
    """Something with a beginning and an end on a track of one peer or chain."""

    who: str
    track: str
    name: str
    begin_s: float
    end_s: float
    about: dict[str, Any] = field(default_factory=dict)


@dataclass(frozen=True)
class Flight:
    """One sampled copy of a message: its time on the sender's uplink, and its arrival."""

    topic: str
    step: int
    traffic: str
    size_bytes: int
    source: str
    target: str
    start_s: float
    end_s: float
    arrives_s: float


class Timeline:
    """Slices, flights and counters of one run, in simulated seconds.

    Parameters
    ----------
    names : list of str
        Name of every host, infrastructure last.
    """

    def __init__(self, names: list[str]) -> None:
        self.names = names
        self.slices: list[Slice] = []
        self.flights: dict[str, Thinned[Flight]] = defaultdict(partial(Thinned, MOST_COPIES))
        self.counters: dict[tuple[str, str], Thinned[tuple[float, int]]] = defaultdict(
            partial(Thinned, MOST_SAMPLES)
        )
        self._sampled_s: dict[tuple[str, str], float] = {}
        self._flying: list[tuple[float, int]] = []
        self._flying_bytes, self._bulk_bytes = 0, [0] * len(names)

    def on_peer(self, peer: int, track: str, name: str, begin_s: float, end_s: float) -> None:
        """Take a phase or a piece of work of a peer; what took no time is not drawn."""
        if end_s > begin_s:
            self.slices.append(Slice(self.names[peer], track, name, begin_s, end_s))

    def on_copy(self, copy: Copy, up_bps: float) -> None:
        """Take a copy that was asked to be sent: its flight, the sender's queue, the bytes in flight."""
        message, size = copy.message, copy.message.size_bytes
        source, target, traffic = self.names[copy.source], self.names[copy.target], message.traffic.name.lower()
        times = (copy.start_s, copy.end_s, copy.arrives_s)
        self.flights[traffic].add(Flight(message.topic, message.step, traffic, size, source, target, *times))
        if size <= SHORT_BYTES:
            heappush(self._flying, (copy.arrives_s, size))
            self._flying_bytes += size
            queue = 0 if isinf(up_bps) else int((copy.end_s - copy.asked_s) * up_bps / 8.0)
            self._sample(copy.asked_s, copy.source, queue)

    def on_bulk(self, now_s: float, source: int, change_bytes: int) -> None:
        """Take the start or the end of a bulk message, which counts as queued until it has arrived."""
        self._bulk_bytes[source] += change_bytes
        self._flying_bytes += change_bytes
        self._sample(now_s, source, 0)

    def _sample(self, now_s: float, source: int, control_bytes: int) -> None:
        while self._flying and self._flying[0][0] <= now_s:
            self._flying_bytes -= heappop(self._flying)[1]
        self._count(now_s, (self.names[source], "uplink queue"), self._bulk_bytes[source] + control_bytes)
        self._count(now_s, ("network", "bytes in flight"), self._flying_bytes)

    def _count(self, now_s: float, counter: tuple[str, str], value: int) -> None:
        if now_s - self._sampled_s.get(counter, -SAMPLE_S) >= SAMPLE_S:
            self._sampled_s[counter] = now_s
            self.counters[counter].add((now_s, value))

    def on_block(self, name: str, now_s: float, period_s: float, gas_limit: int, block: Block) -> None:
        """Take a block that holds transactions: head for one period; calls as wide as their share of its gas."""
        if not block.receipts:
            return
        about = {"transactions": len(block.receipts), "gas": block.gas_used, "hash": block.hash.hex()}
        self.slices.append(Slice(name, "blocks", f"block {block.number}", now_s, now_s + period_s, about))
        begin_s = now_s
        for receipt in block.receipts:
            end_s = begin_s + period_s * receipt.gas_used / gas_limit
            call = f"{receipt.contract}.{receipt.function}"
            outcome = {"gas": receipt.gas_used, "sender": receipt.sender.hex(), "reverted": receipt.reason}
            self.slices.append(Slice(name, "calls", call, begin_s, end_s, outcome))
            begin_s = end_s


def watch_run(
    env: Environment,
    network: Network,
    peers: Sequence[Peer],
    honest: frozenset[int],
    chains: Sequence[Blockchain],
) -> Timeline:
    """Return a timeline that watches a run from its beginning.

    Raises
    ------
    UserError
        If the network's fidelity does not show single copies.
    """
    if network.transport.name != "event":
        raise UserError(
            f"output.perfetto: the network's fidelity {network.transport.name!r} shows no single copies; "
            "use network.fidelity event"
        )
    byzantine = {peer.index for peer in peers} - honest
    names = [f"peer {peer.index}" + (" (Byzantine)" if peer.index in byzantine else "") for peer in peers]
    timeline = Timeline([*names, "infrastructure"])
    for peer in peers:
        peer.watch = timeline.on_peer
    up_bps = network.conditions.up_bps.tolist()
    network.transport.on_copy = lambda copy: timeline.on_copy(copy, up_bps[copy.source])
    network.transport.on_bulk = timeline.on_bulk
    for chain in chains:
        profile = chain.profile

        def on_block(block: Block, name: str = chain.name, profile: Any = profile) -> None:
            now_s = env.now
            timeline.on_block(name, now_s, profile.block_time_s, profile.gas_limit, block)

        chain.on_block.append(on_block)
    return timeline
