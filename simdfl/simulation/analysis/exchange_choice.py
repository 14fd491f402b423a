"""How a verified job's exchange has served it: its fallbacks, and the time that the other exchange would save."""

from __future__ import annotations

from collections.abc import Iterator

from simdfl.notices import Notice
from simdfl.protocols.verified.partitioned.messages import TOPICS, payload_bytes
from simdfl.scenario.contract_terms import obstacle_to_partitions
from simdfl.simulation.recording.result import Row
from simdfl.simulation.setups.verified.deadlines import durations
from simdfl.simulation.world import World

WORTH_NAMING = 0.2
"""The share of a step that the other exchange must save."""


def fallback_steps(world: World) -> int | None:
    """Return in how many steps no sum was accepted; None unless the exchange is partitioned."""
    if world.job is None or world.chain is None or not world.job.terms.sum_s:
        return None
    history = world.chain.history
    return sum(not history.is_summed(step) for step in history.sums.keys() & world.observer.steps.keys())


def fallback_notices(world: World) -> Iterator[Notice]:
    """Yield a notice if steps have fallen back to the whole exchange."""
    if count := fallback_steps(world):
        yield Notice(
            f"{count} of {len(world.observer.steps)} steps fell back to whole updates (fallback_steps), as one "
            "absent, slow or Byzantine peer can keep a sum from being accepted; raise contracts.sum_s for slow "
            "peers, or use protocol.exchange: whole if most steps fall back.",
            "fallbacks",
            "protocol.exchange",
        )


def faster_exchange(world: World, step_s: float) -> Row | None:
    """Return the ``name`` of the other exchange and the seconds that it ``saves_s`` in a step, if that is much.

    It is an estimate for undisturbed steps, from the bytes on the slowest path.
    """
    if world.job is None or world.chain is None or obstacle_to_partitions(world.scenario):
        return None
    n = world.scenario.peers.count
    profile = world.chain.profile
    times = durations(world)
    whole_s = world.pace.seconds(world.training.message_bytes(), n - 1) + times.hashing_s(n) + times.clipping_s(n)
    sum_s = sum(world.pace.seconds(payload_bytes(world.training, topic, n), n - 1) for topic in TOPICS)
    sum_s += 2 * times.sketching_s() + times.checking_s(n) + (1 + profile.confirmations) * profile.block_time_s
    name = "whole" if world.job.terms.sum_s else "partitioned"
    saves_s = sum_s - whole_s if name == "whole" else whole_s - sum_s
    return {"name": name, "saves_s": saves_s} if WORTH_NAMING * step_s < saves_s < step_s else None
