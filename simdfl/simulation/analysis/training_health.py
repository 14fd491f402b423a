"""The check after each run: notices about training that has ended without an error, and gone wrong."""

import math
from collections.abc import Iterator

from simdfl.learning.engine.gradients import Evaluation
from simdfl.learning.modules.ways import need_of_jax, require_final_export
from simdfl.learning.optimisation.compression import LARGEST_HALF
from simdfl.notices import EXPLODED_UNDER_ATTACK, Notice
from simdfl.simulation.analysis.progress import skipped_steps
from simdfl.simulation.recording.observer import FinalModel
from simdfl.simulation.world import World

EXPLOSION = 10.0
"""Factor on the first test loss, or on that of guessing if it is higher."""
LEAST_GAIN = 1e-3
"""Share of the loss by which it must fall."""
SETTLED_STEPS = 10
"""The number of steps after which a model must also be better than guessing, which random weights are not."""
CURE = "check the learning rates, the number of steps and the scale of the data"


def health_notices(world: World, final: FinalModel) -> Iterator[Notice]:
    """Yield a notice if honest peers disagree, and one if the loss exploded or nothing was learned."""
    observer, training = world.observer, world.training
    if not observer.steps:
        return
    holders = observer.steps[max(observer.steps)]["models"]
    if len(holders) > 1 and not world.traits.has_own_models:
        yield Notice(
            f"The honest peers ended with {len(holders)} different models, as some have missed aggregates; the "
            f"one reported is held by {max(holders.values())} of {holders.total()}.",
            "models_differ",
        )
    yield from _saturation(world)
    if not math.isfinite(final.loss):  # the outcome says so
        return
    first, is_attacked = training.evaluate(training.genesis), len(observer.honest) < world.scenario.peers.count
    model = training.engine.model
    need = need_of_jax(world.scenario.learning, model.is_portable)
    require_final_export(model, final.params, training.engine.dataset, need)
    guessing = math.log(model.n_classes) if world.scenario.learning.loss.name == "cross_entropy" else first.loss
    if final.loss > EXPLOSION * max(abs(first.loss), guessing):
        yield (
            EXPLODED_UNDER_ATTACK
            if is_attacked
            else Notice(f"The test loss exploded to over ten times its start; {CURE}.", "exploded", "learning")
        )
    elif (
        not is_attacked
        and world.scenario.learning.optimiser.learning_rate
        and 2 * len(skipped_steps(world) or ()) < len(observer.steps)  # else their notice names the cause
        and not _has_learned(world, first, final, guessing)
    ):
        yield Notice(
            f"Without any attack, the model ended no better than it began, or than guessing; {CURE}.",
            "nothing_learned",
            "learning",
        )


def _saturation(world: World) -> Iterator[Notice]:
    """Yield a notice if an update, as a peer computed it, did not fit into half precision."""
    learning, peak = world.scenario.learning, world.training.engine.peak
    if peak is None or learning.privacy.dp is not None:  # it clips before the compression
        return
    largest = float(LARGEST_HALF) / (learning.compression.params.get("scale") or 1)
    if peak > largest:
        yield Notice(
            f"Updates had entries of up to {peak:.3g}, which float16 cut off at {largest:,.0f}; lower the "
            "learning rate or learning.compression.params.scale.",
            "saturated",
            "learning.compression",
        )


def _has_learned(world: World, first: Evaluation, final: FinalModel, guessing: float) -> bool:
    """Return whether the loss has fallen, or the accuracy has risen by more than chance explains."""
    is_settled = len(world.observer.steps) >= SETTLED_STEPS
    if is_settled and "r2" in first.metrics and final.accuracy <= 0 and not _beats_mean(world, final):
        return False
    bar = min(first.loss, guessing) if is_settled else first.loss
    two_errors = len(world.training.engine.dataset.y_test) ** -0.5  # a share's standard error is half at most
    return bool(final.loss < bar - LEAST_GAIN * abs(bar) or final.accuracy > first.accuracy + two_errors)


def _beats_mean(world: World, final: FinalModel) -> bool:
    """Return whether a regression errs less than guessing the mean does, over all its outputs together.

    R² is a mean over the outputs, which a few nearly constant ones can pull far below 0.
    """
    engine = world.training.engine
    targets = engine.dataset.in_own_unit(engine.dataset.y_test)
    return bool(engine.evaluate(final.params).metrics["rmse"] ** 2 < targets.var(axis=0, dtype=float).mean())
