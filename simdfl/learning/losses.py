"""Loss functions, each with the metrics that suit it.

The first metric of a loss is the one that tables and plots call ``accuracy``: higher is better, and 1 is perfect.
"""

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import cache, partial
from typing import TYPE_CHECKING, Any

import jax
import jax.numpy as jnp
import numpy as np
from jax import Array, lax

from simdfl.data.dataset import IGNORED
from simdfl.errors import UserError, wrong_return
from simdfl.learning.portable import functions
from simdfl.learning.torch_equivalents import refuse_torch_loss
from simdfl.plugins.registry import bind, bind_rest, find, is_own

if TYPE_CHECKING:
    from simdfl.scenario.sections.learning import Learning, LossConfig

Metrics = Callable[[np.ndarray, np.ndarray], dict[str, float]]


@dataclass(frozen=True)
class Loss:
    """What training minimises.

    Parameters
    ----------
    mean : callable
        Maps outputs (batch, …, width) and targets to a scalar.
    metrics : callable, optional
        Maps the outputs (n, width) and real-valued targets of the whole test set to metrics by name. Without it,
        targets are class labels and the metric is top-1 accuracy.
    is_by_sample : bool
        Whether it is known to be a mean over the samples, so that a batch may be padded or split.
    ignores_labels : bool
        Whether some positions have the label ``IGNORED``, and count in no mean.
    class_weights : tuple of float, optional
        The weight that a label of each class has in the mean.
    """

    mean: Callable[[Array, Array], Array]
    metrics: Metrics | None = None
    is_by_sample: bool = False
    ignores_labels: bool = False
    class_weights: tuple[float, ...] | None = None

    @property
    def has_classes(self) -> bool:
        """Return whether targets are class labels, as opposed to real numbers."""
        return self.metrics is None

    @property
    def takes_logits(self) -> bool:
        """Return whether outputs are read as logits, as they are in any task but a regression."""
        return self.metrics is not regression_metrics


def cross_entropy(logits: Array, labels: Array) -> Array:
    """Return the mean softmax cross-entropy, nats, of logits (…, classes) and integer labels (…)."""
    return functions.mean_cross_entropy(logits, labels)


def squared_error(outputs: Array, targets: Array) -> Array:
    """Return the mean squared error of outputs (batch, k) and targets (batch, k) or (batch,)."""
    return functions.mean(jnp.square(outputs - targets.reshape(outputs.shape)))


def multi_label(logits: Array, targets: Array) -> Array:
    """Return the mean sigmoid cross-entropy, nats, of logits (batch, k) and targets of 0 and 1."""
    return functions.mean(functions.sigmoid_cross_entropy(logits, targets.reshape(logits.shape)))


def absolute_error(outputs: Array, targets: Array) -> Array:
    """Return the mean absolute error; the derivative at an error of zero is zero, as in torch."""
    errors = outputs - targets.reshape(outputs.shape)
    return functions.mean(errors * lax.stop_gradient(jnp.sign(errors)))


def huber(outputs: Array, targets: Array, delta: float = 1.0) -> Array:
    """Return the mean of half the squared error, which goes on as a straight line beyond `delta`."""
    errors = outputs - targets.reshape(outputs.shape)
    distances = jnp.abs(errors)
    return functions.mean(jnp.where(distances < delta, 0.5 * errors * errors, delta * (distances - 0.5 * delta)))


def weighted_cross_entropy(
    logits: Array, labels: Array, weight: Sequence[float] = (1.0,), smoothing: float = 0.0, ignores: bool = False
) -> Array:
    """Return torch's cross-entropy with a weight for each class, or one for all, and smoothed labels.

    The sum is divided by the weights of the batch's labels. If these are all 0, it is not divided.
    If it `ignores` them, the positions of the label ``IGNORED`` count in neither.
    """
    n_classes = logits.shape[-1]
    weights = np.broadcast_to(np.asarray(weight, np.float32), n_classes)
    shifted = logits - lax.stop_gradient(jnp.max(logits, axis=-1, keepdims=True))
    surprises = lax.log(jnp.sum(lax.exp(shifted), axis=-1, keepdims=True)) - shifted
    is_counted = labels != IGNORED
    labels = jnp.where(is_counted, labels, 0) if ignores else labels
    of_labels = jnp.asarray(weights)[labels]
    if ignores:
        of_labels, surprises = of_labels * is_counted, jnp.where(is_counted[..., None], surprises, 0.0)
    total = jnp.sum(of_labels * jnp.take_along_axis(surprises, labels[..., None], axis=-1)[..., 0])
    if smoothing:
        total = (1 - smoothing) * total + (smoothing / n_classes) * jnp.sum(weights * surprises)
    counted = jnp.sum(of_labels)
    return total / jnp.where(counted > 0, counted, 1.0)


