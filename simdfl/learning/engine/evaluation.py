"""Evaluation of a model on given samples: inference mode, accuracy, loss and attack success."""

from __future__ import annotations

import math
from collections.abc import Sequence

import numpy as np

from simdfl.data.dataset import IGNORED, Dataset
from simdfl.data.sparse_rows import SparseRows
from simdfl.learning.engine import kernels
from simdfl.learning.engine.calibration import CALIBRATION_SAMPLES as CALIBRATION_SAMPLES
from simdfl.learning.engine.calibration import for_inference as for_inference
from simdfl.learning.engine.threads import Threads, local
from simdfl.learning.model import SCORED_TOGETHER, Model
from simdfl.learning.poison import ANY_LABEL, Records


def accuracy_and_loss(
    model: Model, params: np.ndarray, pieces: Sequence[Records], threads: Threads | None = None
) -> tuple[float, float]:
    """Return accuracy and mean loss over all pieces, which `threads` compute side by side."""
    total = sum(_counted(model, y) for _, y in pieces)

    def score(piece: Records) -> tuple[float, ...]:
        return _counted(model, piece[1]) / total, *map(float, kernels.score(local(model), params, *local(piece)))

    scores = list(map(score, pieces)) if threads is None else threads.map(score, pieces)
    return sum(share * accuracy for share, accuracy, _ in scores), sum(share * loss for share, _, loss in scores)


def _counted(model: Model, y: np.ndarray) -> int:
    """Return the weight of a piece in a mean: its samples, or its labels that are not ignored."""
    return int(np.count_nonzero(np.asarray(y) != IGNORED)) if model.objective.ignores_labels else len(y)


def in_pieces(x: np.ndarray, y: np.ndarray, size: int = SCORED_TOGETHER) -> list[Records]:
    """Split samples x : (n, *shape), y : (n,) into pieces that are evaluated in one call; sparse ones stay so."""
    if isinstance(x, SparseRows):
        size = min(size, x.dense_together)
        pieces = np.split(np.arange(len(y)), range(size, len(y), size))
        return [(x.take(rows, axis=0), y[rows]) for rows in pieces]
    return [(x[at : at + size], y[at : at + size]) for at in range(0, len(y), size)]


def mean_loss(model: Model, params: np.ndarray, dataset: Dataset, x: np.ndarray, y: np.ndarray) -> float:
    """Return the mean loss of parameters (d,) in inference on samples x : (n, *shape), y : (n, …)."""
    model = for_inference(model, params, dataset)
    if model.is_portable:
        pieces = in_pieces(x, y, model.scored_together)
        losses = [_counted(model, y) * float(kernels.portable_loss(model, params, x[:], y)) for x, y in pieces]
        return math.fsum(losses) / _counted(model, y)
    size = model.scored_together if model.base_hashes else len(y)  # pieces change the last bits of a reward
    return accuracy_and_loss(model, params, in_pieces(x, y, size))[1]


def attack_success(model: Model, params: np.ndarray, dataset: Dataset, goal: Records) -> float:
    """Return the share of the `goal` samples that get the attacker's label; NaN if there are none.

    Labels (n, k) are tokens, all of which greedy decoding must give.
    """
    if not len(goal[1]):
        return float("nan")
    model = for_inference(model, params, dataset)
    pieces = in_pieces(*goal, model.scored_together)
    if goal[1].ndim == 2:
        return sum(_count_continued(model, params, x, y) for x, y in pieces) / len(goal[1])
    return sum(len(y) * float(kernels.agreement(model, params, x, y)) for x, y in pieces) / len(goal[1])


def _count_continued(model: Model, params: np.ndarray, x: np.ndarray, tokens: np.ndarray) -> int:
    """Return how many of the texts x : (n, context) the model continues with their tokens (n, k)."""
    is_right = np.ones(len(x), bool)
    for wanted in tokens.T:
        predicted = np.argmax(kernels.predict(model, params, x), axis=-1)
        is_right &= (predicted == wanted) | (wanted == ANY_LABEL)
        if not is_right.any():
            break
        x = np.column_stack([x[:, 1:], predicted]).astype(x.dtype)
    return int(is_right.sum())
