"""The numerical kernels behind the gradient engine: loss, K-lane gradients, evaluation.

A lane is one gradient. The executable always computes K of them, so that the bits of a lane depend on its
own parameters, samples and labels alone; another lane or width K may give other bits. Data and a model's
frozen arrays are arguments, not constants, which would be folded and copied at each compilation.
"""

from collections.abc import Callable
from contextlib import nullcontext
from functools import partial, update_wrapper, wraps
from typing import Any

import jax
import jax.numpy as jnp
import numpy as np
from jax import Array

from simdfl.data.dataset import IGNORED
from simdfl.data.sparse_rows import SparseRows
from simdfl.learning import losses
from simdfl.learning.augmentation import augmented
from simdfl.learning.engine.backend import full_precision
from simdfl.learning.model import Model
from simdfl.learning.portable import autodiff
from simdfl.learning.portable.compiling import Program


def kernel(function: Callable[..., Any], static: tuple[int, ...] = (), **options: Any) -> Any:
    """Compile a function of a model and of arrays; with a float32 model, its products are float32 everywhere."""

    @wraps(function)
    def traced(model: Model, *arrays: Any, **more: Any) -> Any:
        with full_precision() if model.precision == "float32" else nullcontext():
            return function(model, *arrays, **more)

    return jax.jit(traced, static_argnums=static, **options)


def inference(function: Callable[..., Any]) -> Any:
    """Return a :func:`kernel` that is not compiled for a native model, whose outputs come from outside JAX.

    Sparse samples are dense only during the call.
    """
    compiled = kernel(function)

    @wraps(function)
    def either(model: Model, *arrays: Any, **more: Any) -> Any:
        arrays = tuple(np.asarray(one) if isinstance(one, SparseRows) else one for one in arrays)
        if not model.is_native:
            return compiled(model, *arrays, **more)
        with full_precision():
            return function(model, *arrays, **more)

    return either


class AuditedKernel:
    """A :func:`kernel` whose results an audit reproduces; for a portable model it computes portably.

    Its function is then given the interpreter as ``interpret``.
    """

    def __init__(self, function: Callable[..., Any]) -> None:
        update_wrapper(self, function)
        self._plain = kernel(function)

        def interpreted(interpret: Any, model: Model, arrays: Any, more: dict[str, Any]) -> Any:
            return function(model, *arrays, **more, interpret=interpret)

        self.portable = Program(interpreted, freezes_first=True)

    def __call__(self, model: Model, *arrays: Any, **more: Any) -> Any:
        """Return the function's result in the model's arithmetic."""
        if model.is_portable:
            return self.portable(model, arrays, more)
        return self._plain(model, *arrays, **more)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._plain, name)


def training_loss(
    model: Model,
    pieces: tuple[Array, ...],
    x: Array,
    y: Array,
    key: Array | None = None,
    weights: Array | None = None,
) -> Array:
    """Return the model's own loss in training mode; key : (2,) uint32 seeds its augmentation and dropout.

    With `weights` (batch,), it is the weighted sum of the samples' losses in place of their mean.
    """
    inputs, dropout_key = x, None
    if key is not None and model.augmentation is not None:
        inputs = augmented(model.augmentation, key, x)
    if key is not None and model.takes_key:
        dropout_key = jax.random.wrap_key_data(key, impl="threefry2x32")
    outputs = model.apply_training(pieces, inputs, dropout_key)
    return batch_loss(model.objective, outputs, model.targets(x, y), weights)


def batch_loss(objective: losses.Loss, outputs: Array, targets: Array, weights: Array | None) -> Array:
    """Return the mean loss of a batch's outputs; with `weights` (batch,), the weighted sum of its samples'."""
    if weights is None:
        return objective.mean(outputs, targets)
    return jnp.sum(weights * jax.vmap(objective.mean)(outputs[:, None], targets[:, None]))


@AuditedKernel
def shared_gradients(
    model: Model,
    params: Array,
    data: Array,
    indices: Array,
    labels: Array,
    keys: Array | None = None,
    interpret: Any = None,
) -> tuple[Array, Array]:
    """Compute K gradients at one common state.

    Parameters
    ----------
    params : (d,) float32
    data : (n_train, *shape) float32
    indices : (K, batch) int32
        Samples of each lane.
    labels : (K, batch) int32, or (K, batch, …) float32
    keys : (K, 2) uint32, optional
        For a model that draws in training.
    interpret : Interpreter, optional
        See :class:`AuditedKernel`.

    Returns
    -------
    losses : (K,) float32
    gradients : (K, d) float32
    """
    return _lanes(model, model.unflatten(params), None, data[indices], labels, keys, interpret)