def weighted_multi_label(logits: Array, targets: Array, pos_weight: Sequence[float]) -> Array:
    """Return ``multi_label`` with a factor on the losses of targets that are 1, for each label or for all."""
    wanted = targets.reshape(logits.shape)
    if_one = functions.sigmoid_cross_entropy(logits, jnp.ones_like(logits))
    if_zero = functions.sigmoid_cross_entropy(logits, jnp.zeros_like(logits))
    return functions.mean(np.asarray(pos_weight, np.float32) * wanted * if_one + (1 - wanted) * if_zero)


def regression_metrics(outputs: np.ndarray, targets: np.ndarray) -> dict[str, float]:
    """Return R² (the mean over the targets, as in scikit-learn), root mean squared and mean absolute error.

    >>> regression_metrics(np.array([[1.0], [3.0]]), np.array([0.0, 4.0]))
    {'r2': 0.75, 'rmse': 1.0, 'mae': 1.0}
    """
    wanted = targets.reshape(outputs.shape).astype(np.float64)
    errors = outputs - wanted
    residual, variance = np.mean(errors**2, axis=0), wanted.var(axis=0)
    unexplained = np.divide(residual, variance, out=(residual > 0).astype(np.float64), where=variance > 0)
    return {
        "r2": float(1 - unexplained.mean()),
        "rmse": float(np.sqrt(residual.mean())),
        "mae": float(np.abs(errors).mean()),
    }


def multi_label_metrics(logits: np.ndarray, targets: np.ndarray) -> dict[str, float]:
    """Return the share of right labels, that of samples whose labels are all right, and micro-averaged F1.

    >>> multi_label_metrics(np.array([[2.0, -1.0], [1.0, 1.0]]), np.array([[1, 0], [0, 1]]))
    {'label_accuracy': 0.75, 'exact_match': 0.5, 'f1': 0.8}
    """
    said, wanted = logits > 0, targets.reshape(logits.shape) > 0.5
    return {
        "label_accuracy": float(np.mean(said == wanted)),
        "exact_match": float(np.mean((said == wanted).all(axis=1))),
        "f1": float(2 * np.sum(said & wanted) / max(1, int(said.sum() + wanted.sum()))),
    }


LOSSES: dict[str, Loss] = {
    "cross_entropy": Loss(cross_entropy, is_by_sample=True),
    "squared_error": Loss(squared_error, regression_metrics, is_by_sample=True),
    "multi_label": Loss(multi_label, multi_label_metrics, is_by_sample=True),
    "absolute_error": Loss(absolute_error, regression_metrics, is_by_sample=True),
    "huber": Loss(huber, regression_metrics, is_by_sample=True),
}
"""The shipped losses with their default parameters."""
TASKS = {"classification": None, "regression": regression_metrics, "multi_label": multi_label_metrics}
"""The metrics of a user's own loss, by what it says of its targets."""


def _cross_entropy(
    *, weight: Sequence[float] | None = None, label_smoothing: float = 0.0, log_probabilities: bool | None = None
) -> Loss:
    """Return the mean softmax cross-entropy of logits and class labels, as torch's ``CrossEntropyLoss``.

    Parameters
    ----------
    weight : list of float, optional
        One for each class. A batch's loss is the weighted mean of its samples' losses.
    label_smoothing : float
        The share of a target that is spread evenly over all classes.
    log_probabilities : bool, optional
        Whether a model of your own must return these, as for torch's ``NLLLoss``, which this loss then equals.
    """
    if not 0 <= label_smoothing <= 1:
        raise UserError(f"label_smoothing: must be between 0 and 1, got {label_smoothing}")
    if weight is None and not label_smoothing:
        return LOSSES["cross_entropy"]
    weights = (1.0,) if weight is None else _checked_weights("weight", weight)
    return _with_options(weighted_cross_entropy, None, weight is None, weight=weights, smoothing=label_smoothing)


def _squared_error() -> Loss:
    """Return the mean squared error."""
    return LOSSES["squared_error"]


def _multi_label(*, pos_weight: float | Sequence[float] | None = None) -> Loss:
    """Return the mean sigmoid cross-entropy of logits and targets of 0 and 1, as torch's ``BCEWithLogitsLoss``.

    Parameters
    ----------
    pos_weight : float or list of float, optional
        The factor on the loss of a target that is 1: one for all labels, or one for each.
    """
    if pos_weight is None:
        return LOSSES["multi_label"]
    weights = _checked_weights("pos_weight", np.ravel(pos_weight).tolist())
    return _with_options(weighted_multi_label, multi_label_metrics, True, pos_weight=weights)


def _absolute_error() -> Loss:
    """Return the mean absolute error."""
    return LOSSES["absolute_error"]


def _huber(*, delta: float = 1.0) -> Loss:
    """Return the mean Huber loss: half the squared error up to an error of `delta`, and linear beyond it."""
    if not delta > 0:
        raise UserError(f"delta: must be above 0, got {delta}")
    return _with_options(huber, regression_metrics, True, delta=delta)


