"""Gradients of a model whose passes its own framework computes. The loss between the two passes stays JAX's."""

from functools import partial
from typing import Any

import jax
import numpy as np
from jax import Array

from simdfl.learning.augmentation import Augmentation, augmented
from simdfl.learning.engine.backend import full_precision
from simdfl.learning.engine.kernels import batch_loss
from simdfl.learning.losses import Loss
from simdfl.learning.model import Model


def gradient(
    model: Model, params: Any, x: np.ndarray, y: np.ndarray, key: np.ndarray, weights: np.ndarray | None = None
) -> tuple[np.ndarray, np.ndarray]:
    """Return the loss and the gradient (d,) of a batch, as :func:`~.kernels.training_loss` defines it.

    The samples of weight 0 that pad a batch are not computed. The loss still sees their places, so that one
    compiled program serves all sizes.
    """
    count = len(x) if weights is None else np.count_nonzero(weights)
    places, targets = np.minimum(np.arange(len(x)), count - 1), model.targets(x, y)  # type: ignore[arg-type]

    def slope(outputs: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
        padded = outputs if count == len(x) else outputs[places]
        loss, derivative = _slope(model.objective, padded, targets, weights)
        return np.asarray(loss), np.asarray(derivative)[:count]

    inputs = x if model.augmentation is None else np.asarray(_augmented(model.augmentation, key, x))
    return model.native_gradient(np.asarray(params), inputs[:count], key, slope)


def in_one_lane(
    model: Model, params: Any, x: np.ndarray, y: np.ndarray, keys: np.ndarray
) -> tuple[np.ndarray, np.ndarray]:
    """Return losses (1,) and gradients (1, d) for samples, labels and keys with an axis of one lane."""
    loss, flat = gradient(model, np.asarray(params).reshape(-1), x[0], y[0], keys[0])
    return loss[None], flat[None]


def rows(data: Array, indices: np.ndarray) -> np.ndarray:
    """Return samples on the host. On a CPU, NumPy reads the device's array without copying all of it."""
    is_on_cpu = isinstance(data, Array) and all(device.platform == "cpu" for device in data.devices())
    return np.asarray(data)[indices] if is_on_cpu else np.asarray(data[indices])


@partial(jax.jit, static_argnums=0)
def _augmented(augmentation: Augmentation, key: Array, x: Array) -> Array:
    with full_precision():
        return augmented(augmentation, key, x)


@partial(jax.jit, static_argnums=0)
def _slope(objective: Loss, outputs: Array, targets: Array, weights: Array | None) -> tuple[Array, Array]:
    with full_precision():
        return jax.value_and_grad(partial(batch_loss, objective))(outputs, targets, weights)
