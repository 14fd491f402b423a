"""Whether torch or JAX computes a module: that depends on the module and the settings, never on a timing."""

from contextlib import suppress
from functools import partial

import jax
import numpy as np
import torch

from simdfl.errors import UserError
from simdfl.learning.modules.adapter import Adapter, Adapting
from simdfl.learning.modules.pytorch.adapter import adapter_for, remembered
from simdfl.learning.modules.pytorch.native import NativeAdapter

SMALL_WEIGHTS = 2**22
"""Up to this many, a dense model's gradient is faster in JAX, which also compiles a whole round of them."""


def choose_adapter(
    where: str, module: torch.nn.Module, example: np.ndarray, samples: np.ndarray, way: str, adapting: Adapting
) -> Adapter:
    """Return the adapter of a module for a `way`: ``jax``, ``torch`` or ``auto``.

    Torch tries the module on real `samples`. An export depends on no values, so all runs share one `example`.
    """
    export = partial(adapter_for, where, example=example, adapting=adapting)
    if way == "jax":
        return export(module)
    native = remembered(partial(NativeAdapter, export=export), "torch", where, module, samples, adapting)
    suits_jax = samples.dtype.kind == "f" and _is_small_and_dense(native)  # tokens mean tables and sequences
    if way == "auto" and (suits_jax or jax.default_backend() != "cpu"):
        with suppress(UserError):  # torch runs what cannot be exported
            return export(module)
    return native


def _is_small_and_dense(adapter: NativeAdapter) -> bool:
    """Return whether a module has few weights, all in matrices and vectors, and uses each once for a sample."""
    arrays = [*adapter.params.values(), *adapter.buffers.values()]
    weights = sum(array.size for array in arrays)
    is_dense = all(array.ndim <= 2 for array in arrays) and adapter.flops <= 2 * weights
    return is_dense and weights <= SMALL_WEIGHTS
