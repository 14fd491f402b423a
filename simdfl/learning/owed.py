"""The update that a peer owes in a step: one definition for contributors, checkers, voters and audits.

::

    state   --start--------------------------> weights --+
    outputs --batches(step)--seed(peer)------> batch ----+--request--> update --encode--> message
    the peer's previous update --carried-----> moments --+             residual --+

A mechanism that changes any of these arrows changes it here, and then means the same in every protocol.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import NamedTuple

import numpy as np

from contracts_model.formats import remainder_hash
from simdfl.learning.engine.gradients import GradientEngine, GradientHandle
from simdfl.learning.engine.peer_state import Carried
from simdfl.learning.optimisation.compression import Packing
from simdfl.learning.optimisation.forecast import Forecasting, ForecastState
from simdfl.learning.optimisation.optimisers import Optimiser, OptState
from simdfl.learning.partitioning.partitioners import Partition
from simdfl.learning.sampling import BatchSeed, batch_seed

type Outputs = Callable[[int], bytes]
"""Returns the public randomness that has opened a step: a beacon's output, a coin, or a key of the seed."""


def starting_weights(params: np.ndarray, opt_state: OptState) -> np.ndarray:
    """Return the weights (d,) from which a step's updates start: the forecast, or without one the parameters."""
    if isinstance(opt_state, ForecastState):
        return opt_state.start
    return params


class Batches(NamedTuple):
    """The batches of all peers in one step."""

    step: int
    randomness: bytes

    def seed(self, peer: int, canary_seed: int | None = None) -> BatchSeed:
        """Return the public seed of a peer's batch; with its secret `canary_seed`, that of its canary."""
        return batch_seed(self.randomness, self.step, peer, canary_seed)


class Encoded(NamedTuple):
    """An update as it is sent: the message, the hashes that its commitment binds, and the new residual."""

    content: bytes
    bound: tuple[bytes, ...]
    residual: bytes


@dataclass(frozen=True)
class Learner:
    """The parts that decide a job's updates. :func:`simdfl.scenario.learner.make_learner` assembles them.

    ``partition`` has each peer's training samples; without one, all peers draw from all samples.
    """

    engine: GradientEngine
    optimiser: Optimiser
    packing: Packing
    first_weights: np.ndarray
    partition: Partition | None

    @property
    def overlaps(self) -> bool:
        """Whether peers compute an update while those of the step before travel."""
        return isinstance(self.optimiser, Forecasting)

    def batches(self, outputs: Outputs, step: int) -> Batches:
        """Return the batches of a step."""
        seeding_step = step
        if self.overlaps:  # the update begins before its own step has opened
            seeding_step = max(0, step - 1)
        return Batches(step, outputs(seeding_step))

    def samples_of(self, peer: int) -> np.ndarray | None:
        """Return the training samples (k,) from which a peer draws, or None for all.

        A peer that does not exist, such as a server that needs a trusted gradient, draws from all.
        """
        if self.partition is None or peer >= len(self.partition):
            return None
        return self.partition[peer]

    def request(self, start: bytes, seed: BatchSeed, carried: Carried) -> GradientHandle:
        """Ask for a valid update; `start` is the engine's name of the :func:`starting_weights`."""
        return self.engine.request(start, seed, None, self.samples_of(seed.contributor), carried.moments)

    def encode(self, update: np.ndarray, residual: bytes = b"") -> Encoded:
        """Return an update (d,) as it is sent, given the residual of its peer's previous one."""
        content, residual = self.packing.pack(update, residual)
        bound = (remainder_hash(residual),) if residual else ()
        return Encoded(content, bound, residual)

    def finish(self, update: GradientHandle, carried: Carried) -> tuple[Encoded, Carried]:
        """Return a requested update as it is sent, and what its peer carries into the next one."""
        encoded = self.encode(update.value(), carried.residual)
        return encoded, Carried(encoded.residual, update.moments())

    @property
    def stretches(self) -> int:
        """Into how many segments a round is cut that are checked one by one."""
        rounds = self.engine.local_steps
        return 1 if rounds is None else rounds.stretches

    @property
    def shows_places(self) -> bool:
        """Whether, where devices differ, others check a round's checkpoints, and not only its message."""
        return self.stretches > 1 or not self.packing.is_whole

    def count_bound_hashes(self, *, devices_differ: bool, is_partitioned: bool) -> int:
        """Return how many hashes the commitment to an update binds beside the message."""
        residuals = int(self.packing.feedback > 0)
        checkpoints = self.stretches if devices_differ and self.shows_places else 0
        sketches = int(is_partitioned)
        return residuals + checkpoints + sketches
