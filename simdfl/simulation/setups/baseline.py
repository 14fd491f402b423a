"""The setups of the unverified protocols that share one model: all-reduce and the parameter server."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from typing import Any

from simdfl.aggregation import GOSSIP_RULES, Rule, make_rule
from simdfl.aggregation.contract import needs_all_rows
from simdfl.aggregation.tolerance import byzantine_in_sample
from simdfl.errors import UserError
from simdfl.limits import check_memory
from simdfl.notices import Notice
from simdfl.peers.peer import Seat
from simdfl.plugins.protocols import SHIPPED, shipped_with
from simdfl.protocols.all_reduce import AllReducePeer
from simdfl.protocols.baseline import BaselineJob
from simdfl.protocols.client_sampling import SampledClient, SamplingServer
from simdfl.protocols.parameter_server import ParameterServer, ServerPeer
from simdfl.rng import Rng
from simdfl.scenario import Scenario
from simdfl.scenario.contract_terms import deadlines
from simdfl.scenario.sections import RuleConfig
from simdfl.simulation.assembly.deadlines import Need, busy, device, need_to_send
from simdfl.simulation.assembly.link_conditions import infrastructure_line
from simdfl.simulation.setups.base import Setup
from simdfl.simulation.world import World
from simdfl.support.store import Nothing


class AllReduce(Setup):
    """Butterfly all-reduce without verification: each peer aggregates one partition, by `protocol.rule`."""

    traits = SHIPPED["all_reduce"]

    def needs(self, world: World) -> dict[str, Need]:
        """Return the time to send a partition to every other peer."""
        n, training = world.scenario.peers.count, world.training
        size_bytes = max(training.message_bytes(parts=n), training.sum_bytes(n, parts=n))
        return {"reveal_s": need_to_send(world, size_bytes, n - 1)}

    def add_peers(self, world: World, rng: Rng, seats: list[Seat], store: Nothing) -> None:
        """Add the peers."""
        job = _make_job(world, rng)
        peers = [AllReducePeer(seat, job) for seat in seats]
        world.peers.extend(peers)
        world.late_notices.append(partial(_frozen_partitions, [peers[index] for index in world.honest]))


class ParameterServerSetup(Setup):
    """A trusted server aggregates by `protocol.rule`; `protocol.participation` samples its clients."""

    traits = SHIPPED["parameter_server"]

    def needs(self, world: World) -> dict[str, Need]:
        """Return the time for one upload, or for all of them on the server's link."""
        return {"reveal_s": need_at_server(world, world.training.message_bytes())}

    def add_peers(self, world: World, rng: Rng, seats: list[Seat], store: Nothing) -> None:
        """Add the clients and the server."""
        job = _make_job(world, rng, world.scenario.sampled_count)
        clients: list[Any] = [(SampledClient if job.n_sampled else ServerPeer)(seat, job) for seat in seats]
        world.peers.extend(clients)
        computing_s = max(peer.gradient_s(world.training.engine) for peer in clients)
        base = world.env, world.network, job, device(world), computing_s
        if job.n_sampled is None:
            world.others = [ParameterServer(*base)]
            return
        kept_vectors = needs_all_rows(job.rule) + world.training.kept_vectors
        check_memory(world.training.n_parameters, len(seats), kept_vectors)
        world.others = [SamplingServer(*base, clients=clients, is_honest=lambda peer: peer in world.honest)]
        world.cohort = job.contributors
        world.observer.server = world.network.host


def need_at_server(world: World, size_bytes: int) -> Need:
    """Return the need to exchange `size_bytes` with one client, or with the whole cohort on the server's link."""
    _, _, server_bps = infrastructure_line(world.scenario)
    clients = world.scenario.sampled_count or world.scenario.peers.count
    return need_to_send(world, size_bytes, least_s=busy(world) * clients * 8.0 * size_bytes / server_bps)


def _make_job(world: World, rng: Rng, n_sampled: int | None = None) -> BaselineJob:
    scenario, n = world.scenario, world.scenario.peers.count
    world.rule = rule = make_server_rule(scenario, n_sampled)
    wait_s = float(deadlines(scenario)["reveal_s"])
    steps, observer = scenario.protocol.steps, world.observer
    rate = scenario.protocol.participation if scenario.learning.privacy.has_central_noise else None
    return BaselineJob(
        world.training, rule, steps, n, wait_s, rng, observer, n_sampled, tally=observer.tally, poisson_rate=rate
    )


def make_server_rule(scenario: Scenario, n_sampled: int | None, byzantine: int | None = None) -> Rule:
    """Return the aggregator; with client sampling, f defaults to what a round may hold and the rule can bear."""
    section, n = scenario.protocol.rule, scenario.peers.count
    b = scenario.byzantine_count if byzantine is None else byzantine
    if section.name in GOSSIP_RULES:
        raise UserError(
            f"protocol.rule.name: {section.name!r} is a gossip rule and {scenario.protocol.name!r} has no "
            "neighbourhoods; use a rule such as centered_clip, or one of "
            + ", ".join(shipped_with("has_own_models"))
        )
    if n_sampled is None:
        return most_tolerant(section, n, b, b)
    try:
        return most_tolerant(section, n_sampled, byzantine_in_sample(n, b, n_sampled), min(b, 1))
    except UserError as error:
        most_tolerant(section, n, 0, 0)  # what is wrong without sampling too is refused in its own words
        chooser = (
            "protocol.participation samples"
            if n_sampled == scenario.sampled_count
            else "the buffer of protocol.params holds"
        )
        raise UserError(f"{error} ({chooser} {n_sampled} of the {n} peers)") from error


def most_tolerant(section: RuleConfig, size: int, most: int, least: int) -> Rule:
    """Return the aggregator of `size` inputs with the largest default f from `least` to `most` that it bears."""
    make = partial(make_rule, section.name, section.params, size, then=section.then, where="protocol.rule")
    for f in range(most, least, -1):
        with suppress(UserError):
            return make(f)
    return make(least)


def _frozen_partitions(peers: list[AllReducePeer]) -> Iterator[Notice]:
    """Yield a notice if honest peers have missed partitions."""
    if steps := max((peer.incomplete_steps for peer in peers), default=0):
        yield Notice(
            f"In {steps} steps a part of the weights got no gradient, as all_reduce does not replace an absent "
            "peer as the aggregator of its partition; parameter_server has no such gap.",
            "frozen_partitions",
            "protocol.name",
        )
