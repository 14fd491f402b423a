"""Compares a module's graph with torch itself, and refuses what an export would drop without a word."""

from __future__ import annotations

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
from simdfl.learning.modules.pytorch.exporting import DATA, as_array, logits_of
from simdfl.learning.modules.pytorch.generators import attributes_of, foreign_streams, watching_generators
from simdfl.learning.modules.pytorch.places import MODULE, current_place, place_of_function
from simdfl.rng import Rng

TOLERANCE = 1e-2
"""Of the output and the whole gradient. Rounding alone moves a gradient by 1e-3 where it flips a ReLU."""
PIECE_TOLERANCE, NOISE = 0.1, 1e-4
"""Of one parameter's gradient: a share of its own norm, plus a share of the whole gradient's."""
NUDGE = 0.05
"""Size of the values that replace a parameter of zeros, which would hide the gradients of earlier layers."""
SHAKE, SHAKES, SHAKE_MARGIN = 1e-5, 3, 2
"""The relative change of the weights that stands for rounding, how often it is tried, and its effect's factor."""
REPEAT_TOLERANCE = 1e-5
"""Of two passes in torch, whose threads may add in another order."""
NOT_FINITE = 1e3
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


def refuse_hooks(module: torch.nn.Module) -> None:
    """Refuse hooks on gradients. Call it on the user's own object: a copy lacks those of the parameters."""
    hooks = [part._backward_hooks for part in (*module.modules(), *module.parameters())]
    hooks += [layer._backward_pre_hooks for layer in module.modules()]
    hooks += [one._post_accumulate_grad_hooks for one in module.parameters()]
    for hook in (hook for some in hooks if some for hook in some.values()):
        raise _hook_at(place_of_function(getattr(hook, "hook", hook)))


def _hook_at(place: str) -> Refusal:
    return Refusal(f"{place} is a hook on gradients, which JAX would not call; remove it")


class _Watching(TorchFunctionMode):
    """Refuses packed sequences, writes through ``.data``, and the hooks that a training pass puts on tensors."""

    def __init__(self, is_training: bool) -> None:
        super().__init__()
        self._is_training = is_training
        self._aliases: list[torch.Tensor] = []

    def __torch_function__(self, function: Any, types: Any, arguments: Any = (), options: Any = None) -> Any:
        if function is torch.Tensor.register_hook and self._is_training:
            raise _hook_at(current_place())
        if function is torch._pack_padded_sequence:
            raise Refusal(
                f"{current_place()} packs sequences, whose shapes depend on data; pad them to one length"
            )
        result = function(*arguments, **options or {})
        if function == DATA.__get__ and not result.is_inference():
            self._aliases.append(result)  # it counts its own writes, from zero
        is_assigned = function == DATA.__set__ and arguments[0] is not arguments[1]
        if is_assigned or any(alias._version for alias in self._aliases):
            raise Refusal(
                f"{current_place()} writes to .data in the forward pass, which JAX would not repeat; compute a "
                "new tensor and use that, as in F.linear(x, self.weight.clamp(-1, 1))"
            )
        return result


def try_in_torch(module: torch.nn.Module, x: torch.Tensor, is_training: bool) -> None:
    """Run a module in torch, and refuse it if its passes are not all alike or if it has its own ``backward``.

    The first pass may fill caches. The next two start from the same buffers, whose changes the export judges.
    """
    place = place_of_function(module.forward)
    _pass(module, x, is_training)
    buffers = {name: one.detach().clone() for name, one in module.named_buffers()}
    streams, states, outputs = [foreign_streams()], [], []
    for _ in range(2):
        with watching_generators(module) as generators:
            outputs.append(_pass(module, x, is_training))
        streams.append(foreign_streams())
        states.append((generators, _numbers_in(module) if is_training else {}))
        for name, buffer in module.named_buffers():
            if name in buffers:
                buffer.data = buffers[name].clone()
    if is_training:
        _refuse_own_backward(outputs[-1])
    if streams[0] != streams[1] != streams[2]:  # once could be another thread
        raise Refusal(f"{place} draws random numbers from Python or NumPy; draw them with torch.rand")
    (generators, numbers), (later_generators, later_numbers) = states
    if name := _changed(generators, later_generators):
        raise Refusal(f"{place} draws random numbers from Python or NumPy ({name}); draw them with torch.rand")
    if name := _changed(numbers, later_numbers):
        raise Refusal(f"{place} changes {name} in every pass, which no other peer could repeat; remove that")
    if not _are_alike(*outputs):
        raise Refusal(
            f"{place} gives another output in every pass on the same batch, which no other peer could repeat; "
            "draw random numbers with torch.rand, and use nothing from earlier passes"
        )