LOSS_MAKERS: dict[str, Callable[..., Loss]] = {
    "cross_entropy": _cross_entropy,
    "squared_error": _squared_error,
    "multi_label": _multi_label,
    "absolute_error": _absolute_error,
    "huber": _huber,
}
"""The shipped losses as functions of their ``params``."""


def _checked_weights(name: str, weights: Sequence[float]) -> tuple[float, ...]:
    if not any(weights) or min(weights) < 0:
        raise UserError(f"{name}: must be numbers of at least 0, and not all 0, got {list(weights)!s:.60}")
    return tuple(map(float, weights))


@cache
def _with_options(
    mean: Callable[..., Array], metrics: Metrics | None, is_by_sample: bool, **options: Any
) -> Loss:
    """Return the same loss for equal options, so that what is compiled for one run serves the next."""
    class_weights = None if is_by_sample else options["weight"]
    return Loss(partial(mean, **options), metrics, is_by_sample, class_weights=class_weights)


def check_weights(section: Learning, n_outputs: int) -> None:
    """Refuse weights in the settings ``learning`` that do not fit the model's outputs, or would cancel out."""
    if is_own(section.loss.name):
        return
    for name, fitting in (("weight", {n_outputs}), ("pos_weight", {1, n_outputs})):
        weights = section.loss.params.get(name)
        if weights is not None and np.size(weights) not in fitting:
            raise UserError(
                f"learning.loss.params.{name}: has {np.size(weights)} numbers, and the model has {n_outputs} "
                "outputs; give one for each"
            )
    is_by_sample = section.privacy.dp is not None and section.privacy.dp.unit == "sample"
    if is_by_sample and section.loss.params.get("weight") is not None:
        raise UserError(
            "learning.loss.params.weight: cancels out of each sample's own loss, which differential privacy by "
            "sample clips; remove it, or write a loss of your own that does not divide by the weights"
        )


@cache
def on_classes(loss: Loss) -> Loss:
    """Return a loss of real-valued targets for data that have class labels: it sees these one-hot."""
    return Loss(
        lambda outputs, labels: loss.mean(outputs, jax.nn.one_hot(labels, outputs.shape[-1])),
        is_by_sample=loss.is_by_sample,
    )


@cache
def ignoring_labels(loss: Loss, is_shipped: bool) -> Loss:
    """Return a loss of classes for positions of which some are ``IGNORED``; a user's own must skip these."""
    options = getattr(loss.mean, "keywords", {})
    mean = partial(weighted_cross_entropy, **options, ignores=True) if is_shipped else loss.mean
    return replace(loss, mean=mean, is_by_sample=False, ignores_labels=True)


def make_loss(section: LossConfig, *, fits_targets: bool = True) -> Loss:
    """Return the loss that the settings ``learning.loss`` ask for.

    A user's loss gets single real-valued targets as a column, like its outputs. With `fits_targets`, one that
    is written for a vector gets that.

    Raises
    ------
    UserError
        If the name or a parameter is unknown.
    """
    found: Any = find("learning.loss.name", section.name, LOSSES)
    refuse_torch_loss("learning.loss", found)
    if not is_own(section.name):
        return bind("learning.loss.params", LOSS_MAKERS[section.name], section.params)
    function = bind_rest("learning.loss.params", found, section.params, ("outputs", "targets"))

    @cache
    def wants_vector(output_shape: tuple[int, ...]) -> bool:
        fits = partial(_pairs_samples, function, output_shape)
        return fits_targets and not fits((1,)) and fits(())

    def mean(outputs: Array, targets: Array) -> Array:
        if section.task != "classification" and targets.shape[1:] in ((), (1,)):
            targets = targets.reshape(-1) if wants_vector(outputs.shape[1:]) else targets.reshape(-1, 1)
        value = function(outputs, targets)
        if not isinstance(value, jax.Array) or value.shape[:1] not in ((), outputs.shape[:1]):
            raise wrong_return(function, value, "a number, or one for each sample, computed with jax.numpy")
        return functions.mean(value)

    return Loss(mean, TASKS[section.task])


def _pairs_samples(function: Callable[..., Any], *shapes: tuple[int, ...]) -> bool:
    """Return whether a loss takes outputs and targets of these `shapes` a sample, and pairs each with its own.

    A vector (n,) and a column (n, 1) broadcast to (n, n), which compares every output with every target.
    """
    count = 7 + sum(map(sum, shapes))  # no other axis has this length
    try:
        traced = jax.make_jaxpr(function)(*(jnp.zeros((count, *shape)) for shape in shapes))
    except Exception:  # whatever the user's function does
        return False
    return not re.search(rf"\[(\d+,)*{count},(\d+,)*{count}[],]", str(traced))
