"""From a scenario's topology to the overlay of its run, with a notice for what the protocol cannot use of it."""

from collections.abc import Callable
from typing import Any

import networkx as nx
import numpy as np

import topologies
from simdfl.errors import UserError
from simdfl.network.routes import BANDWIDTH, LATENCY, Routes
from simdfl.notices import INERT_KEY, INPUT_NOTE, notify
from simdfl.peers.behaviour import Behaviour, overrides
from simdfl.plugins.protocols import traits_of
from simdfl.plugins.registry import bind_rest, find
from simdfl.rng import Rng
from simdfl.scenario import Scenario
from simdfl.scenario.applicability import uses
from simdfl.scenario.resolve.peer_count import graph_options
from simdfl.scenario.schema import uses_overlay
from simdfl.scenario.sections import Topology
from simdfl.simulation.assembly.graph_use import idle_in_graph, tell_of_lost_sums, value_kinds
from topologies.measures import is_honest_connected
from topologies.overlays import cut_off, listed, names_of, one_way_links
from topologies.plans import PLAN

MOST_PLACES = 40
"""Of an example in a message."""
OVERLAY_DRAWS = 50


def needs_overlay(scenario: Scenario) -> bool:
    """Return whether the peers are linked; sampled clients are only if the scenario chooses a topology."""
    return scenario.sampled_count is None or scenario.topology != type(scenario.topology)()


def routing_of(scenario: Scenario) -> str:
    """Return ``network.routing`` as it applies: models that only neighbours exchange take no detours."""
    traits = traits_of(scenario.protocol.name)
    return "direct" if traits.sends == "models" and traits.follows_directions else scenario.network.routing


def uses_neighbours(behaviour: Behaviour) -> bool:
    """Return whether a behaviour may send to its neighbours in a protocol that never does."""
    return overrides(behaviour, "junk_bytes") or overrides(behaviour, "acts_freely")


def draw_overlay(scenario: Scenario, byzantine: frozenset[int], rng: Rng) -> nx.Graph:
    """Return an overlay on which the honest peers are connected without the Byzantine ones, where that matters.

    Raises
    ------
    UserError
        If the topology refuses its parameters, or no draw connects the honest peers.
    """
    draw, is_fixed = _drawer(scenario)
    first = None
    for attempt in range(1 if is_fixed else OVERLAY_DRAWS):
        try:
            overlay = draw(rng.stream("overlay", attempt))
        except topologies.TopologyError as error:
            if _can_do_without(scenario):
                return draw_overlay(scenario.model_copy(update={"topology": Topology()}), byzantine, rng)
            raise UserError(f"topology: {error}") from error
        if is_honest_connected(overlay, set(byzantine)):
            return _for_protocol(overlay, scenario)
        first = overlay if first is None else first
    assert first is not None
    if not uses(traits_of(scenario.protocol.name), "topology"):  # it runs on what arrives
        return _for_protocol(first, scenario)
    is_fixed = is_fixed or nx.utils.edges_equal(first.edges, overlay.edges)
    raise _cut(first, scenario, byzantine, is_fixed)


def draw_graph(scenario: Scenario, rng: Rng) -> nx.Graph:
    """Return the topology's first draw, whatever the protocol and its attackers make of it.

    Raises
    ------
    UserError, TopologyError
        If the topology refuses its parameters.
    """
    draw, _ = _drawer(scenario)
    return draw(rng.stream("overlay", 0))


def _can_do_without(scenario: Scenario) -> bool:
    """Return whether the default topology may stand in for one that cannot be drawn, as neither has an effect."""
    is_drawn = scenario.topology.name in topologies.TOPOLOGIES.keys() - topologies.GIVEN
    return is_drawn and scenario.topology != Topology() and not uses_overlay(scenario)


def _drawer(scenario: Scenario) -> tuple[Callable[[np.random.Generator], nx.Graph], bool]:
    """Return what draws the topology with its checked parameters, and whether every draw is the same."""
    n, section = scenario.peers.count, scenario.topology
    chosen: Any = find("topology.name", section.name, topologies.TOPOLOGIES, ready=nx.Graph)
    if isinstance(chosen, nx.Graph):
        params = graph_options(section.params)
        for key in section.params.keys() - params.keys():
            notify(
                f"topology.params.{key} has no effect on a graph that is given whole.",
                INERT_KEY,
                f"topology.params.{key}",
            )
        return lambda stream: topologies.build(chosen, n, stream, **params), True
    try:
        chosen = topologies.with_generator(chosen)
    except topologies.TopologyError as error:
        raise UserError(f"topology: {error}") from error
    bound: Any = bind_rest("topology.params", chosen, section.params, ("n", "rng"))
    name = next((name for name, make in topologies.TOPOLOGIES.items() if make is chosen), chosen)
    return lambda stream: topologies.build(name, n, stream, **bound.keywords), name in topologies.FIXED


