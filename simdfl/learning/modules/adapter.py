"""What simdfl needs of a neural-network framework: a module as a pure function of its arrays."""

from abc import ABC, abstractmethod
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import numpy as np
from jax import Array

from simdfl.errors import UserError, on_one_line
from simdfl.learning.model import Slope
from simdfl.notices import Notice
from simdfl.plugins.binding import signature_of
from simdfl.plugins.own_code import explain

BATCH = 2
"""Samples on which a module is traced."""
MODE_FLAGS = {
    **dict.fromkeys(("train", "is_train", "train_mode"), True),
    **dict.fromkeys(("training", "is_training", "in_training", "training_mode"), True),
    **dict.fromkeys(("deterministic", "is_deterministic", "use_running_average"), False),
    **dict.fromkeys(("inference", "is_inference", "inference_mode", "is_eval", "eval_mode"), False),
}
"""Arguments by which modules are usually told their mode, with the value that means training."""


@dataclass(frozen=True, kw_only=True)
class Adapting:
    """The choices of an adapter that decide a module's bits. No setting changes them.

    Parameters
    ----------
    sets_mode_fields : bool
        Whether the fields of a Flax or Equinox module, such as ``deterministic``, follow its mode.
    debiases_batch_norm : bool
        Whether Equinox's ``BatchNorm`` in the mode ``batch`` is calibrated from averages of zero.
    follows_torch_state : bool
        Whether a torch module's statistics, hooks and in-place changes mean what they do in torch.
    narrows_bands : bool
        Whether an exported convolution becomes a banded product only where that is faster.
    calibrates_exactly : bool
        Whether torch sums BatchNorm's statistics in a layout whose error does not grow with the images.
    mode_flags : tuple of str
        Those of :data:`MODE_FLAGS` that are set.
    keeps_frozen_statistics : bool
        Whether a frozen BatchNorm stays in evaluation mode, if its torch module comes in that mode as a whole.
    follows_torch_parameters : bool
        Whether torch's parameters that share memory are refused, and those without a gradient do not decay.
    """

    sets_mode_fields: bool = True
    debiases_batch_norm: bool = True
    follows_torch_state: bool = True
    narrows_bands: bool = True
    calibrates_exactly: bool = True
    mode_flags: tuple[str, ...] = tuple(MODE_FLAGS)
    keeps_frozen_statistics: bool = True
    follows_torch_parameters: bool = True

    def flags(self, is_training: bool) -> dict[str, bool]:
        """Return the value of each mode flag in a mode."""
        return {name: MODE_FLAGS[name] == is_training for name in self.mode_flags}

    def arguments_for(self, function: Callable[..., Any], is_training: bool, **offered: Any) -> dict[str, Any]:
        """Return those mode flags, and those of the `offered` arguments, that a function names.

        >>> Adapting().arguments_for(lambda x, deterministic, key: x, True, key=7, state=None)
        {'deterministic': False, 'key': 7}
        """
        named = signature_of(function).parameters
        return {name: value for name, value in (self.flags(is_training) | offered).items() if name in named}

    def mode_fields(self, module: Any, is_training: bool) -> dict[str, bool]:
        """Return the values in a mode of those attributes of a module that are mode flags."""
        held = vars(module)
        return {
            name: value for name, value in self.flags(is_training).items() if isinstance(held.get(name), bool)
        }


class Refusal(UserError):
    """A module runs in its own framework, but does something that JAX or another peer could not repeat."""


class Untranslatable(Refusal):
    """A module of PyTorch does something that only torch itself can compute."""


def blaming_user(failure: str, work: Callable[[], Any]) -> Any:
    """Return what a first use of a module gives; a failure is the user's, also inside the framework's layers."""
    try:
        return work()
    except UserError:
        raise
    except Exception as error:
        reason = explain(error) or f"{type(error).__name__}: {on_one_line(str(error)):.200}"
        raise UserError(f"{failure}: {reason}") from error


class NativePasses(ABC):
    """The passes of a module in its own framework, outside JAX. Several threads may call them at once.

    They take the trained parameters as one vector (d,). `output_shape` is that of one sample.
    """

    output_shape: tuple[int, ...]

    @abstractmethod
    def gradient(
        self, flat: np.ndarray, buffers: Any, x: np.ndarray, seed: int, slope: Slope
    ) -> tuple[np.ndarray, np.ndarray]:
        """Return the loss and the gradient (d,) of a batch; the `seed` decides its dropout."""

    @abstractmethod
    def outputs(self, flat: np.ndarray, buffers: Any, x: np.ndarray) -> np.ndarray:
        """Return the outputs (n, …) in evaluation."""

    @abstractmethod
    def calibrated(self, flat: np.ndarray, buffers: Any, x: np.ndarray) -> Any:
        """Return buffers in which BatchNorm's running statistics are those of the batch x."""


class Adapter(ABC):
    """One module of a framework.

    Attributes
    ----------
    params : pytree
        The arrays that are trained, as the module came.
    buffers : pytree
        All its other arrays, such as running statistics.
    has_statistics : bool
        Whether a forward pass in training changes the buffers.
    mixes_samples : bool
        Whether it is known to normalise over a batch, even if it keeps no statistics.
    fixed_names : tuple of str
        The stored arrays that are neither trained nor calibrated, as far as the framework tells.
    inexact_params, inexact_buffers : str or None
        What has made these arrays depend on the processor, if the module was built outside JAX.
    moves_channels : bool
        Whether it gives the module an image's last axis first.
    notices : tuple of Notice
        What else a run should say about the module.
    library : str or None
        What computes the passes, where there is a choice: ``jax``, or ``torch`` with its version.
    passes : NativePasses or None
        The passes, if the module's own framework computes them.
    flops : float
        With such passes, the operations of one sample's forward pass.
    """

    params: Any
    buffers: Any
    has_statistics: bool
    mixes_samples: bool = False
    fixed_names: tuple[str, ...] = ()
    inexact_params: str | None = None
    inexact_buffers: str | None = None
    moves_channels: bool = False
    notices: tuple[Notice, ...] = ()
    library: str | None = None
    passes: NativePasses | None = None
    flops: float = 0.0

    @abstractmethod
    def call(self, params: Any, buffers: Any, x: Array, key: Array | None) -> Any:
        """Return the outputs for a batch x: in training mode with a key, in inference mode without."""

    @abstractmethod
    def calibrate(self, params: Any, buffers: Any, x: Array, key: Array) -> Any:
        """Return buffers in which BatchNorm's running statistics are those of the batch x."""

    @abstractmethod
    def merge(self, params: Any, buffers: Any) -> Any:
        """Return the arrays in the framework's own form, ready for inference."""

    @property
    def unused_places(self) -> tuple[int, ...]:
        """Return the places among the trained arrays of those that the framework's optimisers would skip."""
        return ()

    def check_samples(self, x: np.ndarray) -> None:
        """Raise a :class:`UserError` if the module cannot read the values of the samples x."""
        return

    def compare_export(self, params: Any, batches: np.ndarray) -> str | None:
        """Return what a translation to JAX computes otherwise than the module, on batches (k, 2 * BATCH, …)."""
        return None

    def stored(self, params: Any, buffers: Any) -> Any:
        """Return the pytree whose arrays an export holds, under the names of their paths."""
        return self.merge(params, buffers)
