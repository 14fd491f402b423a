"""Exact recovery of samples from the gradient of a dense layer on the input.

The gradient of a unit's weights is a sum of the batch's samples, with factors that add up to the gradient of its
bias. If one sample alone activates the unit, the quotient of the two is that sample.
"""

import math
from collections.abc import Iterator

import numpy as np
from scipy.spatial import KDTree

from simdfl.learning.model import Model

TOLERANCE = 1e-3
"""A sample is recovered if no pixel is further off than this share of the pixels' range."""
PROJECTIONS = 8
"""Samples are indexed by so many random projections, so that a quotient is compared with few of them."""


class Division:
    """Divides, and finds the quotients among the samples x : (n, *shape), which an attacker would not need."""

    def __init__(self, model: Model, x: np.ndarray, rng: np.random.Generator) -> None:
        self._shapes, self._rows = model.shapes, x.reshape(len(x), -1)
        self.layers = list(_dense_layers(model))
        self._tolerance = TOLERANCE * float(np.ptp(x))
        # With an L1 norm of 1, no projection differs by more than the pixels do.
        pixels = self._rows.shape[1]
        self._directions = (rng.choice([-1, 1], (pixels, PROJECTIONS)) / pixels).astype(np.float32)
        self._index = KDTree(self._rows @ self._directions)

    def recovered(self, gradient: np.ndarray) -> Iterator[int]:
        """Yield the indices of the samples that a gradient (d,) gives away, some more than once."""
        pieces = np.split(gradient.astype(np.float64), np.cumsum(list(map(math.prod, self._shapes))))
        for weight, axis, bias in self.layers:
            by_unit = np.moveaxis(pieces[weight].reshape(self._shapes[weight]), axis, 1)
            with np.errstate(all="ignore"):
                guesses = by_unit / pieces[bias][:, None]
            guesses = guesses[np.isfinite(guesses).all(axis=1)]
            candidates = self._index.query_ball_point(guesses @ self._directions, self._tolerance, p=np.inf)
            for guess, near in zip(guesses, candidates):
                yield from (at for at in near if np.abs(self._rows[at] - guess).max() < self._tolerance)


def _dense_layers(model: Model) -> Iterator[tuple[int, int, int]]:
    """Yield the number of each piece that fits the flat input, its input axis, and the number of its bias.

    Frameworks differ in the order of both the axes and the pieces, so every fit is tried.
    """
    shapes, pixels = model.shapes, math.prod(model.input_shape)
    for weight, shape in enumerate(shapes):
        for axis in (0, 1) if len(shape) == 2 else ():
            for bias in range(max(0, weight - 1), min(len(shapes), weight + 2)):
                if shape[axis] == pixels and shapes[bias] == (shape[1 - axis],):
                    yield weight, axis, bias
