"""Measure the default host profile ``live``: ``python -m benchmarks.live_host``. It needs the extra ``live``.

Two endpoints of the live runs' transport send each other one gradient over loopback TCP, with no emulated latency
or bandwidth. That covers encoding, hashing and signing the frame, the kernel's copies, and reading, verifying and
decoding it. Both run in one thread, so a host's cost is half of that thread's processor time. Each size counts
with its fastest repetition, which leaves out what other programs do to the caches.
"""

import asyncio
import socket
import time
from collections.abc import Mapping, Sequence
from statistics import linear_regression

from simdfl.kernel import Inbox
from simdfl.live.clock import WallClock
from simdfl.live.rpc import LOOPBACK
from simdfl.live.transport import TcpTransport
from simdfl.live.wire import ENVELOPE_BYTES, Wire
from simdfl.network import Message, Traffic
from simdfl.network.conditions import equal_links
from simdfl.network.hosts import HostProfile
from simdfl.protocols.verified.job import Gradient
from simdfl.scenario.from_python import load_given
from simdfl.simulation.build import build

SIZES_BYTES = (1_000, 100_000, 1_000_000, 10_000_000, 30_000_000, 100_000_000)
REPETITIONS = 15
TOPIC = "GRADIENT"


async def exchanges_s(sizes_bytes: Sequence[int], repetitions: int) -> dict[int, float]:
    """Return, by size, the least processor time that a host took to send one gradient and to receive one."""
    world = build(load_given({"protocol": {"name": "verified", "steps": 1}}, {}, None, ()).scenario)
    assert world.job is not None
    clock, wire = WallClock(), Wire(world.job.terms, world.training)
    wire.most_bytes = max(sizes_bytes) + ENVELOPE_BYTES
    links = equal_links(wire.n_peers, 0.0)
    ends = [TcpTransport(clock, peer, world.peers[peer].keypair, wire, links, []) for peer in (0, 1)]
    listeners = [socket.create_server((LOOPBACK, 0)) for _ in ends]
    ports = {peer: listener.getsockname()[1] for peer, listener in enumerate(listeners)}
    arrivals = asyncio.Queue[int]()
    for end, listener in zip(ends, listeners):
        await end.open(listener, ports)

    async def exchange_s(content: Gradient) -> float:
        for end in ends:
            end.attach(inbox := Inbox(clock))
            inbox.listen(TOPIC, lambda step, sender, message: arrivals.put_nowait(sender))
        began_s = time.thread_time()
        for peer, end in enumerate(ends):
            end.send(Message(TOPIC, 0, peer, content, len(content.content), Traffic.GRADIENT), 1 - peer)
        for _ in ends:
            await arrivals.get()
        return (time.thread_time() - began_s) / len(ends)

    driving = asyncio.create_task(clock.drive())
    try:
        contents = {size: Gradient(b"\x01" * size, ()) for size in sizes_bytes}
        return {size: min([await exchange_s(contents[size]) for _ in range(repetitions)]) for size in contents}
    finally:
        driving.cancel()
        for end in ends:
            end.close()


def fit(times_s: Mapping[int, float]) -> HostProfile:
    """Return the smallest size's time as the fixed time, and the rate that explains the rest by least squares."""
    fixed_s = times_s[min(times_s)]
    rest_s = [seconds - fixed_s for seconds in times_s.values()]
    s_per_bit, _ = linear_regression([8.0 * size for size in times_s], rest_s, proportional=True)
    return HostProfile(1 / s_per_bit, fixed_s)


def main() -> None:
    """Print the times and their fit."""
    times_s = asyncio.run(exchanges_s(SIZES_BYTES, REPETITIONS))
    profile = fit(times_s)
    for size, seconds in times_s.items():
        print(f"{size:>11,} bytes: {1e3 * seconds:8.2f} ms, fitted {1e3 * profile.seconds(size):8.2f} ms")
    print(f"rate_mbps: {profile.rate_bps / 1e6:.0f}, exchange_ms: {1e3 * profile.exchange_s:.2f}")


if __name__ == "__main__":
    main()
