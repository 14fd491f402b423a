"""What a round of training costs beside others on the same work: processor time, and its ratio to ByzFL's.

Run ``python tests/benchmarks/bench_training.py [--n 16 32 64] [--turns 3] [--only NAME …]``.

Everybody trains an MLP of 100,250 parameters on the digits, 32 records a gradient, one gradient a peer and round.
ByzFL trains on a star, aggregates by a trimmed mean and verifies nothing. The hand-written loop is what one would
write in JAX for the learning alone: all gradients in one compiled call, CenteredClip, the momentum, nothing else.

Each row has a process of its own, with one thread for numerics, and they measure in turns. A figure is the median
of the turns. A round's is the mean over an epoch, for which secrets are dealt once, after some that compile.
ByzFL needs the extra ``peers``.
"""

from __future__ import annotations

import argparse
import os
import statistics
import time
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from itertools import pairwise
from multiprocessing import get_context
from typing import Any

import numpy as np

WIDTHS, BATCH, CLASSES = (64, 320, 240, 10), 32, 10
WARM, ROUNDS = 6, 16
SCENARIO = f"""
name: bench
protocol: {{steps: {4 * ROUNDS}}}
topology: {{name: random_regular, params: {{degree: 8}}}}
beacon: {{epoch_outputs: {ROUNDS}}}
learning:
  model: {{name: mlp, params: {{hidden: {list(WIDTHS[1:-1])}}}}}
  batch_size: {BATCH}
  evaluate_every: 1000000
"""
LIARS = 0.3
"""Share of the peers that a trimmed mean is set to withstand."""
IDEAL, COMPILED = "beacon.group=ideal", "network.fidelity=kernel"
BASELINE = "ByzFL, trimmed mean"


class Enough(BaseException):
    """All that counts of a run has happened."""


class MissingError(Exception):
    """Something that a row needs is not installed."""


def cost_of(
    do_round: Callable[[], object], clock: Callable[[], float] = time.process_time, rounds: int = ROUNDS
) -> float:
    """Return the time of a round, seconds."""
    for _ in range(WARM):
        do_round()
    start = clock()
    for _ in range(rounds):
        do_round()
    return (clock() - start) / rounds


def simulated(n: int, overrides: tuple[str, ...]) -> float:
    """Measure the perceptron's run."""
    from simdfl.scenario import loads

    return cost_of_run(loads(SCENARIO + f"peers: {{count: {n}}}\n", "bench", overrides).scenario)


def cost_of_run(
    scenario: Any, rounds: int = ROUNDS, clock: Callable[[], float] = time.process_time, warm: int = WARM
) -> float:
    """Measure a run of simdfl, from the end of a step to that of another one."""
    from simdfl.simulation import build

    ends: list[float] = []

    def note(*news: object) -> None:
        ends.append(clock())
        if len(ends) == warm + rounds:
            raise Enough

    try:
        build(scenario, note).run()
    except Enough:
        return (ends[-1] - ends[warm - 1]) / rounds
    raise AssertionError("the run ended before its time")


