"""The notices that follow from what a node's code did in a run, and from what it never did."""

from collections.abc import Iterator
from dataclasses import replace

from simdfl.notices import TIMED_OUT, Notice
from simdfl.plugins.protocols import Traits
from simdfl.plugins.registry import is_own
from simdfl.protocols.node.beacon import BEACON_KEYS
from simdfl.protocols.node.job import NodeJob
from simdfl.scenario import Scenario
from simdfl.scenario.applicability import uses
from simdfl.scenario.inert_keys import is_changed, is_routed
from simdfl.scenario.rates import only_averages
from simdfl.scenario.sections.learning import privacy_needs_recomputing
from simdfl.simulation.effects import affects, idle_behaviours
from simdfl.simulation.setups.node_chain import EVM_KEYS, KEYS_OF_TERMS

USED_THROUGH = {
    "protocol.rule": "calls aggregate",
    "learning.optimiser": "calls descend",
    **dict.fromkeys(("learning.local_steps", "learning.worker_momentum"), "calls gradient or local_update"),
    "learning.compression": "sends a model or a gradient",
    "learning.compression.error_feedback": "sends a vector marked as Update",
    "protocol.participation": "reads cohort",
    "network.gossip": "calls broadcast",
    "topology": "calls broadcast",
    **{key: f"reads terms.{name}" for name, key in KEYS_OF_TERMS.items()},
    **dict.fromkeys(EVM_KEYS, "deploys a compiled contract"),
    **dict.fromkeys(sorted(BEACON_KEYS), "calls beacon"),
    "beacon.paired": "draws from a PVSS beacon",
}
"""Sections that have an effect only if the user's code does something."""
ASKED_THROUGH = {
    "sends_part": "calls send",
    "vector_for": "sends a neighbour a float vector, or one marked as Update or Weights",
    "attests": "calls attest or score at a peer",
    **dict.fromkeys(("transcript", "reveals", "opens"), "draws from a beacon with dealers"),
}
"""The same for the decisions of attacks and faults."""


def node_notices(scenario: Scenario, traits: Traits, job: NodeJob) -> Iterator[Notice]:
    """Yield a notice for each setting that the user's code has not used, and for waits that timed out."""
    yield from _unused_settings(scenario, traits, job)
    yield from _likely_mistakes(scenario, traits, job)


def _unused_settings(scenario: Scenario, traits: Traits, job: NodeJob) -> Iterator[Notice]:
    def unused(key: str, use: str, label: str = "") -> Notice:
        return Notice(f"{label or key} has no effect in this run: {job.name} never {use}.", "unused_in_run", key)

    for section, use in USED_THROUGH.items() if len(job.skipped) < job.steps else ():
        if section == "learning.optimiser" and only_averages(scenario):
            continue
        if uses(traits, section) and section not in job.used and is_changed(scenario, section):
            yield unused(section, use)
    for decision, use in ASKED_THROUGH.items():
        without = replace(traits, decisions=traits.decisions - ({decision} - job.used))
        for key, name in idle_behaviours(scenario, without, "adversaries", "faults").items():
            if affects(name, traits):
                yield unused(key, use, f"{key} ({name})")
    is_private_in_vain = job.has_private_data and privacy_needs_recomputing(scenario.learning)
    if is_private_in_vain and "validation" not in job.used and is_own(scenario.protocol.name):
        yield unused("learning.privacy.data", "recomputes")
    if not traits.is_star and job.used.isdisjoint({"sends_part", "network.gossip"}):
        keys = [f"network.schedule.{i}.split" for i, spell in enumerate(scenario.network.schedule) if spell.split]
        for key in keys + ["network.routing"] * is_routed(scenario):
            yield unused(key, "sends to a peer")


def _likely_mistakes(scenario: Scenario, traits: Traits, job: NodeJob) -> Iterator[Notice]:
    is_flattered = "validation" in job.used and "attests" not in job.used and not traits.has_server
    if is_flattered and scenario.byzantine_count and is_own(scenario.protocol.name):
        yield Notice(
            f"Byzantine peers judge honestly in {job.name}, whereas in shipped protocols they cover for each "
            "other; pass each verdict through self.attest or self.score.",
            "honest_verdicts",
            "adversaries",
        )
    early = sum(peer.has_ended and not peer.is_silent and peer.step < job.steps for peer in job.peers)
    if early and traits.is_synchronous and not traits.has_server:
        yield Notice(
            f"{early} peers ended before the last step, and a step's figures are of those that made it; declare "
            f"is_synchronous = False in {job.name} if that is meant, or pattern = 'server' to report one model.",
            "ended_early",
        )
    if (
        traits.has_server
        and traits.is_synchronous
        and (scenario.adversaries or scenario.faults or scenario.turns)
    ):
        steps = [client.step for client in job.peers if client.follows_server]
        if steps and max(steps) < job.steps - 1:
            yield Notice(
                f"Clients of {job.name} follow their server's step, and never reached the last one, so attacks "
                "and faults may have begun late or not at all; let them call finish after each round.",
                "clients_lag",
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
