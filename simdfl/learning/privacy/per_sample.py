"""The sum of a batch's gradients, each clipped on its own.

A batch of any size goes through one compiled program, in chunks whose padding is masked. One sample's gradient of
a dense layer is an outer product, which is never formed: its norm is that of its two factors, and the clipped sum
is one product of matrices ("ghost clipping"). Such layers are recognised in the traced program, in any model.
"""

import math
from functools import partial
from typing import Any

import jax
import jax.numpy as jnp
import numpy as np
from jax import Array
from jax.extend.core import JaxprEqn

from simdfl.learning.engine.kernels import kernel, training_loss
from simdfl.learning.engine.lanes import fixed_generator
from simdfl.learning.engine.memory import fitting, piece_bytes
from simdfl.learning.engine.threads import own_device, stop_if_cancelled
from simdfl.learning.model import Model
from simdfl.learning.portable import jaxprs

CHUNK = 8
"""Samples in one call on a CPU, unless the model has more lanes; more make its convolutions slower."""
ACCELERATOR_CHUNK = 256
"""Samples in one call on a GPU or TPU at most. It has not been tuned on hardware."""
CHUNK_BYTES = 2**28
"""Bound on a chunk's gradients, which binds first for large models."""

Factors = tuple[Array, ...]
"""A piece of a gradient: one vector with its entries, or two whose outer product it is."""


def chunk_width(model: Model, batch_size: int = CHUNK) -> int:
    """Return the samples in one call on this device, for Poisson batches of a mean size.

    An accelerator takes most batches whole: up to two standard deviations above their mean.
    """
    width = max(CHUNK, model.lanes)
    if jax.default_backend() != "cpu":
        whole = CHUNK * math.ceil((batch_size + 2 * math.sqrt(batch_size)) / CHUNK)
        width = max(width, min(whole, ACCELERATOR_CHUNK, model.scored_together))
        width = fitting(model, width, piece_bytes())
    return max(1, min(width, CHUNK_BYTES // (4 * model.n_parameters)))


def clipped_sum(
    model: Model,
    params: np.ndarray,
    x: np.ndarray,
    y: np.ndarray,
    clip: float,
    keys: np.ndarray | None = None,
    width: int | None = None,
) -> np.ndarray:
    """Return the sum (d,) of the samples' gradients, each shortened to a norm of at most `clip`.

    A gradient that is not finite counts as zero.

    Parameters
    ----------
    params : (d,) float32
    x, y : (n, *shape) and (n, …)
        Samples and their targets; n may be 0.
    keys : (n, 2) uint32, optional
        For each sample's augmentation and dropout, if the model draws in training.
    width : int, optional
        From :func:`chunk_width`.
    """
    width = width or chunk_width(model)
    pieces, totals = _begin(model, jax.device_put(params, own_device()))
    with fixed_generator(model):
        for start in range(0, len(y), width):
            stop_if_cancelled()
            places = np.arange(start, start + width)
            rows = np.minimum(places, len(y) - 1)
            chunk = x[rows], y[rows], None if keys is None else keys[rows]
            totals = add_clipped(model, pieces, totals, chunk, places < len(y), np.float32(clip))
    return np.concatenate(totals)


@kernel
def _begin(model: Model, params: Array) -> tuple[tuple[Array, ...], list[Array]]:
    pieces = model.unflatten(params)
    return pieces, [jnp.zeros(piece.size, jnp.float32) for piece in pieces]


@kernel
def add_clipped(
    model: Model, pieces: tuple[Array, ...], totals: list[Array], chunk: Any, mask: Array, clip: Array
) -> list[Array]:
    """Add to each piece's flat total the clipped gradients of a chunk (x, y, keys), where the mask is set."""
    gradients = jax.vmap(partial(_factored_gradient, model, pieces))(*chunk)
    norms = jnp.sqrt(sum(math.prod(jnp.sum(rows**2, axis=1) for rows in factors) for factors in gradients))
    counts = mask & jnp.isfinite(norms)
    scales = jnp.where(counts, clip / jnp.maximum(norms, clip), 0.0)

    def weighted(factors: Factors) -> Array:
        first, *second = (jnp.where(counts[:, None], rows, 0.0) for rows in factors)
        return ((first.T * scales) @ second[0]).ravel() if second else scales @ first

    return [total + weighted(factors) for total, factors in zip(totals, gradients, strict=True)]


def _factored_gradient(model: Model, pieces: tuple[Array, ...], x: Array, y: Array, key: Any) -> list[Factors]:
    """Return one sample's gradient; the compiler drops the outer products that nothing else reads."""
    program, operands, _ = jaxprs.trace(jax.grad(partial(training_loss, model)), pieces, x[None], y[None], key)
    known: dict[int, Factors] = {}  # by the id of a variable, as literals have no hash

    def apply(eqn: JaxprEqn, values: list[Any]) -> list[Any]:
        name = jaxprs.name_of(eqn)
        if name == "conv_general_dilated" and _is_filter_gradient(eqn):
            return [_filter_gradient(eqn.params["padding"], *values)]
        if name == "dot_general" and _is_outer_product(eqn):
            known[id(eqn.outvars[0])] = tuple(value.ravel() for value in values)
        elif name == "transpose" and eqn.params["permutation"] == (1, 0) and id(eqn.invars[0]) in known:
            known[id(eqn.outvars[0])] = known[id(eqn.invars[0])][::-1]
        return jaxprs.bind(eqn, *values)

    whole = jaxprs.walk(program, operands, jnp.asarray, apply)
    return [known.get(id(var), (value.ravel(),)) for var, value in zip(program.jaxpr.outvars, whole)]


def _types(eqn: JaxprEqn) -> list[Any]:
    return [var.aval for var in (*eqn.invars, *eqn.outvars)]


def _is_outer_product(eqn: JaxprEqn) -> bool:
    """Return whether a product makes a matrix (m, n) from m and n float32 numbers."""
    left, right, result = _types(eqn)
    _, (batched, _) = eqn.params["dimension_numbers"]
    return not batched and result.shape == (left.size, right.size) and left.dtype == right.dtype == np.float32


def _is_filter_gradient(eqn: JaxprEqn) -> bool:
    """Return whether a convolution is one image's gradient of a plain filter, with channels last."""
    params, (images, _, result) = eqn.params, _types(eqn)
    steps = (*params["window_strides"], *params["lhs_dilation"], *params["rhs_dilation"])
    return (
        params["dimension_numbers"] == ((3, 0, 1, 2), (3, 0, 1, 2), (2, 3, 0, 1))
        and {*steps, params["feature_group_count"], params["batch_group_count"], images.shape[0]} == {1}
        and images.dtype == result.dtype
    )


def _filter_gradient(padding: Any, image: Array, cotangent: Array) -> Array:
    """Return that gradient as a product with the image's patches: mapped over samples, it is twice as fast."""
    image = jax.lax.pad(
        image[0], jnp.zeros((), image.dtype), [(low, high, 0) for low, high in (*padding, (0, 0))]
    )
    (high, wide, channels), (_, *window, outputs) = image.shape, cotangent.shape
    patches = np.lib.stride_tricks.sliding_window_view(np.arange(high * wide).reshape(high, wide), window)
    pixels = image.reshape(-1, channels)[patches.reshape(*patches.shape[:2], -1)]
    return jnp.einsum("hwpi,po->hwio", pixels, cotangent.reshape(-1, outputs))
