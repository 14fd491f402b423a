"""The part of :class:`~simdfl.protocols.node.Node` that computes on samples: batches, passes and functions."""

from collections.abc import Callable
from typing import Any

import numpy as np

from simdfl.protocols.node.attached import Attached, Readable, Wait, amount, whole


class SampleCalls(Attached):
    """What a method needs beside gradients of the model's loss, such as predictions, features or one stage."""

    @Readable
    def shapes(self) -> tuple[tuple[int, ...], ...]:
        """The shapes of the model's arrays, in the order in which they lie in the weights (d,)."""
        return self._peer.job.training.shapes

    def split(self, weights: Any) -> tuple[Any, ...]:
        """Return a vector (d,) as arrays of the model's :attr:`shapes`; it also works within a JAX function."""
        return self._peer.job.training.engine.model.unflatten(self.__checked(weights))

    def __checked(self, weights: Any) -> Any:
        """Return weights as they are, since they may be traced."""
        if np.shape(weights) != (shape := (self._peer.job.training.n_parameters,)):
            raise ValueError(f"weights must be an array of shape {shape}, got shape {np.shape(weights)}")
        return weights

    def batch(
        self, number: int = 0, *, size: int | None = None, of: int | None = None, shared: bool = False
    ) -> Wait:
        """Draw and return samples and labels from this peer's data; a data attack poisons them.

        It takes one operation for each value of the samples, and is refused under differential privacy.

        Parameters
        ----------
        number : int
            Which batch of this step, as in :meth:`gradient`.
        size : int, optional
            Samples, drawn with replacement; by default ``learning.batch_size``.
        of : int, optional
            Where data are public, the peer whose honest batch to draw.
        shared : bool
            Where data are public, draw from all of them: every peer, and the server, gets the same clean batch.
        """
        if not shared:
            peer, owner = self._data_of(of)
        elif of is not None:
            raise ValueError("give of or shared, not both")
        elif self._peer.job.has_private_data:
            raise ValueError(
                "the samples are private, so no batch is shared; give your own public samples in "
                "protocol.params, or set learning.privacy.data: public"
            )
        else:
            peer, owner = self._peer, len(self._peer.job.peers)
        size, is_own = None if size is None else whole("size", size, 1), of is None and not shared
        return peer.expect("batch", peer.passes.batch(whole("number", number), size, owner, is_own))

    def forward(self, weights: np.ndarray, x: np.ndarray) -> Wait:
        """Compute and return the model's outputs with `weights` (d,) for samples `x`, as in an evaluation."""
        peer = self._peer
        shape = peer.job.training.engine.dataset.input_shape
        if np.shape(x)[1:] != shape or not len(x):
            raise ValueError(f"x must hold one or more samples of shape {shape}, got shape {np.shape(x)}")
        return peer.expect("forward", peer.passes.forward(peer.as_vector("weights", weights), np.asarray(x)))

    def model(self, weights: Any, x: Any) -> Any:
        """Return these outputs in training mode, within a function of :meth:`compute` or :meth:`differentiate`.

        A torch module is exported to JAX for this, and refused if it cannot be. Under your own ``jax.jit``, its
        dropout would repeat.
        """
        return self._peer.passes.model(self.__checked(weights), x)

    def compute(self, function: Callable[..., Any], *args: Any, flops: float | None = None) -> Wait:
        """Compute and return ``function(*args)``, which is written in JAX; arrays come back as NumPy's.

        It takes the time of `flops` operations. By default, these are the function's matrix products,
        convolutions and calls of :meth:`model`, and grow with ``learning.nominal_parameters``. To count them,
        JAX calls the function once more and traces its first argument.
        """
        _check_call("compute", function, args, (0,))
        return self._peer.expect("compute", self._peer.passes.compute(function, args, _flops(flops)))

    def differentiate(
        self, function: Callable[..., Any], *args: Any, wrt: int | tuple[int, ...] = 0, flops: float | None = None
    ) -> Wait:
        """Compute and return the number ``function(*args)`` and its gradient, as ``jax.value_and_grad`` does.

        `wrt` is the position of the argument to differentiate by, or a tuple of them. By default, `flops` is
        three times that of :meth:`compute`. No attack replaces the result, unless it is an :meth:`update`.
        """
        _check_call("differentiate", function, args, wrt if isinstance(wrt, tuple) else (wrt,))
        return self._peer.expect(
            "differentiate", self._peer.passes.differentiate(function, args, wrt, _flops(flops))
        )


def _check_call(method: str, function: Any, args: tuple[Any, ...], places: tuple[int, ...]) -> None:
    if not callable(function) or not args:
        raise ValueError(
            f"{method} takes a function and its arguments; write self.{method}(function, weights, x)"
        )
    if not places or not all(isinstance(place, int) and 0 <= place < len(args) for place in places):
        raise ValueError(f"wrt names positions of arguments, here from 0 to {len(args) - 1}; got {places!r:.40}")


def _flops(flops: float | None) -> float | None:
    return None if flops is None else amount("flops", flops)
