"""A module whose passes torch computes, and the trials that show whether another peer could repeat them."""

import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import partial
from types import FrameType, FunctionType
from typing import Any

import jax
import numpy as np
import torch
from jax import Array

from simdfl.learning.modules.adapter import BATCH, Adapter, Adapting, blaming_user
from simdfl.learning.modules.pytorch import advice
from simdfl.learning.modules.pytorch.copying import HOOKS_OF_LAYERS
from simdfl.learning.modules.pytorch.counting import count_flops
from simdfl.learning.modules.pytorch.exporting import TYPES, as_array, as_batch, logits_of
from simdfl.learning.modules.pytorch.holding import HeldModule, samples_like
from simdfl.learning.modules.pytorch.isolation import Intercepting, is_random, on_one_core, using_torch
from simdfl.learning.modules.pytorch.passes import Passes, Replica, lost_batch
from simdfl.learning.modules.pytorch.places import blaming_batch, current_place, place_of_function, refusing
from simdfl.learning.modules.pytorch.repeating import (
    DEPTH,
    WatchingData,
    are_alike,
    changes_tensor,
    require_no_memory,
    require_repeatable,
)
from simdfl.learning.modules.pytorch.statistics import require_calibration, statistics_of

LAYOUT_TOLERANCE = 0.05
"""Of outputs and gradient with the channels last. Rounding moves a gradient by up to 1e-2 as it flips ReLUs."""
DROPOUT = ("bernoulli", "native_dropout")
TABLES = (torch.nn.Embedding, torch.nn.EmbeddingBag)


