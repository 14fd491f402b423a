"""What absent peers have cost a verified job: skipped updates, pauses, fines, or its end."""

from __future__ import annotations

from collections.abc import Iterator

from contracts_model import Phase
from contracts_model.absence.pause import NO_QUORUM, stage_of
from contracts_model.other_beacons import KEPT_SECRET
from simdfl.simulation.world import World

CURE = "with contracts.absence: pause, the job waits for a quorum, and absence costs only rewards"


def skipped_steps(world: World) -> int | None:
    """Return how many steps included too few gradients for an update; None where no contract decides that."""
    if world.chain is None:
        return None
    counted = world.chain.history.counted
    return sum(not counted[step] for step in world.observer.steps if step in counted)


def paused_s(world: World) -> float | None:
    """Return the time from missed deadlines to the ends of their paused phases; None if the job cannot pause."""
    if world.job is None or world.chain is None or not world.job.terms.pause_s:
        return None
    total_s, since_s, stage = 0.0, 0, 0
    for block in world.chain.blocks:
        for _, name, fields in block.events:
            if name == "Paused":
                since_s, stage = fields["since"], stage_of(fields["phase"], fields["round"])
            elif name == "Phase" and since_s:
                phase = fields["phase"]
                if phase == Phase.DEAL or phase >= Phase.DONE or stage_of(phase, fields["round"]) != stage:
                    total_s, since_s = total_s + block.timestamp_s - since_s, 0
    return total_s + (world.env.now - since_s if since_s else 0.0)


def liveness_notices(world: World, outcome: str) -> Iterator[str]:
    """Yield a sentence each if updates were skipped, if absence was punished, and if it ended the job."""
    if world.job is None or world.chain is None:
        return
    terms, reason = world.job.terms, world.chain.history.abort_reason
    if skipped := skipped_steps(world):
        cure = "the job waits for them during a quarter of contracts.pause_s" if terms.pause_s else CURE
        yield (
            f"{skipped} of {len(world.observer.steps)} updates were skipped, as too few gradients arrived in "
            f"time; {cure}."
        )
    lost = (row for row in world.observer.removals if row["kind"] != "banned" or row["reason"] == KEPT_SECRET)
    if punished := len({row["peer"] for row in lost} & world.honest):
        yield f"absence cost {punished} of the honest peers membership or stake; {CURE}."
    if (reason and "pot" not in reason.split()) or "no progress" in outcome:
        if not terms.pause_s:
            cure = CURE
        elif reason == NO_QUORUM:
            cure = "raise contracts.pause_s, lower contracts.assumed_byzantine, or add peers"
        else:
            cure = "lower contracts.assumed_byzantine, or add peers"
        yield f"the job lacked peers: it survives {terms.most_absent} absent of {terms.n_founders}; {cure}."
