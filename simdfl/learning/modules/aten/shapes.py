"""Rules that create, rearrange or look up entries, and round nothing."""

from collections.abc import Sequence
from itertools import accumulate
from typing import Any

import jax.numpy as jnp
import numpy as np
from jax import Array, lax

from simdfl.learning.modules.aten.operands import NoRule, Rules


def _along(x: Array, dim: int, index: Any) -> tuple[Any, ...]:
    """Return what indexes one axis of x."""
    return (*[slice(None)] * (dim % x.ndim), index)


def _slice(x: Array, dim: int = 0, start: int | None = None, end: int | None = None, step: int = 1) -> Array:
    return x[_along(x, dim, slice(start, end, step))]


def _slice_scatter(
    x: Array, part: Array, dim: int = 0, start: int | None = None, end: int | None = None, step: int = 1
) -> Array:
    return x.at[_along(x, dim, slice(start, end, step))].set(part.astype(x.dtype))


def _expand(x: Array, shape: Sequence[int], implicit: bool = False) -> Array:
    return jnp.broadcast_to(x, [x.shape[at - len(shape)] if size < 0 else size for at, size in enumerate(shape)])


def _concatenate(parts: Sequence[Array], dim: int = 0) -> Array:
    """Return the joined parts; torch skips an empty vector, with which loops often begin."""
    return jnp.concatenate([part for part in parts if part.shape != (0,)] or parts, dim)


def _pad(x: Array, sides: Sequence[int], value: float = 0) -> Array:
    """Return x padded, or cropped by negative `sides`, which begin with those of the last axis."""
    pairs = [*zip(sides[::2], sides[1::2]), *[(0, 0)] * x.ndim][: x.ndim]
    return lax.pad(x, jnp.asarray(value, x.dtype), [(*pair, 0) for pair in reversed(pairs)])


def _index(x: Array, indices: Sequence[Array | None]) -> Array:
    return x[tuple(slice(None) if index is None else index for index in indices)]


def _index_put(x: Array, indices: Sequence[Array | None], values: Array, accumulate: bool = False) -> Array:
    """Return x after an assignment such as ``x[rows, columns] = values`` or ``x[mask] = number``."""
    values, mask = values.astype(x.dtype), indices[0]
    if not any(index is not None and index.dtype == bool for index in indices):
        place = x.at[tuple(slice(None) if index is None else index for index in indices)]
        return place.add(values) if accumulate else place.set(values)
    if mask is None or len(indices) > 1 or values.ndim or accumulate:
        raise NoRule("an assignment by a mask, other than x[mask] = number")
    return jnp.where(mask.reshape(mask.shape + (1,) * (x.ndim - mask.ndim)), values, x)


def _gather(x: Array, dim: int, index: Array, sparse_grad: bool = False) -> Array:
    reached = [slice(None if axis == dim % x.ndim else size) for axis, size in enumerate(index.shape)]
    return jnp.take_along_axis(x[tuple(reached)], index, dim)


def _embedding(
    table: Array, tokens: Array, padding: int = -1, scales_by_frequency: bool = False, _sparse: bool = False
) -> Array:
    if scales_by_frequency:
        raise NoRule("an embedding with scale_grad_by_freq")
    rows = table[jnp.clip(tokens, 0, len(table) - 1)]  # an attack may have added noise to the tokens
    return rows if padding < 0 else jnp.where((tokens == padding)[..., None], lax.stop_gradient(rows), rows)


RULES: Rules = {
    "view": jnp.reshape,
    "permute": jnp.transpose,
    "unsqueeze": jnp.expand_dims,
    "squeeze.dims": lambda x, dims: x.squeeze([dim for dim in dims if x.ndim and x.shape[dim] == 1]),
    "expand": _expand,
    "repeat": jnp.tile,
    "flip": jnp.flip,
    "cat": _concatenate,
    "split_with_sizes": lambda x, sizes, dim=0: jnp.split(x, list(accumulate(sizes))[:-1], dim),
    "constant_pad_nd": _pad,
    "select.int": lambda x, dim, index: x[_along(x, dim, index)],
    "slice": _slice,
    "slice_scatter": _slice_scatter,
    "copy": lambda x, source, _non_blocking=False: jnp.broadcast_to(source, x.shape),
    "index": _index,
    "index_put": _index_put,
    "index_select": lambda x, dim, index: x[_along(x, dim, index.reshape(-1))],
    "gather": _gather,
    "embedding": _embedding,
    "empty.memory_format": jnp.zeros,
    "empty_permuted": lambda shape, _order: jnp.zeros(shape),
    "full": jnp.full,
    "full_like": lambda x, value: jnp.full(x.shape, value),
    "scalar_tensor": jnp.asarray,
    "arange.start_step": np.arange,
}
