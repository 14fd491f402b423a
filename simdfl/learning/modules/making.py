"""From a user's Flax or Equinox module, its class, or a function that builds it, to a model."""

from __future__ import annotations

import sys
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

import jax
import numpy as np

from simdfl.errors import UserError, on_one_line
from simdfl.learning.model import Model
from simdfl.learning.modules.adapter import MODE_FLAGS, Adapter
from simdfl.learning.modules.flops import count_flops
from simdfl.learning.modules.model import ModuleModel
from simdfl.plugins.own_code import explain
from simdfl.plugins.registry import bind, parameters_of

NNX, LINEN, EQUINOX = "flax.nnx", "flax.linen", "equinox"
BATCH = 2
"""Samples on which a module is traced."""


def framework_of(thing: Any) -> str | None:
    """Return the framework of a module or of its class; None for anything else. Nothing is imported."""
    kind = thing if isinstance(thing, type) else type(thing)
    loaded = [name for name in (NNX, LINEN, EQUINOX) if name in sys.modules]
    return next((name for name in loaded if issubclass(kind, sys.modules[name].Module)), None)


def makes_module(factory: Any) -> bool:
    """Return whether this is a module, its class, or a function that takes the seed of one."""
    if framework_of(factory) is not None:
        return True
    named = parameters_of(factory)
    return any(key in named and named[key].default is named[key].empty for key in ("rngs", "key"))


@dataclass(frozen=True)
class Shape:
    """What the data ask of a module: the shape of a sample, the width of an output, and whether they are text."""

    input_shape: tuple[int, ...]
    n_classes: int
    is_text: bool = False

    def example(self) -> np.ndarray:
        """Return a batch of zeros."""
        return np.zeros((BATCH, *self.input_shape), np.int32 if self.is_text else np.float32)


def module_model(where: str, factory: Any, params: Mapping[str, Any], shape: Shape) -> Model:
    """Return the model of a module.

    Parameters
    ----------
    where : str
        Key path for messages.
    factory : object
        A module; or a class or function, which is given those of ``input_shape``, ``n_classes`` (or
        ``num_classes``), ``rngs`` and ``key`` that it names.
    params : mapping
        Its other arguments.
    shape : Shape

    Raises
    ------
    UserError
        If the module cannot be built, cannot read the samples, or returns something else than one output a class.
    """
    is_built = framework_of(factory) is not None and not isinstance(factory, type)
    if is_built and params:
        raise UserError(f"{where}.params: the module is built already; give its class, or leave params out")

    def build(seed: int) -> Adapter:
        with jax.threefry_partitionable(True):  # the same weights, whatever the user has configured
            module = factory if is_built else _construct(where, factory, params, shape, seed)
            return _tried(where, shape, partial(_adapt, where, module, shape, seed))

    adapter = build(0)
    if not jax.tree.leaves(adapter.params):
        raise UserError(f"{where}: the module has no parameters to train")
    call = partial(adapter.call, adapter.params, adapter.buffers, key=None)
    jaxpr, outputs = _tried(where, shape, lambda: jax.make_jaxpr(call, return_shape=True)(shape.example()))
    name = getattr(factory, "__name__", type(factory).__name__)
    common = (name, shape.input_shape, _width(where, outputs, shape), 1, "float32")
    flops = max(1.0, count_flops(jaxpr) / BATCH)
    model = ModuleModel(*common, adapter, lambda seed: build(seed).params, shape.is_text, flops, adapter.buffers)
    has_arrays = is_built and framework_of(factory) != LINEN
    return model if has_arrays else replace(model, make_buffers=lambda: build(0).buffers)


def _construct(where: str, factory: Any, params: Mapping[str, Any], shape: Shape, seed: int) -> Any:
    named = parameters_of(factory).keys() - params.keys()
    offered: dict[str, Any] = {"input_shape": shape.input_shape, "key": _key(seed)}
    offered |= dict.fromkeys(("n_classes", "num_classes"), shape.n_classes)
    required = [name for name, one in parameters_of(factory).items() if one.default is one.empty]
    if framework_of(factory) == LINEN:  # each call sets these fields anew
        offered |= {name: MODE_FLAGS[name] for name in required if name in MODE_FLAGS}
    if "rngs" in named:
        from flax import nnx

        offered["rngs"] = nnx.Rngs(_key(seed))
    return bind(f"{where}.params", factory, params, {key: offered[key] for key in offered if key in named})


def _key(seed: int) -> jax.Array:
    return jax.random.key(seed, impl="threefry2x32")


def _adapt(where: str, module: Any, shape: Shape, seed: int) -> Adapter:
    framework = None if isinstance(module, type) else framework_of(module)
    if framework == NNX:
        from simdfl.learning.modules.flax_nnx import NnxAdapter

        return NnxAdapter(module)
    if framework == LINEN:
        from simdfl.learning.modules.flax_linen import LinenAdapter

        return LinenAdapter(module, jax.device_put(shape.example()), _key(seed))
    if framework == EQUINOX:
        from simdfl.learning.modules.equinox_module import EquinoxAdapter

        return EquinoxAdapter(module)
    raise UserError(f"{where}.name: returned a {type(module).__name__}; it must be a Flax or Equinox module")


def _tried(where: str, shape: Shape, work: Callable[[], Any]) -> Any:
    """Return what a first use of a module gives; a failure is the user's, also inside the framework's layers."""
    try:
        return work()
    except UserError:
        raise
    except Exception as error:
        reason = explain(error) or f"{type(error).__name__}: {on_one_line(str(error)):.200}"
        raise UserError(f"{where}: the module fails on samples of shape {shape.input_shape}: {reason}") from error


def _width(where: str, outputs: Any, shape: Shape) -> int:
    """Return how many outputs a module has for a sample, or for a token; a language model may have spare ones."""
    leading = (BATCH, *shape.input_shape) if shape.is_text else (BATCH,)
    got = getattr(outputs, "shape", None)
    if got == (*leading, shape.n_classes) or (got == leading and shape.n_classes == 1):
        return shape.n_classes
    if shape.is_text and got is not None and got[:-1] == leading and got[-1] > shape.n_classes:
        return int(got[-1])
    returned = f"a {type(outputs).__name__}" if got is None else f"shape {got}"
    raise UserError(
        f"{where}: for a batch of {BATCH} the module returns {returned}; the data ask for one array of shape "
        f"{(*leading, shape.n_classes)}, without a softmax"
    )
