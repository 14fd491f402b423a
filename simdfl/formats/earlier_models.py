"""A stored run's model, made as its release made it."""

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any

from simdfl.formats.revisions import AS_IN_SCRIPTS, AS_IN_TORCH, AS_LIBRARIES_DO, RIGHT_RESULTS, is_before
from simdfl.learning.losses import make_loss
from simdfl.learning.model import Model
from simdfl.learning.models import make_model
from simdfl.learning.modules.adapter import MODE_FLAGS, Adapting
from simdfl.learning.modules.making import Use
from simdfl.learning.pretrained.checkpoints import HEAD
from simdfl.learning.pretrained.lora import Lora

FIRST_MODE_FLAGS = ("train", "training", "is_training", "deterministic", "use_running_average", "inference")


def model_maker(revision: str) -> Callable[..., Model]:
    """Return what stands for :func:`~simdfl.learning.models.make_model` under a revision."""

    def make(*arguments: Any, use: Use | None = None, **keywords: Any) -> Model:
        model = make_model(*arguments, use=_use_under(revision, use or Use()), **keywords)
        if is_before(revision, AS_LIBRARIES_DO) and isinstance(model, Lora) and model.declares_tie:
            return _without_stored_head(model)
        if is_before(revision, AS_IN_TORCH) and model.has_statistics:
            return replace(model, calibrates_by_content=False)
        return model

    return make


def loss_arguments(revision: str) -> dict[str, Any]:
    """Return the keywords of ``load_task`` that decide what a loss is given under a revision."""
    if not is_before(revision, RIGHT_RESULTS):
        return {}
    return {"loss_of": partial(make_loss, fits_targets=False), "fit": lambda section, model, data: model}


def _use_under(revision: str, use: Use) -> Use:
    """Return how a revision adapted a module. Before :data:`AS_IN_TORCH`, JAX computed every torch module."""
    as_libraries_do = not is_before(revision, AS_LIBRARIES_DO)
    as_in_torch = not is_before(revision, AS_IN_TORCH)
    is_right = not is_before(revision, RIGHT_RESULTS)
    adapting = Adapting(
        sets_mode_fields=as_libraries_do,
        debiases_batch_norm=as_libraries_do,
        follows_torch_state=as_in_torch,
        narrows_bands=as_in_torch,
        calibrates_exactly=not is_before(revision, AS_IN_SCRIPTS),
        mode_flags=tuple(MODE_FLAGS) if is_right else FIRST_MODE_FLAGS,
        keeps_frozen_statistics=is_right,
        follows_torch_parameters=is_right,
    )
    return replace(use, way=use.way if as_in_torch else "jax", adapting=adapting)


def _without_stored_head(model: Lora) -> Lora:
    """Return a model whose output matrix is its embedding, whatever other matrix the checkpoint holds."""
    weights = {name: array for name, array in model.weights.items() if name != HEAD}
    return replace(model, architecture=replace(model.architecture, is_tied=True), weights=weights)