class NativeAdapter(HeldModule):
    """A module that torch computes; `example` are real samples, as its passes may branch on their values.

    `export` returns its adapter for JAX, which is made only when a program is traced, as for gradient inversion.

    Raises
    ------
    UserError
        If it fails, or if another peer could not repeat its passes.
    """

    library = f"torch {torch.__version__}"
    passes: Passes

    def __init__(
        self,
        where: str,
        module: torch.nn.Module,
        example: np.ndarray,
        adapting: Adapting,
        export: Callable[[torch.nn.Module], Adapter],
    ) -> None:
        self._export = export
        self._exported: Adapter | None = None
        with using_torch(), on_one_core(), refusing(where):
            super().__init__(where, module, example, adapting)
            self.buffers = {name: _as_stored(one, name) for name, one in self._fixed_tensors().items()}
            self._note_statistics(list(statistics_of(self._copy(True))))
            x = as_batch(example)
            output_shape = blaming_user(
                f"{where}: the module fails on {samples_like(x)}", partial(self._try_training, x)
            )
            with blaming_batch(BATCH, False):
                draws = self._try_evaluation(x[:BATCH], output_shape)
                self.flops = count_flops(self._copy(False), x[:BATCH]) / BATCH
            is_exclusive = _shares_state(self._copy(True), x)
            layouts, is_exact = self._layouts(example), adapting.calibrates_exactly
            self.passes = Passes(where, self._copy, output_shape, layouts, is_exclusive, is_exact)
        self.notices = tuple(advice.notices_about(where, self._module, draws))

    def _try_training(self, x: torch.Tensor) -> tuple[int, ...]:
        """Refuse what training cannot do or repeat; return the shape of one sample's output."""
        module = self._copy(True)
        outputs = _first_pass(module, x)
        if outputs.shape[:1] != (len(x),):
            raise lost_batch(module, len(x), tuple(outputs.shape))
        if not outputs.requires_grad:
            raise advice.no_gradient(module)
        require_repeatable(module, x, _output_and_gradient, DEPTH)
        require_calibration(module, x)
        require_no_memory(partial(self._copy, True), x, _output)
        return tuple(outputs.shape[1:])

    def _try_evaluation(self, x: torch.Tensor, output_shape: tuple[int, ...]) -> list[advice.Draw]:
        """Refuse what evaluation cannot do or repeat; return its random draws."""
        module = self._copy(False)
        with torch.no_grad():
            with _NotingDraws() as noted:
                outputs = _first_pass(module, x)
            if outputs.shape != (len(x), *output_shape):
                raise lost_batch(module, len(x), tuple(outputs.shape))
            require_repeatable(module, x, _output, None)
            require_no_memory(partial(self._copy, False), x, _output)
        return noted.draws

    def _layouts(self, example: np.ndarray) -> list[torch.memory_format]:
        """Return the layouts of images, best first: convolutions are faster with the channels last.

        But some modules fail with that, as by ``x.view(len(x), -1)``, or read their memory otherwise.
        """

        def results(layout: torch.memory_format) -> torch.Tensor:
            module = Replica(self._copy(True), layout).module
            with _NotingDraws(fills=True):  # masks are drawn in the order of memory
                return _output_and_gradient(module, as_batch(example, layout))

        usual = torch.contiguous_format
        if example.ndim == 4 and any(isinstance(one, torch.nn.Conv2d) for one in self._module.modules()):
            with suppress(RuntimeError):
                if are_alike(results(usual), results(torch.channels_last), LAYOUT_TOLERANCE):
                    return [torch.channels_last, usual]
        return [usual]

    def exported(self) -> Adapter:
        """Return the adapter by which JAX computes the same module."""
        if self._exported is None:
            with jax.ensure_compile_time_eval():  # its checks need values, and the caller may be tracing
                self._exported = self._export(self._module)
        return self._exported

    def call(self, params: Any, buffers: Any, x: Array, key: Array | None) -> Any:
        """Return the outputs for a batch, from the export."""
        return self.exported().call(params, buffers, x, key)

    def calibrate(self, params: Any, buffers: Any, x: Array, key: Array) -> Any:
        """Return the buffers with the statistics of a batch, from the export."""
        return self.exported().calibrate(params, buffers, x, key)

    def compare_export(self, params: Any, batches: np.ndarray) -> str | None:
        """Return what the export computes otherwise than torch."""
        return self.exported().compare_export(params, batches)

    def check_samples(self, x: np.ndarray) -> None:
        """Refuse samples with an index beyond a table, by trying those that hold each feature's extremes."""
        if any(isinstance(layer, TABLES) for layer in self._module.modules()):
            features = x.reshape(len(x), -1, x.shape[-1])
            extremes = features.min(axis=1).argmin(axis=0), features.max(axis=1).argmax(axis=0)
            rows = np.unique(extremes)
            for some in np.array_split(rows, -(-len(rows) // 8)):
                self._require_rows(x[some])


def _as_stored(tensor: torch.Tensor, name: str) -> np.ndarray:
    """Return a fixed tensor as an export holds it, or in its own type where JAX's would not hold its values."""
    values = tensor.detach().to_dense()
    if values.dtype in TYPES and (
        values.is_floating_point() or torch.equal(values.int().to(values.dtype), values)
    ):
        return as_array(values, name)
    return np.array(values.float() if values.dtype == torch.bfloat16 else values)


def _output(module: torch.nn.Module, x: torch.Tensor) -> torch.Tensor:
    torch.default_generator.manual_seed(0)
    return logits_of(module, x.clone())


def _output_and_gradient(module: torch.nn.Module, x: torch.Tensor) -> torch.Tensor:
    """Return the output and all gradients as one vector."""
    module.zero_grad()
    outputs = _output(module, x)
    outputs.backward(_direction(outputs))
    gradients = [one.grad.to_dense() for one in module.parameters() if one.grad is not None]
    return torch.cat([part.detach().flatten() for part in (outputs, *gradients)])


def _direction(outputs: torch.Tensor) -> torch.Tensor:
    """Return weights for the outputs; equal ones would pass no gradient through a softmax or a BatchNorm."""
    return torch.arange(outputs.numel()).square().to(outputs.dtype).cos().reshape(outputs.shape)


class _WatchingTensors(WatchingData):
    """Refuses a write to one of the named tensors, with its line."""

    def __init__(self, named: Mapping[str, torch.Tensor]) -> None:
        super().__init__()
        self._watched = [(name, tensor, tensor._version) for name, tensor in named.items()]

    def __torch_function__(self, function: Any, types: Any, arguments: Any = (), options: Any = None) -> Any:
        result = super().__torch_function__(function, types, arguments, options)
        for name, tensor, version in self._watched:
            if tensor._version != version:
                raise changes_tensor(current_place(), name)
        return result


def _first_pass(module: torch.nn.Module, x: torch.Tensor) -> torch.Tensor:
    """Return a fresh module's output, unless the pass changes a parameter or a buffer other than BatchNorm's."""

    def fixed_tensors() -> dict[str, torch.Tensor]:
        allowed = statistics_of(module)
        named = (*module.named_parameters(), *module.named_buffers())
        return {name: tensor for name, tensor in named if name not in allowed and not tensor.is_sparse}

    before = {name: tensor.detach().clone() for name, tensor in fixed_tensors().items()}
    with _WatchingTensors(fixed_tensors()):
        outputs = _output(module, x)
    for name, tensor in fixed_tensors().items():  # an assignment counts no write, nor does F.batch_norm
        if name in before and not (torch.equal(tensor, before[name]) or are_alike(tensor, before[name], 0)):
            raise changes_tensor(place_of_function(module.forward), name)
    return outputs


class _NotingDraws(Intercepting):
    """Notes the random draws of a pass; with `fills`, each gives only ones."""

    def __init__(self, fills: bool = False) -> None:
        super().__init__()
        self._fills = fills
        self.draws: list[advice.Draw] = []

    def __torch_dispatch__(self, operator: Any, types: Any, arguments: Any = (), options: Any = None) -> Any:
        result = operator(*arguments, **options or {})
        if is_random(operator):
            self.draws.append(advice.Draw(current_place(), operator.__name__.startswith(DROPOUT)))
            if self._fills and isinstance(result, torch.Tensor) and result.is_floating_point():
                result.fill_(1)
        return result


def _shares_state(module: torch.nn.Module, x: torch.Tensor) -> bool:
    """Return whether passes in several threads could disturb each other.

    They could by torch's generator, if they draw from it backwards or set it, as checkpointing does; and by a
    hook, which typically leaves a layer's output in a global variable.
    """
    hooks = [
        hook for layer in module.modules() for name in HOOKS_OF_LAYERS for hook in getattr(layer, name).values()
    ]
    if any(isinstance(hook, FunctionType) for hook in hooks) or sys.getprofile() is not None:
        return True
    with _files_called() as files:
        outputs = logits_of(module, x.clone())
        with _NotingDraws() as noted:
            outputs.backward(_direction(outputs))
    return bool(noted.draws) or torch.random.__file__ in files


@contextmanager
def _files_called() -> Iterator[set[str]]:
    """Yield a set that, after the block, has the files of all functions that it has called."""
    files: set[str] = set()

    def note_call(frame: FrameType, event: str, _: Any) -> None:
        files.add(frame.f_code.co_filename)

    sys.setprofile(note_call)
    try:
        yield files
    finally:
        sys.setprofile(None)
