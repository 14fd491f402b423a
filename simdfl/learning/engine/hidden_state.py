"""Refuses a user's compression or optimiser that remembers earlier calls, in protocols that recompute updates.

All peers of a simulation share one such object, and a cache answers most recomputations. So a check would pass
although no other machine could repeat the result. Instead, a fixed input is computed again throughout the run.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import cached_property

import jax.numpy as jnp
import numpy as np

from simdfl.errors import UserError
from simdfl.learning.engine.local_steps import LocalSteps
from simdfl.learning.optimisation.compression import PORTABLE, Packing
from simdfl.learning.optimisation.optimisers import Optimiser
from simdfl.plugins.registry import is_own
from simdfl.rng import Rng


class Witness:
    """A computation that must always give the same bytes; `refusal` is the sentence if it does not."""

    def __init__(self, compute: Callable[[], bytes], refusal: str) -> None:
        self._compute, self._refusal = compute, refusal
        self._first = compute()
        self.confirm()

    def confirm(self) -> None:
        """Compute it again, and raise a :class:`~simdfl.errors.UserError` if the result has changed."""
        if self._compute() != self._first:
            raise UserError(self._refusal)


def _trial_vector(size: int) -> np.ndarray:
    return Rng(0).stream("hidden-state").standard_normal(size, np.float32)


def witnesses_of(outer: Optimiser, rounds: LocalSteps | None, size: int) -> list[Witness]:
    """Return a witness for each optimiser of a run that is the user's own, for `size` parameters."""
    optimisers = {"learning.optimiser": outer}
    if rounds is not None:
        optimisers["learning.local_steps.optimiser"] = rounds.optimiser
    return [_first_step(key, each, size) for key, each in optimisers.items() if _is_foreign(each.name)]


def _is_foreign(name: str) -> bool:
    return is_own(name) and not name.startswith(("optax:", "optax."))


def _first_step(key: str, optimiser: Optimiser, size: int) -> Witness:
    """Return the witness of an optimiser's first step. Compiling that would freeze Python's state."""
    vector = jnp.asarray(_trial_vector(size))

    def step() -> bytes:
        return optimiser.state_bytes(optimiser.change(vector, optimiser.rule.init(vector), vector))

    return Witness(
        step,
        f"{key}.name: {optimiser.name} makes different steps from the same gradient and state, so nobody could "
        "recompute them; keep all that it remembers, random keys too, in the state that it returns",
    )


HAS_MEMORY = (
    "learning.compression.name: this compression encodes the same values differently from call to call, so "
    "nobody could recompute its messages; keep no state in it and use learning.compression.error_feedback for a "
    "residual, or choose a protocol without verification"
)


@dataclass(frozen=True)
class WitnessedPacking(Packing):
    """A :class:`Packing` that encodes each update twice, and a fixed vector in between."""

    @cached_property
    def witness(self) -> Witness:
        """The witness of encoding and decoding."""
        vector = _trial_vector(self.size)

        def round_trip() -> bytes:
            content = self.compression.pack(vector.copy())
            return content + self.unpack(content).tobytes()

        return Witness(round_trip, HAS_MEMORY)

    def pack(self, update: np.ndarray, left_out: bytes = b"") -> tuple[bytes, bytes]:
        """Return what :meth:`Packing.pack` does, unless that depends on earlier calls."""
        witness = self.witness
        packed = super().pack(update, left_out)
        witness.confirm()
        if super().pack(update, left_out) != packed:
            raise UserError(HAS_MEMORY)
        return packed


def witnessed(packing: Packing) -> Packing:
    """Return a packing that refuses hidden state, unless its compression is a shipped one."""
    if type(packing.compression) in PORTABLE.values():
        return packing
    return WitnessedPacking(packing.compression, packing.feedback, packing.size, packing.is_portable)
