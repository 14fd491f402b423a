"""A stored run's optimisers, made as its release made them."""

from functools import cache
from typing import Any

import jax.numpy as jnp
import optax
from jax import Array

from simdfl.formats.revisions import AS_LIBRARIES_DO, RIGHT_RESULTS, is_before
from simdfl.learning.optimisation.local_optimisers import LOCAL_OPTIMISERS, Moments, times, with_l2


def optimiser_arguments(revision: str) -> dict[str, Any]:
    """Return the further keywords of ``make_optimiser`` under a revision."""
    if is_before(revision, AS_LIBRARIES_DO):
        return {"forms": ()}
    return {"forms": ("tree", "flat")} if is_before(revision, RIGHT_RESULTS) else {}


def local_step_arguments(revision: str) -> dict[str, Any]:
    """Return those of ``make_local_steps``."""
    if not is_before(revision, RIGHT_RESULTS):
        return {}
    shipped = LOCAL_OPTIMISERS | {"adam": _adam, "adamw": _adamw}
    return optimiser_arguments(revision) | {"shipped": shipped, "keeps_only_batch": True}


@cache
def _adamw(
    learning_rate: float, *, b1: float = 0.9, b2: float = 0.95, eps: float = 1e-8, weight_decay: float = 0.0
) -> optax.GradientTransformation:
    """Return the local AdamW that kept the powers of b1 and b2, and subtracted them from 1 in float32."""

    def init(params: Array) -> Moments:
        one = jnp.ones((), jnp.float32)
        return Moments(jnp.zeros_like(params), jnp.zeros_like(params), one, one)

    def update(gradient: Array, state: Moments, params: Array) -> tuple[Array, Moments]:
        mean = times(b1, state.mean) + times(1.0 - b1, gradient)
        square = times(b2, state.square) + times(1.0 - b2, times(gradient, gradient))
        p, q = times(state.mean_weight, b1), times(state.square_weight, b2)
        direction = times(mean, 1.0 / (1.0 - p)) / (jnp.sqrt(times(square, 1.0 / (1.0 - q))) + eps)
        return times(-learning_rate, direction + times(weight_decay, params)), Moments(mean, square, p, q)

    return optax.GradientTransformation(init, update)


@cache
def _adam(
    learning_rate: float, *, b1: float = 0.9, b2: float = 0.999, eps: float = 1e-8, weight_decay: float = 0.0
) -> optax.GradientTransformation:
    return with_l2(_adamw(learning_rate, b1=b1, b2=b2, eps=eps), weight_decay)
