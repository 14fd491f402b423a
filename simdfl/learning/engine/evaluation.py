"""Evaluation of a model on given samples: inference mode, accuracy, loss and attack success."""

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
from simdfl.rng import Rng


def accuracy_and_loss(
    model: Model, params: np.ndarray, pieces: Sequence[Records], threads: Threads | None = None
) -> tuple[float, float]:
    """Return accuracy and mean loss over all pieces, which `threads` compute side by side."""

    def score(piece: Records) -> tuple[float, ...]:
        return tuple(map(float, kernels.score(local(model), params, *local(piece))))

    accuracies, losses = zip(
        *(map(score, pieces) if threads is None else threads.map(score, pieces)), strict=True
    )
    counts = [_counted(model, y) for _, y in pieces]
    weights = counts if model.objective.class_weights is None else [_weighed(model, *piece) for piece in pieces]
    return _mean(accuracies, counts), _mean(losses, weights)


def _mean(values: Sequence[float], weights: Sequence[float]) -> float:
    total = sum(weights) or 1
    return sum(weight / total * value for weight, value in zip(weights, values, strict=True))


def _weighed(model: Model, x: np.ndarray, y: np.ndarray) -> float:
    """Return the weight of a piece in a loss with class weights: the sum of those of its labels."""
    labels = np.asarray(model.targets(x, y))  # type: ignore[arg-type]
    return float(np.asarray(model.objective.class_weights)[labels[labels != IGNORED]].sum())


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


def mixed_order(model: Model, count: int) -> np.ndarray | None:
    """Return a fixed shuffle in which `count` samples are evaluated; None if their order cannot matter.

    A module may normalise over its batch in evaluation too, and many data sets are sorted by class.
    """
    return Rng(0).stream("evaluation-order").permutation(count) if model.may_mix_in_inference else None


def in_mixed_pieces(model: Model, x: np.ndarray, y: np.ndarray, size: int) -> list[Records]:
    """Return :func:`in_pieces` of the samples in their :func:`mixed_order`."""
    order = mixed_order(model, len(y))
    return in_pieces(x, y, size) if order is None else in_pieces(x.take(order, axis=0), y[order], size)


def in_own_order(model: Model, rows: np.ndarray) -> np.ndarray:
    """Return the results (n, …) for such pieces in the order that the samples had."""
    order = mixed_order(model, len(rows))
    return rows if order is None else rows[np.argsort(order)]


def mean_loss(model: Model, params: np.ndarray, dataset: Dataset, x: np.ndarray, y: np.ndarray) -> float:
    """Return the mean loss of parameters (d,) in inference on samples x : (n, *shape), y : (n, …)."""
    model = for_inference(model, params, dataset)
    if model.is_portable:
        pieces = in_pieces(x, y, model.scored_together)
        losses = [_counted(model, y) * float(kernels.portable_loss(model, params, x[:], y)) for x, y in pieces]
        return math.fsum(losses) / _counted(model, y)
    size = model.scored_together if model.base_hashes else len(y)  # pieces change the last bits of a reward
    pieces = in_pieces(x, y, size)
    losses = [float(kernels.score(local(model), params, *local(piece))[1]) for piece in pieces]
    return _mean(losses, [_counted(model, y) for _, y in pieces])


def attack_success(model: Model, params: np.ndarray, dataset: Dataset, goal: Records) -> float:
    """Return the share of the `goal` samples that get the attacker's label; NaN if there are none.

    Labels (n, k) are tokens, all of which greedy decoding must give.
    """
    if not len(goal[1]):
        return float("nan")
    model = for_inference(model, params, dataset)
    pieces = in_mixed_pieces(model, *goal, model.scored_together)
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
