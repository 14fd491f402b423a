"""A fingerprint of a machine's arithmetic, which shows whether it reproduces a run bit for bit.

Processors differ in their order of summation. Compression rounds most of these differences away, but not all.
"""

from dataclasses import replace

import jax
import jax.numpy as jnp
import numpy as np

from simdfl.crypto.hashing import digest
from simdfl.learning.engine.backend import full_precision
from simdfl.learning.engine.gradients import GradientEngine, shake
from simdfl.learning.optimisation.optimisers import Optimiser
from simdfl.learning.portable.streams import PortableRng
from simdfl.learning.sampling import batch_seed
from simdfl.rng import Rng

EXAMPLES = 4
"""Minimum number of gradients compared at each weight vector: a single one may match by chance."""
SCALES = (None, 2.0**-5, 2.0**-10, 2.0**-15)
"""Scale factors for the weights. With large inputs, only small weights keep the softmax from saturating."""


def name_bits(engine: GradientEngine, optimiser: Optimiser, params: np.ndarray) -> bytes:
    """Return the digest of sample gradients near the given weights (d,), and of optimiser steps along them."""
    if engine.model.is_portable:
        return _name_portable_bits(engine, optimiser, params)
    reached, state, results = params, optimiser.init(params), []
    # One gradient through a pretrained base is billions of operations: it costs much, and never agrees by chance.
    scales, examples = (SCALES[:1], 1) if engine.model.base_hashes else (SCALES, EXAMPLES)
    for scale in scales:
        handle = engine.put(shake(params, scale, Rng(0).stream("example")))  # the same noise on every machine
        seeds = [batch_seed(b"example", 0, peer) for peer in range(max(examples, engine.model.lanes))]
        gradients = [
            asked.value()
            for asked in [engine.request(handle, seed, None, engine.trial_samples) for seed in seeds]
        ]
        results.append(digest("simdfl/examples", *(gradient.tobytes() for gradient in gradients)))
        for gradient in gradients[:examples]:
            reached, state = optimiser.update(reached, state, gradient)
            results.append(reached.tobytes())
    if engine.model.precision != "float32":  # it rounds most differences away; they are in the same products
        full = GradientEngine(replace(engine.model, precision="float32"), engine.dataset, engine.batch_size)
        results.append(name_bits(full, optimiser, params))
    numbers = np.arange(1, 1 + 96 * 96, dtype=np.float32).reshape(96, 96) % np.float32(1.7)
    return digest("simdfl/bits", np.asarray(_sample(numbers)).tobytes(), *results)


def _name_portable_bits(engine: GradientEngine, optimiser: Optimiser, params: np.ndarray) -> bytes:
    """Return the digest of one gradient and one step, which is the same on every machine and in every lane.

    An audit that gets another has met a faulty compiler, or another version of a module's framework.
    """
    shaken = shake(params, None, PortableRng(0).stream("example"))
    gradient = engine.request(
        engine.put(shaken), batch_seed(b"example", 0, 0), None, engine.trial_samples
    ).value()
    reached, _ = optimiser.update(shaken, optimiser.init(shaken), gradient)
    return digest("simdfl/portable-bits", gradient.tobytes(), reached.tobytes())


@jax.jit
def _sample(numbers: jax.Array) -> jax.Array:
    """Compute a probe on which processors differ whatever a job's settings are.

    Half precision, or a learning rate of 0.5, can hide the differences in its first steps.
    """
    with full_precision():
        product = numbers @ numbers.T
    return jnp.vstack([product, numbers * numbers - numbers, jnp.exp(numbers), numbers.sum(axis=1)])
