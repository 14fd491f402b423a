"""A whole round of local SGD as one compiled program, for sampled clients.

The weights stay apart by layer and are updated in place, which spares two copies of all lanes in each step. The
compiler may order sums in another way than step by step, so protocols that are audited do not use it.
"""

from functools import partial
from typing import Any

import jax
import jax.numpy as jnp
from jax import Array

from simdfl.learning.engine.kernels import gradients_by_piece, kernel
from simdfl.learning.engine.local_steps import NO_TERMS, Terms, local_step
from simdfl.learning.model import Model
from simdfl.learning.optimisation.optimisers import Optimiser
from simdfl.plugins.registry import is_own

CACHED_WEIGHTS = 2**17
"""The weights that fit into the cache of a CPU's core with their gradients; more lanes would wait for memory."""


def has_state(optimiser: Optimiser, model: Model) -> bool:
    """Return whether an optimiser remembers anything from step to step."""
    weights = jax.ShapeDtypeStruct((model.n_parameters,), jnp.float32)
    return bool(jax.tree.leaves(jax.eval_shape(optimiser.rule.init, weights)))


def loops_well(model: Model, device: Any) -> bool:
    """Return whether a compiled loop pays: in one, a CPU's convolutions take five times as long."""
    if model.is_native:  # its passes are outside any compiled program
        return False
    return device.platform != "cpu" or all(len(shape) <= 2 for shape in model.shapes)


def fused_lanes(optimiser: Optimiser, model: Model, device: jax.Device) -> int:
    """Return how many rounds to make at once on a device; 0 if they cannot be fused.

    That takes ordinary arithmetic, and an optimiser without a state that is known to treat each entry alone.
    """
    if model.is_portable or optimiser.is_interpreted or is_own(optimiser.name) or has_state(optimiser, model):
        return 0
    if not optimiser.takes_pieces or not loops_well(model, device):
        return 0
    if device.platform != "cpu":
        return model.lanes
    return max(1, min(model.lanes, CACHED_WEIGHTS // model.n_parameters))


@partial(kernel, static=(1,))
def make_rounds(
    model: Model, optimiser: Optimiser, params: Array, data: Array, batches: Any, terms: Terms = NO_TERMS
) -> tuple[Array, Array]:
    """Return the mean losses (K,) and the updates (K, d) of K rounds from the same `params` (d,).

    `batches` are indices (steps, K, batch) into `data`, their labels, and keys (steps, K, 2) or None. `terms`
    have the lanes as their first axis; the anchor is `params`.
    """

    def step(pieces: tuple[Array, ...], batch: Any) -> tuple[tuple[Array, ...], Array]:
        indices, labels, keys = batch
        losses, gradients = gradients_by_piece(model, pieces, 0, data[indices], labels, keys)
        return tuple(
            advance(y, None, g, terms._replace(anchor=x, correction=c))[0]
            for y, g, x, c in zip(pieces, gradients, begun, corrections)
        ), losses

    lanes = batches[0].shape[1]
    begun = tuple(jnp.broadcast_to(piece, (lanes, *piece.shape)) for piece in model.unflatten(params))
    corrections = [None] * len(begun) if terms.correction is None else jax.vmap(model.unflatten)(terms.correction)
    advance = jax.vmap(partial(local_step, optimiser))
    reached, losses = jax.lax.scan(step, begun, batches)
    moves = [(x - y).reshape(lanes, -1) for x, y in zip(begun, reached)]
    # Fused with the subtraction, joining the layers would take a quarter of a round's time, and not be a copy.
    return losses.mean(axis=0), jnp.concatenate(jax.lax.optimization_barrier(moves), axis=1)
