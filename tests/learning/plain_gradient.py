"""A gradient without engine, lanes or cache, for comparison."""

from __future__ import annotations

from functools import partial

import jax
from jax import Array

from simdfl.learning import losses
from simdfl.learning.model import Model


def cross_entropy(model: Model, pieces: tuple[Array, ...], x: Array, y: Array) -> Array:
    """Return the mean negative log-likelihood of what should follow, of labels y : (batch,) in most models."""
    return losses.cross_entropy(model.apply_pieces(pieces, x), model.targets(x, y))


@partial(jax.jit, static_argnames="model")
def loss_and_gradient(model: Model, params: Array, x: Array, y: Array) -> tuple[Array, Array]:
    """Return the loss of params (d,) on records x with labels y, and its gradient (d,)."""
    return jax.value_and_grad(lambda flat: cross_entropy(model, model.unflatten(flat), x, y))(params)
