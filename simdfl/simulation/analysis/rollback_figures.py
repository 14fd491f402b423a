"""What rollbacks have undone in a finished run, and whether convicted peers' attacks remain in its model."""

from __future__ import annotations

from collections.abc import Iterator

from simdfl.notices import Notice
from simdfl.peers.behaviour import Byzantine
from simdfl.protocols.btard.disputes import FAILED_VALIDATION
from simdfl.simulation.recording.result import Row
from simdfl.simulation.world import World


def rollback_figures(world: World) -> Row:
    """Return ``undone_steps``, ``rollback_steps`` (K), and ``harm_remains``.

    The last is ``final`` or ``settled`` for the oldest weights that a convicted peer has attacked, else None.
    """
    figures: Row = dict.fromkeys(("undone_steps", "rollback_steps", "harm_remains"))
    if world.job is None or world.chain is None:
        is_convicted = any(row["reason"] == FAILED_VALIDATION for row in world.observer.removals)
        return figures | {"harm_remains": "final" if is_convicted else None}
    history = world.chain.history
    rollbacks = history.rollbacks
    end = max(world.observer.steps, default=-1) + 1
    undone = rollbacks.undone(end)
    if rollbacks.settling_steps:
        figures |= {"undone_steps": len(undone), "rollback_steps": rollbacks.settling_steps}
    # A peer that is banned for another offence cannot be convicted of its gradients any more.
    culprits = rollbacks.culprits | (
        history.banned if world.job.terms.checks and rollbacks.is_late(end) else set()
    )
    attacked = [
        step
        for culprit in culprits
        if isinstance(behaviour := world.peers[culprit].behaviour, Byzantine)
        for step in set(range(end)) - undone
        if culprit in history.counted[step] and behaviour.is_attacking(step)
    ]
    if attacked:
        figures["harm_remains"] = "settled" if min(attacked) < rollbacks.marks(end).settled else "final"
    return figures


def rollback_notices(world: World) -> Iterator[Notice]:
    """Yield a notice if the job is too short to settle any trained weights."""
    if world.job is not None and (needed := 2 * world.job.terms.rollback_steps) > world.job.terms.steps:
        terms = world.job.terms
        key = "protocol.validators" if terms.shows else "protocol.checks"
        other_cure = f", or lower K with more {key}" if terms.rollback_steps > terms.window + 1 else ""
        yield Notice(
            f"the first trained weights are settled after {needed} steps, so in {world.job.terms.steps} every "
            f"rollback restarts the training; raise protocol.steps{other_cure}.",
            "nothing_settled",
            "protocol.rollback_steps",
        )
