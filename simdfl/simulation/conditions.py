"""From a scenario's topology and network sections to an overlay and link conditions."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

import networkx as nx
import numpy as np

import topologies
from simdfl.errors import UserError, unknown_name
from simdfl.kernel import Environment
from simdfl.network import Conditions, Network
from simdfl.network.schedule import Schedule, Spell
from simdfl.peers.behaviour import Behaviour
from simdfl.registry import find, is_own
from simdfl.rng import Rng
from simdfl.scenario import Scenario
from simdfl.scenario.sections import Network as NetworkSection
from simdfl.scenario.sections import SpellConfig
from topologies.bandwidth import sample_bandwidth
from topologies.measures import is_honest_connected
from topologies.regions import assign_regions, coarse_region, load_latency, load_shares, spread_shares

EXPONENTIAL_P90 = float(np.log(10.0))
"""The tables give the excess of the 90th percentile; an exponential draw of mean one has its own there."""
OVERLAY_DRAWS = 50
UNLIMITED = "unlimited"
HOST_BPS = 10e9
HOST_LATENCY_S = 0.05
"""One-way latency between a peer and the host beside the peers."""


def draw_overlay(scenario: Scenario, byzantine: frozenset[int], rng: Rng) -> nx.Graph:
    """Return an overlay on which the honest peers are connected without the Byzantine ones.

    Raises
    ------
    UserError
        If the topology refuses its parameters, or no draw connects the honest peers.
    """
    n, section = scenario.peers.count, scenario.topology
    chosen = find("topology.name", section.name, {}, ready=nx.Graph) if is_own(section.name) else section.name
    for attempt in range(OVERLAY_DRAWS):
        try:
            overlay = topologies.build(chosen, n, rng.stream("overlay", attempt), **section.params)
        except topologies.TopologyError as error:
            raise UserError(f"topology: {error}") from error
        if is_honest_connected(overlay, set(byzantine)):
            return overlay
    raise UserError(
        f"topology: in {OVERLAY_DRAWS} draws of {section.name!r} the honest peers were never connected without "
        "the Byzantine ones; use a higher degree"
    )


def draw_conditions(section: NetworkSection, n: int, rng: Rng) -> Conditions:
    """Return link conditions of `n` peers placed into regions.

    Raises
    ------
    UserError
        If a table is unknown.
    """
    try:
        latency = load_latency(section.latency)
        shares = spread_shares(latency.regions, load_shares(section.shares))
        regions = assign_regions(n, shares, rng.stream("regions"))
        names = [coarse_region(latency.regions[region]) for region in regions]
        up_bps, down_bps = _draw_bandwidth(section.bandwidth, names, rng)
    except topologies.TopologyError as error:
        raise UserError(f"network: {error}") from error
    one_way_s, jitter = np.array(latency.one_way_s), np.array(latency.jitter)
    if section.latency_ms is not None:
        one_way_s = np.full_like(one_way_s, section.latency_ms * 1e-3)
    return Conditions(
        regions=regions,
        region_latency_s=one_way_s,
        region_jitter=jitter * section.jitter / EXPONENTIAL_P90,
        access_latency_s=np.full(n, section.access_latency_ms * 1e-3),
        up_bps=_fixed(up_bps, section.uplink_mbps),
        down_bps=_fixed(down_bps, section.downlink_mbps),
        loss=section.loss,
        jitter_tail=section.jitter_tail,
        transport=section.transport,
    )


def infrastructure_line(scenario: Scenario) -> tuple[float, float, float]:
    """Return latency (s), up- and download (bit/s) of the host beside the peers: a server, or the chain's entry.

    Raises
    ------
    UserError
        If the scenario describes a server and its protocol has none.
    """
    section = scenario.network
    server = section.server
    if server is None:
        bps = np.inf if section.bandwidth == UNLIMITED else HOST_BPS
        return HOST_LATENCY_S, bps, bps
    if scenario.protocol.name != "parameter_server":
        raise UserError(
            f"network.server: {scenario.protocol.name!r} has no server; remove it or use parameter_server"
        )
    return server.access_latency_ms * 1e-3, server.uplink_mbps * 1e6, server.downlink_mbps * 1e6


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
        places = _places(section, network)
        Schedule(env, network, [_spell(spell, places, index) for index, spell in enumerate(section.schedule)])


def _places(section: NetworkSection, network: Network) -> dict[str, list[int]]:
    """Return the peers of each region of the latency table and of each coarse region."""
    names = load_latency(section.latency).regions
    places: dict[str, list[int]] = {}
    for peer in range(network.n_peers):
        name = names[network.conditions.regions[peer]]
        for region in {name, coarse_region(name)}:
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
    n = sum(1 for _ in {peer for peers in places.values() for peer in peers})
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
