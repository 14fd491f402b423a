"""The model size that message sizes and simulated durations are based on: the real one, or a nominal one.

A run may train a small stand-in and carry the sizes and durations of a model with up to 10^12 parameters: its
cost profile. Every size of a message and every duration that grows with the model is asked for here, none is
taken from a vector; training, hashing and verification use the stand-in's own values.
"""

from collections.abc import Callable
from dataclasses import dataclass

from simdfl.learning.model import Model

FLOAT_BYTES = 4


@dataclass(frozen=True)
class SizeModel:
    """Sizes of one run's model.

    Parameters
    ----------
    real : int
        Parameters of the model that is trained.
    nominal : int
        Parameters that sizes and durations are those of; equal to `real` in an ordinary run.
    gradient_flops : float
        Operations of one gradient over a batch.

    Examples
    --------
    >>> sizes = SizeModel(650, 11_200_000, 1e12)
    >>> sizes.part_bytes(16), sizes.vector_bytes()
    (2800000, 44800000)
    """

    real: int
    nominal: int
    gradient_flops: float

    @property
    def is_profile(self) -> bool:
        """Whether the sizes are those of another model than the one that is trained."""
        return self.nominal != self.real

    def scaled(self, amount: int) -> int:
        """Return an amount that grows with the model, for instance bytes of optimiser state."""
        return -(-amount * self.nominal // self.real)

    def vector_entries(self, held: int | None = None) -> int:
        """Return the nominal entries of a gradient; `held` is its real length, if that may be malformed."""
        return self.nominal if held is None or held == self.real else self.scaled(held)

    def vector_bytes(self, held: int | None = None) -> int:
        """Return the size of a gradient or of the parameters as float32."""
        return FLOAT_BYTES * self.vector_entries(held)

    def part_entries(self, n_parts: int, held: int | None = None) -> int:
        """Return the entries of one of `n_parts` parts; `held` as for :meth:`vector_entries`."""
        fits = held is None or held == -(-self.real // n_parts)
        return -(-self.nominal // n_parts) if fits else self.scaled(held or 0)

    def part_bytes(self, n_parts: int, held: int | None = None) -> int:
        """Return the size of one of `n_parts` parts as float32."""
        return FLOAT_BYTES * self.part_entries(n_parts, held)

    def share_bytes(self, bytes_of: Callable[[int], int], n_parts: int, held: int | None = None) -> int:
        """Return one part's share of an encoded vector, whose size `bytes_of` gives for a number of entries.

        A part is not encoded by itself: it would pay for a whole chunk, or for all factors of a low rank.
        """
        if n_parts == 1:
            return bytes_of(self.vector_entries(held))
        return -(-bytes_of(self.nominal) * self.part_entries(n_parts, held) // self.nominal)


def own_sizes(model: Model, records: int) -> SizeModel:
    """Return the sizes of a model as it is, with the cost of a gradient over `records` samples."""
    d = model.n_parameters
    return SizeModel(d, d, model.flops_per_sample * records)


def nominal_sizes(
    model: Model, records: int, parameters: int, flops_per_sample: float | None = None
) -> SizeModel:
    """Return the sizes of a model of the size `parameters`, for which `model` stands in.

    Where its operations are not given they grow with the parameters, as in a dense model.
    """
    d = model.n_parameters
    flops = model.flops_per_sample * (parameters / d) if flops_per_sample is None else flops_per_sample
    return SizeModel(d, parameters, flops * records)
