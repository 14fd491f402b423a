"""Models that return probabilities, where losses and metrics take logits. Only their outputs' values tell."""

from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import lru_cache
from typing import TYPE_CHECKING, Any

import jax.numpy as jnp
import numpy as np
from jax import Array

from simdfl.data.dataset import Dataset
from simdfl.errors import UserError
from simdfl.learning.engine import kernels
from simdfl.learning.engine.evaluation import in_pieces
from simdfl.learning.losses import LOSSES, Loss, make_loss
from simdfl.learning.model import Model
from simdfl.plugins.registry import is_own
from simdfl.rng import Rng

if TYPE_CHECKING:
    from simdfl.scenario.sections.learning import Learning

NOISE = (0.01, 0.1, -0.1, 1.0, -1.0, 10.0, -10.0)
"""Factors on one draw of standard normal weights. Logits may lie from 0 to 1 at some of them, but not at all."""
ROUNDING = 0.01
PRECISE_LOGITS = 1e3
"""Beyond it, rounding can keep log-probabilities from being normalised."""
USUAL = LOSSES["cross_entropy"]
LEAST_PROBABILITY = 1e-30
"""Its logarithm and the derivative of that are finite in float32."""


def reading_probabilities(section: Learning, model: Model, data: Dataset) -> Model:
    """Return a user's model whose loss and metrics undo a final softmax or sigmoid; any other model as it is.

    A loss of the user's own still gets the outputs themselves.

    Raises
    ------
    UserError
        If the loss in the settings ``learning`` asks for log-probabilities, and the outputs are none.
    """
    if not is_own(section.model.name) or not model.objective.takes_logits:
        return model
    probes = []
    for outputs in _probes(model, data):
        probes.append(outputs)
        if outputs.min() < 0 or outputs.max() > 1 + ROUNDING:
            if section.loss.params.get("log_probabilities") and not is_own(section.loss.name):
                _require_log_probabilities(model, data)
            return model
    if not probes or np.ptp(probes[-1]) == np.ptp(probes[0]) == 0:
        return model
    is_softmax = probes[0].shape[-1] > 1 and all(map(_sum_to_one, probes))
    to_logits = _logarithm if is_softmax and model.objective.has_classes else _logit
    came_with_loss = make_loss(section.loss) is USUAL and model.objective is not USUAL and not data.target_shape
    is_users = is_own(section.loss.name) or came_with_loss
    return replace(model, objective=_after(to_logits, model.objective, is_users))


def _probes(model: Model, data: Dataset) -> Iterator[np.ndarray]:
    """Yield the outputs for some test samples at random weights, where they are finite."""
    x, _ = in_pieces(data.x_test, data.y_test, model.scored_together)[0]
    noise = Rng(0).stream("output-probes").standard_normal(model.n_parameters, dtype=np.float32)
    for size in NOISE:
        try:
            outputs = np.asarray(kernels.predict(model, size * noise, x))
        except UserError:  # the module fails with such weights, which training may never reach
            continue
        if np.isfinite(outputs).all():
            yield outputs


def _sum_to_one(probabilities: np.ndarray) -> bool:
    return bool(np.allclose(probabilities.sum(axis=-1), 1, atol=ROUNDING))


def _require_log_probabilities(model: Model, data: Dataset) -> None:
    probes = (outputs for outputs in _probes(model, data) if np.abs(outputs).max() < PRECISE_LOGITS)
    if any(not _sum_to_one(np.exp(np.minimum(outputs, 1))) for outputs in probes):
        raise UserError(
            f"learning.loss: NLLLoss takes log-probabilities, and {model.name} returns none; end it with a "
            "log_softmax, or use CrossEntropyLoss"
        )


def _logarithm(probabilities: Any) -> Array:
    return jnp.log(jnp.maximum(probabilities, LEAST_PROBABILITY))


def _logit(probabilities: Any) -> Array:
    return _logarithm(probabilities) - _logarithm(1 - probabilities)


@lru_cache(maxsize=64)
def _after(to_logits: Callable[[Any], Array], loss: Loss, is_users: bool) -> Loss:
    """Return a loss that takes probabilities; the same one each time, so that compiled programs serve again."""
    measure = loss.metrics
    return replace(
        loss,
        mean=loss.mean if is_users else lambda outputs, targets: loss.mean(to_logits(outputs), targets),
        metrics=measure and (lambda outputs, targets: measure(np.asarray(to_logits(outputs)), targets)),
    )
