"""The table ``aggregation``, and the shares of honest and of Byzantine updates that the aggregator dropped."""

from statistics import fmean

from simdfl.simulation.recording.result import Row
from simdfl.simulation.world import World


def aggregation_rows(world: World) -> list[Row]:
    """Return a row for each update that an aggregator has weighed in a finished step."""
    return [
        {"step": step, "peer": peer, "weight": weight, "dropped": dropped, "poisoned": is_poisoned}
        for step in sorted(world.observer.steps)
        for peer, weight, dropped, is_poisoned in world.observer.tally.weights.entries(step)
    ]


def dropped_figures(world: World, rows: list[Row]) -> Row:
    """Return both shares, and why there are no rows. An attacker's honest updates count in neither share."""
    honest = [row["dropped"] for row in rows if row["peer"] in world.honest]
    poisoned = [row["dropped"] for row in rows if row["poisoned"]]
    return {
        "honest_dropped_share": fmean(honest) if honest else None,
        "byzantine_dropped_share": fmean(poisoned) if poisoned else None,
        "no_weights_reason": None if rows else _why_absent(world),
    }


def _why_absent(world: World) -> str:
    if not world.observer.steps:
        return "no step was finished"
    if world.training.central_noise is not None:
        return "central noise takes the place of the aggregator"
    if world.traits.hides_updates:
        return "the aggregator sees only sums of updates"
    if world.observer.tally.weights.has_silent_rule:
        return "protocol.rule reports no weights"
    if world.traits.has_own_models:
        return "peers mix models, and aggregate no updates"
    return "no aggregator was given single updates"
