"""What the rules share: images held channels-last, the source of random numbers, and the refusal of a case."""

import itertools
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

import jax
import jax.numpy as jnp
from jax import Array

Rules = dict[str, Callable[..., Any]]
"""By the name of the operator; its overloads for tensors and for scalars share one rule."""


class NoRule(Exception):
    """An operator is used in a way that its rule does not cover; the message names that way."""


@dataclass(frozen=True)
class ChannelsLast:
    """A tensor (batch, channels, …), held as an array (batch, …, channels), in which XLA convolves and pools."""

    array: Array


def channels_last(x: Array | ChannelsLast) -> Array:
    """Return a tensor (batch, channels, …) as an array (batch, …, channels)."""
    return x.array if isinstance(x, ChannelsLast) else jnp.moveaxis(x, 1, -1)


def in_torch_order(x: Any) -> Any:
    """Return a tensor with its axes as torch has them; anything else as it is."""
    return jnp.moveaxis(x.array, -1, 1) if isinstance(x, ChannelsLast) else x


def affine(x: Array, weight: Array | None, bias: Array | None) -> Array:
    """Return x times the weight plus the bias, either of which may be missing."""
    scaled = x if weight is None else x * weight
    return scaled if bias is None else scaled + bias


class Draws:
    """The random numbers of one forward pass. Each draw has a key of its own; inference uses a fixed one."""

    def __init__(self, key: Array | None) -> None:
        self._key, self._numbers = key, itertools.count()

    def _next_key(self) -> Array:
        key = jax.random.key(0, impl="threefry2x32") if self._key is None else self._key
        return jax.random.fold_in(key, next(self._numbers))

    def mask(self, probability: Any, shape: Sequence[int]) -> Array:
        """Return Booleans, each of which is true with this probability."""
        return self.uniform(shape) < probability

    def uniform(self, shape: Sequence[int]) -> Array:
        """Return numbers in [0, 1)."""
        return jax.random.uniform(self._next_key(), tuple(shape), jnp.float32)

    def normal(self, shape: Sequence[int]) -> Array:
        """Return standard normal numbers."""
        return jax.random.normal(self._next_key(), tuple(shape), jnp.float32)


def dropout(draws: Draws, x: Array, rate: float) -> Array:
    """Return x with a share `rate` of its entries set to zero, and the others scaled up."""
    if rate == 0:
        return x
    return jnp.where(draws.mask(1 - rate, x.shape), x * (1 / (1 - rate) if rate < 1 else 0), 0)
