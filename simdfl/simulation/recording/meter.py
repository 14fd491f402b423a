"""Running totals of what a run has cost: the honest peers' bytes and busy time, and everybody's gas."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from simdfl.chain.blockchain import Blockchain
    from simdfl.network.transport import Transport
    from simdfl.peers.peer import Peer
    from simdfl.simulation.recording.result import Row

COSTS = ("sent_bytes", "busy_s", "gas")


class Meter:
    """Cumulative costs by step. Every peer's step triggers a reading, so one takes constant time.

    Work and bulk messages count when they are finished or interrupted, control messages when they leave. What a
    store or the chain serves to a peer as content counts as that peer's, as no other peer sends it.

    Parameters
    ----------
    peers : sequence of Peer
        Those that stay honest throughout the run.
    transport : Transport
        Counts their bytes.
    chain : Blockchain or None
        Where gas is paid.
    """

    def __init__(self, peers: Sequence[Peer], transport: Transport, chain: Blockchain | None) -> None:
        self._count, self._transport, self._chain = max(1, len(peers)), transport, chain
        self._busy_s = 0.0
        self._metered = {peer.index for peer in peers}
        self._served_bytes = 0
        self._readings: dict[int, tuple[int, float, int]] = {}
        self._gas = [0]
        """By the number of blocks, the gas in these."""
        transport.meter([peer.index for peer in peers])
        add_work = self._add_work  # one bound method for all
        for peer in peers:
            peer.on_charge = add_work

    def _add_work(self, duration_s: float) -> None:
        self._busy_s += duration_s

    def add_served(self, peer: int, size_bytes: int) -> None:
        """Count a peer's download from a store or the chain."""
        if peer in self._metered:
            self._served_bytes += size_bytes

    @property
    def served_bytes(self) -> float:
        """The mean of these downloads over the peers."""
        return self._served_bytes / self._count

    def read(self, step: int) -> None:
        """Take the present totals as those of a step, in place of an earlier reading."""
        height = 0 if self._chain is None else len(self._chain.blocks)
        self._readings[step] = self._transport.metered_bytes + self._served_bytes, self._busy_s, height

    def costs_of(self, step: int) -> Row:
        """Return the :data:`COSTS` at a step's reading; a chain has only final blocks, whose gas stays paid."""
        if step not in self._readings:
            return {}
        sent, busy_s, height = self._readings[step]
        for block in () if self._chain is None else self._chain.blocks[len(self._gas) - 1 : height]:
            self._gas.append(self._gas[-1] + block.gas_used - block.outside_gas)
        return dict(zip(COSTS, (sent / self._count, busy_s / self._count, self._gas[height])))
