"""From a scenario's network section to link conditions."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

import numpy as np

import topologies
from simdfl.errors import UserError, unknown_name
from simdfl.kernel import Environment
from simdfl.network import Conditions, Network
from simdfl.network.device_tables import Device
from simdfl.network.hosts import HOSTS, HostProfile
from simdfl.network.latency_tables import site_named
from simdfl.network.routes import Routes
from simdfl.network.schedule import Schedule, Spell
from simdfl.network.throughput import MEBIBYTE
from simdfl.notices import notify
from simdfl.peers.behaviour import Behaviour
from simdfl.plugins.protocols import traits_of
from simdfl.plugins.registry import find_object
from simdfl.rng import Rng
from simdfl.scenario import Scenario
from simdfl.scenario.sections import HostConfig, ServerConfig, SpellConfig
from simdfl.scenario.sections import Network as NetworkSection
from simdfl.simulation.assembly.overlay import draw_overlay as draw_overlay
from simdfl.simulation.assembly.placement import (
    coarse_or_none,
    given_sites,
    latency_table,
    own_sites,
    refuse_amount,
    with_given,
)
from topologies.bandwidth import sample_bandwidth
from topologies.regions import (
    RegionLatency,
    assign_regions,
    load_shares,
    spread_shares,
)

EXPONENTIAL_P90 = float(np.log(10.0))
"""The tables give the excess of the 90th percentile; an exponential draw of mean one has its own there."""
UNLIMITED = "unlimited"
HOST_BPS = 10e9
HOST_LATENCY_S = 0.05
"""One-way latency between a peer's access link and the chain's entry point."""


def draw_conditions(
    section: NetworkSection,
    n: int,
    rng: Rng,
    names: Sequence[str] = (),
    devices: Mapping[int, Device] | None = None,
    routes: Routes | None = None,
) -> Conditions:
    """Return link conditions of `n` peers placed into regions.

    Parameters
    ----------
    names : sequence of str
        Of the peers in the topology.
    devices : mapping, optional
        By peer, values that replace the section's.
    routes : Routes, optional
        Values of the topology's links. A peer whose links all have a bandwidth has their sum as its access link.

    Raises
    ------
    UserError
        If a table is unknown or cannot be read.
    """
    devices = devices or {}
    refuse_amount("network.bandwidth", section.bandwidth, "network.uplink_mbps and network.downlink_mbps")
    latency, is_own = latency_table(section)
    given = given_sites(devices, latency)
    regions = own_sites(latency, names or list(map(str, range(n))), len(given) < n) if is_own else None
    try:
        if regions is None:
            regions = _draw_regions(latency.regions, section, n, rng)
        regions[list(given)] = list(given.values())
        up_bps, down_bps = _draw_bandwidth(section.bandwidth, _continents(latency, regions, section, rng), rng)
    except topologies.TopologyError as error:
        raise UserError(f"network: {error}") from error
    if routes is not None:
        sums = zip(routes.access_bps(), (up_bps, down_bps))
        up_bps, down_bps = (np.where(np.isnan(own), drawn, own) for own, drawn in sums)
    one_way_s, jitter = np.array(latency.one_way_s), np.array(latency.jitter)
    if section.latency_ms is not None:
        one_way_s = np.full_like(one_way_s, section.latency_ms * 1e-3)
    host = _host_profile("network.host", section.host)
    own_host = section.server and section.server.host
    return Conditions(
        regions=regions,
        region_latency_s=one_way_s,
        region_jitter=_relative_jitter(section, jitter, one_way_s) / EXPONENTIAL_P90,
        access_latency_s=with_given(np.full(n, section.access_latency_ms * 1e-3), devices, "access_s"),
        up_bps=with_given(_fixed(up_bps, section.uplink_mbps), devices, "up_bps"),
        down_bps=with_given(_fixed(down_bps, section.downlink_mbps), devices, "down_bps"),
        loss=section.loss,
        jitter_tail=section.jitter_tail,
        transport=section.transport,
        routes=routes,
        region_names=latency.regions,
        socket_buffer_bytes=section.socket_buffer_mb * MEBIBYTE,
        connections=section.connections,
        host_profile=host,
        server_profile=_host_profile("network.server.host", own_host) if own_host else host,
        region_stream_bps=latency.stream_bps,
    )


def _host_profile(key: str, config: HostConfig) -> HostProfile:
    """Return the named profile, with the values that the section states in place of its own."""
    named = find_object(f"{key}.name", config.name, HOSTS, HostProfile)
    return HostProfile(
        named.rate_bps if config.rate_mbps is None else config.rate_mbps * 1e6,
        named.exchange_s if config.exchange_ms is None else config.exchange_ms * 1e-3,
    )


def _relative_jitter(section: NetworkSection, of_table: np.ndarray, one_way_s: np.ndarray) -> np.ndarray:
    """Return the 90th percentile of the jitter between regions, as a share of the latency."""
    if section.jitter_ms is None:
        return of_table * section.jitter
    latency_s = one_way_s + 2 * section.access_latency_ms * 1e-3
    if not latency_s.all():
        raise UserError(
            "network.jitter_ms: links without any latency have no jitter; set network.access_latency_ms above 0"
        )
    return section.jitter_ms * 1e-3 / latency_s


def _draw_regions(regions: tuple[str, ...], section: NetworkSection, n: int, rng: Rng) -> np.ndarray:
    return assign_regions(n, spread_shares(regions, load_shares(section.shares)), rng.stream("regions"))


def _continents(latency: RegionLatency, regions: np.ndarray, section: NetworkSection, rng: Rng) -> list[str]:
    """Return the region of the bandwidth table for each peer; it is drawn for one at a site of the user's own."""
    coarse = [coarse_or_none(region) for region in latency.regions]
    known = tuple(load_shares(section.shares))
    drawn = _draw_regions(known, section, len(regions), rng)
    return [coarse[region] or known[other] for region, other in zip(regions, drawn)]


