"""Refuses a module whose pass no other peer could recompute: one with a state, or with foreign random numbers."""

import itertools
from collections.abc import Callable, Iterator, Mapping
from typing import Any

import numpy as np
import torch
from torch.overrides import TorchFunctionMode

from simdfl.learning.modules.adapter import Refusal
from simdfl.learning.modules.pytorch.exporting import DATA
from simdfl.learning.modules.pytorch.generators import attributes_of, foreign_streams, watching_generators
from simdfl.learning.modules.pytorch.places import current_place, place_of_function
from simdfl.learning.modules.pytorch.variables import OuterVariables

REPEAT_TOLERANCE = 1e-5
"""Of two passes in torch, whose threads may add in another order."""
NOT_FINITE = 1e3
DEPTH = 3
"""How many containers deep a counter is looked for."""
OF_EVERY_MODULE = frozenset(vars(torch.nn.Module()))

Pass = Callable[[torch.nn.Module, torch.Tensor], torch.Tensor]
"""Runs a module on a batch, each time with the same random numbers of torch, and returns its results."""


class WatchingData(TorchFunctionMode):
    """Refuses writes through ``.data``."""

    def __init__(self) -> None:
        super().__init__()
        self._aliases: list[torch.Tensor] = []

    def __torch_function__(self, function: Any, types: Any, arguments: Any = (), options: Any = None) -> Any:
        result = function(*arguments, **options or {})
        if function == DATA.__get__ and not result.is_inference() and self._concerns(arguments[0]):
            self._aliases.append(result)  # it counts its own writes, from zero
        is_assigned = function == DATA.__set__ and arguments[0] is not arguments[1]
        if (is_assigned and self._concerns(arguments[0])) or any(alias._version for alias in self._aliases):
            raise Refusal(
                f"{current_place()} writes to .data in the forward pass, which simdfl would not repeat; compute "
                "a new tensor and use that, as in F.linear(x, self.weight.clamp(-1, 1))"
            )
        return result

    def _concerns(self, tensor: torch.Tensor) -> bool:
        return isinstance(tensor, torch.nn.Parameter)


def changes_tensor(place: str, name: str) -> Refusal:
    """Return the refusal of a pass that changes a parameter or a buffer."""
    return Refusal(
        f"{place} changes {name} in the forward pass, which no other peer could repeat; only BatchNorm may keep "
        "statistics"
    )


def require_repeatable(module: torch.nn.Module, x: torch.Tensor, run: Pass, depth: int | None) -> torch.Tensor:
    """Refuse a module whose passes over the batch x are not all alike; return the results of the last.

    The first pass may fill caches. The next two start from the same buffers, whose changes the caller judges.
    Counters are looked for in attributes and `depth` containers below them; with None, nowhere. With a `depth`
    above 0, they are also looked for in the variables outside the module.
    """
    place = place_of_function(module.forward)
    run(module, x)
    buffers = {name: one.detach().clone() for name, one in module.named_buffers()}
    streams, states, outputs = [foreign_streams()], [], []
    for _ in range(2):
        outer = OuterVariables()
        with watching_generators(module, outer.note) as generators:
            outputs.append(run(module, x))
        streams.append(foreign_streams())
        states.append((generators, {} if depth is None else _numbers_in(module, outer, depth)))
        for name, buffer in module.named_buffers():
            if name in buffers:
                buffer.data = buffers[name].clone()
    if streams[0] != streams[1] != streams[2]:  # once could be another thread
        raise Refusal(f"{place} draws random numbers from Python or NumPy; draw them with torch.rand")
    (generators, numbers), (later_generators, later_numbers) = states
    if name := _changed(generators, later_generators):
        raise Refusal(f"{place} draws random numbers from Python or NumPy ({name}); draw them with torch.rand")
    if name := _changed(later_numbers, numbers):  # in this order, a log may grow
        raise Refusal(f"{place} changes {name} in every pass, which no other peer could repeat; remove that")
    if not are_alike(*outputs):
        raise Refusal(
            f"{place} gives another output in every pass on the same batch, which no other peer could repeat; "
            "draw random numbers with torch.rand, and use nothing from earlier passes"
        )
    return outputs[-1]


def require_no_memory(copy: Callable[[], torch.nn.Module], x: torch.Tensor, run: Pass) -> None:
    """Refuse a module whose results depend on the batch that it has seen first; `copy` gives a fresh one."""
    fresh, used = copy(), copy()
    run(used, x[-1:].expand_as(x))
    if not are_alike(run(fresh, x), run(used, x)):
        raise Refusal(
            f"{place_of_function(fresh.forward)} keeps something from an earlier batch, which no other peer "
            "could repeat; compute it from the present batch, or once in the constructor"
        )


def are_alike(one: torch.Tensor, other: torch.Tensor, tolerance: float = REPEAT_TOLERANCE) -> bool:
    """Return whether two tensors differ by at most a share of the first one's norm."""
    if one.shape != other.shape:
        return False
    first, second = (finite(tensor.detach().double().numpy()) for tensor in (one, other))
    return bool(np.linalg.norm(second - first) <= tolerance * np.linalg.norm(first))


def finite(array: Any) -> np.ndarray:
    """Return an array in float64, in which a number that is not finite is far from the others."""
    return np.nan_to_num(np.asarray(array, np.float64), nan=NOT_FINITE, posinf=NOT_FINITE, neginf=-NOT_FINITE)


def _changed(one: Mapping[str, Any], other: Mapping[str, Any]) -> str | None:
    """Return the first name of the `other` under which the two differ."""
    return next((name for name, value in other.items() if one.get(name) != value), None)


def _numbers_in(module: torch.nn.Module, outer: OuterVariables, depth: int) -> dict[str, str]:
    numbers: dict[str, str] = {}
    if depth > 0:
        for name, value in outer.items(module):
            numbers.update(_numbers_below(f"the variable {name}", value, depth))
    for path, value in attributes_of(module):
        if path.rpartition(".")[2] not in OF_EVERY_MODULE:
            numbers.update(_numbers_below(path, value, depth))
    return numbers


def _numbers_below(path: str, value: Any, depth: int) -> Iterator[tuple[str, str]]:
    if isinstance(value, (int, float)):
        yield path, repr(value)
    if depth == 0 or callable(value):
        return
    if isinstance(value, itertools.count):
        yield path, repr(value)
    if isinstance(value, (torch.Tensor, np.ndarray, np.number)):
        if np.prod(value.shape) == 1:
            yield path, repr(value.item())
        return
    parts = dict(enumerate(value)) if isinstance(value, (list, tuple)) else value
    parts = parts if isinstance(parts, Mapping) else getattr(parts, "__dict__", {})
    for key, part in parts.items():
        yield from _numbers_below(f"{path}[{key!r}]", part, depth - 1)
