"""The user's own augmentation, checked for mistakes that would freeze its draws or hide them from an audit."""

import pickle
import random  # noqa: TID251 - only its state is read
from collections.abc import Callable, Mapping
from typing import Any

import jax
import jax.numpy as jnp
import numpy as np
from jax import Array

from simdfl.errors import UserError, on_one_line, place_of
from simdfl.plugins.registry import bind_rest

KEY = "learning.augmentation"
FOREIGN_PACKAGES = ("torch", "torchvision", "albumentations", "kornia", "timm")
"""Their transforms draw from generators that no validator has."""
DRAW_FROM_KEY = "draw with jax.random from its first argument"


def checked_function(
    found: Any, params: Mapping[str, Any], shape: tuple[int, ...]
) -> Callable[[Array, Array], Array]:
    """Return the user's function of a key and a sample of this shape, with its parameters bound.

    Raises
    ------
    UserError
        If JAX cannot trace it, if it returns no such sample, or if it does not draw from the key alone.
    """
    _refuse_foreign(found)
    function = bind_rest(f"{KEY}.params", found, params, ("key", "sample"))
    _check_trace(function, place_of(found), shape)

    def augmentation(key: Array, sample: Array) -> Array:
        return jnp.asarray(function(key, sample), sample.dtype)

    return augmentation


def _refuse_foreign(found: Any) -> None:
    kind = found if isinstance(found, type) else type(found)
    packages = {base.__module__.partition(".")[0] for base in kind.__mro__}
    if packages.intersection(FOREIGN_PACKAGES):
        raise UserError(
            f"{KEY}: validators cannot repeat the draws of {kind.__name__}; use crop, flip or crop_flip, which "
            "are torchvision's RandomCrop and RandomHorizontalFlip, or write a function of (key, sample) in JAX"
        )


def _check_trace(function: Callable[..., Any], place: str, shape: tuple[int, ...]) -> None:
    key, sample = jax.random.key(0, impl="threefry2x32"), jax.ShapeDtypeStruct(shape, np.float32)
    before = _global_generators()
    try:
        traced, result = jax.make_jaxpr(function, return_shape=True)(key, sample)
    except Exception as error:  # whatever the user's function does
        first_line = str(error).partition("\n")[0]
        reason = on_one_line(f"{type(error).__name__}: {first_line}")
        raise UserError(
            f"{KEY}: {place} fails on a key and one sample of shape {shape} ({reason:.200}); write it with "
            "jax.numpy, and with jnp.where in place of if"
        ) from error
    if _global_generators() != before:
        raise UserError(f"{KEY}: {place} draws from NumPy or Python, once for the whole run; {DRAW_FROM_KEY}")
    if getattr(result, "shape", None) != shape:
        returned = f"the shape {result.shape}" if hasattr(result, "shape") else f"a {type(result).__name__}"
        raise UserError(f"{KEY}: {place} returned {returned}; return one sample of shape {shape}")
    key_variable = traced.jaxpr.invars[0]
    if not any(operand is key_variable for equation in traced.eqns for operand in equation.invars):
        raise UserError(
            f"{KEY}: {place} does not use its key, so all batches would be changed alike; {DRAW_FROM_KEY}, or "
            "change the data beforehand"
        )


def _global_generators() -> bytes:
    """Return the states of Python's and NumPy's global generators."""
    return pickle.dumps((random.getstate(), np.random.get_state()))  # noqa: NPY002
