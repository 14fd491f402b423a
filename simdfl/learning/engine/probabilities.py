"""Whether a model returns probabilities, where losses and metrics take logits. Only its outputs' values tell."""

from __future__ import annotations

from collections.abc import Iterator

import numpy as np

from simdfl.data.dataset import Dataset
from simdfl.errors import UserError
from simdfl.learning.engine import kernels
from simdfl.learning.engine.calibration import for_inference
from simdfl.learning.engine.evaluation import in_pieces
from simdfl.learning.model import Model
from simdfl.notices import Notice
from simdfl.rng import Rng

KEY = "learning.model"
NOISE = (1.0, -1.0, 10.0, -10.0)
"""Factors on one draw of standard normal noise on the weights."""
ROUNDING = 0.01


def probability_notices(model: Model, params: np.ndarray, data: Dataset) -> Iterator[Notice]:
    """Yield a notice if the outputs stay from 0 to 1 at parameters (d,), and also far away from these.

    Small logits can all lie in that range by chance, but leave it when the weights change.
    """
    model = for_inference(model, params, data)
    x, _ = in_pieces(data.x_test, data.y_test, model.scored_together)[0]
    outputs = np.asarray(kernels.predict(model, params, x))
    if not np.isfinite(outputs).all() or _leave_range(outputs):
        return
    noise = Rng(0).stream("output-probes").standard_normal(len(params), dtype=np.float32)
    try:
        if any(_leave_range(np.asarray(kernels.predict(model, params + size * noise, x))) for size in NOISE):
            return
    except UserError:  # the module fails with such weights, which training may never reach
        return
    if outputs.shape[1] > 1 and np.allclose(outputs.sum(axis=1), 1, atol=ROUNDING):
        yield Notice(
            f"{KEY}: {model.name} returns probabilities, as from a softmax, but cross-entropy applies another, "
            "and NLLLoss expects their logarithms; return the log_softmax of the logits.",
            "softmax_twice",
            KEY,
        )
    else:
        yield Notice(
            f"{KEY}: {model.name} returns probabilities, as from a sigmoid, but metrics and shipped losses take "
            "logits, and any value above 0 for a yes; return the logits.",
            "outputs_are_probabilities",
            KEY,
        )


def _leave_range(outputs: np.ndarray) -> bool:
    return bool(((outputs < 0) | (outputs > 1 + ROUNDING)).any())