def by_hand(n: int) -> float:
    """Measure a loop in JAX that does the learning alone."""
    import jax
    import jax.numpy as jnp
    from jax.flatten_util import ravel_pytree

    from simdfl.aggregation.clipping import centered_clip

    x, y = records()
    data, labels = jax.device_put((x, y.astype(np.int32)))
    rng = np.random.default_rng(0)
    shapes = list(pairwise(WIDTHS))
    params = [(rng.standard_normal(shape, np.float32) / shape[0] ** 0.5, np.zeros(shape[1])) for shape in shapes]
    flat, unflatten = ravel_pytree(params)

    def loss(flat: Any, rows: Any, data: Any, labels: Any) -> Any:
        out = data[rows]
        *hidden, last = unflatten(flat)
        for weights, bias in hidden:
            out = jax.nn.relu(out @ weights + bias)
        scores = jax.nn.log_softmax(out @ last[0] + last[1])
        return -jnp.take_along_axis(scores, labels[rows][:, None], axis=1).mean()

    gradients = jax.jit(jax.vmap(jax.grad(loss), in_axes=(None, 0, None, None)))
    update = jax.jit(lambda flat, speed, step: (flat - 0.1 * (0.9 * speed + step), 0.9 * speed + step))
    flat, speed = jnp.asarray(flat, jnp.float32), jnp.zeros(len(flat), jnp.float32)

    def do_round() -> None:
        nonlocal flat, speed
        rows = rng.integers(len(y), size=(n, BATCH), dtype=np.int32)
        aggregate = centered_clip(np.asarray(gradients(flat, rows, data, labels)), None, 1.0)
        flat, speed = update(flat, speed, aggregate.value)

    return cost_of(do_round)


def byzfl(n: int) -> float:
    """Measure ByzFL's clients and server."""
    from byzfl_parts import load_byzfl, make_client, make_server

    if load_byzfl("fed_framework.client") is None:
        raise MissingError("byzfl and torch are not installed (pip install -e '.[peers]')")
    clients = [make_client(*records(), WIDTHS, BATCH) for _ in range(n)]
    server = make_server(*records(), WIDTHS, int(LIARS * n))

    def do_round() -> None:
        for client in clients:
            client.compute_gradients()
        server.update_model_with_gradients([client.get_flat_gradients_with_momentum() for client in clients])
        state = server.get_dict_parameters()
        for client in clients:
            client.set_model_state(state)

    return cost_of(do_round)


def records() -> tuple[np.ndarray, np.ndarray]:
    """Return the digits (m, 64) and their labels."""
    from sklearn.datasets import load_digits

    x, y = load_digits(return_X_y=True)
    return (x / 16.0).astype(np.float32), y


ROWS: dict[str, Callable[[int], float]] = {
    BASELINE: byzfl,
    "loop by hand in JAX": by_hand,
    "all_reduce": partial(simulated, overrides=("protocol.name=all_reduce", COMPILED)),
    "verified, ideal group, plain network": partial(simulated, overrides=(IDEAL,)),
    "verified, ideal group": partial(simulated, overrides=(IDEAL, COMPILED)),
    "verified, real group": partial(simulated, overrides=(COMPILED,)),
}


def main() -> None:
    """Print a table for each number of peers."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--n", type=int, nargs="+", default=[16, 32, 64], help="numbers of peers")
    parser.add_argument("--turns", type=int, default=3, help="turns of which the median counts")
    parser.add_argument("--only", nargs="+", default=list(ROWS), choices=list(ROWS), metavar="NAME")
    options = parser.parse_args()
    os.environ.update(OMP_NUM_THREADS="1", SIMDFL_CORES="1")
    pools = {name: ProcessPoolExecutor(1, get_context("spawn")) for name in options.only}
    costs: dict[tuple[str, int], list[float]] = {(name, n): [] for name in options.only for n in options.n}
    missing = {}
    for n in options.n * options.turns:
        for name in [name for name in options.only if name not in missing]:
            try:
                costs[name, n].append(pools[name].submit(ROWS[name], n).result())
            except MissingError as reason:
                missing[name] = str(reason)
    for pool in pools.values():
        pool.shutdown()
    heading = "".join(f" {f'n={n}':>8}{'ratio':>7}" for n in options.n)
    print(f"{'processor time of a round, ms':<40}{heading}")
    for name in options.only:
        line = f"{name:<40}"
        if name in missing:
            print(line + "skipped: " + missing[name])
            continue
        for n in options.n:
            cost, base = (statistics.median(costs.get((row, n)) or [float("nan")]) for row in (name, BASELINE))
            line += f" {1e3 * cost:8.1f}{cost / base:7.2f}"
        print(line)


if __name__ == "__main__":
    main()
