"""A node's own computations: its batches, passes through the model, and functions in JAX, each with its time.

A function runs anew in every call and is not compiled here, since a compiled one would keep the values that it
has read from its node or its closure at the first call.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Any

import jax
import numpy as np

from simdfl.errors import UserError
from simdfl.kernel.actor import Life
from simdfl.learning.augmentation import augmented
from simdfl.learning.engine.backend import full_precision
from simdfl.learning.engine.evaluation import for_inference
from simdfl.learning.engine.kernels import inference, kernel
from simdfl.learning.model import FORWARD_BACKWARD, Model
from simdfl.learning.modules.flops import count_flops
from simdfl.learning.modules.ways import require_export
from simdfl.learning.sampling import Batching, dropout_keys
from simdfl.notices import notify
from simdfl.protocols.node.computing import Computer
from simdfl.protocols.node.contents import read_only
from simdfl.protocols.node.host import NodeHost


@kernel
def _augmented(model: Model, key: Any, x: Any) -> Any:
    assert model.augmentation is not None
    return augmented(model.augmentation, key, x)


@kernel
def _in_training(model: Model, weights: Any, x: Any, key: Any) -> Any:
    dropout_key = None if key is None else jax.random.wrap_key_data(key, impl="threefry2x32")
    return model.apply_training(model.unflatten(weights), x, dropout_key)


@inference
def _in_inference(model: Model, weights: Any, x: Any) -> Any:
    return model.apply(weights, x)


class Passes:
    """What one peer, or the server, computes beside the gradients of its :class:`Computer`."""

    def __init__(self, peer: NodeHost, computer: Computer) -> None:
        self._peer, self._computer, self._training = peer, computer, peer.job.training
        self._engine = peer.job.training.engine
        self._calls: list[tuple[Any, Any, Any]] | None = None
        """While a user's function runs: the shapes of weights, samples and key in each call of the model."""

    def batch(self, number: int, size: int | None, owner: int, is_own: bool) -> Life:
        """Return samples and labels from a peer's data, or from all data if `owner` is no peer."""
        training, data, partition = self._training, self._engine.dataset, self._training.partition
        if training.noise is not None:
            raise UserError(
                f"learning.privacy.dp: {self._peer.job.name} reads samples by batch, and simdfl can neither clip "
                "nor noise what it computes from them, so no ε would hold; remove dp, or use only gradient"
            )
        if is_own and self._computer.batches is None:
            self._peer.begin_update()
        seed = self._computer.seed(number, owner)
        held = partition[owner] if partition is not None and owner < len(partition) else np.arange(data.n_train)
        batching = Batching(size or self._engine.batching.size)
        indices = held[batching.indices(seed, len(held), data.weights_of(held))]
        x, y = read_only(data.x_train[indices]), read_only(data.y_train[indices])
        if (poison := (is_own and self._computer.poison()) or training.poisons.get(owner)) is not None:
            x, y = poison.apply(x, y, data, seed)
        if self._engine.model.augmentation is not None:
            x = _augmented(self._engine.model, dropout_keys(seed, 1)[0], x)
        yield from self._spend(x.size)
        return np.array(x), np.array(y)

    def forward(self, weights: np.ndarray, x: np.ndarray) -> Life:
        """Return the model's outputs for samples x, as an evaluation computes them."""
        if self._engine.model.has_statistics and self._peer.job.has_private_data:
            raise UserError(
                f"learning.privacy.data: {self._peer.job.name} calls forward, whose BatchNorm takes its "
                "statistics from all peers' private samples; use compute(self.model, weights, x), which takes "
                "those of x, or use GroupNorm or LayerNorm"
            )
        model = for_inference(self._engine.model, weights, self._engine.dataset)
        pieces = np.split(x, range(model.scored_together, len(x), model.scored_together))
        outputs = np.concatenate([_in_inference(model, weights, piece) for piece in pieces])
        yield from self._spend(self._nominal_flops(len(x), 0.0))
        return outputs

    def model(self, weights: Any, x: Any) -> Any:
        """Return the model's outputs in training, within a user's function."""
        job, model = self._peer.job, self._engine.model
        if self._calls is None:
            raise ValueError("model is for functions given to compute or differentiate; here, use forward")
        if "export" not in job.used and model.is_native:
            with jax.ensure_compile_time_eval():
                require_export(model, self._training.genesis.params, self._engine.dataset, "Node.model")
            job.used.add("export")
        key = self._peer.rng.integers(2**32, size=2, dtype=np.uint32) if model.takes_key else None
        self._calls.append(jax.eval_shape(lambda: (weights, x, key)))
        return _in_training(model, weights, x, key)

    def compute(self, function: Callable[..., Any], args: Sequence[Any], flops: float | None) -> Life:
        """Return ``function(*args)`` as NumPy arrays."""
        result = self._run(function, args)
        yield from self._spend(self._count(function, args, (0,)) if flops is None else flops)
        return result

    def differentiate(
        self, function: Callable[..., Any], args: Sequence[Any], wrt: int | tuple[int, ...], flops: float | None
    ) -> Life:
        """Return the value of ``function(*args)``, and its gradient by the arguments at `wrt`."""
        peer = self._peer
        value, gradient = self._run(jax.value_and_grad(function, wrt), args)
        if flops is None:
            flops = FORWARD_BACKWARD * self._count(function, args, (wrt,) if isinstance(wrt, int) else wrt)
        yield from self._spend(flops)
        if self._computer.batches is None:  # an update is held back as a whole
            yield from peer.hold_back(peer.turn(peer.step))
        return float(value), gradient

    def _run(self, function: Callable[..., Any], args: Sequence[Any]) -> Any:
        if self._engine.model.is_portable:
            name = self._peer.job.name
            notify(
                f"The functions of {name} are not portable, so their bits depend on the machine.",
                "unportable_rule",
            )
        with self._running(), full_precision():
            return jax.tree.map(np.array, function(*args))

    @contextmanager
    def _running(self) -> Iterator[list[tuple[Any, Any, Any]]]:
        """Allow calls of the model within a block, and collect them."""
        self._calls = []
        try:
            yield self._calls
        finally:
            self._calls = None

    def _count(self, function: Callable[..., Any], args: Sequence[Any], places: Sequence[int]) -> float:
        """Return the nominal operations of a call; only the arguments at `places` are traced."""
        model, generator = self._engine.model, self._peer.rng.bit_generator
        drawn = generator.state

        def of_traced(traced: dict[int, Any]) -> Any:
            return function(*(traced.get(place, one) for place, one in enumerate(args)))

        try:
            with self._running() as calls:
                flops = count_flops(jax.make_jaxpr(of_traced)({place: args[place] for place in places}))
        except (TypeError, IndexError) as error:  # it has just run on values, so the tracing is at fault
            raise ValueError(
                f"JAX cannot trace this function to count its operations ({type(error).__name__}); state them "
                "as flops=, or write it with jax.numpy and without branches or masks on its arguments' values"
            ) from None
        generator.state = drawn  # counting draws nothing, so stated flops change no result
        of_model = sum(count_flops(_in_training.trace(model, *call).jaxpr) for call in calls)
        samples = sum(x.shape[0] for _, x, _ in calls)
        return self._nominal_flops(samples, flops - of_model)  # the model declares its own

    def _nominal_flops(self, samples: int, flops: float) -> float:
        """Return the work of the model's forward pass on some samples, and of other `flops`, in a nominal run."""
        engine = self._engine
        of_a_sample = engine.sizes.gradient_flops / engine.records_a_round
        growth = of_a_sample / engine.model.flops_per_sample if engine.model.flops_per_sample else 1.0
        return samples * of_a_sample / FORWARD_BACKWARD + growth * flops

    def _spend(self, flops: float) -> Life:
        """Occupy the device at this peer's pace, once the machine is up."""
        peer = self._peer
        if not peer.is_replaying:
            yield from peer.absence.attend(peer.turn(peer.step))
            usual_s = peer.slowness * peer.device.gradient_s(flops, self._engine.model.precision)
            yield from peer.during("COMPUTE", peer.occupy("gradient", peer.slowdown * usual_s))
