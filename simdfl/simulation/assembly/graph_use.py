"""What a protocol uses of a graph: its links, their directions and values, its weights and its order in time."""

from collections.abc import Iterator

import networkx as nx
import numpy as np

from simdfl.aggregation.gossip import is_own_gossip_rule
from simdfl.network.routes import LATENCY
from simdfl.notices import notify
from simdfl.plugins.protocols import shipped_with, traits_of
from simdfl.protocols.partners import make_partners
from simdfl.scenario import Scenario
from simdfl.scenario.inert_keys import Idle
from simdfl.scenario.schema import uses_overlay
from topologies.overlays import one_way_links
from topologies.plans import PLAN

WEIGHING = ("mean", "mixing", "self_centred_clip", "adaptive_self_centred_clip")
"""Rules that use the mixing weights."""
ROUNDED_WEIGHTS = 0.02
"""By how much a column of typed weights, such as 0.33, may miss the sum 1."""


def value_kinds(overlay: nx.Graph) -> set[str]:
    """Return the kinds of values that any link has: latency, bandwidth, or none."""
    return {kind for _, _, values in overlay.edges(data=True) for kind in values}


def idle_in_graph(overlay: nx.Graph, scenario: Scenario) -> Iterator[Idle]:
    """Yield each property of a graph that the protocol ignores, but for :func:`idle_weights`."""
    protocol, kinds = repr(scenario.protocol.name), value_kinds(overlay)
    traits = traits_of(scenario.protocol.name)
    gossip = " or ".join(shipped_with("follows_directions"))
    if kinds and traits.is_star:
        yield Idle(
            "topology",
            f"topology: latencies and bandwidths of links have no effect in {protocol}, whose peers talk to the "
            f"{traits.host_name} only",
            "give the peers' own links in peers.table",
            "values",
        )
    elif LATENCY in kinds and scenario.network.latency_ms is not None:
        replaced = "topology: the latencies of its links have no effect beside network.latency_ms"
        yield Idle("topology", replaced, "leave that key out", "values")
    elif "notes" in overlay.graph and not kinds and not uses_overlay(scenario):
        yield Idle(
            "topology",
            f"topology: the graph's links have no effect in {protocol}, where no peer relays for another",
            "leave it out" if traits.is_star else "leave it out, or set network.routing: overlay",
        )
    if traits.follows_directions:
        return
    if PLAN in overlay.graph:
        what = "the matrix's weights have" if overlay.graph[PLAN].has_own_weights else "the graphs' order has"
        yield Idle(
            "topology",
            f"topology: {what} no effect in {protocol}, which gets the links of all steps at once",
            f"give one plain graph, or use {gossip}",
            "plan",
        )
    elif one_way := one_way_links(overlay):
        yield Idle(
            "topology",
            f"topology: {one_way} links lead one way only, and {protocol} takes them as undirected",
            f"set topology.params.directed: false, or use {gossip}",
            "directions",
        )


def idle_weights(overlay: nx.Graph, scenario: Scenario, mixes_by_weights: bool) -> Iterator[Idle]:
    """Yield that a protocol among neighbours, or its aggregator, takes only the links of a mixing matrix."""
    plan, protocol = overlay.graph.get(PLAN), scenario.protocol
    is_weighing = protocol.rule.name in WEIGHING or is_own_gossip_rule(protocol.rule.name)
    if plan is None or not plan.has_own_weights or (mixes_by_weights and is_weighing):
        return
    reason = f"the aggregator {protocol.rule.name!r} weighs all neighbours alike"
    if not mixes_by_weights:
        reason = f"{protocol.name!r} does not mix by them"
    yield Idle(
        "topology",
        f"topology: only the links of the mixing matrix count, and not its weights, as {reason}",
        "give these links as a graph, or use gossip_sgd with protocol.rule: mean",
        "plan",
    )


def tell_of_lost_sums(overlay: nx.Graph, scenario: Scenario) -> None:
    """Warn of weights that are not doubly stochastic, in a protocol whose mixing must preserve a sum."""
    plan, arcs = overlay.graph.get(PLAN), overlay.graph.get("arcs")
    if not traits_of(scenario.protocol.name).keeps_sums or (plan is None and arcs is None):
        return
    partners = make_partners("all", overlay)
    for step in range(1 if plan is None else len(plan.steps)):
        columns = np.zeros(len(overlay))
        for peer in overlay:
            heard = list(partners.sources(step, peer))
            columns[[peer, *heard]] += partners.weights(peer, heard, step)
        if not np.allclose(columns, 1.0, atol=ROUNDED_WEIGHTS):
            has_matrix = plan is not None and plan.has_own_weights
            cure = "let each column sum to 1" if has_matrix else "use an undirected graph, or equal degrees"
            notify(
                f"topology: {scenario.protocol.name!r} needs doubly stochastic weights, and with these it tracks "
                f"a weighted mean of the gradients; {cure}.",
                "not_doubly_stochastic",
                "topology",
            )
            return
