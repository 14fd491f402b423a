"""Recall, precision, F1 and AUC by class, as scikit-learn defines them; importing it would take two seconds."""

import numpy as np


def class_metrics(logits: np.ndarray, labels: np.ndarray) -> dict[str, np.ndarray]:
    """Return each metric (k,) of logits (n, k) and labels (n,); NaN where a class has nothing to divide by.

    The AUC is that of a class against the rest, by its softmax probability.

    >>> found = class_metrics(np.array([[2.0, 0.0], [1.0, 0.0], [0.0, 1.0]]), np.array([0, 1, 1]))
    >>> found["recall"], found["precision"], found["auc"]
    (array([1. , 0.5]), array([0.5, 1. ]), array([1., 1.]))
    """
    n_classes, said = logits.shape[1], logits.argmax(axis=1)
    actual, predicted, right = (
        np.bincount(some, minlength=n_classes) for some in (labels, said, labels[said == labels])
    )
    auc = np.full(n_classes, np.nan)
    if np.isfinite(logits).all():
        totals = np.logaddexp.reduce(logits, axis=1, dtype=np.float64)
        for label in np.flatnonzero((actual > 0) & (actual < len(labels))):
            auc[label] = _auc(logits[:, label] - totals, labels == label)
    return {
        "recall": ratio(right, actual),
        "precision": ratio(right, predicted),
        "f1": ratio(2 * right, actual + predicted),
        "auc": auc,
    }


def _auc(scores: np.ndarray, is_positive: np.ndarray) -> float:
    """Return the probability that a positive sample outscores a negative one; a tie counts half."""
    negatives, positives = np.sort(scores[~is_positive]), scores[is_positive]
    beaten = negatives.searchsorted(positives, "left") + negatives.searchsorted(positives, "right")
    return float(beaten.mean() / (2 * len(negatives)))


def ratio(parts: np.ndarray, wholes: np.ndarray) -> np.ndarray:
    """Return the quotients, NaN where a whole is 0."""
    return np.divide(parts, wholes, out=np.full(np.shape(wholes), np.nan), where=wholes > 0)
