"""Compares a module's graph with torch itself, and refuses what an export would drop without a word."""

from __future__ import annotations

import random  # noqa: TID251
from collections.abc import Mapping, Sequence
from typing import Any

import jax
import jax.numpy as jnp
import numpy as np
import torch
from jax import Array
from torch.overrides import TorchFunctionMode
from torch.utils._python_dispatch import TorchDispatchMode

from simdfl.learning.modules.adapter import Refusal
from simdfl.learning.modules.aten.graph import Graph
from simdfl.learning.modules.aten.operands import Draws
from simdfl.learning.modules.pytorch.exporting import as_array, logits_of
from simdfl.learning.modules.pytorch.places import MODULE, current_place, place_of_function
from simdfl.rng import Rng

TOLERANCE = 1e-2
"""Of the output and the whole gradient. Rounding alone moves a gradient by 1e-3 where it flips a ReLU."""
PIECE_TOLERANCE, NOISE = 0.1, 1e-4
"""Of one parameter's gradient: a share of its own norm, plus a share of the whole gradient's."""
NUDGE = 0.05
"""Size of the values that replace a parameter of zeros, which would hide the gradients of earlier layers."""
UNIFORM, NORMAL = 0.75, 0.5
"""What every random number is during the comparison, on both sides. Dropout keeps every unit."""
QUICKLY = {"xla_backend_optimization_level": 0}


class FixedDraws(Draws):
    """The counterpart of :class:`FixingDraws` in JAX."""

    def __init__(self) -> None:
        super().__init__(None)

    def mask(self, probability: Any, shape: Sequence[int]) -> Array:
        """Return a mask that keeps everything."""
        return jnp.ones(shape, bool)

    def uniform(self, shape: Sequence[int]) -> Array:
        """Return `UNIFORM`."""
        return jnp.full(shape, UNIFORM)

    def normal(self, shape: Sequence[int]) -> Array:
        """Return `NORMAL`."""
        return jnp.full(shape, NORMAL)


class FixingDraws(TorchDispatchMode):
    """Replaces torch's random numbers with constants."""

    CONSTANTS = {"bernoulli": 1, "rand": UNIFORM, "rand_like": UNIFORM, "randn": NORMAL, "randn_like": NORMAL}

    def __torch_dispatch__(self, operator: Any, types: Any, arguments: Any = (), options: Any = None) -> Any:
        result = operator(*arguments, **options or {})
        constant = self.CONSTANTS.get(operator.overloadpacket.__name__.removesuffix("_"))
        return result if constant is None else result.fill_(constant)


def foreign_streams() -> tuple[Any, ...]:
    """Return the states of Python's and NumPy's global random streams, which no seed of a run controls."""
    _, words, *rest = np.random.get_state()  # noqa: NPY002
    return random.getstate(), np.asarray(words).tobytes(), rest


def refuse_hooks(module: torch.nn.Module) -> None:
    """Refuse hooks on gradients. Call it on the user's own object: a copy lacks those of the parameters."""
    hooks = [part._backward_hooks for part in (*module.modules(), *module.parameters())]
    hooks += [layer._backward_pre_hooks for layer in module.modules()]
    for hook in (hook for some in hooks if some for hook in some.values()):
        raise _hook_at(place_of_function(getattr(hook, "hook", hook)))


def _hook_at(place: str) -> Refusal:
    return Refusal(f"{place} is a hook on gradients, which JAX would not call; remove it")


class _RefusingHooks(TorchFunctionMode):
    """Refuses the hooks that a forward pass puts on its own tensors."""

    def __torch_function__(self, function: Any, types: Any, arguments: Any = (), options: Any = None) -> Any:
        if function is torch.Tensor.register_hook:
            raise _hook_at(current_place())
        return function(*arguments, **options or {})


