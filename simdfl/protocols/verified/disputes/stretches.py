"""Segment-wise verification of local steps, for devices whose floating point is not bitwise reproducible.

Rounding differences grow with every step and compression amplifies them, so no other device can reproduce a whole
round. A few steps from a given checkpoint, however, do reproduce the next one closely. An update's commitment
therefore also binds an intermediate checkpoint (*place*) after each segment (*stretch*) of the round. The next
beacon output samples one segment. The contributor discloses the checkpoints before and after it, and the final
one, which must encode to the message that was sent, bit for bit.

The optimiser's moments restart at zero in every segment. Carried-over moments could not be verified, as a small
error in them causes a large step.

With S segments, an attack confined to one is detected with 1/S of the probability of full recomputation.
"""

from dataclasses import dataclass
from functools import cached_property

import numpy as np

from simdfl.crypto.hashing import digest, sha256
from simdfl.learning.optimisation.compression import LARGEST, bounded
from simdfl.learning.sampling import BatchSeed
from simdfl.protocols.training import ModelState, Training
from simdfl.protocols.verified.arithmetic import Arithmetic, is_within, tolerance


@dataclass(frozen=True)
class Place:
    """An intermediate checkpoint of a round: the displacement (d,) from the shared weights."""

    moved: np.ndarray

    def __post_init__(self) -> None:
        """Keep a read-only copy, so that no behaviour can alter what others verify against."""
        object.__setattr__(self, "moved", np.array(self.moved))
        self.moved.flags.writeable = False

    @cached_property
    def hash(self) -> bytes:
        """The hash that is committed. It covers every bit, even the sign of a zero, as the message does."""
        return sha256(self.moved.tobytes())

    def after(self, steps: np.ndarray) -> Place:
        """Return the checkpoint after a further displacement `steps` (d,)."""
        return Place(bounded(self.moved + steps))

    def is_in(self, state: ModelState) -> bool:
        """Return whether shape, type and range fit these weights, as in all results of :func:`walk`."""
        is_vector = (self.moved.shape, self.moved.dtype) == (state.params.shape, state.params.dtype)
        return is_vector and bool(np.abs(self.moved).max() <= LARGEST)


@dataclass(frozen=True)
class Stretch:
    """Evidence for a validator: the checkpoints before and after the sampled segment, and the final one."""

    start: Place
    end: Place
    last: Place


def walk(
    training: Training, arithmetic: Arithmetic, state: ModelState, seed: BatchSeed, device: int
) -> list[Place]:
    """Return all checkpoints of a round on a peer's device, starting at the shared weights."""
    places = [Place(np.zeros_like(state.params))]
    for number in range(training.stretches):
        steps = make_stretch(training, arithmetic, state, seed, device, number, places[-1])
        places.append(places[-1].after(steps))
    return places


def make_stretch(
    training: Training,
    arithmetic: Arithmetic,
    state: ModelState,
    seed: BatchSeed,
    device: int,
    number: int,
    start: Place,
) -> np.ndarray:
    """Return the displacement (d,) of one segment from the checkpoint `start`, on a peer's device."""
    name = state.digest + seed + number.to_bytes(4, "little") + start.hash
    return arithmetic.on_device(device, training.make_stretch(state, seed, number, start.moved), name)


def is_same_stretch(arithmetic: Arithmetic, start: Place, end: Place, steps: np.ndarray, margin: float) -> bool:
    """Return whether the displacement `steps` (d,) leads from `start` to `end`, within `margin` tolerances.

    The tolerance includes one ulp of the end point. An attacker can start so far from the shared weights that the
    displacement is borderline lost in rounding, and there even honest devices end an ulp apart.
    """
    owed = start.after(steps)
    rounding = float(np.finfo(np.float32).eps * np.linalg.norm(owed.moved.astype(np.float64)))
    distance = margin * (tolerance(arithmetic, steps) + rounding)
    return is_within(distance, end.moved - start.moved, owed.moved - start.moved)


def drawn_stretch(randomness: bytes, suspect: int, stretches: int) -> int:
    """Return the segment of a peer's round that the following beacon output samples."""
    return int.from_bytes(digest("simdfl/stretch", randomness, suspect.to_bytes(4, "little"))) % stretches
