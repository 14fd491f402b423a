"""Constructs a module from a seed, with the same weights on every processor.

Torch's initialisers round differently with and without vector instructions. While a constructor runs, its random
numbers therefore come from portable streams, and its elementary functions from portable arithmetic. The
distributions stay torch's. Each stream's key is drawn from torch's own generator, so ``torch.manual_seed`` in a
constructor keeps its effect.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import lru_cache
from typing import Any

import jax
import numpy as np
import torch
from torch.utils._python_dispatch import TorchDispatchMode

from simdfl.learning.modules.adapter import Refusal
from simdfl.learning.modules.aten.elementwise import ELEMENTARY
from simdfl.learning.modules.pytorch.checking import foreign_streams
from simdfl.learning.modules.pytorch.exporting import as_batch, using_torch
from simdfl.learning.modules.pytorch.places import current_place
from simdfl.learning.portable.compiling import portable
from simdfl.learning.portable.streams import PortableGenerator

DRAWS: dict[str, Callable[..., Any]] = {
    **dict.fromkeys(("uniform", "rand", "rand_like"), PortableGenerator.uniform),
    **dict.fromkeys(("normal", "randn", "randn_like"), PortableGenerator.normal),
}
EXACT = frozenset(
    """
    _local_scalar_dense _to_copy _unsafe_view abs add arange cat clamp clamp_max clamp_min clone copy diag_embed
    div empty empty_like empty_strided eye fill flip floor full full_like index index_put lift_fresh masked_fill
    mul neg new_empty new_full new_ones new_zeros ones ones_like reciprocal repeat rsub scalar_tensor set sign
    stack sub tril triu where zero zeros zeros_like
    """.split()  # noqa: SIM905
)
"""Operators that move numbers or round them once, as IEEE 754 prescribes."""
INEXACT = "_simdfl_inexact"
"""A built module's attribute that names an unportable operation behind its trained and its fixed tensors."""


def build(where: str, construct: Callable[[], Any], seed: int, example: np.ndarray) -> Any:
    """Return what `construct` returns from a seed. Lazy layers get their shapes from the batch `example`.

    Raises
    ------
    Refusal
        If the weights are drawn from Python's or NumPy's global stream.
    """
    with using_torch():
        before = foreign_streams()
        module = _build(construct, seed, example)
        if isinstance(module, torch.nn.Module) and foreign_streams() != before:
            again = _build(construct, seed, example)
            if not all(map(torch.equal, _tensors_of(module), _tensors_of(again))):
                raise Refusal(
                    f"{where}: {type(module).__name__} draws its weights from Python's or NumPy's global stream, "
                    "which the run's seed does not control; draw them with torch.nn.init"
                )
    return module


def _build(construct: Callable[[], Any], seed: int, example: np.ndarray) -> Any:
    torch.default_generator.manual_seed(seed)
    with _Portably() as mode:
        module = construct()
        if not isinstance(module, torch.nn.Module):
            return module
        if any(map(torch.nn.parameter.is_lazy, module.parameters())):
            module.eval()
            module(as_batch(example))
    trained = [tensor for tensor in _tensors_of(module) if tensor.requires_grad]
    fixed = [tensor for tensor in _tensors_of(module) if not tensor.requires_grad]
    setattr(module, INEXACT, (mode.inexact_among(trained), mode.inexact_among(fixed)))
    return module


def _tensors_of(module: torch.nn.Module) -> Iterator[torch.Tensor]:
    yield from (*module.parameters(), *module.buffers())
    for layer in module.modules():
        yield from (value for value in vars(layer).values() if isinstance(value, torch.Tensor))


