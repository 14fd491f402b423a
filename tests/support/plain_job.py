"""A verified job of a linear model as a plain NumPy loop in float64. Of the run it takes data and draws alone."""

from hashlib import shake_128
from struct import pack

import numpy as np

from simdfl.learning.sampling import batch_indices, batch_seed


def signs(seed, size):
    """Return the dense matrix (2048, size) of a sketch."""
    framed = b"".join(pack("<Q", len(part)) + part for part in (b"simdfl/sketch", seed, bytes(4)))
    draws = np.frombuffer(shake_128(framed).digest(16 * size), "<u2").reshape(8, size).astype(int)
    matrix = np.zeros((8, 256, size))
    matrix[np.arange(8)[:, None], draws // 2 % 256, np.arange(size)] = 1 - 2 * (draws % 2)
    return matrix.reshape(-1, size)


def clip_shares(rows, radius):
    """Return the rows' weights in CenteredClip's fixed point."""
    centre = np.zeros(rows.shape[1])
    for _ in range(100):
        factors = radius / np.maximum(radius, np.linalg.norm(rows - centre, axis=1))
        centre = factors @ rows / factors.sum()
    return factors / factors.sum()


def gradient(weights, x, y):
    """Return the gradient of softmax regression."""
    x = np.column_stack([x.reshape(len(x), -1), np.ones(len(x))])
    odds = np.exp(x @ weights.reshape(x.shape[1], -1))
    errors = odds / odds.sum(axis=1, keepdims=True) - np.eye(odds.shape[1])[y]
    return (x.T @ errors / len(x)).ravel()


def plain_weights(world, steps):
    """Return the weights after these steps, with valid gradients and the default optimiser."""
    history = world.chain.history
    data = world.training.engine.dataset
    weights = world.training.genesis.params.astype(float)
    momentum = 0.0
    for step in (step for step in steps if history.counted[step]):
        output = history.randomness[step]
        rows = []
        for peer in history.counted[step]:
            own = world.training.partition[peer] if world.training.partition else np.arange(len(data.x_train))
            batch = own[batch_indices(batch_seed(output, step, peer), len(own), 32)]
            rows.append(gradient(weights, data.x_train[batch], data.y_train[batch]))
        rows = np.array(rows)
        seen = rows @ signs(output, len(weights)).T / 8**0.5 if history.is_summed(step) else rows
        momentum = 0.9 * momentum + clip_shares(seen, world.job.clip_radius) @ rows
        weights = weights - 0.1 * momentum
    return weights
