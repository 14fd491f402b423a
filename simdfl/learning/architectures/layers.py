"""Dense, convolutional and pooling layers over the flat parameter vector.

A layer owns a weight and a bias. Its part of the flat vector is the weight in C order, then the bias;
layers follow each other in the order in which data pass them. There is no running statistic and no
dropout: a forward pass is a pure function of parameters and input, which recomputation needs.
"""

from collections.abc import Sequence
from dataclasses import dataclass

import jax
import jax.numpy as jnp
import numpy as np
from jax import Array

from simdfl.learning.portable import functions

KERNEL = 3
POOL = 2
NARROW_CHANNELS, NARROW_PIXELS = 16, 32


def draw_he(rng: np.random.Generator, shape: tuple[int, ...], fan_in: int) -> np.ndarray:
    """Draw a weight of standard deviation sqrt(2 / fan_in).

    The draw uses NumPy, so that the initial state does not depend on the framework that trains it.

    References
    ----------
    He et al., "Delving deep into rectifiers", ICCV 2015, section 2.2.
    """
    return (rng.standard_normal(shape) * np.sqrt(2.0 / fan_in)).astype(np.float32)


@dataclass(frozen=True)
class Dense:
    """Affine map of flattened inputs: weight (n_inputs, n_outputs), bias (n_outputs,)."""

    n_inputs: int
    n_outputs: int

    @property
    def shapes(self) -> tuple[tuple[int, ...], tuple[int, ...]]:
        """Return the shapes of weight and bias."""
        return (self.n_inputs, self.n_outputs), (self.n_outputs,)

    @property
    def fan_in(self) -> int:
        """Return how many inputs reach one output."""
        return self.n_inputs

    @property
    def forward_flops(self) -> float:
        """Return the multiplications and additions of one sample's forward pass."""
        return 2.0 * self.n_inputs * self.n_outputs + self.n_outputs

    def apply(self, weight: Array, bias: Array, x: Array) -> Array:
        """Map x : (batch, ...) to (batch, n_outputs)."""
        return x.reshape(x.shape[0], -1) @ weight + bias


@dataclass(frozen=True)
class Conv:
    """3 × 3 convolution with zero padding: weight (3, 3, channels_in, channels_out), bias (channels_out,)."""

    height: int
    width: int
    channels_in: int
    channels_out: int

    @property
    def shapes(self) -> tuple[tuple[int, ...], tuple[int, ...]]:
        """Return the shapes of weight and bias."""
        return (KERNEL, KERNEL, self.channels_in, self.channels_out), (self.channels_out,)

    @property
    def fan_in(self) -> int:
        """Return how many inputs reach one output."""
        return KERNEL * KERNEL * self.channels_in

    @property
    def forward_flops(self) -> float:
        """Return the multiplications and additions of one sample's forward pass."""
        return self.height * self.width * self.channels_out * (2.0 * self.fan_in + 1.0)

    def apply(self, weight: Array, bias: Array, x: Array) -> Array:
        """Map x : (batch, height, width, channels_in) to (batch, height, width, channels_out)."""
        dimensions = ("NHWC", "HWIO", "NHWC")
        return jax.lax.conv_general_dilated(x, weight, (1, 1), "SAME", dimension_numbers=dimensions) + bias


Layer = Dense | Conv


def pool(x: Array) -> Array:
    """Average 2 × 2 blocks of x : (batch, height, width, channels); an odd last row or column is dropped."""
    batch, height, width, channels = x.shape
    high, wide = height // POOL, width // POOL
    blocks = x[:, : high * POOL, : wide * POOL].reshape(batch, high, POOL, wide, POOL, channels)
    return functions.mean(blocks, axis=(2, 4))


def max_pool(x: Array, in_reading_order: bool = False) -> Array:
    """Return the maxima of 2 × 2 blocks of x : (batch, height, width, channels).

    Comparing contiguous halves gives a cheaper gradient on a CPU than a reduction does. Of equal entries the
    first gets the gradient: column by column, or `in_reading_order` as in torch.
    """
    batch, high, wide, channels = len(x), x.shape[1] // POOL, x.shape[2] // POOL, x.shape[3]
    x = x[:, : high * POOL, : wide * POOL]
    for half in (channels, wide * channels) if in_reading_order else (wide * POOL * channels, channels):
        first, second = jnp.split(x.reshape(-1, POOL * half), POOL, axis=1)
        x = jnp.where(first >= second, first, second)
    return x.reshape(batch, high, wide, channels)


def is_narrow(channels: Sequence[int], width: int) -> bool:
    """Return whether :func:`convolve_banded` is the faster way for these channels and this width of images."""
    return max(channels) <= NARROW_CHANNELS and width <= NARROW_PIXELS


def convolve_banded(x: Array, weight: Array) -> Array:
    """Return an unpadded convolution as a product of whole image rows with a banded matrix.

    That takes more operations, but half the time on a CPU, whose vector registers a few channels cannot fill.
    """
    batch, height, width, _ = x.shape
    tall, broad = weight.shape[:2]
    high, wide = height - tall + 1, width - broad + 1
    is_tap = np.arange(width)[:, None, None] == np.arange(wide)[:, None] + np.arange(broad)
    band = jnp.einsum("iok,rkcd->ricod", is_tap.astype(weight.dtype), weight)
    flat = x.reshape(batch, height, -1)
    rows = jnp.concatenate([flat[:, row : row + high] for row in range(tall)], axis=2).reshape(batch * high, -1)
    return (rows @ band.reshape(rows.shape[1], -1)).reshape(batch, high, wide, -1)