def _cut(overlay: nx.Graph, scenario: Scenario, byzantine: frozenset[int], is_fixed: bool) -> UserError:
    """Build the error for Byzantine peers without which the honest ones do not reach each other."""
    name = repr(str(scenario.topology.params.get("path", scenario.topology.name)))
    if not is_fixed:
        return UserError(
            f"topology: in {OVERLAY_DRAWS} draws of {name} the honest peers were never connected without the "
            "Byzantine ones; use more links for each peer (topology.params), or fewer adversaries"
        )
    apart = cut_off(overlay.subgraph(set(overlay) - byzantine))
    cutting = sorted({other for peer in apart for other in overlay[peer]} & byzantine)
    return UserError(
        f"topology: in {name} the Byzantine peers {_peers(overlay, cutting)} cut the honest peers "
        f"{_peers(overlay, apart)} off from the others; place them elsewhere with "
        f"adversaries.0.peers{_harmless_places(overlay, scenario)}, or use a topology with more links"
    )


def _harmless_places(overlay: nx.Graph, scenario: Scenario) -> str:
    """Return, as an example, the peers that a breadth-first search reaches last: the others stay connected."""
    failing = [peer for group in scenario.faults for peer in group.peers or ()]
    reached = nx.bfs_tree(overlay, min(failing, default=0))
    if len(reached) < len(overlay):
        return ""
    needed = set(failing).union(*(nx.ancestors(reached, peer) for peer in failing))
    free, count = [int(peer) for peer in reached if peer not in needed], scenario.byzantine_count
    return f" (such as {sorted(free[-count:])})" if count <= min(len(free), MOST_PLACES) else ""


def _peers(overlay: nx.Graph, peers: list[int]) -> str:
    named = zip(peers, names_of(overlay, peers))
    return listed(peer if name == str(peer) else f"{peer} ({name})" for peer, name in named)


def _for_protocol(overlay: nx.Graph, scenario: Scenario) -> nx.Graph:
    """Return the overlay, without its plan if the protocol follows none."""
    tell_of_lost_sums(overlay, scenario)
    _tell(overlay, scenario)
    if not traits_of(scenario.protocol.name).follows_directions:
        overlay.graph.pop(PLAN, None)
    return overlay


def _tell(overlay: nx.Graph, scenario: Scenario) -> None:
    """Say what was assumed of the graph and what becomes of its directions."""
    for note in overlay.graph.get("notes", ()):
        notify(note, INPUT_NOTE, "topology")
    for idle in idle_in_graph(overlay, scenario):
        notify(idle.notice)
    one_way = one_way_links(overlay)
    if one_way and traits_of(scenario.protocol.name).follows_directions:
        arcs = overlay.graph["arcs"]
        apart = sorted(set(arcs) - max(nx.strongly_connected_components(arcs), key=len))
        notify(
            f"topology: {one_way} links lead one way only, and models travel in their direction.",
            "directions_followed",
            "topology",
        )
        if apart:
            cure = "topology.params.directed: false ignores the directions"
            if PLAN in overlay.graph and overlay.graph[PLAN].has_own_weights:
                cure = "give W[j, i] a positive weight wherever W[i, j] has one"
            notify(
                f"topology: the graph is not strongly connected, so the peers {_peers(overlay, apart)} never "
                f"hear from the others or are never heard; {cure}.",
                "not_strongly_connected",
                "topology",
            )


def make_routes(scenario: Scenario, overlay: nx.Graph) -> Routes | None:
    """Return the latencies and bandwidths of the overlay's links; None if it has none, or they have no effect."""
    kinds = value_kinds(overlay)
    if scenario.network.latency_ms is not None:
        kinds.discard(LATENCY)
    if not kinds or traits_of(scenario.protocol.name).is_star:
        return None
    for kind, words in ((LATENCY, "latency"), (BANDWIDTH, "bandwidth")):
        given = sum(kind in values for _, _, values in overlay.edges(data=True))
        if kind in kinds:
            which = "all" if given == overlay.number_of_edges() else f"{given} of"
            notify(
                f"topology: {which} {overlay.number_of_edges()} links have their own {words}, which is used in "
                f"place of network.{words}.",
                "own_link_values",
                f"network.{words}",
            )
    if scenario.network.fidelity == "kernel":
        notify(
            "network.fidelity: links with values of their own are simulated by 'event', which is slower.",
            "slower_engine",
            "network.fidelity",
        )
    return Routes(overlay, with_latency=LATENCY in kinds)