class _Portably(TorchDispatchMode):
    """Computes portably where it can, and follows the results of all other operations through their storage."""

    def __init__(self) -> None:
        super().__init__()
        self._inexact: dict[int, tuple[torch.Tensor, str]] = {}
        self._escaped: str | None = None

    def inexact_among(self, tensors: list[torch.Tensor]) -> str | None:
        """Return the operation that makes one of the tensors depend on the processor, if there is one."""
        return self._cause(tensors) or (self._escaped if tensors else None)

    def _cause(self, tensors: list[torch.Tensor]) -> str | None:
        found = (self._inexact.get(_storage(tensor)) for tensor in tensors)
        return next((entry[1] for entry in found if entry), None)

    def __torch_dispatch__(self, operator: Any, types: Any, arguments: Any = (), options: Any = None) -> Any:
        options, name = options or {}, operator.overloadpacket.__name__.removesuffix("_")
        operands = _tensors_in((arguments, options))
        cause = self._cause(operands)
        if name in DRAWS:
            return _drawn(operator, name, arguments, options)
        if name in ELEMENTARY and not options and _are_single(operands, arguments):
            result = _elementary(operator, name, arguments)
        else:
            result = operator(*arguments, **options)
            is_view = operator.is_view or torch.Tag.inplace_view in operator.tags
            is_rounded = any(one.is_floating_point() for one in _tensors_in(result)) and not is_view
            if cause is None and is_rounded and not _is_exact(name, arguments, options):
                cause = f"torch's {name} ({current_place()})"
        if cause is not None:
            self._inexact |= {_storage(one): (one, cause) for one in _tensors_in(result) if one.numel()}
            self._escaped = self._escaped or (cause if isinstance(result, (int, float)) else None)
        return result


def _tensors_in(values: Any) -> list[torch.Tensor]:
    return [leaf for leaf in jax.tree.leaves(values) if isinstance(leaf, torch.Tensor)]


def _storage(tensor: torch.Tensor) -> int:
    return int(tensor.untyped_storage().data_ptr()) if tensor.layout == torch.strided else id(tensor)


def _are_single(operands: list[torch.Tensor], arguments: Any) -> bool:
    """Return whether a function of these operands is computed in float32."""
    types = {operand.dtype for operand in operands}
    is_float = torch.float32 in types or any(isinstance(one, float) for one in arguments) or len(arguments) == 1
    return is_float and types <= {torch.float32, torch.int64} and not any(one.is_meta for one in operands)


def _is_exact(name: str, arguments: Any, options: Any) -> bool:
    """Return whether an operator is exact. With a factor or a fractional step, some processors fuse two steps."""
    if name == "arange":
        return all(float(number).is_integer() for number in arguments)
    return name in EXACT and options.get("alpha", 1) == 1


def _drawn(operator: Any, name: str, arguments: Any, options: Any) -> torch.Tensor:
    """Return an operator's random tensor, with numbers of the same distribution from a portable stream."""
    result = operator(*arguments, **options)
    generator = options.get("generator")
    key = torch.randint(2**31, (4,), generator=generator, device=getattr(generator, "device", "cpu"))
    bounds = (
        arguments[1:3] if operator.overloadpacket.__name__.endswith("_") else arguments[:2] * (name == "normal")
    )
    bounds = [one.cpu().numpy() if isinstance(one, torch.Tensor) else one for one in bounds]
    values = DRAWS[name](PortableGenerator(str(key.tolist()).encode()), *bounds, size=tuple(result.shape))
    return result.copy_(torch.as_tensor(values))


def _elementary(operator: Any, name: str, arguments: Any) -> torch.Tensor:
    tensors = _tensors_in(arguments)
    numbers = tuple(None if isinstance(one, torch.Tensor) else one for one in arguments)
    values = np.array(_program(name, numbers)(*[one.detach().cpu().float().numpy() for one in tensors]))
    return operator(*arguments).copy_(torch.from_numpy(values))


@lru_cache(maxsize=64)
def _program(name: str, numbers: tuple[float | None, ...]) -> Any:
    """Return an elementary function in portable arithmetic; it takes the arguments that are None in `numbers`."""

    def function(*arrays: Any) -> Any:
        given = iter(arrays)
        return ELEMENTARY[name](*[next(given) if number is None else number for number in numbers])

    return portable(function)
