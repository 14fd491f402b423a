"""Rounds of local steps: the engine against a hand-written vmapped loop on the same work.

Run ``python tests/benchmarks/bench_rounds.py [--peers 16] [--steps 20] [--rounds 5]``. Both make the steps of
all peers from common weights on the same batches, with AdamW, and bring the updates to the host. Processor times
are of one process, in turns; the ratio of their medians is what counts.
"""

from __future__ import annotations

import argparse
import statistics
import time
from collections.abc import Callable
from types import SimpleNamespace

import jax
import jax.numpy as jnp
import numpy as np
import optax
from bench_learning import CASES, records

from simdfl.learning.engine.gradients import GradientEngine
from simdfl.learning.engine.kernels import training_loss
from simdfl.learning.engine.local_steps import make_local_steps
from simdfl.learning.models import MODELS
from simdfl.learning.sampling import batch_indices
from simdfl.rng import Rng

BATCH, RATE, TOLERANCE = 32, 1e-3, 1e-2
Work = Callable[[np.ndarray, list[bytes]], np.ndarray]


def hand_written(engine: GradientEngine, steps: int) -> Work:
    """Return a loop over steps, each of them one compiled call for all peers."""
    model, data, rule = engine.model, engine.dataset, optax.adamw(RATE, b2=0.95, weight_decay=0.0)
    x, y = jax.device_put(data.x_train), jax.device_put(data.y_train)

    @jax.jit
    def step(params: jax.Array, states: object, indices: jax.Array) -> tuple[jax.Array, object]:
        def one(flat: jax.Array, state: object, chosen: jax.Array) -> tuple[jax.Array, object]:
            def loss(flat: jax.Array) -> jax.Array:
                return training_loss(model, model.unflatten(flat), x[chosen], y[chosen])

            change, state = rule.update(jax.grad(loss)(flat), state, flat)
            return flat + change, state

        return jax.vmap(one)(params, states, indices)

    def run(params: np.ndarray, seeds: list[bytes]) -> np.ndarray:
        drawn = [batch_indices(seed, data.n_train, BATCH * steps).reshape(steps, BATCH) for seed in seeds]
        indices, begun = np.stack(drawn, axis=1), jnp.tile(params, (len(seeds), 1))
        moved, states = begun, jax.vmap(rule.init)(begun)
        for chosen in indices:
            moved, states = step(moved, states, chosen)
        return np.asarray(begun - moved)

    return run


def by_handles(engine: GradientEngine) -> Work:
    """Return what peers do: ask for all updates, then read them."""

    def run(params: np.ndarray, seeds: list[bytes]) -> np.ndarray:
        state = engine.put(params)
        return np.stack([handle.value() for handle in [engine.request(state, seed) for seed in seeds]])

    return run


def main() -> None:
    """Print one line for each model."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name, default in (("peers", 16), ("steps", 20), ("rounds", 5)):
        parser.add_argument(f"--{name}", type=int, default=default)
    arguments = parser.parse_args()
    optimiser = SimpleNamespace(name="adamw", learning_rate=RATE, params={})
    local_steps = make_local_steps(SimpleNamespace(count=arguments.steps, optimiser=optimiser, moments="reset"))
    print(f"{jax.devices()[0].device_kind}, {arguments.peers} peers, {arguments.steps} steps of {BATCH} records")
    for title in ("logistic 650", "mlp 100 k", "cnn 6 k"):
        name, params, shape = CASES[title]
        model, data = MODELS[name](shape, 10, **params), records(shape)
        engine = GradientEngine(model, data, BATCH, local_steps=local_steps)
        flat = engine.model.init(Rng(1).stream("init"))
        works, times = [by_handles(engine), hand_written(engine, arguments.steps)], ([], [])
        for round_ in range(arguments.rounds + 1):
            seeds = [bytes([round_, peer]) for peer in range(arguments.peers)]
            found = []
            for work, spent in zip(works, times, strict=True):
                start = time.process_time()
                found.append(work(flat, seeds))
                spent.append(time.process_time() - start)
            error = np.linalg.norm(found[0] - found[1]) / np.linalg.norm(found[1])
            assert error < TOLERANCE, f"{title}: updates differ by {error:.1e}"
        ours, theirs = (statistics.median(spent[1:]) for spent in times)
        print(f"{title:18} engine {ours:7.3f} s, loop {theirs:7.3f} s, ratio {ours / theirs:.2f}")


if __name__ == "__main__":
    main()
