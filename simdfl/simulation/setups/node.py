"""The setup of a protocol that a user has written as a :class:`~simdfl.protocols.node.Node`."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace

from simdfl.crypto.signatures import Keypair
from simdfl.notices import TIMED_OUT, Notice, notify
from simdfl.peers.behaviour import Behaviour
from simdfl.peers.peer import Seat
from simdfl.plugins.protocols import Traits
from simdfl.protocols.node import Node
from simdfl.protocols.node.job import NodeJob
from simdfl.protocols.node.peer import NodePeer
from simdfl.protocols.node.server import NodeClient, NodeServer
from simdfl.rng import Rng
from simdfl.scenario import Scenario
from simdfl.scenario.contract_terms import deadlines
from simdfl.scenario.inert_keys import is_changed, is_routed
from simdfl.simulation.assembly.byzantine_relays import let_peers_meddle
from simdfl.simulation.assembly.chains import given_profile
from simdfl.simulation.assembly.deadlines import Need, computing_s, device, need_at_server, need_to_send
from simdfl.simulation.effects import affects, idle_behaviours
from simdfl.simulation.recording.gossip_observer import GossipObserver
from simdfl.simulation.recording.personal_models import PersonalModels
from simdfl.simulation.setups.base import Setup
from simdfl.simulation.setups.baseline import DOWNLOAD, server_rules
from simdfl.simulation.setups.node_chain import BALANCE_WEI as BALANCE_WEI
from simdfl.simulation.setups.node_chain import add_chain
from simdfl.simulation.setups.node_rules import NodeRules
from simdfl.simulation.world import World
from simdfl.support.store import Nothing

USED_THROUGH = {
    "protocol.rule": "calls aggregate",
    "learning.optimiser": "calls descend",
    "learning.compression": "sends a model or a gradient",
    "learning.compression.error_feedback": "sends a vector marked as Update",
    "protocol.participation": "reads cohort",
    "network.gossip": "calls broadcast",
    "topology": "calls broadcast",
}
"""Sections that have an effect only if the user's code does something."""
ASKED_THROUGH = {
    "sends_part": "calls send",
    "vector_for": "sends a neighbour a float vector, or one marked as Update or Weights",
}
"""The same for the decisions of attacks and faults."""


class NodeSetup(Setup):
    """Gives every peer a node of its own, and deploys the protocol's contracts if it has any.

    Parameters
    ----------
    make : callable
        Returns a new node.
    """

    def __init__(self, make: Callable[[], Node]) -> None:
        self._make = make
        self._kind = type(make())  # wrong parameters are refused before anything is built

    def needs(self, world: World) -> dict[str, Need]:
        """Return the time to send one message to every target; with a server, for a download and an upload."""
        training = world.training
        extra_bytes = self._kind.extra_vectors * training.sizes.vector_bytes()
        size_bytes = training.message_bytes() + extra_bytes
        if world.traits.has_server:
            return {"reveal_s": need_at_server(world, size_bytes, training.sizes.vector_bytes() + extra_bytes)}
        copies = len(world.network.overlay) - 1 if self._kind.pattern == "all" else world.network.most_neighbours
        blocks_s = given_profile(world.scenario.chain).answer_s() if self._kind.contracts else 0.0
        return {"reveal_s": need_to_send(world, size_bytes, copies, back_s=blocks_s)}

    def add_peers(self, world: World, rng: Rng, seats: list[Seat], store: Nothing) -> None:
        """Add the peers, and the server or the chain."""
        scenario, traits, sources, targets = world.scenario, world.traits, *_neighbourhoods(world)
        self._make().check_scenario(scenario)
        extra_s = self._extra_work_s(world, seats)
        job = NodeJob(
            self._kind.__name__,
            world.training,
            scenario.protocol.steps,
            deadlines(scenario)["reveal_s"] + extra_s + (computing_s(world) if traits.has_server else 0.0),
            NodeRules(world, sources),
            rng,
            world.observer,
            traits,
            scenario.sampled_count,
            is_honest=lambda peer: peer in world.honest,
        )
        world.recorded, world.skipped = job.recorded, job.skipped
        role = NodeClient if traits.has_server else NodePeer
        job.peers += [role(seat, job, self._make(), sources[seat.index], targets[seat.index]) for seat in seats]
        job.check_memory(self._kind._kept_vectors)
        world.peers.extend(job.peers)
        if traits.has_server:
            self._add_server(world, job, rng)
            job.server.rules = server_rules(world, extra_s)
        if self._kind.contracts:
            add_chain(world, job, self._kind.contracts)
        let_peers_meddle(world)
        if isinstance(world.observer, GossipObserver):
            world.observer.has_crashed = lambda peer, step: job.peers[peer].has_crashed(step)
        # An own graph also counts and names the peers, and its links can have latencies.
        if world.traits.follows_directions or is_routed(scenario) or "notes" in world.network.overlay.graph:
            job.used.add("topology")
        world.late_notices.append(lambda: _notices(scenario, world.traits, job))
        world.longest_wait_s = lambda: job.longest_wait_s

    def _extra_work_s(self, world: World, seats: list[Seat]) -> float:
        """Return how long the slowest device works in a step beside one update."""
        node, scenario, size = self._make(), world.scenario, world.training.sizes.nominal
        return max(node.extra_work_s(scenario, one, size) for one in {seat.device for seat in seats})

    def _add_server(self, world: World, job: NodeJob, rng: Rng) -> None:
        host, clients = world.network.host, range(len(job.peers))
        seat = Seat(
            world.env, host, Keypair.from_seed(rng.key("owner")), Behaviour(), device(world), 1.0, world.network
        )
        job.server = NodeServer(seat, job, self._make(), clients, clients)
        if job.n_sampled and job.traits.is_synchronous:
            world.cohort = job.cohort
        if world.scenario.learning.privacy.has_central_noise:
            job.poisson_rate = world.scenario.protocol.participation
            notify(
                f"ε holds only if {job.name}.serve uses what clients send through aggregate alone, and keeps "
                "secret who was sampled and how many; simdfl cannot check that.",
                "central_noise_in_node",
                "learning.privacy.dp.noise",
            )
        personal = PersonalModels(world.honest, rng)
        job.on_personal_model = personal.note
        world.observer.personal_models = personal.by_client
        world.chosen[DOWNLOAD] = lambda: "compressed" if job.server.outbox.has_compressed else "weights"
        job.server.tally = world.observer.tally
        world.others, world.observer.server = [job.server], host


