"""A framework's module as a model. Its flat vector holds the trained arrays in the order of their pytree."""

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any

import jax
import numpy as np
from jax import Array

from simdfl.data.dataset import Dataset
from simdfl.errors import UserError
from simdfl.learning.model import LOGITS_BYTES, Model, Slope, as_tokens, next_tokens, require_float32
from simdfl.learning.modules.adapter import Adapter, NativePasses
from simdfl.learning.modules.outputs import Arrangement
from simdfl.learning.portable.compiling import portable
from simdfl.notices import notify
from simdfl.rng import is_portable, not_portable


@dataclass(frozen=True)
class ModuleModel(Model):
    """A Flax, Equinox or PyTorch module.

    Parameters
    ----------
    initialise : callable
        Returns the trained arrays of the module as it is built from a seed.
    is_text : bool
        Whether the samples are text, and the labels their next tokens.
    flops : float
        Operations of one sample's forward pass.
    buffers : pytree
    make_buffers : callable, optional
        Builds the buffers anew; None if the module came with its arrays.
    reads_integers : bool
        Whether it takes samples as integers although they are no text, as a classifier of sequences does.
    answers_each_token : bool
        Whether it maps tokens (batch, context) to logits (batch, context, n_classes), not to one row a sample.
    builds_portably : bool
        Whether `initialise` gives the same arrays on every machine by itself.
    arrangement : Arrangement
        How the outputs line up with the targets.
    positions : int
        The class labels of one sample that is no text.
    """

    adapter: Adapter
    initialise: Callable[[int], Any] = field(compare=False)
    is_text: bool
    flops: float
    buffers: Any = field(compare=False, repr=False)
    make_buffers: Callable[[], Any] | None = field(default=None, compare=False, repr=False, kw_only=True)
    reads_integers: bool = field(default=False, kw_only=True)
    answers_each_token: bool = field(default=False, kw_only=True)
    builds_portably: bool = field(default=False, kw_only=True)
    arrangement: Arrangement = field(default=Arrangement(), kw_only=True)
    positions: int = field(default=1, kw_only=True)

    may_mix_in_inference = True

    def __post_init__(self) -> None:
        require_float32(self, ", and give its layers a dtype")

    @property
    def reads_text(self) -> bool:  # type: ignore[override]
        """Return whether samples are rows of tokens."""
        return self.is_text

    @property
    def frozen_arrays(self) -> Any:
        """Return the module's buffers."""
        return self.buffers

    def with_frozen(self, arrays: Any) -> Model:
        """Return the module with other buffers."""
        return replace(self, buffers=arrays)

    @property
    def takes_key(self) -> bool:
        """Return True: any module may have dropout."""
        return True

    @property
    def has_statistics(self) -> bool:
        """Return whether the module keeps running statistics."""
        return self.adapter.has_statistics

    @property
    def mixes_samples(self) -> bool:
        """Return whether the module has BatchNorm in training, with or without running statistics."""
        return self.has_statistics or self.adapter.mixes_samples

    @property
    def library(self) -> str | None:
        """Return what computes the passes of a PyTorch module."""
        return self.adapter.library

    @property
    def is_native(self) -> bool:
        """Return whether torch computes the passes; portable arithmetic is always JAX's."""
        return self.adapter.passes is not None and not self.is_portable

    @property
    def scored_together(self) -> int:
        """Return how many samples are evaluated in one call at most."""
        return max(1, min(super().scored_together, LOGITS_BYTES // (4 * self.positions * self.n_classes)))

    @property
    def shapes(self) -> tuple[tuple[int, ...], ...]:
        """Return the shapes of the trained arrays."""
        return tuple(leaf.shape for leaf in jax.tree.leaves(self.adapter.params))

    @property
    def piece_names(self) -> tuple[str, ...]:
        """Return the names that :meth:`tensors` gives to the trained arrays."""
        marks = [np.empty(0) for _ in self.shapes]
        stored = self.adapter.stored(self.parameter_tree(marks), self.buffers)
        names = {id(leaf): name for name, leaf in reversed(_by_path(stored).items())}  # tied: the first
        return tuple(names[id(mark)] for mark in marks)

    @property
    def forward_flops(self) -> float:
        """Return the multiplications and additions of one sample's forward pass."""
        return self.flops

    def init(self, rng: np.random.Generator) -> np.ndarray:
        """Return initial parameters (d,) float32: the module's own, if it came with any."""
        draw = partial(self.initialise, int(rng.integers(2**31)))
        is_traced = is_portable(rng) and not self.builds_portably
        if is_portable(rng) and self.adapter.inexact_params:
            raise not_portable(
                self.adapter.inexact_params, "initialise without it, give learning.initial_weights"
            )
        if is_traced and self.make_buffers is None:
            raise not_portable(
                f"the weights with which the module {self.name} was built",
                "give its class, a function that builds it (in JAX, from rngs or key) "
                "or learning.initial_weights",
            )
        leaves = jax.tree.leaves(_portably(draw) if is_traced else draw())
        return np.concatenate([np.ravel(leaf) for leaf in leaves], dtype=np.float32)

    def as_portable(self) -> Model:
        """Return the module in portable arithmetic, in which its buffers are built too."""
        if self.adapter.inexact_buffers:
            raise not_portable(
                self.adapter.inexact_buffers, "let the constructor load its fixed tensors from a file"
            )
        if self.make_buffers is None or not jax.tree.leaves(self.buffers):
            return super().as_portable()
        return replace(self, is_portable=True, buffers=_portably(self.make_buffers))

    def unused_pieces(self) -> Collection[int]:
        """Return the places of the trained arrays to which torch gives no gradient in a trial pass."""
        return self.adapter.unused_places

    def parameter_tree(self, pieces: Sequence[Any]) -> Any:
        """Return the pieces as the framework's tree: NNX's state, linen's ``params``, a module or a dict."""
        return jax.tree.unflatten(jax.tree.structure(self.adapter.params), pieces)

    def _params(self, pieces: tuple[Array, ...]) -> Any:
        leaves, tree = jax.tree.flatten(self.adapter.params)
        return jax.tree.unflatten(
            tree, [piece.astype(leaf.dtype) for piece, leaf in zip(pieces, leaves, strict=True)]
        )

    def _inputs(self, x: Array) -> Array:
        if self.is_text:
            return as_tokens(x, self.n_classes)
        return jax.numpy.round(x).astype(np.int32) if self.reads_integers else x

    def _host_inputs(self, x: Any) -> np.ndarray:
        """Return what :meth:`_inputs` does, without JAX."""
        samples = np.asarray(x)
        if self.is_text:
            return samples.round().clip(0, self.n_classes - 1).astype(np.int32)
        return samples.round().astype(np.int32) if self.reads_integers else samples.astype(np.float32, copy=False)

    @property
    def _passes(self) -> NativePasses:
        assert self.adapter.passes is not None
        return self.adapter.passes

    def native_gradient(
        self, params: np.ndarray, x: np.ndarray, key: np.ndarray, slope: Slope
    ) -> tuple[np.ndarray, np.ndarray]:
        """Return the loss and the gradient (d,) of a batch, by torch."""

        def of_module(outputs: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
            loss, derivative = slope(self.arrangement.arranged(outputs))
            return loss, self.arrangement.restored(derivative)

        seed = int(key[0]) << 32 | int(key[1])
        return self._passes.gradient(params, self.buffers, self._host_inputs(x), seed, of_module)

    def native_calibrated(self, params: np.ndarray, x: np.ndarray) -> Model:
        """Return the module with the running statistics of samples x, by torch."""
        return self.with_frozen(self._passes.calibrated(params, self.buffers, self._host_inputs(x)))

    def apply(self, flat_params: Array, x: Array) -> Array:
        """Map x to outputs in inference mode. Under a transformation of JAX, a native module is exported."""
        operands = jax.tree.leaves((flat_params, x, self.buffers))
        if not self.is_native or any(isinstance(one, jax.core.Tracer) for one in operands):
            return super().apply(flat_params, x)
        outputs = self._passes.outputs(np.asarray(flat_params), self.buffers, self._host_inputs(x))
        return jax.numpy.asarray(self.arrangement.arranged(outputs))

    def compare_export(self, params: np.ndarray, batches: np.ndarray) -> str | None:
        """Return what JAX computes otherwise than torch with parameters (d,), on one of some batches."""
        return self.adapter.compare_export(self._arrays(params), self._host_inputs(batches))

    def check_data(self, dataset: Dataset) -> None:
        """Refuse samples that the module would misread, and give the notices about it."""
        if dataset.channels_first and self.adapter.moves_channels:
            raise UserError(
                f"learning.model: {self.name} was taken for a JAX model when the images were read, so their axes "
                "would be mixed up; import torch in that function, or give the module's class"
            )
        for x in (dataset.x_train, dataset.x_test):
            if self.reads_integers and not np.array_equal(x, np.round(x)):
                raise UserError(
                    f"learning.model: {self.name} takes only integers, such as tokens, but {dataset.name!r} has "
                    "fractions; give the integers unscaled, or use a module for real numbers"
                )
            if len(x):
                self.adapter.check_samples(x)
        for notice in self.adapter.notices:
            notify(notice)

    def forward(self, pieces: tuple[Array, ...], x: Array) -> Array:
        """Map x : (batch, *input_shape) to outputs (batch, …, n_classes) in inference mode."""
        return self.apply_training(pieces, x, None)

    def apply_training(self, pieces: tuple[Array, ...], x: Array, key: Array | None) -> Array:
        """Map x to outputs with dropout, and with the statistics of this batch."""
        outputs = self.adapter.call(self._params(pieces), self.buffers, self._inputs(x), key)
        return self.arrangement.arranged(outputs).astype(np.float32)

    def calibrated(self, pieces: tuple[Array, ...], x: Array) -> Model:
        """Return the module with the running statistics of samples x : (n, *input_shape)."""
        key = jax.random.key(0, impl="threefry2x32")
        return self.with_frozen(self.adapter.calibrate(self._params(pieces), self.buffers, self._inputs(x), key))

    def targets(self, x: Array, y: Array) -> Array:
        """Return the labels; if the module answers each token, the token after each."""
        return next_tokens(x, y) if self.answers_each_token else y

    def at_label(self, logits: Array) -> Array:
        """Return the logits (batch, n_classes); of a text, those after the last token."""
        return logits[:, -1] if self.answers_each_token else logits

    def logits_at(self, flat_params: Array, x: Array, position: Array | None = None) -> Array:
        """Return the logits (batch, n_classes) that predict the labels, or those after a token of a text."""
        if position is None or self.answers_each_token:
            return super().logits_at(flat_params, x, position)
        return self.apply(
            flat_params, jax.numpy.roll(x, x.shape[1] - 1 - position, axis=1)
        )  # padding comes first

    def tensors(self, flat: np.ndarray) -> dict[str, np.ndarray]:
        """Return the trained arrays and the buffers by their paths, such as ``conv.kernel``."""
        stored = self.adapter.stored(self._arrays(flat), self.buffers)
        return {name: np.asarray(leaf) for name, leaf in _by_path(stored).items()}

    def as_tree(self, flat: np.ndarray) -> Any:
        """Return an NNX, Equinox or PyTorch module, or linen's variables."""
        return self.adapter.merge(self._arrays(flat), self.buffers)

    def _arrays(self, flat: Any) -> Any:
        """Return the trained arrays as their tree. JAX would compile a program to cut out each one for torch."""
        return self._params(self.unflatten(flat if self.library else jax.device_put(flat)))


def _portably(build: Callable[[], Any]) -> Any:
    """Return the arrays that a module's initialisers give in portable arithmetic."""
    with jax.threefry_partitionable(True):
        return portable(build)()


def _by_path(tree: Any) -> dict[str, Any]:
    paths = jax.tree.leaves_with_path(tree)
    return {jax.tree_util.keystr(path, simple=True, separator="."): leaf for path, leaf in paths}
