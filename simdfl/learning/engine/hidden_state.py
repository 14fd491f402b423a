"""Refuses a user's compression or optimiser that remembers earlier calls, in protocols that recompute updates.

All peers of a simulation share one such object, and a cache answers most recomputations. So a check would pass
although no other machine could repeat the result. So calls are really repeated throughout the run.
"""

from collections.abc import Callable
from copy import deepcopy
from dataclasses import dataclass, field
from functools import partial

import jax.numpy as jnp
import numpy as np

from simdfl.errors import UserError
from simdfl.learning.engine.local_steps import LocalSteps
from simdfl.learning.optimisation.compression import PORTABLE, Compression, Packing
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
    vector = jnp.asarray(Rng(0).stream("hidden-state").standard_normal(size, np.float32))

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
    """A :class:`Packing` that repeats each encoding with an unused compression, which `make_unused` returns.

    That finds state in the object. State outside of it shows when the run's first update is encoded again.
    """

    make_unused: Callable[[], Compression] = field(kw_only=True)
    _witnesses: list[Witness] = field(default_factory=list, init=False)

    def pack(self, update: np.ndarray, left_out: bytes = b"") -> tuple[bytes, bytes]:
        """Return what :meth:`Packing.pack` does, unless that depends on earlier calls."""
        packed = super().pack(update, left_out)
        if self._round_trip(update, left_out) != b"".join([*packed, self.unpack(packed[0]).tobytes()]):
            raise UserError(HAS_MEMORY)
        if not self._witnesses:
            self._witnesses.append(Witness(partial(self._round_trip, update.copy(), left_out), HAS_MEMORY))
        self._witnesses[0].confirm()
        return packed

    def _round_trip(self, update: np.ndarray, left_out: bytes) -> bytes:
        """Return the message, the residual and the decoded values that an unused compression gives."""
        unused = Packing(self.make_unused(), self.feedback, self.size, self.is_portable)
        content, residual = unused.pack(update, left_out)
        return b"".join([content, residual, unused.unpack(content).tobytes()])


def witnessed(make: Callable[[], Packing]) -> Packing:
    """Return what `make` does; if the compression is the user's own, so that it refuses hidden state."""
    packing = make()
    if type(packing.compression) in PORTABLE.values():
        return packing
    unused = make().compression

    def make_unused() -> Compression:
        try:
            return deepcopy(unused)  # a constructor may compile functions, which a copy shares
        except TypeError:  # it holds something like a lock
            return make().compression

    fields = packing.compression, packing.feedback, packing.size, packing.is_portable
    return WitnessedPacking(*fields, make_unused=make_unused)
