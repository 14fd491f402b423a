"""How many samples fit into one call on an accelerator."""

import math

import jax
import numpy as np

from simdfl.learning.model import Model


def piece_bytes() -> int | None:
    """Return the memory for the activations of one call; None on a CPU, and where the device does not tell.

    It is at most half of this process's share of the device. Pieces decide bits, so it is a power of two: similar
    devices and shares then agree.
    """
    statistics = None if jax.default_backend() == "cpu" else jax.local_devices()[0].memory_stats()
    limit = (statistics or {}).get("bytes_limit")
    return 2 ** int(math.log2(limit / 2)) if limit else None


def fitting(model: Model, samples: int, memory_bytes: int | None) -> int:
    """Return a number of samples, halved until their activations fit into a memory, if that is given."""
    if memory_bytes is None or model.is_native:
        return samples
    sample_bytes = _kept_bytes(model, 3) - _kept_bytes(model, 2)  # without what does not grow with the batch
    while samples > 1 and samples * sample_bytes > memory_bytes:
        samples //= 2
    return samples


def _kept_bytes(model: Model, samples: int) -> int:
    """Return the size of what a forward pass keeps for the backward pass, before XLA fuses some of it away."""
    params = jax.ShapeDtypeStruct((model.n_parameters,), np.float32)
    x = jax.ShapeDtypeStruct((samples, *model.input_shape), np.float32)
    kept = jax.eval_shape(lambda flat, x: (x, jax.vjp(lambda flat: model.apply(flat, x), flat)), params, x)
    return sum(array.size * array.dtype.itemsize for array in jax.tree.leaves(kept))
