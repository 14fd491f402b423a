"""How long a peer works on gradients beside computing them: peers spend this time, and deadlines leave it."""

from __future__ import annotations

from typing import NamedTuple

from simdfl.learning.devices import DeviceProfile
from simdfl.protocols.training import Training


class Durations(NamedTuple):
    """The times of one device in one job; `shows_rounds` is whether others check places of a round."""

    device: DeviceProfile
    training: Training
    shows_rounds: bool

    def hashing_s(self, messages: int) -> float:
        """Return the time that hashing so many gradients takes, each on a core of its own."""
        turns = -(-messages // self.device.cores)
        return turns * self.device.hash_s(self.training.message_bytes())

    def binding_s(self, places: int) -> float:
        """Return the time that hashing an update takes with all that it leaves out, and places of its round.

        All cores take part in it.
        """
        training = self.training
        more_bytes = training.left_out_bytes() + places * self.shows_rounds * training.sizes.vector_bytes()
        return self.hashing_s(1) + self.device.hash_s(more_bytes) / self.device.cores

    def clipping_s(self, rows: int) -> float:
        """Return the time that CenteredClip of so many gradients takes: a Gram matrix and a few passes."""
        entries = self.training.sizes.vector_entries()
        return float(2.0 * rows * (rows + 10) * entries / self.device.flops_per_s)
