"""A module of PyTorch as a pure function of its arrays."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any

import jax.numpy as jnp
import numpy as np
import torch
from jax import Array

from simdfl.errors import UserError, on_one_line
from simdfl.learning.modules.adapter import BATCH, Adapter, Refusal, blaming_user
from simdfl.learning.modules.aten.graph import Graph
from simdfl.learning.modules.aten.operands import ChannelsLast, Draws
from simdfl.learning.modules.pytorch import advice, checking
from simdfl.learning.modules.pytorch.building import INEXACT
from simdfl.learning.modules.pytorch.exporting import (
    as_array,
    as_batch,
    copy_of,
    export,
    first_names,
    using_torch,
)
from simdfl.learning.modules.pytorch.places import place_of_error, refusing
from simdfl.plugins.references import Reference

KEPT_ADAPTERS = 4
"""Modules whose exports a process keeps, for the twin and for the next runs of a sweep."""
LOOKUPS = {"embedding", "index", "index_select", "gather"}

_adapters: OrderedDict[tuple[Any, ...], TorchAdapter] = OrderedDict()


def adapter_for(where: str, module: torch.nn.Module, example: np.ndarray) -> TorchAdapter:
    """Return the adapter of a module; that of an earlier call, if code, arrays and example are the same."""
    with using_torch(), refusing(where):
        _require_trainable(module)  # before the lookup, as a digest does not cover the hooks of parameters
        key = None
        with suppress(UserError):  # a module that cannot be pickled is exported each time
            key = where, Reference(module).digest, INEXACT.get(module), example.shape, example.tobytes()
        if key is None:
            return TorchAdapter(where, module, example)
        if key not in _adapters:
            _adapters[key] = TorchAdapter(where, module, example)
        _adapters.move_to_end(key)
        if len(_adapters) > KEPT_ADAPTERS:
            _adapters.popitem(last=False)
        return _adapters[key]


def trained_arrays(module: torch.nn.Module) -> OrderedDict[str, np.ndarray]:
    """Return the parameters that are not frozen, tied ones once, in the order of ``module.parameters()``."""
    trained = [(name, one) for name, one in module.named_parameters() if one.requires_grad]
    return OrderedDict((name, as_array(one, name)) for name, one in trained)


class TorchAdapter(Adapter):
    """A module that reads batches like `example`, with an image's channels moved to the front.

    Frozen parameters count among the buffers. A layer that comes in evaluation mode within a module in training
    mode stays so. The user's module is never changed.

    Raises
    ------
    UserError
        If JAX would not compute what torch does.
    """

    moves_channels = True

    def __init__(self, where: str, module: torch.nn.Module, example: np.ndarray) -> None:
        self._where = where
        self._type = example.dtype
        self._graphs: dict[tuple[tuple[int, ...], bool], Graph] = {}
        with using_torch(), refusing(where):
            self._module = copy_of(module).cpu()
            self.inexact_params, self.inexact_buffers = INEXACT.get(module, (None, None))
            self.params = trained_arrays(self._module)
            first = first_names(self._module)
            self._stored = {name: first[name] for name in self._module.state_dict() if name in first}
            held = (*self._module.named_parameters(), *self._module.named_buffers())
            self.buffers = {
                name: jnp.asarray(as_array(one, name)) for name, one in held if name not in self.params
            }
            graph, evaluation = self._checked_graphs(example)
        self.notices = tuple(advice.notices_about(where, self._module, graph, evaluation))
        self.has_statistics = bool(graph.updates)
        self.fixed_names = tuple(
            name
            for name, source in self._stored.items()
            if source in self.buffers and source not in graph.updates
        )
        self.ends_in_softmax = any(
            step.operator == "_softmax" and step.result == graph.output for step in graph.steps
        )
        self._looks_up = any(step.operator in LOOKUPS for step in graph.steps)
        self._output_rank = len(_output_shape(graph))

    def _checked_graphs(self, example: np.ndarray) -> tuple[Graph, Graph]:
        """Return the graphs of training and of evaluation, the latter for the batch that is traced anyway."""
        x, module = as_batch(example), self._copy(True)
        failure = f"{self._where}: the module fails on {_samples_like(x)}"
        blaming_user(failure, lambda: checking.try_in_torch(module, x, True))
        training = self._graph(example.shape, True)
        if _output_shape(training)[:1] != (len(x),):
            raise advice.lost_batch(training, len(x), _output_shape(training))
        checking.compare(self._copy(True), training, x, True)
        with _blaming_batch(BATCH, False):
            checking.try_in_torch(self._copy(False), x[:BATCH], False)
            evaluation = self._graph(example[:BATCH].shape, False)
        checking.compare(self._copy(False), evaluation, x[:BATCH], False)
        return training, evaluation

    def _copy(self, is_training: bool) -> torch.nn.Module:
        module = copy_of(self._module)
        held = [layer for layer in module.modules() if module.training and not layer.training]
        module.train(is_training)
        for layer in held:
            layer.training = False
        for layer in module.modules():
            if getattr(layer, "track_running_stats", False) and layer.momentum is None:
                layer.momentum = 1.0  # the cumulative average would read its counter; the rule uses neither
        return module

    def _graph(self, shape: tuple[int, ...], is_training: bool) -> Graph:
        with using_torch():
            if (shape, is_training) not in self._graphs:
                self._graphs[shape, is_training] = export(
                    self._copy(is_training), as_batch(np.zeros(shape, self._type))
                )
            return self._graphs[shape, is_training]

    def _apply(self, params: Any, buffers: Any, x: Array, key: Array | None) -> tuple[Array, dict[str, Array]]:
        with refusing(self._where):
            with _blaming_batch(len(x), key is not None):
                graph = self._graph(x.shape, key is not None)
            outputs, changed = graph(buffers | params, ChannelsLast(x) if x.ndim == 4 else x, Draws(key))
            if len(x) == 1 and outputs.ndim < self._output_rank:  # squeeze() has taken the batch's axis
                outputs = outputs[None]
            if outputs.shape[:1] != x.shape[:1]:
                raise advice.lost_batch(graph, len(x), outputs.shape)
        return outputs, changed

    def call(self, params: Any, buffers: Any, x: Array, key: Array | None) -> Any:
        """Return the outputs for a batch."""
        return self._apply(params, buffers, x, key)[0]

    def calibrate(self, params: Any, buffers: Any, x: Array, key: Array) -> Any:
        """Return the buffers with the statistics of a batch."""
        return buffers | self._apply(params, buffers, x, key)[1]

    def check_samples(self, x: np.ndarray) -> None:
        """Refuse samples with an index beyond a table: torch raises an error where JAX takes the last row."""
        if not self._looks_up:
            return
        try:
            with using_torch():
                self._copy(False)(as_batch(np.stack([x.min(axis=0), x.max(axis=0)]).astype(self._type)))
        except (IndexError, RuntimeError) as error:
            raise UserError(
                f"{self._where}: {place_of_error(error)} cannot look up the data's values, from {x.min():g} to "
                f"{x.max():g} ({on_one_line(str(error)):.100}); give its embedding a row for each"
            ) from error

    def stored(self, params: Any, buffers: Any) -> Any:
        """Return the arrays under the names of the module's ``state_dict``."""
        arrays = buffers | params
        return OrderedDict((name, arrays[source]) for name, source in self._stored.items())

    def merge(self, params: Any, buffers: Any) -> Any:
        """Return a copy of the module with these arrays, in evaluation mode."""
        module, arrays = copy_of(self._module), buffers | params
        with torch.no_grad():
            for name, tensor in (*module.named_parameters(), *module.named_buffers()):
                if name in params or self.has_statistics:
                    tensor.copy_(torch.from_numpy(np.array(arrays[name])))
        module.eval()
        return module


