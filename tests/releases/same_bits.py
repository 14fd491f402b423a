"""Tells another machine's arithmetic from a change in simdfl's own; an audit reports "other bits" for both.

Run as a script, this prints a digest of what plain JAX computes here, without simdfl and its settings.
"""

import hashlib
import os
import subprocess
import sys
from functools import cache

import pytest

STORING_MACHINES = {"6306948998a93819"}
"""What this script prints on machines that derive the stored runs in exact arithmetic."""
SHAPES = ((8, 20, 10), (16, 64, 10), (32, 64, 64), (96, 96, 96))
"""Samples, features and classes. Processors differ in how they sum products of these sizes."""


def plain_digest():
    """Return a digest of the libraries' versions, and of the gradients of linear classifiers."""
    import jax
    import jaxlib
    import numpy as np

    def loss(weights, x):
        return -jax.nn.log_softmax(x @ weights)[:, 0].mean()

    gradients = jax.jit(jax.vmap(jax.grad(loss), in_axes=(None, 0)))
    digest = hashlib.sha256(f"{jax.__version__} {jaxlib.__version__} {np.__version__}".encode())
    rng = np.random.default_rng(0)
    for samples, features, classes in SHAPES:
        weights = rng.random((features, classes), np.float32) - 0.5
        batches = rng.random((16, samples, features), np.float32)
        digest.update(np.asarray(gradients(weights, batches)).tobytes())
    return digest.hexdigest()[:16]


@cache
def is_storing_machine():
    variables = {name: value for name, value in os.environ.items() if not name.startswith(("JAX_", "XLA_"))}
    printed = subprocess.check_output([sys.executable, __file__], env=variables | {"JAX_PLATFORMS": "cpu"})
    return printed.decode().strip() in STORING_MACHINES


def require_same_bits(audit):
    """Skip if an audit has met other bits because the machine differs, and fail if simdfl has changed them."""
    reasons = [reason for reason in audit["not_derived"] if "other bits" in reason]
    if not reasons:
        return
    if is_storing_machine():
        pytest.fail(f"plain JAX computes as where the run was stored, so simdfl has changed its bits: {reasons}")
    pytest.skip("this processor, or this version of JAX or NumPy, has other bits than where the run was stored")


if __name__ == "__main__":
    print(plain_digest())
