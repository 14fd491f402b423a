"""Constructs a module from a seed, with the same weights on every processor.

Torch's initialisers round differently with and without vector instructions. While a constructor runs, its random
numbers therefore come from portable streams, and its elementary functions from portable arithmetic. The
distributions stay torch's. Each stream's key is drawn from torch's own generator, so ``torch.manual_seed`` in a
constructor keeps its effect.
"""

from collections.abc import Callable, Iterator, Mapping
from functools import lru_cache
from typing import Any
from weakref import WeakKeyDictionary

import jax
import numpy as np
import torch
from torch.utils._python_dispatch import TorchDispatchMode

from simdfl.learning.modules.adapter import Refusal
from simdfl.learning.modules.aten.elementwise import ELEMENTARY
from simdfl.learning.modules.pytorch.copying import copy_of
from simdfl.learning.modules.pytorch.exporting import as_batch
from simdfl.learning.modules.pytorch.generators import foreign_streams
from simdfl.learning.modules.pytorch.isolation import using_torch
from simdfl.learning.modules.pytorch.places import current_place, refusing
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
OVERWRITING = frozenset({"copy_", "fill_", "zero_", "uniform_", "normal_"})
"""Operators that ignore the former values of their first operand."""
OLDER = "a tensor that was made outside the module's constructor or function"
INEXACT: WeakKeyDictionary[torch.nn.Module, tuple[str | None, str | None]] = WeakKeyDictionary()
"""For each built module, what is unportable behind its trained and behind its fixed tensors."""


def build(where: str, construct: Callable[[], Any], seed: int, example: np.ndarray) -> Any:
    """Return what `construct` returns from a seed. Lazy layers get their shapes from the batch `example`.

    A tensor that no operator has made is either loaded by `construct` or older than its call. A second call tells
    which, because it meets only an older one again.

    Raises
    ------
    Refusal
        If the weights are drawn from Python's or NumPy's global stream.
    """
    with using_torch(), refusing(where):
        before = foreign_streams()
        module, unexplained = _build(construct, seed, example, {})
        has_drawn = foreign_streams() != before
        if not isinstance(module, torch.nn.Module) or not (has_drawn or unexplained):
            return module
        again, _ = _build(construct, seed, example, unexplained)
        if has_drawn and not all(map(torch.equal, _tensors_of(module), _tensors_of(again))):
            raise Refusal(
                f"{type(module).__name__} draws its weights from Python's or NumPy's global stream, "
                "which the run's seed does not control; draw them with torch.nn.init"
            )
    return again


def _build(
    construct: Callable[[], Any], seed: int, example: np.ndarray, older: Mapping[int, torch.Tensor]
) -> tuple[Any, dict[int, torch.Tensor]]:
    """Return the module, and by their storage the tensors that it has used or holds but no operator has made."""
    torch.default_generator.manual_seed(seed)
    with _Portably(older) as mode:
        module = construct()
        if not isinstance(module, torch.nn.Module):
            return module, {}
        if any(map(torch.nn.parameter.is_lazy, module.parameters())):
            module = _with_shapes(module, example)
    tensors = list(_tensors_of(module))
    mode.meet(tensors)
    trained = mode.inexact_among([tensor for tensor in tensors if tensor.requires_grad])
    fixed = mode.inexact_among([tensor for tensor in tensors if not tensor.requires_grad])
    is_like_object = trained == fixed == OLDER  # it needs learning.initial_weights, which checks the fixed ones
    INEXACT[module] = trained, None if is_like_object else fixed
    return module, mode.unexplained


def _with_shapes(lazy: torch.nn.Module, example: np.ndarray) -> torch.nn.Module:
    """Return a copy whose lazy layers have seen a batch, with each layer in the mode in which it came."""
    module = copy_of(lazy)
    modes = {layer: layer.training for layer in module.modules()}
    module.eval()
    module(as_batch(example))
    for layer, is_training in modes.items():
        layer.training = is_training
    return module


def _tensors_of(module: torch.nn.Module) -> Iterator[torch.Tensor]:
    yield from (*module.parameters(), *module.buffers())
    for layer in module.modules():
        yield from (value for value in vars(layer).values() if isinstance(value, torch.Tensor))


class _Portably(TorchDispatchMode):
    """Computes portably where it can, and follows the results of all other operations through their storage."""

    def __init__(self, older: Mapping[int, torch.Tensor]) -> None:
        super().__init__()
        self._inexact = {storage: (tensor, OLDER) for storage, tensor in older.items()}
        self._escaped: str | None = None
        self._made: set[int] = set()
        self.unexplained: dict[int, torch.Tensor] = {}

    def meet(self, tensors: list[torch.Tensor]) -> None:
        """Keep those tensors of real numbers that no operator has made, so that none takes over their storage."""
        for tensor in tensors:
            if tensor.is_floating_point() and _storage(tensor) and _storage(tensor) not in self._made:
                self.unexplained[_storage(tensor)] = tensor

    def inexact_among(self, tensors: list[torch.Tensor]) -> str | None:
        """Return the operation that makes one of the tensors depend on the processor, if there is one."""
        return self._cause(tensors) or (self._escaped if tensors else None)

    def _cause(self, tensors: list[torch.Tensor]) -> str | None:
        found = (self._inexact.get(_storage(tensor)) for tensor in tensors)
        return next((entry[1] for entry in found if entry), None)

    def __torch_dispatch__(self, operator: Any, types: Any, arguments: Any = (), options: Any = None) -> Any:
        options, name = options or {}, operator.overloadpacket.__name__
        operands = _tensors_in((arguments, options))
        if name != "lift_fresh":  # by which torch.tensor announces a new tensor
            self.meet(operands)
        if name in OVERWRITING and _fills_storage(operands[0]):
            self._inexact.pop(_storage(operands[0]), None)
        takes_shape_only = name.endswith("_like") or name.startswith("new_")
        cause = None if takes_shape_only else self._cause(operands)
        result = self._compute(operator, arguments, options, cause)
        self._made.update(map(_storage, _tensors_in(result)))
        return result

    def _compute(self, operator: Any, arguments: Any, options: Any, cause: str | None) -> Any:
        """Return an operator's result; `cause` is what makes its operands inexact."""
        name, operands = operator.overloadpacket.__name__.removesuffix("_"), _tensors_in((arguments, options))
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


def _fills_storage(tensor: torch.Tensor) -> bool:
    return tensor.layout == torch.strided and tensor.nbytes == tensor.untyped_storage().nbytes()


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