@AuditedKernel
def own_gradients(
    model: Model,
    params: Array,
    data: Array,
    indices: Array,
    labels: Array,
    keys: Array | None = None,
    interpret: Any = None,
) -> tuple[Array, Array]:
    """Compute K gradients, each at its own state, params : (K, d); the rest as above."""
    return _lanes(model, jax.vmap(model.unflatten)(params), 0, data[indices], labels, keys, interpret)


@AuditedKernel
def given_gradients(
    model: Model,
    params: tuple[Array, ...],
    x: Array,
    labels: Array,
    keys: Array | None = None,
    interpret: Any = None,
) -> tuple[Array, Array]:
    """Compute K gradients, each at its own state and on samples of its own, x : (K, batch, *shape)."""
    pieces = [model.unflatten(flat) for flat in params]
    stacked = tuple(jnp.stack(same) for same in zip(*pieces))
    return _lanes(model, stacked, 0, x, labels, keys, interpret)


def _lanes(
    model: Model,
    pieces: tuple[Array, ...],
    axis: int | None,
    x: Array,
    y: Array,
    keys: Array | None,
    interpret: Any,
) -> tuple[Array, Array]:
    values, parts = gradients_by_piece(model, pieces, axis, x, y, keys, interpret)
    return values, jnp.concatenate([part.reshape(len(y), -1) for part in parts], axis=1)


def gradients_by_piece(
    model: Model,
    pieces: tuple[Array, ...],
    axis: int | None,
    x: Array,
    y: Array,
    keys: Array | None,
    interpret: Any = None,
) -> tuple[Array, tuple[Array, ...]]:
    """Return losses (K,) and each piece's gradients (K, …); `axis` is 0 if lanes have their own pieces."""
    gradient: Any = jax.value_and_grad(partial(training_loss, model))
    if interpret is not None:
        gradient = interpret(autodiff.value_and_grad(partial(training_loss, model)))
    if len(y) == 1:  # no vmap: it makes convolutions slow on a CPU
        only = pieces if axis is None else tuple(piece[0] for piece in pieces)
        loss, parts = gradient(only, x[0], y[0], None if keys is None else keys[0])
        values, parts = loss[None], tuple(part[None] for part in parts)
    else:
        values, parts = jax.vmap(gradient, in_axes=(axis, 0, 0, 0))(pieces, x, y, keys)
    return values, parts


@inference
def score(model: Model, params: Array, x: Array, y: Array) -> tuple[Array, Array]:
    """Return accuracy and mean loss of params (d,) on samples x : (n, *shape), y : (n, …).

    The accuracy is NaN where targets are no class labels.
    """
    logits, wanted = model.apply(params, x), model.targets(x, y)
    right = jnp.argmax(logits, axis=-1) == wanted if model.objective.has_classes else jnp.nan
    counted = wanted != IGNORED if model.objective.ignores_labels else None
    return jnp.mean(right, where=counted), model.objective.mean(logits, wanted)


@partial(Program, freezes_first=True)
def portable_loss(interpret: Any, model: Model, params: Array, x: Array, y: Array) -> Array:
    """Return the mean loss of :func:`score` in portable arithmetic."""
    return interpret(lambda flat, x, y: model.objective.mean(model.apply(flat, x), model.targets(x, y)))(
        params, x, y
    )


@inference
def hits(model: Model, params: Array, x: Array, y: Array) -> Array:
    """Return the accuracy (n,) of params (d,) on each sample; of a text, over all its positions."""
    right = jnp.argmax(model.apply(params, x), axis=-1) == model.targets(x, y)
    return right.reshape(len(x), -1).mean(axis=1, where=y != IGNORED if model.objective.ignores_labels else None)


@inference
def agreement(model: Model, params: Array, x: Array, y: Array) -> Array:
    """Return the share of samples x : (n, *shape) for which params (d,) name the label y : (n,)."""
    return jnp.mean(jnp.argmax(model.logits_at(params, x), axis=-1) == y)


@inference
def predict(model: Model, params: Array, x: Array, position: Array | None = None) -> Array:
    """Return the outputs (n, n_classes) of params (d,) for x : (n, *shape); of a text, those after a position."""
    return model.logits_at(params, x, position)


@AuditedKernel
def calibrate(model: Model, params: Array, x: Array, interpret: Any = None) -> Model:
    """Return the model with the running statistics that params (d,) give on x : (n, *shape)."""
    calibrated: Callable[..., Model] = model.calibrated if interpret is None else interpret(model.calibrated)
    return calibrated(model.unflatten(params), x)
