"""FedProx's Synthetic(alpha, beta): users who differ in their features, their labelling and their size."""

import math

import numpy as np

from simdfl.data.dataset import Dataset
from simdfl.errors import UserError
from simdfl.support import host_math

LOG_SIZE_MEAN, LOG_SIZE_DEVIATION, FEWEST_SAMPLES = 4.0, 2.0, 50
VARIANCE_EXPONENT = -1.2
TRAINED_SHARE = 0.9
MOST_WEIGHTS = 10**7
"""Bound on the weights of all users' classifiers, which keeps the data within some gigabytes."""


def make_fedprox_synthetic(
    rng: np.random.Generator,
    *,
    alpha: float = 1.0,
    beta: float = 1.0,
    iid: bool = False,
    n_users: int = 30,
    dim: int = 60,
    n_classes: int = 10,
) -> Dataset:
    """Return FedProx's Synthetic(alpha, beta): each user labels Gaussian features by its own linear classifier.

    A user has 50 samples plus a log-normal number, of which a tenth is held out. Feature j, counted from 1, has
    the variance j^-1.2.

    Parameters
    ----------
    rng : np.random.Generator
    alpha : float
        Standard deviation of a user's mean weight. As in the authors' generator, that mean shifts the logits of
        all classes alike, so it changes no label.
    beta : float
        Standard deviation of the number around which a user's feature means are drawn.
    iid : bool
        Whether all users share one classifier and have features of mean 0, whatever alpha and beta are.
    n_users, dim, n_classes : int

    Raises
    ------
    UserError
        If a number is impossible.

    References
    ----------
    Li et al., "Federated optimization in heterogeneous networks", MLSys 2020; github.com/litian96/FedProx.
    """
    if not (0 <= alpha < math.inf and 0 <= beta < math.inf):
        raise UserError(f"alpha and beta must be finite and at least 0, got {alpha} and {beta}")
    if min(n_users, dim, n_classes - 1) < 1 or n_users * dim * n_classes > MOST_WEIGHTS:
        raise UserError(
            f"n_users and dim must be at least 1, n_classes at least 2, and their product at most "
            f"{MOST_WEIGHTS:,}, got {n_users}, {dim} and {n_classes}"
        )
    sizes = FEWEST_SAMPLES + host_math.exp(rng.normal(LOG_SIZE_MEAN, LOG_SIZE_DEVIATION, n_users)).astype(int)
    deviations = host_math.exp(VARIANCE_EXPONENT / 2 * host_math.log(np.arange(1.0, dim + 1)))
    classifier, centre = rng.standard_normal((n_classes, dim + 1)), np.zeros(dim)
    features, labels = [], []
    for size in sizes:
        if not iid:
            classifier = rng.normal(rng.normal(0.0, alpha), 1.0, classifier.shape)
            centre = rng.normal(rng.normal(0.0, beta), 1.0, dim)
        drawn = centre + deviations * rng.standard_normal((size, dim))
        features.append(drawn.astype(np.float32))
        labels.append(np.argmax([host_math.total(drawn * row[:-1]) + row[-1] for row in classifier], axis=0))
    x, y = np.concatenate(features), np.concatenate(labels).astype(np.int32)
    users = np.repeat(np.arange(n_users), sizes)
    is_test = np.concatenate([np.arange(size) >= int(TRAINED_SHARE * size) for size in sizes])
    return Dataset(
        "fedprox_synthetic",
        *(x[~is_test], y[~is_test], x[is_test], y[is_test]),
        n_classes,
        users=users[~is_test],
        user_names=tuple(map(str, range(n_users))),
        test_users=users[is_test],
    )
