"""The global generators of Python, NumPy and torch, from which users' data sets and transforms draw.

Each site and split is read under seeds of its own, so that the parts are independent, and equal runs get equal
samples.
"""

import pickle
import random
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from typing import Any

from simdfl.data.libraries.yielded import WHERE, is_pil_image, values_in
from simdfl.notices import OTHER, Notice

Place = tuple[str | int, ...]
"""The keys under which a part stands in a data set, such as ``("bern", "test")``."""

PROBED = 32
"""Samples that are read again to see whether they are random."""
FROZEN = Notice(
    f"{WHERE}: draws random numbers for its samples, as a random transform does, and each sample would keep its "
    "first draw; use learning.augmentation in its place, or set params.draw_once: true if that is meant",
    OTHER,
)
"""It marks what was read from a random source, and is the refusal of such training samples."""
UNSEEDED = (
    f"{WHERE}: yields other samples each time although the generators of torch, NumPy and Python are seeded, so "
    "equal seeds may not give equal runs; let it draw from one of these, or build it anew with a seed of its own."
)


@contextmanager
def seeded(place: Place) -> Iterator[None]:
    """Seed the global generators for one part of the data, and afterwards leave them as the user had them."""
    import numpy as np

    from simdfl.rng import Rng

    def seed_of(library: str) -> int:
        return int.from_bytes(Rng(0).key("samples", library, *place)[:4], "little")

    with ExitStack() as restoring:
        if torch := sys.modules.get("torch"):
            restoring.callback(torch.set_rng_state, torch.get_rng_state())
            torch.default_generator.manual_seed(seed_of("torch"))
        restoring.callback(np.random.set_state, np.random.get_state(legacy=False))
        restoring.callback(random.setstate, random.getstate())
        np.random.seed(seed_of("numpy"))
        random.seed(seed_of("python"))
        yield


def read_seeded[T](read: Callable[[int | None], T], place: Place) -> tuple[T, tuple[Notice, ...]]:
    """Return all that a source yields at its place, and notices if that is random.

    `read` returns the first so many samples, or all for None.
    """
    with seeded(place):
        before = _states()
        samples = read(None)
        has_drawn = _differing(before, _states())
    first, states = _probe(read, place)
    if not are_same(first, _probe(read, place)[0]):
        return samples, (FROZEN, Notice(UNSEEDED, "samples_unseeded", WHERE))
    # A source that seeds a generator for each sample leaves it in one state, whatever it was before.
    if has_drawn and has_drawn & _differing(states, _probe(read, (*place, "again"))[1]):
        return samples, (FROZEN,)
    return samples, ()


def are_same(one: Any, other: Any) -> bool:
    """Return whether samples in memory are equal; objects that are no data count as equal."""
    if type(one) is not type(other):
        return False
    if isinstance(one, (tuple, list, Mapping)):
        return len(one) == len(other) and all(map(are_same, values_in(one), values_in(other)))
    if is_pil_image(one) or (hasattr(one, "dtype") and not one.dtype.hasobject):
        return bool(one.size == other.size and one.tobytes() == other.tobytes())
    return not isinstance(one, (int, float, str, bytes)) or repr(one) == repr(other)


def _probe(read: Callable[[int | None], Any], place: Place) -> tuple[Any, dict[str, bytes]]:
    """Return the first samples, and the generators' states after them."""
    with seeded(place):
        try:
            return read(PROBED), _states()
        except Exception:  # whatever a stream does that can be read only once
            return None, _states()


def _states() -> dict[str, bytes]:
    import numpy as np

    states = {"python": random.getstate(), "numpy": np.random.get_state(legacy=False)}
    if torch := sys.modules.get("torch"):
        states["torch"] = torch.get_rng_state().numpy().tobytes()
    return {library: pickle.dumps(state) for library, state in states.items()}


def _differing(before: Mapping[str, bytes], after: Mapping[str, bytes]) -> set[str]:
    return {library for library in before if before[library] != after[library]}
