"""A stored run's model and optimisers, made as its release made them."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any

from simdfl.formats.revisions import AS_IN_TORCH, is_before
from simdfl.learning.model import Model
from simdfl.learning.models import make_model


def model_maker(revision: str) -> Callable[..., Model]:
    """Return what stands for :func:`~simdfl.learning.models.make_model` under a revision."""

    def make(*arguments: Any, **keywords: Any) -> Model:
        model = make_model(*arguments, **keywords)
        if model.has_statistics and is_before(revision, AS_IN_TORCH):
            return replace(model, calibrates_by_content=False)
        return model

    return make


def optimiser_arguments(revision: str) -> dict[str, Any]:
    """Return the further keywords of ``make_optimiser`` and ``make_local_steps`` under a revision."""
    return {}
