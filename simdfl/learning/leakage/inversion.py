"""Gradient inversion: search for images whose gradient points where a given vector does.

The attacker knows the weights, the labels and the range of the pixels. It uses no prior on images.

References
----------
Geiping, Bauermeister, Dröge, Moeller, "Inverting gradients: how easy is it to break privacy in federated
learning?", NeurIPS 2020.
"""

from dataclasses import dataclass
from typing import Any

import jax
import jax.numpy as jnp
import numpy as np
import optax
from jax import Array
from scipy.optimize import linear_sum_assignment
from scipy.spatial.distance import cdist

from simdfl.data.dataset import Dataset
from simdfl.learning.engine.kernels import kernel, training_loss
from simdfl.learning.leakage.receiver import Sighting
from simdfl.learning.model import Model

FIRST_RATE = 0.1
"""Adam's learning rate, for pixels from 0 to 1; it decays along a cosine."""
LEAST_ERROR = 1e-10
"""Caps the PSNR of an exact reconstruction at 100 dB."""
ADAM = optax.scale_by_adam()


@dataclass(frozen=True, eq=False)
class Inversion:
    """Originals, reconstructions and controls (3, k, *shape) from 0 to 1, and the median PSNR of the last two."""

    images: np.ndarray
    psnr_db: float
    control_psnr_db: float


def invert(
    model: Model, data: Dataset, seen: Sighting, peer: int, iterations: int, rng: np.random.Generator
) -> Inversion:
    """Reconstruct all batches behind a vector, and compare the result with the distinct samples of one peer.

    The control attacks the gradient of test samples with the same labels instead. It shows how close to the
    peer's samples one gets without any information about them but their labels.
    """
    low, span = data.x_train.min(axis=(0, 1, 2)), np.ptp(data.x_train, axis=(0, 1, 2))  # of each channel
    span = np.where(span > 0, span, np.float32(1))
    y = data.y_train[np.concatenate(list(seen.batches.values()))]
    start = rng.random((len(y), *data.input_shape), np.float32)
    originals = (data.x_train[list(dict.fromkeys(seen.batches[peer].tolist()))] - low) / span

    def attack(vector: np.ndarray) -> tuple[np.ndarray, float]:
        fixed = jax.device_put((seen.params, _direction(vector), y, low, span))
        pixels, state = start, ADAM.init(start)
        for rate in FIRST_RATE * np.cos(np.linspace(0, np.pi / 2, iterations, endpoint=False)) ** 2:
            pixels, state = improve(model, fixed, pixels, state, np.float32(rate))
        return paired(originals, np.asarray(pixels))

    found, psnr_db = attack(seen.vector)
    control, control_psnr_db = attack(flat_gradient(model, seen.params, _others(data, y, rng), y))
    return Inversion(np.stack([originals, found, control]), psnr_db, control_psnr_db)


def paired(originals: np.ndarray, found: np.ndarray) -> tuple[np.ndarray, float]:
    """Assign each original its own found image, by least squared error; return these and their median PSNR, dB.

    >>> images, psnr_db = paired(np.array([[0.0, 0.0], [1.0, 1.0]]), np.array([[0.9, 0.9], [0.1, 0.1]]))
    >>> images[:, 0], round(psnr_db, 3)
    (array([0.1, 0.9]), 20.0)
    """
    size = originals[0].size
    errors = cdist(originals.reshape(-1, size), found.reshape(-1, size), "sqeuclidean") / size
    rows, chosen = linear_sum_assignment(errors)
    return found[chosen], float(np.median(-10 * np.log10(errors[rows, chosen].clip(LEAST_ERROR))))


def _others(data: Dataset, labels: np.ndarray, rng: np.random.Generator) -> np.ndarray:
    """Return a test sample for each label: of that class, where the test set has it."""
    pools = (np.flatnonzero(data.y_test == label) for label in labels)
    return data.x_test[[rng.choice(pool) if len(pool) else rng.integers(len(data.y_test)) for pool in pools]]


def _direction(vector: np.ndarray) -> np.ndarray:
    """Return a vector (d,) at length 1; an attacker's may be zero, huge or not finite."""
    finite = np.nan_to_num(np.asarray(vector, np.float64), posinf=0.0, neginf=0.0)
    return (finite / (np.linalg.norm(finite) or 1.0)).astype(np.float32)


@kernel
def flat_gradient(model: Model, params: Array, x: Array, y: Array) -> Array:
    """Return the gradient (d,) of a batch; the attacker does not know the sender's dropout masks."""
    key = jnp.zeros(2, jnp.uint32) if model.takes_key else None
    pieces = jax.grad(training_loss, argnums=1)(model, model.unflatten(params), x, y, key)
    return jnp.concatenate([piece.ravel() for piece in pieces])


@kernel
def improve(model: Model, fixed: tuple[Array, ...], pixels: Array, state: Any, rate: Array) -> tuple[Array, Any]:
    """Return pixels (k, *shape), from 0 to 1, and Adam's state after a step that lowers the cosine distance."""
    params, direction, y, low, span = fixed

    def distance(pixels: Array) -> Any:
        return optax.cosine_distance(flat_gradient(model, params, low + span * pixels, y), direction)

    slope = jnp.nan_to_num(jax.grad(distance)(pixels), posinf=0.0, neginf=0.0)
    move: Any
    move, state = ADAM.update(slope, state)
    return jnp.clip(pixels - rate * move, 0, 1), state