def _neighbourhoods(world: World) -> tuple[list[tuple[int, ...]], list[tuple[int, ...]]]:
    """Return, by peer, the others that may send to it, and those that it may send to."""
    overlay, peers = world.network.overlay, range(world.network.n_peers)
    if world.traits.has_server:
        server: list[tuple[int, ...]] = [(world.network.host,)] * len(peers)
        return server, server
    if not world.traits.follows_directions:
        others = [(*peers[:peer], *peers[peer + 1 :]) for peer in peers]
        return others, others
    arcs = overlay.graph.get("arcs", overlay).to_directed(as_view=True)
    return [tuple(sorted(arcs.pred[peer])) for peer in peers], [tuple(sorted(arcs.succ[peer])) for peer in peers]


def _notices(scenario: Scenario, traits: Traits, job: NodeJob) -> Iterator[Notice]:
    """Yield a notice for each setting that the user's code has not used, and for waits that timed out."""
    for section, use in USED_THROUGH.items() if len(job.skipped) < job.steps else ():
        if traits.uses(section) and section not in job.used and is_changed(scenario, section):
            yield Notice(
                f"{section} has no effect in this run: {job.name} never {use}.", "unused_in_run", section
            )
    for decision, use in ASKED_THROUGH.items():
        without = replace(traits, decisions=traits.decisions - ({decision} - job.used))
        for key, name in idle_behaviours(scenario, without, "adversaries", "faults").items():
            if affects(name, traits):
                yield Notice(
                    f"{key} ({name}) has no effect in this run: {job.name} never {use}.", "unused_in_run", key
                )
    early = sum(peer.has_ended and not peer.is_silent and peer.step < job.steps for peer in job.peers)
    if early and traits.is_synchronous and not traits.has_server:
        yield Notice(
            f"{early} peers ended before the last step, and a step's figures are of those that made it; declare "
            f"is_synchronous = False in {job.name} if that is meant, or pattern = 'server' to report one model.",
            "ended_early",
        )
    if traits.has_server and (unread := sorted({topic for peer in job.peers for topic in peer.mailbox.unread()})):
        yield Notice(
            f"Clients of {job.name} waited while messages on {unread[0]!r} lay unread; check the topic, and "
            "use next_message, as receive waits for the client's own step even if the server has passed it over.",
            "unread_messages",
        )
    wait_s = job.server.rules.wait_s if traits.has_server and traits.is_synchronous else job.wait_s
    for topic, count in (+job.timeouts).items():
        yield Notice(
            f"{count} waits for {topic} ended at the timeout of {wait_s:.0f} s (contracts.reveal_s).",
            TIMED_OUT,
            "contracts.reveal_s",
        )
