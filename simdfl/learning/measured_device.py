"""A device profile of this machine, measured with the code that peers run."""

import timeit
from collections.abc import Callable
from itertools import count

import numpy as np

from simdfl.crypto.groups import get_group
from simdfl.crypto.hashing import sha256
from simdfl.crypto.signatures import Keypair, recover
from simdfl.data.dataset import Dataset
from simdfl.learning.devices import DeviceProfile
from simdfl.learning.engine import backend
from simdfl.learning.engine.gradients import GradientEngine
from simdfl.learning.models import make_model
from simdfl.learning.sampling import batch_seed
from simdfl.rng import Rng

REPEATS = 21
HIDDEN, SHAPE, N_CLASSES, BATCH_SIZE = (512, 512), (8, 8, 1), 10, 64
"""The perceptron whose gradient gives the training rate; other models can sustain other rates."""
HASHED_BYTES = 1 << 20


def measure_device() -> DeviceProfile:
    """Return the profile of one core, or of the accelerator in use; each figure is a median."""
    backend.start()
    rng, group, numbers = Rng(0), get_group("bls12_381"), count()
    scalar, data = group.hash_to_scalar("simdfl/measured"), bytes(HASHED_BYTES)
    point, keypair = group.mul(scalar, group.h), Keypair.from_seed(rng.key("measured"))
    signature = keypair.sign(rng.key("signed"))

    def fresh() -> bytes:
        """Return another digest each time, as signers are cached."""
        return next(numbers).to_bytes(32)

    return DeviceProfile(
        "measured",
        flops_per_s=_flops_per_s(rng),
        group_exp_s=_median_s(lambda: group.mul(scalar, point)),
        sign_s=_median_s(lambda: keypair.sign(fresh())),
        verify_s=_median_s(lambda: recover(fresh(), signature)),
        hash_bytes_per_s=HASHED_BYTES / _median_s(lambda: sha256(data)),
    )


def _median_s(work: Callable[[], object]) -> float:
    return float(np.median(timeit.repeat(work, number=1, repeat=REPEATS)))


def _flops_per_s(rng: Rng) -> float:
    """Return the rate at which one peer computes its own gradient, without others to share a launch with."""
    stream, steps = rng.stream("measured"), count()
    x, y = stream.random((256, *SHAPE), np.float32), stream.integers(N_CLASSES, size=256, dtype=np.int32)
    model = make_model("mlp", {"hidden": HIDDEN}, SHAPE, N_CLASSES)
    engine = GradientEngine(model, Dataset("noise", x, y, x, y, N_CLASSES), BATCH_SIZE)
    state = engine.put(model.init(stream))
    gradient_s = _median_s(lambda: engine.request(state, batch_seed(b"measured", next(steps), 0)).value())
    return engine.sizes.gradient_flops / gradient_s


def as_module(profile: DeviceProfile) -> str:
    """Return the source of a module whose ``device`` is a measured profile, for ``peers.device``."""
    figures = ("flops_per_s", "group_exp_s", "sign_s", "verify_s", "hash_bytes_per_s")
    lines = "".join(f"    {name}={getattr(profile, name):.2e},\n" for name in figures)
    head = f"from {DeviceProfile.__module__} import DeviceProfile\n\n"
    return f'{head}device = DeviceProfile(\n    "measured",\n{lines})\n'
