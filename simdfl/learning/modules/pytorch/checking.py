"""Compares a module's graph with torch itself, and refuses what an export would drop without a word."""

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any
from weakref import WeakKeyDictionary, proxy

import jax
import jax.numpy as jnp
import numpy as np
import torch
from jax import Array
from torch.utils._python_dispatch import TorchDispatchMode

from simdfl.learning.modules.adapter import Refusal, Untranslatable
from simdfl.learning.modules.aten.graph import Graph
from simdfl.learning.modules.aten.operands import Draws
from simdfl.learning.modules.pytorch.advice import no_gradient
from simdfl.learning.modules.pytorch.exporting import as_array, logits_of
from simdfl.learning.modules.pytorch.places import MODULE, current_place, place_of_function
from simdfl.learning.modules.pytorch.repeating import (
    DEPTH,
    WatchingData,
    finite,
    require_no_memory,
    require_repeatable,
)
from simdfl.rng import Rng

TOLERANCE = 1e-2
"""Of the output and the whole gradient. Rounding alone moves a gradient by 1e-3 where it flips a ReLU."""
PIECE_TOLERANCE, NOISE = 0.1, 1e-4
"""Of one parameter's gradient: a share of its own norm, plus a share of the whole gradient's."""
NUDGE = 0.05
"""Size of the values that replace a parameter of zeros, which would hide the gradients of earlier layers."""
SHAKE, SHAKES, SHAKE_MARGIN = 1e-5, 3, 2
"""The relative change of the weights that stands for rounding, how often it is tried, and its effect's factor."""
UNIFORM, NORMAL = 0.75, 0.5
"""What every random number is during the comparison, on both sides. Dropout keeps every unit."""
QUICKLY = {"xla_backend_optimization_level": 0}

_programs: WeakKeyDictionary[Graph, Callable[..., list[Array]]] = WeakKeyDictionary()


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
        if operator is torch.ops.aten.bernoulli.default:  # an export compares uniform numbers with its operand
            return result.copy_(arguments[0] > UNIFORM)
        constant = self.CONSTANTS.get(operator.overloadpacket.__name__.removesuffix("_"))
        return result if constant is None else result.fill_(constant)


def refuse_hooks(module: torch.nn.Module) -> None:
    """Refuse hooks on gradients."""
    hooks = [part._backward_hooks for part in (*module.modules(), *module.parameters())]
    hooks += [layer._backward_pre_hooks for layer in module.modules()]
    hooks += [one._post_accumulate_grad_hooks for one in module.parameters()]
    for hook in (hook for some in hooks if some for hook in some.values()):
        raise _hook_at(place_of_function(getattr(hook, "hook", hook)))


def _hook_at(place: str) -> Refusal:
    return Untranslatable(f"{place} is a hook on gradients, which JAX would not call; remove it")


class _Watching(WatchingData):
    """Refuses packed sequences, writes through ``.data``, and the hooks that a training pass puts on tensors."""

    def __init__(self, is_training: bool) -> None:
        super().__init__()
        self._is_training = is_training

    def __torch_function__(self, function: Any, types: Any, arguments: Any = (), options: Any = None) -> Any:
        if function is torch.Tensor.register_hook and self._is_training:
            raise _hook_at(current_place())
        if function is torch._pack_padded_sequence:
            raise Untranslatable(
                f"{current_place()} packs sequences, whose shapes depend on data; pad them to one length"
            )
        return super().__torch_function__(function, types, arguments, options)

    def _concerns(self, tensor: torch.Tensor) -> bool:
        return True  # an export detaches .data, so it would also lose a write to an activation


def try_in_torch(module: torch.nn.Module, x: torch.Tensor, is_training: bool, is_strict: bool = True) -> None:
    """Run a module in torch, and refuse it if its passes are not all alike or if it has its own ``backward``.

    If `is_strict`, a counter is also found inside a container.
    """
    depth = DEPTH * is_strict if is_training else None
    outputs = require_repeatable(module, x, partial(_pass, is_training), depth)
    if is_training:
        _refuse_own_backward(outputs)


def try_after_other_batch(copy: Callable[[], torch.nn.Module], x: torch.Tensor, is_training: bool) -> None:
    """Refuse a module whose output depends on the batch that it has seen first."""
    require_no_memory(copy, x, partial(_pass, is_training))


def _pass(is_training: bool, module: torch.nn.Module, x: torch.Tensor) -> torch.Tensor:
    torch.default_generator.manual_seed(0)  # for operators without a rule, which the export names
    with _Watching(is_training), FixingDraws():
        return logits_of(module, x.clone())


def _refuse_own_backward(outputs: torch.Tensor) -> None:
    waiting, seen = [outputs.grad_fn], set()
    while waiting:
        node = waiting.pop()
        if node is None or node in seen:
            continue
        if isinstance(node, torch.autograd.function.BackwardCFunction):
            raise Untranslatable(
                f"{place_of_function(node._forward_cls.backward)} is a backward of its own, which JAX would not "
                "call; use torch's operators, as in x + (f(x) - x).detach() for a straight-through gradient"
            )
        seen.add(node)
        waiting += [earlier for earlier, _ in node.next_functions]


