"""Computing time for hashing and aggregation: peers spend it, and default deadlines allow for it."""

from typing import NamedTuple

from simdfl.aggregation.checked_sum import BUCKETS, REPORT_BYTES, ROWS
from simdfl.learning.devices import DeviceProfile
from simdfl.protocols.training import Training


class Durations(NamedTuple):
    """Durations on one device in one job; `shows_rounds` is whether rounds are verified by segments."""

    device: DeviceProfile
    training: Training
    shows_rounds: bool

    def hashing_s(self, messages: int) -> float:
        """Return the time to hash `messages` gradients, one per core."""
        turns = -(-messages // self.device.cores)
        return turns * self.device.hash_s(self.training.message_bytes())

    def binding_s(self, places: int) -> float:
        """Return the time to hash an update, its residual and `places` intermediate checkpoints.

        Residual and checkpoints are hashed on all cores.
        """
        training = self.training
        more_bytes = training.left_out_bytes() + places * self.shows_rounds * training.sizes.vector_bytes()
        return self.hashing_s(1) + self.device.hash_s(more_bytes) / self.device.cores

    def clipping_s(self, rows: int) -> float:
        """Return the time of CenteredClip over `rows` gradients: a Gram matrix and a few passes."""
        entries = self.training.sizes.vector_entries()
        return float(2.0 * rows * (rows + 10) * entries / self.device.flops_per_s)

    # ---- the partitioned exchange

    def hashing_vector_s(self) -> float:
        """Return the time to hash an aggregate, on one core."""
        return self.device.hash_s(self.training.sizes.vector_bytes())

    def signing_s(self, messages: int, size_bytes: int) -> float:
        """Return the time to hash and sign messages, one per core."""
        return -(-messages // self.device.cores) * (self.device.hash_s(size_bytes) + self.device.sign_s)

    def verifying_s(self, messages: int, size_bytes: int) -> float:
        """Return the time to hash messages and verify their signatures, one per core."""
        return -(-messages // self.device.cores) * (self.device.hash_s(size_bytes) + self.device.verify_s)

    def sketching_s(self) -> float:
        """Return the time of a sketch: its matrix is drawn on all cores, at two bytes an entry and row."""
        additions = ROWS * self.training.sizes.vector_entries()
        return self.device.hash_s(2 * additions) / self.device.cores + self.device.work_s(2.0 * additions)

    def adding_s(self, contributors: int, owners: int) -> float:
        """Return the time to make the plan, and to add up one partition."""
        entries = (contributors + 10) * ROWS * BUCKETS + self.training.sizes.part_entries(owners)
        return self.device.work_s(2.0 * contributors * entries)

    def checking_s(self, contributors: int) -> float:
        """Return the time to sketch a sum, and to hash it and its reports."""
        return self.sketching_s() + self.hashing_vector_s() + self.device.hash_s(contributors * REPORT_BYTES)
