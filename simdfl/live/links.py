"""Emulated access links over loopback TCP: a sender paces and delays its own bytes, so no root is needed.

There are two connections from each peer to each other one. Control frames overtake bulk frames, which share the
uplink equally among their targets. Congestion control plays no part: loopback loses nothing and has no delay.
"""

import asyncio
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field

from simdfl.live.rpc import LOOPBACK
from simdfl.live.wire import LENGTH_BYTES, BadFrame
from simdfl.network.tcp import PACKET_BYTES, SHORT_BYTES

SLICE_S = 0.005
"""Uplink time of one write of a bulk frame; shorter slices would cost more processor time."""


@dataclass(eq=False)
class Connection:
    """One TCP connection to a peer, and the frames that wait for it."""

    writer: asyncio.WriteTransport
    latency_s: float
    frames: deque[memoryview] = field(default_factory=deque)
    delayed: deque[memoryview] = field(default_factory=deque)
    """Slices that have left the uplink, and wait for their latency to pass."""

    def write_next(self) -> None:
        """Write the oldest delayed slice, unless the peer is gone."""
        piece = self.delayed.popleft()
        if not self.writer.is_closing():
            self.writer.write(piece)


class Uplink:
    """A peer's uplink of `up_bps` bits a second."""

    def __init__(self, up_bps: float) -> None:
        self._up_bps = up_bps
        self._slice_bytes = max(PACKET_BYTES, int(min(up_bps * SLICE_S / 8, 1 << 30)))
        self._connections: dict[tuple[int, bool], Connection] = {}
        self._turns: dict[bool, deque[Connection]] = {False: deque(), True: deque()}
        """For control and for bulk frames, the connections that have something to send."""
        self._free_at_s: float | None = None
        """When the present slice has left, on the event loop's clock; None while the uplink is idle."""

    async def connect(self, target: int, port: int, latency_s: float) -> None:
        """Open both connections to a peer."""
        for is_bulk in (False, True):
            writer, _ = await asyncio.get_running_loop().create_connection(asyncio.Protocol, LOOPBACK, port)
            self._connections[target, is_bulk] = Connection(writer, latency_s)

    def send(self, target: int, frame: bytes) -> None:
        """Queue a frame. One for a dead peer uses the uplink too, as it would for a distant one."""
        is_bulk = len(frame) > SHORT_BYTES
        connection = self._connections[target, is_bulk]
        if not connection.frames:
            self._turns[is_bulk].append(connection)
        connection.frames.append(memoryview(frame))
        if self._free_at_s is None:
            self._free_at_s = asyncio.get_running_loop().time()
            self._send_slice()

    def _send_slice(self) -> None:
        """Send the next slice. Times follow from the bytes alone, so a late timer does not slow the link."""
        loop, turns = asyncio.get_running_loop(), self._turns[False] or self._turns[True]
        if not turns or self._free_at_s is None:
            self._free_at_s = None
            return
        connection = turns.popleft()
        frame = connection.frames.popleft()
        if len(frame) > self._slice_bytes:
            connection.frames.appendleft(frame[self._slice_bytes :])
        if connection.frames:
            turns.append(connection)
        connection.delayed.append(frame[: self._slice_bytes])
        self._free_at_s += 8 * len(connection.delayed[-1]) / self._up_bps
        loop.call_at(self._free_at_s + connection.latency_s, connection.write_next)
        loop.call_at(self._free_at_s, self._send_slice)

    def close(self) -> None:
        """Close all connections."""
        for connection in self._connections.values():
            connection.writer.abort()


class Downlink:
    """A peer's downlink of `down_bps` bits a second, which bulk frames from all sources share."""

    def __init__(self, down_bps: float) -> None:
        self._down_bps, self._free_at_s = down_bps, 0.0
        self.connections: set[asyncio.BaseTransport] = set()

    def carry(self, size_bytes: int) -> float:
        """Take bytes that have just arrived; return how long it takes until the downlink has carried them."""
        now_s = asyncio.get_running_loop().time()
        self._free_at_s = max(now_s, self._free_at_s) + 8 * size_bytes / self._down_bps
        return self._free_at_s - now_s

    def close(self) -> None:
        """Close all incoming connections."""
        for connection in self.connections:
            connection.close()


class FrameReader(asyncio.Protocol):
    """Splits one incoming connection into frames.

    Parameters
    ----------
    downlink : Downlink
        Delays bulk frames.
    length : callable
        See :meth:`~simdfl.live.wire.Wire.length`.
    take : callable
        ``take(rest, after_s)`` gets each frame without its length, and the delay after which it counts as here.
    drop : callable
        ``drop(reason)`` is told of an oversized frame. The connection is then closed, as no boundary is known.
    """

    def __init__(
        self,
        downlink: Downlink,
        length: Callable[[bytes], int],
        take: Callable[[bytes, float], None],
        drop: Callable[[str], None],
    ) -> None:
        self._downlink, self._length, self._take, self._drop = downlink, length, take, drop
        self._buffer = bytearray()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Keep the connection."""
        self._transport = transport
        self._downlink.connections.add(transport)

    def connection_lost(self, error: Exception | None) -> None:
        """Forget the connection, and a frame that its dead source has left unfinished."""
        self._downlink.connections.discard(self._transport)

    def data_received(self, data: bytes) -> None:
        """Hand over the frames that these bytes complete."""
        buffer, after_s = self._buffer, self._downlink.carry(len(data))
        buffer += data
        while len(buffer) >= LENGTH_BYTES:
            try:
                end = LENGTH_BYTES + self._length(bytes(buffer[:LENGTH_BYTES]))
            except BadFrame as error:
                self._drop(error.args[0])
                self._transport.close()
                buffer.clear()
                return
            if len(buffer) < end:
                return
            rest = bytes(memoryview(buffer)[LENGTH_BYTES:end])
            self._take(rest, after_s if end > SHORT_BYTES else 0.0)
            del buffer[:end]