def compare(module: torch.nn.Module, graph: Graph, x: torch.Tensor, is_training: bool) -> None:
    """Refuse a graph whose output or gradient on the batch x is not that of the module, which this changes."""
    if found := difference(module, graph, x, is_training):
        raise Untranslatable(
            f"{found}; make the forward pass a function of its input and parameters alone, without .data or "
            "tensors kept from earlier passes"
        )


def difference(module: torch.nn.Module, graph: Graph, x: torch.Tensor, is_training: bool) -> str | None:
    """Return in words what a graph computes otherwise on the batch x than the module, which this changes.

    Evaluation needs no gradient, so only its output is compared.

    A deep network can amplify rounding beyond the tolerance. A difference therefore counts only as far as it
    exceeds how much torch's own results move when the last bits of the weights change.
    """
    rng, place = Rng(0).stream("torch-check"), place_of_function(module.forward)
    trained = {name: one for name, one in module.named_parameters() if one.requires_grad}
    for parameter in trained.values():
        if not parameter.any():
            parameter.data = torch.tensor(rng.uniform(-NUDGE, NUDGE, parameter.shape), dtype=torch.float32)
    arrays = {name: as_array(one, name) for name, one in (*module.named_parameters(), *module.named_buffers())}
    differentiated = trained if is_training else {}
    names, theirs = list(differentiated), _in_torch(module, differentiated, x)
    errors, sizes = _distances(_in_jax(graph, arrays, names, x), theirs), _distances([0] * len(theirs), theirs)
    allowed = np.zeros(len(theirs))
    for _ in range(SHAKES):
        if _difference(errors - allowed, sizes, names) is None:
            return None
        for name, parameter in trained.items():
            factors = rng.uniform(1 - SHAKE, 1 + SHAKE, parameter.shape)
            parameter.data = torch.tensor(arrays[name] * factors, dtype=torch.float32)
        allowed = np.maximum(allowed, SHAKE_MARGIN * _distances(_in_torch(module, differentiated, x), theirs))
    found = _difference(errors - allowed, sizes, names)
    return found and f"{place} gives another {found} in JAX than in torch"


def _direction(shape: Sequence[int]) -> np.ndarray:
    """Return the weights of the outputs whose sum is differentiated."""
    return np.asarray(Rng(0).stream("torch-check-direction").standard_normal(tuple(shape)), np.float32)


def _in_torch(module: torch.nn.Module, trained: Mapping[str, torch.Tensor], x: torch.Tensor) -> list[np.ndarray]:
    """Return the output, and then the gradient of each trained parameter."""
    with FixingDraws():
        outputs = logits_of(module, x.clone())
    if not trained:
        return [outputs.detach().numpy()]
    if not outputs.requires_grad:
        raise no_gradient(module)
    direction = torch.tensor(_direction(outputs.shape))
    gradients = torch.autograd.grad(outputs, list(trained.values()), direction, materialize_grads=True)
    return [one.detach().to_dense().numpy() for one in (outputs, *gradients)]


def _in_jax(graph: Graph, arrays: dict[str, np.ndarray], names: list[str], x: torch.Tensor) -> list[Array]:
    """Return what :func:`_in_torch` does. A graph's program is kept for later batches and weights."""
    if graph not in _programs:
        weakly: Any = proxy(graph)  # so that the program goes with its graph
        _programs[graph] = jax.jit(lambda *given: _evaluated(weakly, names, *given), compiler_options=QUICKLY)
    with jax.default_matmul_precision("float32"):
        return list(_programs[graph](arrays, as_array(x, MODULE)))


def _evaluated(graph: Graph, names: list[str], arrays: dict[str, Array], x: Array) -> list[Array]:
    def forward(params: list[Array]) -> Array:
        return graph(arrays | dict(zip(names, params)), x, FixedDraws())[0]

    if not names:
        return [forward([])]
    outputs, pull_back = jax.vjp(forward, [arrays[name] for name in names])
    return [outputs, *pull_back(_direction(outputs.shape))[0]]


def _distances(ours: Sequence[Any], theirs: Sequence[Any]) -> np.ndarray:
    """Return the distance within each pair of arrays; a number that is not finite is far from the others."""
    return np.array(
        [np.linalg.norm(finite(one) - finite(other)) for one, other in zip(ours, theirs, strict=True)]
    )


def _difference(errors: np.ndarray, sizes: np.ndarray, names: Sequence[str]) -> str | None:
    """Return what differs, if anything does; errors and sizes are those of the output and of each gradient."""
    if errors[0] > TOLERANCE * sizes[0]:
        return "output"
    whole_size = np.linalg.norm(sizes[1:])
    for name, error, size in zip(names, errors[1:], sizes[1:]):
        if error > PIECE_TOLERANCE * size + NOISE * whole_size:
            return f"gradient of {name}"
    return "gradient" if np.linalg.norm(errors[1:].clip(0)) > TOLERANCE * whole_size else None
