"""Task-specific figures for a run's summary: initial loss, generated text and the loss's own metrics."""

from typing import Any

import numpy as np

from simdfl.data.loaders.texts import Text
from simdfl.learning.engine.evaluation import for_inference
from simdfl.learning.pretrained.generation import continue_prompts
from simdfl.learning.pretrained.tokens import Subwords
from simdfl.rng import Rng
from simdfl.simulation.world import World
from simdfl.support.trees import finite_or_none


def quality_figures(world: World, params: np.ndarray) -> dict[str, Any]:
    """Return those figures of the final parameters (d,) that the run's task has.

    ``initial_loss`` is the test loss of the first weights, where these were trained before; ``samples`` are
    prompts with their continuations; ``metrics`` are those of a loss whose targets are no class labels;
    ``target_scale`` turns outputs into the unit of standardised targets.
    """
    training, engine = world.training, world.training.engine
    figures: dict[str, Any] = {}
    if engine.model.base_hashes or world.scenario.learning.initial_weights is not None:
        figures["initial_loss"] = finite_or_none(training.evaluate(training.genesis).loss)
    if isinstance(engine.dataset, Text) and isinstance(engine.dataset.vocabulary, Subwords):
        model, rng = for_inference(engine.model, params, engine.dataset), Rng(world.scenario.seed)
        texts = continue_prompts(model, params, engine.dataset, rng.stream("generated-text"))
        figures["samples"] = [
            {"prompt": prompt, "text": text} for prompt, text in zip(engine.dataset.prompts, texts)
        ]
    if not engine.model.objective.has_classes:
        figures["metrics"] = {
            name: finite_or_none(value) for name, value in engine.evaluate(params).metrics.items()
        }
    if (scale := engine.dataset.target_scale) is not None:
        figures["target_scale"] = {"mean": list(scale.mean), "deviation": list(scale.deviation)}
    return figures