def infrastructure_line(scenario: Scenario) -> tuple[float, float, float]:
    """Return latency (s), uplink and downlink (bit/s) of the infrastructure host: a server or a chain node.

    Raises
    ------
    UserError
        If the scenario describes a server and its protocol has none.
    """
    section = scenario.network
    has_host = traits_of(scenario.protocol.name).has_host
    if section.server is not None and not has_host:
        raise UserError(
            f"network.server: {scenario.protocol.name!r} has no server; remove it or use parameter_server"
        )
    latency_s = section.access_latency_ms * 1e-3 if has_host else HOST_LATENCY_S
    server = section.server or ServerConfig()
    if server.access_latency_ms is not None:
        latency_s = server.access_latency_ms * 1e-3
    usual_bps = np.inf if section.bandwidth == UNLIMITED else HOST_BPS
    up_bps, down_bps = (mbps * 1e6 if mbps else usual_bps for mbps in (server.uplink_mbps, server.downlink_mbps))
    return latency_s, up_bps, down_bps


def place_server(scenario: Scenario, conditions: Conditions) -> Conditions:
    """Return the conditions with the server's region: the stated one, or that nearest to the peers on average.

    Raises
    ------
    UserError
        If the table of latencies has no such region.
    """
    server = scenario.network.server or ServerConfig()
    if not traits_of(scenario.protocol.name).has_host or server.is_equidistant:
        return conditions
    if conditions.routes is not None and conditions.routes.has_latencies:
        notify(
            "The server is no node of the graph, so its latencies are those of network.latency; to choose "
            "others, give network.server.access_latency_ms, and that column in peers.table.",
            "server_outside_graph",
            "network.server",
        )
    if server.region is None:
        one_way_s = conditions.region_latency_s
        peers = np.bincount(conditions.regions, minlength=len(one_way_s))
        return replace(conditions, host_region=int(((one_way_s + one_way_s.T) * peers).sum(axis=1).argmin()))
    if (region := site_named(str(server.region), conditions.region_names)) is None:
        raise unknown_name("network.server.region", str(server.region), conditions.region_names)
    return replace(conditions, host_region=region)


def narrow_links(conditions: Conditions, behaviours: Sequence[Behaviour]) -> Conditions:
    """Return the conditions with the bandwidths that the peers' faults leave them."""
    factors = np.array([behaviour.link_factor() for behaviour in behaviours])
    return replace(conditions, up_bps=conditions.up_bps * factors, down_bps=conditions.down_bps * factors)


def _draw_bandwidth(table: str, regions: list[str], rng: Rng) -> tuple[np.ndarray, np.ndarray]:
    if table == UNLIMITED:
        return np.full(len(regions), np.inf), np.full(len(regions), np.inf)
    return sample_bandwidth(table, regions, rng.stream("bandwidth"))


def _fixed(drawn_bps: np.ndarray, mbps: float | None) -> np.ndarray:
    return drawn_bps if mbps is None else np.full(len(drawn_bps), mbps * 1e6)


def change_conditions(scenario: Scenario, env: Environment, network: Network) -> None:
    """Let the conditions change as the schedule says.

    Raises
    ------
    UserError
        If a region or peer is unknown, stands in two groups, or two splits overlap.
    """
    section = scenario.network
    if section.schedule:
        places = _places(network)
        Schedule(env, network, [_spell(spell, places, index) for index, spell in enumerate(section.schedule)])


def _places(network: Network) -> dict[str, list[int]]:
    """Return the peers of each region of the latency table and of each coarse region."""
    names = network.conditions.region_names
    places: dict[str, list[int]] = {}
    for peer in range(network.n_peers):
        name = names[network.conditions.regions[peer]]
        for region in {name, coarse_or_none(name) or name}:
            places.setdefault(region, []).append(peer)
    for name in names:
        places.setdefault(name, [])
    return places


def _spell(config: SpellConfig, places: dict[str, list[int]], index: int) -> Spell:
    where = f"network.schedule.{index}.split"
    groups = tuple(tuple(_members(group, places, where)) for group in config.split)
    members = [peer for group in groups for peer in group]
    if len(members) != len(set(members)):
        raise UserError(f"{where}: a peer stands in two groups; let each be in one")
    return Spell(
        config.at_s,
        float("inf") if config.for_s is None else config.for_s,
        groups,
        config.scale_latency,
        config.scale_bandwidth,
        config.loss,
    )


def _members(group: list[str | int], places: dict[str, list[int]], where: str) -> list[int]:
    n = len({peer for peers in places.values() for peer in peers})
    peers: list[int] = []
    for entry in group:
        if isinstance(entry, str):
            if entry not in places:
                raise unknown_name(where, entry, places)
            peers += places[entry]
        elif not 0 <= entry < n:
            raise UserError(f"{where}: there is no peer {entry}; peers are numbered 0 to {n - 1}")
        else:
            peers.append(entry)
    return peers
