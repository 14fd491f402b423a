"""Rounds on devices that differ in their last bits: a validator repeats one stretch of a round, not all of it.

Small differences grow with every step, and compression makes large ones of them. So no other device arrives where
a peer did. But from a place that the peer names, a few steps lead nearly to the next one. Therefore the root of
an update also binds where its maker stood after each stretch of the round. The output after it draws a stretch.
The maker shows the places before and behind it, and the last one, whose message must be the one that was sent,
bit for bit.

The optimiser's moments begin at zero in every stretch. Nobody could check what they are in its middle: a small
error in them makes a large step.

A lie in one of S stretches is met S times as seldom as it is where whole rounds are repeated.
"""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property

import numpy as np

from simdfl.crypto.hashing import digest, sha256
from simdfl.learning.compression import LARGEST, bounded
from simdfl.learning.sampling import BatchSeed
from simdfl.protocols.training import ModelState, Training
from simdfl.protocols.verified.arithmetic import Arithmetic, is_within, tolerance


@dataclass(frozen=True)
class Place:
    """Where a peer stands in a round: how far it has come from the common weights, (d,)."""

    moved: np.ndarray

    def __post_init__(self) -> None:
        """Keep a copy: nobody can write to what others compare with."""
        object.__setattr__(self, "moved", np.array(self.moved))
        self.moved.flags.writeable = False

    @cached_property
    def hash(self) -> bytes:
        """What the root binds: every bit, as the message depends on every bit, even on the sign of a zero."""
        return sha256(self.moved.tobytes())

    def after(self, steps: np.ndarray) -> Place:
        """Return where steps (d,) lead from here."""
        return Place(bounded(self.moved + steps))

    def is_in(self, state: ModelState) -> bool:
        """Return whether this is a place among these weights, as all are that :func:`walk` gives."""
        is_vector = (self.moved.shape, self.moved.dtype) == (state.params.shape, state.params.dtype)
        return is_vector and bool(np.abs(self.moved).max() <= LARGEST)


@dataclass(frozen=True)
class Stretch:
    """What a validator is shown: the places before and behind the drawn stretch, and the last of the round."""

    start: Place
    end: Place
    last: Place


def walk(
    training: Training, arithmetic: Arithmetic, state: ModelState, seed: BatchSeed, device: int
) -> list[Place]:
    """Return all places of a round on a peer's device, from the common weights on."""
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
    """Return the steps (d,) of a stretch from a place, on a peer's device."""
    name = state.digest + seed + number.to_bytes(4, "little") + start.hash
    return arithmetic.on_device(device, training.make_stretch(state, seed, number, start.moved), name)


def is_same_stretch(arithmetic: Arithmetic, start: Place, end: Place, steps: np.ndarray, margin: float) -> bool:
    """Return whether these steps (d,) lead from one place to another, within so many tolerances.

    A liar can begin so far away that steps are lost in rounding, or not, by a hair: there even honest devices
    arrive at places that are an ulp apart.
    """
    owed = start.after(steps)
    rounding = float(np.finfo(np.float32).eps * np.linalg.norm(owed.moved.astype(np.float64)))
    distance = margin * (tolerance(arithmetic, steps) + rounding)
    return is_within(distance, end.moved - start.moved, owed.moved - start.moved)


def drawn_stretch(randomness: bytes, suspect: int, stretches: int) -> int:
    """Return which stretch of a peer's round the output after it draws."""
    return int.from_bytes(digest("simdfl/stretch", randomness, suspect.to_bytes(4, "little"))) % stretches
