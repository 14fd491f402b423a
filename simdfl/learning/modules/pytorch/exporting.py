"""From a module to the graph of its forward pass, by ``torch.export``."""

from __future__ import annotations

import copy
import io
import logging
import re
import threading
import warnings
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, redirect_stderr
from functools import cache
from typing import Any

import jax
import numpy as np
import torch
from torch.fx.experimental.symbolic_shapes import GuardOnDataDependentSymNode
from torch.nn.modules.batchnorm import _BatchNorm
from torch.overrides import TorchFunctionMode

from simdfl.learning.modules.adapter import Refusal
from simdfl.learning.modules.aten import recurrent
from simdfl.learning.modules.aten.graph import PICK, Graph, Step, Value, no_rule
from simdfl.learning.modules.aten.rules import RULES
from simdfl.learning.modules.pytorch.places import MODULE, place_of_error, place_of_function, place_of_node

KEPT = {*recurrent.RULES, "detach", "celu", "softplus", "_safe_softmax", "std.correction", "linalg_vector_norm"}
KEPT |= {"rand_like", "randn_like"}
"""Operators that are not lowered to core ATen, which would unroll their loops or change their gradients."""
SHARED_OVERLOADS = re.compile(r"\.(default|Tensor|Scalar|Tensor_Scalar|Tensor_Tensor)$")
STORAGE_OPTIONS = {"device", "dtype", "layout", "pin_memory", "memory_format", "non_blocking"}
TYPES = {torch.bool: np.bool_, torch.uint8: np.uint8, torch.int8: np.int8}
TYPES |= dict.fromkeys((torch.int32, torch.int64), np.int32) | dict.fromkeys(
    (torch.float32, torch.float64), np.float32
)
DATA: Any = torch.Tensor.data

_IN_USE = threading.RLock()


@contextmanager
def using_torch() -> Iterator[None]:
    """Give one thread torch's global state, with gradients on and in float32; the user's state returns after."""
    with _IN_USE, torch.inference_mode(False), torch.enable_grad(), torch.random.fork_rng(devices=[]):
        users_type = torch.get_default_dtype()
        torch.set_default_dtype(torch.float32)
        try:
            yield
        finally:
            torch.set_default_dtype(users_type)


class _CopyingDetached(TorchFunctionMode):
    """Copies the tensors that ``deepcopy`` refuses: results of an earlier pass, and buffers without a shape."""

    def __torch_function__(self, function: Any, types: Any, arguments: Any = (), options: Any = None) -> Any:
        if function is torch.Tensor.__deepcopy__:
            if isinstance(arguments[0], torch.nn.UninitializedBuffer):
                return torch.nn.UninitializedBuffer(dtype=arguments[0].dtype)
            if not arguments[0].is_leaf:
                return arguments[0].detach().clone()
        return function(*arguments, **options or {})


def copy_of(module: torch.nn.Module) -> torch.nn.Module:
    """Return a deep copy of a module, in which what it has kept from a forward pass is detached."""
    with _CopyingDetached():
        return copy.deepcopy(module)


def as_array(tensor: torch.Tensor, place: str) -> np.ndarray:
    """Return a copy of a tensor, in a type of at most 32 bits."""
    kind = _type_of(tensor, place)
    return np.array(tensor.detach().cpu().numpy(), kind)


def as_batch(x: np.ndarray) -> torch.Tensor:
    """Return samples as a module reads them: images with their channels first, and integers with 64 bits."""
    kind = torch.float32 if x.dtype.kind == "f" else torch.int64
    tensor = torch.tensor(np.moveaxis(x, -1, 1) if x.ndim == 4 else x, dtype=kind)
    return tensor.clone(memory_format=torch.contiguous_format)


def _type_of(tensor: torch.Tensor, place: str) -> Any:
    if tensor.dtype not in TYPES or tensor.layout != torch.strided:
        raise no_rule(place, f"a tensor of the type {tensor.layout if tensor.dtype in TYPES else tensor.dtype}")
    return TYPES[tensor.dtype]


class _DetachingWithoutGrad(TorchFunctionMode):
    """Detaches what is computed under ``torch.no_grad``, of which an export keeps no trace, and ``.data``."""

    def __torch_function__(self, function: Any, types: Any, arguments: Any = (), options: Any = None) -> Any:
        def detached(one: Any) -> Any:
            return one.detach() if isinstance(one, torch.Tensor) and one.is_floating_point() else one

        if function == DATA.__get__:
            return arguments[0].detach()
        results = function(*arguments, **options or {})
        if torch.is_grad_enabled() or any(results is one for one in arguments):
            return results
        return type(results)(list(map(detached, results))) if isinstance(results, tuple) else detached(results)


class _Exported(torch.nn.Module):
    """What is exported in a module's place."""

    def __init__(self, module: torch.nn.Module) -> None:
        super().__init__()
        self.module = module

    def forward(self, x: torch.Tensor) -> torch.Tensor:
        with _DetachingWithoutGrad():
            return logits_of(self.module, x)