def _output_shape(graph: Graph) -> tuple[int, ...]:
    return next((step.tensor.shape for step in graph.steps if step.result == graph.output and step.tensor), ())


def _samples_like(x: torch.Tensor) -> str:
    if x.ndim != 4:
        return f"samples of shape {tuple(x.shape[1:])}"
    return (
        f"images of shape {tuple(x.shape[1:])} (if their axes are mixed up, set "
        "learning.dataset.params.channels to first or last)"
    )


@contextmanager
def _blaming_batch(size: int, is_training: bool) -> Iterator[None]:
    """Refuse a module that has run before, and now fails with a size or in a mode that it has not seen yet."""
    try:
        yield
    except UserError:
        raise
    except Exception as error:  # whatever the module does
        mode = "training" if is_training else "evaluation"
        reason = f"{type(error).__name__}: {on_one_line(str(error)):.200}"
        raise Refusal(
            f"{place_of_error(error)} fails on a batch of {size} in {mode} "
            f"({reason}); let it take every size in both modes"
        ) from error


def _require_trainable(module: torch.nn.Module) -> None:
    for name, parameter in module.named_parameters():
        if torch.nn.parameter.is_lazy(parameter):
            raise Refusal(f"{name} has no shape yet; give the module's class, or call the module once")
        if parameter.is_floating_point() and parameter.dtype != torch.float32:
            raise Refusal(
                f"{name} is {parameter.dtype}, and simdfl trains in float32; "
                "create it in that type, or call the module's .float()"
            )
    if not any(parameter.requires_grad for parameter in module.parameters()):
        raise Refusal("the module has no parameters to train")
    checking.refuse_hooks(module)
