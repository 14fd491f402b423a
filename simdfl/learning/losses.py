"""Loss functions, each with the metrics that suit it.

The first metric of a loss is the one that tables and plots call ``accuracy``: higher is better, and 1 is perfect.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import cache
from typing import Any

import jax
import jax.numpy as jnp
import numpy as np
from jax import Array

from simdfl.errors import wrong_return
from simdfl.learning.portable import functions
from simdfl.learning.torch_equivalents import refuse_torch_loss
from simdfl.plugins.registry import bind_rest, find, is_own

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
    """

    mean: Callable[[Array, Array], Array]
    metrics: Metrics | None = None
    is_by_sample: bool = False

    @property
    def has_classes(self) -> bool:
        """Return whether targets are class labels, as opposed to real numbers."""
        return self.metrics is None


def cross_entropy(logits: Array, labels: Array) -> Array:
    """Return the mean softmax cross-entropy, nats, of logits (…, classes) and integer labels (…)."""
    return functions.mean_cross_entropy(logits, labels)


def squared_error(outputs: Array, targets: Array) -> Array:
    """Return the mean squared error of outputs (batch, k) and targets (batch, k) or (batch,)."""
    return functions.mean(jnp.square(outputs - targets.reshape(outputs.shape)))


def multi_label(logits: Array, targets: Array) -> Array:
    """Return the mean sigmoid cross-entropy, nats, of logits (batch, k) and targets of 0 and 1."""
    return functions.mean(functions.sigmoid_cross_entropy(logits, targets.reshape(logits.shape)))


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
        "f1": float(2 * np.sum(said & wanted) / max(1, said.sum() + wanted.sum())),
    }


LOSSES: dict[str, Loss] = {
    "cross_entropy": Loss(cross_entropy, is_by_sample=True),
    "squared_error": Loss(squared_error, regression_metrics, is_by_sample=True),
    "multi_label": Loss(multi_label, multi_label_metrics, is_by_sample=True),
}
TASKS = {"classification": None, "regression": regression_metrics, "multi_label": multi_label_metrics}
"""The metrics of a user's own loss, by what it says of its targets."""


@cache
def on_classes(loss: Loss) -> Loss:
    """Return a loss of real-valued targets for data that have class labels: it sees these one-hot."""
    return Loss(
        lambda outputs, labels: loss.mean(outputs, jax.nn.one_hot(labels, outputs.shape[-1])),
        is_by_sample=loss.is_by_sample,
    )


def make_loss(section: Any) -> Loss:
    """Return the loss that the settings ``learning.loss`` ask for.

    Raises
    ------
    UserError
        If the name or a parameter is unknown.
    """
    found: Any = find("learning.loss.name", section.name, LOSSES)
    refuse_torch_loss("learning.loss", found)
    if not is_own(section.name):
        bind_rest("learning.loss.params", found.mean, section.params, ("outputs", "targets"))
        return found
    function = bind_rest("learning.loss.params", found, section.params, ("outputs", "targets"))

    def mean(outputs: Array, targets: Array) -> Array:
        is_column = section.task != "classification" and targets.ndim == 1  # (n, 1) - (n,) would be (n, n)
        value = function(outputs, targets[:, None] if is_column else targets)
        if not isinstance(value, jax.Array) or value.shape[:1] not in ((), outputs.shape[:1]):
            raise wrong_return(function, value, "a number, or one for each sample, computed with jax.numpy")
        return functions.mean(value)

    return Loss(mean, TASKS[section.task])
