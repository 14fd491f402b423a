"""Link usage: bytes per link, the bottlenecks of transfers, and notices on the TCP model's validated range."""

from collections import Counter
from collections.abc import Iterator
from math import fsum, inf

from simdfl.network import Network
from simdfl.network.clock import NS, first_ns
from simdfl.notices import Notice
from simdfl.scenario.inert_keys import changed_keys
from simdfl.simulation.recording.result import Row
from simdfl.simulation.world import World

VALIDATED = {"a packet loss of {} %": 10, "a round trip of {} ms": 750, "a buffer of {} MiB": 32, "{} streams": 8}
"""Up to which values real TCP has been measured, and is steady enough to compare (docs/results/fidelity.md)."""


def link_rows(world: World) -> list[Row]:
    """Return a row for each uplink and downlink, and for each direction of a graph's link that has been used."""
    network, now_ns = world.network, first_ns(world.env.now)
    transport, n = network.transport, network.host + 1
    limiting_ns, means_bps = transport.bulk.flows.limiting_ns(now_ns), transport.links.mean_bps(now_ns)
    awaited_ns = world.awaited.totals_ns()

    def row(kind: str, source: int, target: int, link: int | None, size_bytes: int) -> Row:
        bps = inf if link is None else means_bps[link]
        if link is not None and bps < inf:  # control messages count when they are queued
            queued_ns = max(0, transport.control_ns(link)[1] - now_ns)
            size_bytes = max(0, size_bytes - 1000 * queued_ns // transport.links.byte_ps[link])
        return {
            "kind": kind,
            "source": source,
            "target": target,
            "capacity_bps": bps,
            "bytes": size_bytes,
            "utilisation": 8.0 * size_bytes * NS / (bps * now_ns) if now_ns and bps < inf else None,
            "limiting_s": 0.0 if link is None else limiting_ns[link] / NS,
            "awaited_s": 0.0 if link is None else awaited_ns.get(link, 0.0) / NS,
        }

    sent, received = (counts.sum(axis=0).tolist() for counts in (transport.sent_bytes, transport.received_bytes))
    between, with_lost = transport.bytes_between(), Counter[int]()
    for (_, target), size_bytes in between.items():
        with_lost[target] += size_bytes
    hosts = range(n if sent[-1] or received[-1] else n - 1)
    numbers = transport.links.graph_links
    return [
        *(row("uplink", host, -1, host, sent[host]) for host in hosts),
        *(row("downlink", -1, host, n + host, with_lost.get(host, received[host])) for host in hosts),
        *(
            row("graph", *hop, numbers.get(hop), size)
            for hop, size in sorted(_graph_bytes(network, between).items())
        ),
    ]


def _graph_bytes(network: Network, between: Counter[tuple[int, int]]) -> dict[tuple[int, int], int]:
    """Return the bytes on each link of the graph; without values of its own, direct connections bypass it."""
    routes = network.conditions.routes
    if routes is None:
        return {ends: size for ends, size in between.items() if size and network.overlay.has_edge(*ends)}
    carried = Counter[tuple[int, int]]()
    for ends, size in between.items():
        for hop in routes.hops(*ends):
            carried[hop] += size
    return +carried


def transfer_limits(world: World) -> dict[str, float]:
    """Return the shares of the time that steps waited for bulk transfers, by limit.

    If they never did, as in asynchronous gossip, all transfers count; nothing if there were none.
    """
    access = 2 * (world.network.host + 1)
    times_ns = dict.fromkeys(("access_link", "graph_link", "socket_buffer", "loss", "latency", "host"), 0.0)
    for limit, time_ns in (world.awaited.totals_ns() or _all_transfers_ns(world)).items():
        cause = limit if isinstance(limit, str) else "access_link" if limit < access else "graph_link"
        times_ns[cause] += time_ns
    total_ns = fsum(times_ns.values())
    return {cause: time_ns / total_ns for cause, time_ns in times_ns.items()} if total_ns else {}


def _all_transfers_ns(world: World) -> dict[int | str, float]:
    bulk = world.network.transport.bulk
    *links_ns, buffer_ns, loss_ns = bulk.flows.limiting_ns(first_ns(world.env.now))
    times_ns: dict[int | str, float] = dict(enumerate(links_ns))
    return times_ns | {"socket_buffer": buffer_ns, "loss": loss_ns + bulk.repair_ns, "latency": bulk.latency_ns}


def network_notices(world: World) -> Iterator[Notice]:
    """Yield a notice if TCP's settings had nothing to act on, or if it ran beyond the validated range."""
    section = world.scenario.network
    if section.transport == "ideal":
        return
    if not world.network.transport.bulk.started:
        for key in sorted({"socket_buffer_mb", "connections"}.intersection(changed_keys(section))):
            yield Notice(
                f"network.{key} has no effect in this run: no message was longer than two packets.",
                "unused_in_run",
                f"network.{key}",
            )
        return
    links = world.network.transport.links
    round_trip_ms = 1e3 * world.pace.round_trip_s * links.highest_latency_factor
    values = (100 * links.highest_loss, round_trip_ms, section.socket_buffer_mb, section.connections)
    keys = ("loss", "latency", "socket_buffer_mb", "connections")
    beyond = {
        f"network.{key}": f"{what.format(f'{value:.4g}')} (only up to {most})"
        for key, (what, most), value in zip(keys, VALIDATED.items(), values, strict=True)
        if round(value, 6) > most
    }
    if beyond:
        yield Notice(
            f"network: transfer times are not validated against real TCP for {' and '.join(beyond.values())}.",
            "tcp_not_validated",
            " ".join(beyond),
        )
