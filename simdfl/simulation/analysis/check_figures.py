"""How many of a verified job's gradients honest peers have recomputed, and how many checks would be free."""

from __future__ import annotations

from collections.abc import Iterator
from math import floor

import numpy as np

from simdfl.notices import Notice
from simdfl.protocols.verified import VerifiedPeer
from simdfl.simulation.recording.result import Row
from simdfl.simulation.world import World

PREEMPTING_WORK = ("hash", "aggregation", "projection", "verification", "beacon")
"""Work that takes a part of the time between a commitment and the next gradient."""


def check_figures(world: World, steps: list[Row]) -> Row:
    """Return ``recomputed_share`` and ``free_checks``; both are None unless the protocol is ``verified``."""
    honest = [peer for peer in world.peers if peer.index in world.honest and isinstance(peer, VerifiedPeer)]
    return {
        "recomputed_share": _recomputed_share(world, honest),
        "free_checks": _free_checks(world, honest, steps),
    }


def _recomputed_share(world: World, honest: list[VerifiedPeer]) -> float | None:
    """Return the share of included gradients that one of these peers has recomputed; a segment counts in part."""
    if world.job is None or world.chain is None:
        return None
    included = recomputed = 0
    for step in world.observer.steps:
        contributors = world.chain.history.counted[step]
        seen = set[int]().union(*(peer.recomputed.get(step, ()) for peer in honest))
        included += len(contributors)
        recomputed += len(seen.intersection(contributors))
    segments = world.training.stretches if world.job.shows_rounds else 1
    return recomputed / segments / included if included else None


def _free_checks(world: World, honest: list[VerifiedPeer], rows: list[Row]) -> int | None:
    """Return how many checks fit between a commitment and the next gradient, for each of these peers.

    It takes the median step, as checks cannot be saved up for a step that waits out a deadline.
    """
    steps = len(rows)
    if world.job is None or world.job.terms.shows or steps < 2 or not honest:
        return None
    step_s = float(np.median(np.diff([row["finished_s"] for row in rows])))
    fitting = [len(world.peers) - 1]
    for peer in honest:
        other_work_s = sum(peer.spent_s.get(work, 0.0) for work in PREEMPTING_WORK) / steps
        waiting_s = peer.checker.waited_s / (steps - 1)
        waiting_s -= waiting_s % peer.chain.block_time_s  # a commitment waits for the next block anyway
        idle_s = step_s - waiting_s - peer.gradient_s(world.training.engine) - other_work_s
        fitting.append(floor(idle_s / peer.checks.duration_s()))
    return max(0, min(fitting))


def check_notices(world: World) -> Iterator[Notice]:
    """Yield a notice if a job has fewer checkers than it asks for, or they had to spare suspect gradients."""
    if world.job is None or not (checks := world.job.terms.checks):
        return
    declared = world.scenario.protocol.checks
    if isinstance(declared, int) and declared > checks:
        yield Notice(
            f"protocol.checks is {checks} in place of {declared}, as that many other peers exist.",
            "fewer_checkers",
            "protocol.checks",
        )
    if spared := len(world.job.unchallenged):
        yield Notice(
            f"checkers could not challenge {spared} mismatching {'gradient' if spared == 1 else 'gradients'}, as "
            "an absent contributor's canary seed is not on chain; protocol.canary_permille: 0 closes this gap.",
            "unchallenged_gradients",
            "protocol.canary_permille",
        )
