"""Private gradients of ``mlp`` and ``lenet``: processor time, and its ratio to that of Opacus.

Run ``python tests/benchmarks/bench_opacus.py [--turns 5]``; Opacus needs the extra ``peers``.

A round is 50 gradients. Each draws a Poisson batch of 32 expected out of 1,000 random images of 28 x 28 pixels,
clips by sample, and adds noise. Opacus runs in its default mode, and with ghost clipping, which is faster.
"""

from __future__ import annotations

import time
import warnings
from functools import cache, partial
from importlib.util import find_spec
from itertools import count

import numpy as np
from alternating import compare, turns_asked

SAMPLES, BATCH, GRADIENTS, SHAPE = 1000, 32, 50, (28, 28, 1)
GHOST = "Opacus, ghost clipping"


@cache
def gradient_of(name: str, mode: str | None):
    """Return a function that computes the next private gradient: by Opacus in a mode, or by simdfl."""
    from simdfl.learning.models import make_model

    rng, model = np.random.default_rng(0), make_model(name, {}, SHAPE, 10)
    x, y = rng.random((SAMPLES, *SHAPE), np.float32), rng.integers(10, size=SAMPLES, dtype=np.int32)
    if mode is None:
        return by_simdfl(model, model.init(rng), x, y)
    from opacus_twin import OpacusTwin

    warnings.simplefilter("ignore")
    twin = OpacusTwin(model, model.init(rng), 1.0, 1.0, BATCH, mode)

    def gradient() -> None:
        drawn = rng.random(SAMPLES) < BATCH / SAMPLES
        twin.compute(x[drawn], y[drawn])

    return gradient


def by_simdfl(model, params, x, y):
    from simdfl.data.dataset import Dataset
    from simdfl.learning.engine import backend
    from simdfl.learning.engine.gradients import GradientEngine
    from simdfl.learning.privacy.local import BySample
    from simdfl.learning.privacy.mechanism import Gaussian
    from simdfl.learning.sampling import batch_seed
    from simdfl.rng import Rng

    backend.start()
    engine = GradientEngine(model, Dataset("noise", x, y, x[:1], y[:1], 10), BATCH, memo=4)
    private, state, steps = BySample(engine, Gaussian(1.0, 1.0), Rng), engine.put(params), count()
    return lambda: private.request(state, batch_seed(b"", next(steps), 0), None, np.arange(SAMPLES)).value()


def cost(name: str, mode: str | None) -> float:
    if mode is not None and find_spec("opacus") is None:
        return float("nan")
    gradient = gradient_of(name, mode)
    gradient()
    start = time.process_time()
    for _ in range(GRADIENTS):
        gradient()
    return time.process_time() - start


if __name__ == "__main__":
    turns, modes = turns_asked(__doc__), {"Opacus": "hooks", GHOST: "ghost", "simdfl": None}
    for name in ("mlp", "lenet"):
        print(name)
        compare({row: partial(cost, name, mode) for row, mode in modes.items()}, GHOST, turns)