def try_in_torch(module: torch.nn.Module, x: torch.Tensor) -> None:
    """Run a module in torch, and refuse it if its passes are not all alike or if it has its own ``backward``."""
    streams, attributes = [], []
    for _ in range(3):
        with _RefusingHooks():
            outputs = logits_of(module, x.clone())
        streams.append(foreign_streams())
        attributes.append(_numbers_in(module))
    _refuse_own_backward(outputs)
    place = place_of_function(module.forward)
    if streams[0] != streams[1] != streams[2]:  # once could be another thread
        raise Refusal(f"{place} draws random numbers from Python or NumPy; draw them with torch.rand")
    for name, value in attributes[2].items():
        if attributes[1].get(name) != value:
            raise Refusal(f"{place} changes {name} in every pass, which no other peer could repeat; remove that")


def _numbers_in(module: torch.nn.Module) -> dict[str, str]:
    return {
        f"{path}.{name}".lstrip("."): repr(value)
        for path, layer in module.named_modules()
        for name, value in vars(layer).items()
        if isinstance(value, (int, float))
    }


def _refuse_own_backward(outputs: torch.Tensor) -> None:
    waiting, seen = [outputs.grad_fn], set()
    while waiting:
        node = waiting.pop()
        if node is None or node in seen:
            continue
        if isinstance(node, torch.autograd.function.BackwardCFunction):
            raise Refusal(
                f"{place_of_function(node._forward_cls.backward)} is a backward of its own, which JAX would not "
                "call; use torch's operators, as in x + (f(x) - x).detach() for a straight-through gradient"
            )
        seen.add(node)
        waiting += [earlier for earlier, _ in node.next_functions]


def compare(module: torch.nn.Module, graph: Graph, x: torch.Tensor) -> None:
    """Refuse a graph whose output or gradient on the batch x is not that of the module, which this changes."""
    rng = Rng(0).stream("torch-check")
    trained = {name: one for name, one in module.named_parameters() if one.requires_grad}
    for parameter in trained.values():
        if not parameter.any():
            parameter.data = torch.tensor(rng.uniform(-NUDGE, NUDGE, parameter.shape), dtype=torch.float32)
    arrays = {name: as_array(one, name) for name, one in (*module.named_parameters(), *module.named_buffers())}
    with FixingDraws():
        outputs = logits_of(module, x.clone())
    place = place_of_function(module.forward)
    if not outputs.requires_grad:
        raise Refusal(f"{place} returns something without a gradient; return the logits")
    direction = np.asarray(rng.standard_normal(outputs.shape), np.float32)
    theirs = torch.autograd.grad(outputs, list(trained.values()), torch.tensor(direction), materialize_grads=True)

    def in_jax(arrays: Mapping[str, Array], x: Array) -> tuple[Array, Any]:
        params = {name: arrays[name] for name in trained}
        ours, pull_back = jax.vjp(lambda params: graph({**arrays, **params}, x, FixedDraws())[0], params)
        return ours, pull_back(direction)[0]

    with jax.default_matmul_precision("float32"):
        our_outputs, ours = jax.jit(in_jax, compiler_options=QUICKLY)(arrays, as_array(x, MODULE))
    gradients = {name: (ours[name], one.to_dense().numpy()) for name, one in zip(trained, theirs)}
    if difference := _difference((our_outputs, outputs.detach().numpy()), gradients):
        raise Refusal(
            f"{place} gives another {difference} in JAX than in torch; make the forward pass a function of its "
            "input and parameters alone, without .data or tensors kept from earlier passes"
        )


def _difference(outputs: tuple[Any, Any], gradients: Mapping[str, tuple[Any, Any]]) -> str | None:
    """Return what differs among pairs of our values and torch's, if anything does."""

    def error_and_size(ours: Any, theirs: Any) -> tuple[float, float]:
        ours, theirs = (
            np.nan_to_num(np.asarray(one, np.float64), nan=1, posinf=1, neginf=-1) for one in (ours, theirs)
        )
        return float(np.linalg.norm(ours - theirs)), float(np.linalg.norm(theirs))

    error, size = error_and_size(*outputs)
    if error > TOLERANCE * size:
        return "output"
    pieces = {name: error_and_size(*pair) for name, pair in gradients.items()}
    whole_error, whole_size = np.linalg.norm(list(pieces.values()), axis=0)
    for name, (error, size) in pieces.items():
        if error > PIECE_TOLERANCE * size + NOISE * whole_size:
            return f"gradient of {name}"
    return "gradient" if whole_error > TOLERANCE * whole_size else None