def _pass(module: torch.nn.Module, x: torch.Tensor, is_training: bool) -> torch.Tensor:
    torch.default_generator.manual_seed(0)  # for operators without a rule, which the export names
    with _Watching(is_training), FixingDraws():
        return logits_of(module, x.clone())


def _changed(before: Mapping[str, Any], after: Mapping[str, Any]) -> str | None:
    return next((name for name, value in after.items() if before.get(name) != value), None)


def _are_alike(one: torch.Tensor, other: torch.Tensor) -> bool:
    if one.shape != other.shape:
        return False
    first, second = (tensor.detach().double().numpy() for tensor in (one, other))
    error, size = _distances([second, 0], [first, first])
    return bool(error <= REPEAT_TOLERANCE * size)


def _numbers_in(module: torch.nn.Module) -> dict[str, str]:
    return {name: repr(value) for name, value in attributes_of(module) if isinstance(value, (int, float))}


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


def compare(module: torch.nn.Module, graph: Graph, x: torch.Tensor, is_training: bool) -> None:
    """Refuse a graph whose output or gradient on the batch x is not that of the module, which this changes.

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
            return
        for name, parameter in trained.items():
            factors = rng.uniform(1 - SHAKE, 1 + SHAKE, parameter.shape)
            parameter.data = torch.tensor(arrays[name] * factors, dtype=torch.float32)
        allowed = np.maximum(allowed, SHAKE_MARGIN * _distances(_in_torch(module, differentiated, x), theirs))
    if difference := _difference(errors - allowed, sizes, names):
        raise Refusal(
            f"{place} gives another {difference} in JAX than in torch; make the forward pass a function of its "
            "input and parameters alone, without .data or tensors kept from earlier passes"
        )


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
        raise Refusal(
            f"{place_of_function(module.forward)} returns something without a gradient; return the logits"
        )
    direction = torch.tensor(_direction(outputs.shape))
    gradients = torch.autograd.grad(outputs, list(trained.values()), direction, materialize_grads=True)
    return [one.detach().to_dense().numpy() for one in (outputs, *gradients)]


def _in_jax(graph: Graph, arrays: dict[str, np.ndarray], names: list[str], x: torch.Tensor) -> list[Array]:
    def compute(arrays: dict[str, Array], x: Array) -> list[Array]:
        def forward(params: list[Array]) -> Array:
            return graph(arrays | dict(zip(names, params)), x, FixedDraws())[0]

        if not names:
            return [forward([])]
        outputs, pull_back = jax.vjp(forward, [arrays[name] for name in names])
        return [outputs, *pull_back(_direction(outputs.shape))[0]]

    with jax.default_matmul_precision("float32"):
        return list(jax.jit(compute, compiler_options=QUICKLY)(arrays, as_array(x, MODULE)))


def _distances(ours: Sequence[Any], theirs: Sequence[Any]) -> np.ndarray:
    """Return the distance within each pair of arrays; a number that is not finite is far from the others."""

    def finite(array: Any) -> np.ndarray:
        return np.nan_to_num(np.asarray(array, np.float64), nan=NOT_FINITE, posinf=NOT_FINITE, neginf=-NOT_FINITE)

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