def logits_of(module: torch.nn.Module, x: torch.Tensor) -> torch.Tensor:
    """Return a module's output for a batch, if that is one tensor."""
    outputs = module(x)
    if not isinstance(outputs, torch.Tensor):
        place = place_of_function(module.forward)
        raise Refusal(f"{place} returns a {type(outputs).__name__}; return the logits alone")
    return outputs


def export(module: torch.nn.Module, x: torch.Tensor) -> Graph:
    """Return the graph of a module in its present mode, for batches of the shape and type of x.

    An export for all batch sizes would refuse even ``len(x)``.

    Raises
    ------
    Refusal
        If the pass branches on data, changes anything but BatchNorm's statistics, or has an unknown operator.
    """
    try:
        with _quietly():
            program = torch.export.export(_Exported(module), (x,), strict=False).run_decompositions(_lowerings())
    except GuardOnDataDependentSymNode as error:
        raise _depends_on_data(place_of_error(error)) from error
    signature, first = program.graph_signature, first_names(module)
    nodes = {node.name: node for node in program.graph.nodes}

    def own_name(name: str) -> str:
        return first[name.removeprefix("module.")]

    updates = {}
    for name, changed in (signature.buffers_to_mutate | signature.parameters_to_mutate).items():
        owner = module.get_submodule(own_name(changed).rpartition(".")[0])
        if not isinstance(owner, _BatchNorm):
            raise Refusal(
                f"{place_of_node(nodes[name])} changes {own_name(changed)} in the forward pass, which no other "
                "peer could repeat; only BatchNorm may keep statistics"
            )
        updates[own_name(changed)] = name
    held = signature.inputs_to_parameters | signature.inputs_to_buffers
    lifted = signature.inputs_to_lifted_tensor_constants
    needed = _needed([nodes[name] for name in (*signature.user_outputs, *updates.values())])
    return Graph(
        signature.user_inputs[0],
        signature.user_outputs[0],
        {name: own_name(source) for name, source in held.items()},
        {name: as_array(program.constants[source], MODULE) for name, source in lifted.items()},
        tuple(_step(node) for node in nodes.values() if node in needed and node.op == "call_function"),
        updates,
    )


def first_names(module: torch.nn.Module) -> dict[str, str]:
    """Return for each name of a parameter or buffer the first name of that tensor: tied ones have several."""
    named = [*module.named_parameters(remove_duplicate=False), *module.named_buffers(remove_duplicate=False)]
    first: dict[int, str] = {}
    return {name: first.setdefault(id(tensor), name) for name, tensor in named}


@cache
def _lowerings() -> Mapping[Any, Any]:
    if not hasattr(torch.export, "default_decompositions"):
        raise Refusal(f"PyTorch {torch.__version__} cannot export as simdfl needs; install version 2.13")
    table = torch.export.default_decompositions()
    return {operator: rule for operator, rule in table.items() if _name_of(operator) not in KEPT}


@contextmanager
def _quietly() -> Iterator[None]:
    """Keep back torch's warnings about its own code, and its log of a failure, which is raised anyway."""
    logger = logging.getLogger("torch")
    level = logger.level
    logger.setLevel(logging.CRITICAL)
    try:
        with warnings.catch_warnings(action="ignore"), redirect_stderr(io.StringIO()):
            yield
    finally:
        logger.setLevel(level)


def _needed(results: list[torch.fx.Node]) -> set[torch.fx.Node]:
    """Return the nodes on which results depend; the others are assertions, or their values are dropped."""
    needed = set(results)
    while results:
        new = set(results.pop().all_input_nodes) - needed
        needed |= new
        results += new
    return needed


def _name_of(operator: Any) -> str:
    return SHARED_OVERLOADS.sub("", operator.__name__)


def _depends_on_data(place: str) -> Refusal:
    return Refusal(
        f"{place} takes a branch, a shape or a Python number from a tensor's values, which a compiled forward "
        "pass cannot do; use torch.where or a mask in its place"
    )


def _step(node: torch.fx.Node) -> Step:
    name, place, result = _name_of(node.target), place_of_node(node), node.meta.get("val")
    is_tensor = isinstance(result, torch.Tensor)
    if name == "_local_scalar_dense" or (is_tensor and not all(isinstance(size, int) for size in result.shape)):
        raise _depends_on_data(place)
    if name != PICK and (name not in RULES or getattr(node.target, "namespace", "") != "aten"):
        raise no_rule(place, f"torch's operator {name}")
    options = {key: _plain(value) for key, value in node.kwargs.items() if key not in STORAGE_OPTIONS}
    tensor = jax.ShapeDtypeStruct(tuple(result.shape), _type_of(result, place)) if is_tensor else None
    return Step(node.name, name, _plain(node.args), options, tensor, place)


def _plain(value: Any) -> Any:
    """Return an operator's argument without anything of torch."""
    if isinstance(value, (list, tuple)):
        return tuple(map(_plain, value))
    return Value(value.name) if isinstance(value, torch.fx.Node) else value
