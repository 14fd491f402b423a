"""Rules for convolutions, pooling, and the norms over channels. They compute with the channels last."""

import math
from collections.abc import Sequence
from functools import partial
from typing import Any

import jax.numpy as jnp
import numpy as np
from jax import Array, lax

from simdfl.learning.architectures.layers import POOL, convolve_banded, is_narrow, max_pool
from simdfl.learning.modules.aten.operands import ChannelsLast, NoRule, Rules, affine, channels_last
from simdfl.learning.modules.aten.reductions import mean, standardised, variance
from simdfl.learning.portable import functions

Image = Array | ChannelsLast
Sides = Sequence[int]
"""A number for each axis of an image, or one for all."""
WIDEST_BAND = 450
"""Bound on the pairs of channels times the factor by which a band multiplies the operations.

In 13 measured shapes, a band took at most 0.65 of the time below it, and at least 1.46 times the time above.
"""


def _each(sides: Sides, axes: int) -> tuple[int, ...]:
    return tuple(sides) * (axes // len(sides))


def _convolve(x: Array, kernel: Array, pads: Any, **options: Any) -> Array:
    """Convolve x : (batch, …, channels) with a kernel (…, channels in, channels out)."""
    sides = "DHW"[5 - x.ndim :]
    layouts = (f"N{sides}C", f"{sides}IO", f"N{sides}C")
    return lax.conv_general_dilated(x, kernel, padding=pads, dimension_numbers=layouts, **options)


@functions.in_place_of(lambda x, kernel, pads: convolve_banded(jnp.pad(x, [(0, 0), *pads, (0, 0)]), kernel))
def _convolve_narrow(x: Array, kernel: Array, pads: Any) -> Array:
    """Convolve few channels: as a banded product, but plainly in portable arithmetic."""
    return _convolve(x, kernel, pads, window_strides=(1, 1))


def _is_banded(kernel: Sides, width: int, narrows_bands: bool) -> bool:
    """Return whether a kernel (height, width, channels in, channels out) is applied as a banded product."""
    _, taps, inputs, outputs = kernel
    is_faster = inputs * outputs * width / taps <= WIDEST_BAND
    return is_narrow((inputs, outputs), width) and (is_faster or not narrows_bands)


def _sum_of_shifts(
    x: Array, kernel: Array, pads: Any, *, window_strides: Sides, rhs_dilation: Sides, **_: Any
) -> Array:
    x = jnp.pad(x, [(0, 0), *pads, (0, 0)])
    terms = []
    for tap in np.ndindex(kernel.shape[:-2]):
        axes = zip(tap, kernel.shape, x.shape[1:], window_strides, rhs_dilation)
        reached = [
            slice(at * spread, length - (side - 1 - at) * spread, step) for at, side, length, step, spread in axes
        ]
        terms.append(x[:, *reached] * kernel[tap][0])
    return sum(terms[1:], terms[0])


@functions.in_place_of(_sum_of_shifts)
def _convolve_depthwise(x: Array, kernel: Array, pads: Any, **options: Any) -> Array:
    """Convolve each channel alone: as a sum of shifted images, since XLA's own gradient is slow on a CPU."""
    return _convolve(x, kernel, pads, **options)


def _convolution(
    image: Image,
    weight: Array,
    bias: Array | None,
    stride: Sides,
    padding: Sides,
    dilation: Sides,
    is_transposed: bool,
    output_padding: Sides,
    groups: int,
    narrows_bands: bool = True,
) -> ChannelsLast:
    x = channels_last(image)
    axes = x.ndim - 2
    stride, padding, dilation = _each(stride, axes), _each(padding, axes), _each(dilation, axes)
    kernel, pads = weight.transpose(*range(2, x.ndim), 1, 0), [(pad, pad) for pad in padding]
    options: dict[str, Any] = {"window_strides": stride, "rhs_dilation": dilation, "feature_group_count": groups}
    if is_transposed:
        if groups > 1:
            raise NoRule("a transposed convolution with groups")
        kernel = jnp.flip(kernel, tuple(range(axes))).swapaxes(-1, -2)
        lows = [spread * (side - 1) - pad for spread, side, pad in zip(dilation, kernel.shape, padding)]
        pads = [(low, low + more) for low, more in zip(lows, _each(output_padding, axes))]
        options |= {"window_strides": (1,) * axes, "lhs_dilation": stride}
    elif 1 < groups == x.shape[-1] == kernel.shape[-1]:
        return ChannelsLast(affine(_convolve_depthwise(x, kernel, pads, **options), None, bias))
    elif (
        axes == 2 and {*stride, *dilation, groups} == {1} and _is_banded(kernel.shape, x.shape[2], narrows_bands)
    ):
        return ChannelsLast(affine(_convolve_narrow(x, kernel, pads), None, bias))
    return ChannelsLast(affine(_convolve(x, kernel, pads, **options), None, bias))


def _pooling(rule: Any, axes: int, image: Image, *arguments: Any) -> Any:
    """Pool the last `axes` axes of a tensor by a rule for arrays (batch, …, channels); the batch is optional."""
    if isinstance(image, ChannelsLast):
        if image.array.ndim == axes + 2:
            return ChannelsLast(rule(image.array, *arguments))
        image = jnp.moveaxis(image.array, -1, 1)
    if image.ndim == axes + 2:
        return ChannelsLast(rule(channels_last(image), *arguments))
    return rule(image[..., None], *arguments)[..., 0]


def _windows(x: Array, size: Sides, stride: Sides, padding: Sides, ceil_mode: bool) -> tuple[Any, Any, Any]:
    """Return the sizes, strides and padding of windows, for all axes of x : (batch, …, channels).

    With `ceil_mode`, a last window may overhang, unless it would begin in the padding.
    """
    size, stride, padding = (_each(sides, x.ndim - 2) for sides in (size, stride or size, padding))
    pads = []
    for length, side, step, pad in zip(x.shape[1:-1], size, stride, padding):
        overhang = -(length + 2 * pad - side) % step if ceil_mode else 0
        pads.append((pad, pad + overhang if pad + overhang < side else pad))
    return (1, *size, 1), (1, *stride, 1), ((0, 0), *pads, (0, 0))


def _max_pool(
    x: Array,
    size: Sides,
    stride: Sides = (),
    padding: Sides = (0,),
    dilation: Sides = (1,),
    ceil_mode: bool = False,
) -> Array:
    if set(dilation) != {1}:
        raise NoRule("max pooling with a dilation")
    size, stride, pads = _windows(x, size, stride, padding, ceil_mode)
    if size == stride == (1, POOL, POOL, 1) and not np.any(pads):
        return max_pool(x, in_reading_order=True)
    return lax.reduce_window(x, -np.inf, lax.max, size, stride, pads)


def _average_pool(
    x: Array,
    size: Sides,
    stride: Sides = (),
    padding: Sides = (0,),
    ceil_mode: bool = False,
    counts_padding: bool = True,
    divisor: int | None = None,
) -> Array:
    size, stride, pads = _windows(x, size, stride, padding, ceil_mode)
    totals = lax.reduce_window(x, 0.0, lax.add, size, stride, pads)
    counts = np.ones((), np.float32)
    for axis in range(1, x.ndim - 1):
        pad = pads[axis][0]
        starts, margin = np.arange(totals.shape[axis]) * stride[axis] - pad, pad * counts_padding
        covered = np.minimum(starts + size[axis], x.shape[axis] + margin) - np.maximum(starts, -margin)
        counts = np.multiply.outer(counts, covered.astype(np.float32))
    return totals / (divisor or counts[..., None])


def _adaptive_windows(length: int, count: int) -> list[slice]:
    return [slice(at * length // count, math.ceil((at + 1) * length / count)) for at in range(count)]


def _adaptive_average_pool(x: Array, sides: Sides) -> Array:
    for axis, count in enumerate(sides, 1):
        windows = _adaptive_windows(x.shape[axis], count)
        x = jnp.stack([mean(lax.slice_in_dim(x, at.start, at.stop, axis=axis), [axis]) for at in windows], axis)
    return x


def _adaptive_max_pool(x: Array, sides: Sides) -> Array:
    for axis, count in reversed(list(enumerate(sides, 1))):  # of equal maxima, the first in reading order
        parts = [
            lax.slice_in_dim(x, at.start, at.stop, axis=axis) for at in _adaptive_windows(x.shape[axis], count)
        ]
        maxima = [jnp.take_along_axis(part, part.argmax(axis, keepdims=True), axis) for part in parts]
        x = jnp.concatenate(maxima, axis)
    return x


def _resize_bilinearly(x: Array, sides: Sides | None, aligns_corners: bool, factors: Any) -> Array:
    for axis in (1, 2):
        old = x.shape[axis]
        new = sides[axis - 1] if sides else int(old * factors[axis - 1])
        if new == old:
            continue
        if aligns_corners:
            places = np.arange(new) * (old - 1) / max(new - 1, 1)
        else:
            places = (np.arange(new) + 0.5) / (factors[axis - 1] if factors else new / old) - 0.5
        weights = np.maximum(0, 1 - abs(places.clip(0, old - 1) - np.arange(old)[:, None]))
        x = (x.swapaxes(axis, -1) @ weights.astype(np.float32)).swapaxes(axis, -1)
    return x


def _resize_to_nearest(x: Array, sides: Sides | None, factors: Any) -> Array:
    for axis in (1, 2):
        old = x.shape[axis]
        new = sides[axis - 1] if sides else int(old * factors[axis - 1])
        step = np.float32(1 / factors[axis - 1] if factors else old / new)
        places = (np.arange(new, dtype=np.float32) * step).astype(np.int32)
        x = jnp.take(x, np.minimum(places, old - 1), axis) if new != old else x
    return x


def _without_indices(rule: Any, axes: int, *arguments: Any) -> tuple[Any]:
    return (_pooling(rule, axes, *arguments),)


def _moved_towards(running: Array | None, of_batch: Array, momentum: float) -> Array:
    if running is None or momentum == 1:
        return of_batch
    return running if momentum == 0 else (1 - momentum) * running + momentum * of_batch


def _batch_norm(
    image: Image,
    weight: Array | None,
    bias: Array | None,
    running_mean: Any,
    running_variance: Any,
    is_training: bool,
    momentum: float,
    eps: float,
) -> tuple[Any, ...]:
    """Return the new running statistics too; with a momentum of 1, they are those of this batch alone."""
    x = channels_last(image)
    axes = range(x.ndim - 1)
    if is_training:
        normal = standardised(x, axes, eps)
        running_mean = _moved_towards(running_mean, mean(x, axes), momentum)
        running_variance = _moved_towards(running_variance, variance(x, axes), momentum)
    else:
        normal = (x - running_mean) * lax.rsqrt(running_variance + eps)
    return ChannelsLast(affine(normal, weight, bias)), None, None, running_mean, running_variance


def _group_norm(
    image: Image, weight: Array, bias: Array, batch: int, channels: int, pixels: int, groups: int, eps: float
) -> tuple[ChannelsLast]:
    x = channels_last(image)
    normal = standardised(x.reshape(batch, pixels, groups, channels // groups), (1, 3), eps)
    return (ChannelsLast(affine(normal.reshape(x.shape), weight, bias)),)


RULES: Rules = {
    "convolution": _convolution,
    "max_pool2d_with_indices": partial(_without_indices, _max_pool, 2),
    "max_pool3d_with_indices": partial(_without_indices, _max_pool, 3),
    "adaptive_max_pool2d": partial(_without_indices, _adaptive_max_pool, 2),
    "avg_pool2d": partial(_pooling, _average_pool, 2),
    "avg_pool3d": partial(_pooling, _average_pool, 3),
    "_adaptive_avg_pool2d": partial(_pooling, _adaptive_average_pool, 2),
    "upsample_bilinear2d.vec": partial(_pooling, _resize_bilinearly, 2),
    "upsample_nearest2d.vec": partial(_pooling, _resize_to_nearest, 2),
    "_native_batch_norm_legit_functional": _batch_norm,
    "_native_batch_norm_legit_no_training": lambda *given: _batch_norm(*given[:5], *(False, *given[5:])),
    "_native_batch_norm_legit.no_stats": lambda *given: _batch_norm(*given[:3], *(None, None, *given[3:])),
    "native_group_norm": _group_norm,
}
