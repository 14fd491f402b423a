"""The operations of a forward pass in torch. They decide simulated durations, so they are those of its export."""

import math
from typing import Any

import jax
import torch
from torch.nn.attention import SDPBackend, sdpa_kernel
from torch.overrides import TorchFunctionMode

from simdfl.learning.modules.pytorch.exporting import logits_of
from simdfl.learning.modules.pytorch.isolation import Intercepting


def count_flops(module: torch.nn.Module, x: torch.Tensor) -> float:
    """Return the multiplications and additions of the products and convolutions that a batch's output needs."""
    was_enabled = torch._C._get_mkldnn_enabled()
    torch._C._set_mkldnn_enabled(False)  # a fused LSTM would hide its products
    try:
        with sdpa_kernel(SDPBackend.MATH), _Unfused(), _Counting() as counting:
            outputs = logits_of(module, x.clone())
    finally:
        torch._C._set_mkldnn_enabled(was_enabled)
    return counting.flops_behind(outputs)


class _Unfused(TorchFunctionMode):
    """Torch's transformer layers avoid their fused kernels under any such mode."""

    def __torch_function__(self, function: Any, types: Any, arguments: Any = (), options: Any = None) -> Any:
        return function(*arguments, **options or {})


class _Counting(Intercepting):
    """Follows each product through the storage of its results, as an export drops those that nothing reads."""

    def __init__(self) -> None:
        super().__init__()
        self._flops: list[int] = []
        self._behind: dict[int, int] = {}  # by storage, a bit for each entry of `_flops`
        self._kept: list[torch.Tensor] = []  # so that no later tensor takes over a storage

    def __torch_dispatch__(self, operator: Any, types: Any, arguments: Any = (), options: Any = None) -> Any:
        result = operator(*arguments, **options or {})
        behind = 0
        for operand in _dense_tensors((arguments, options)):
            behind |= self._behind.get(_storage(operand), 0)
        if flops := _flops_of(operator.overloadpacket.__name__.removesuffix("_"), arguments, result):
            behind |= 1 << len(self._flops)
            self._flops.append(flops)
        for tensor in _dense_tensors(result):
            self._behind[_storage(tensor)] = behind
            self._kept.append(tensor)
        return result

    def flops_behind(self, tensor: torch.Tensor) -> float:
        """Return the operations on which a tensor depends."""
        behind = self._behind.get(_storage(tensor), 0)
        return float(sum(flops for number, flops in enumerate(self._flops) if behind >> number & 1))


def _flops_of(name: str, arguments: Any, result: Any) -> int:
    if name in ("mm", "bmm", "addmm", "baddbmm"):
        right = arguments[1 if name in ("mm", "bmm") else 2]
        return 2 * result.numel() * right.shape[-2]
    if name == "convolution":
        weight = arguments[1]
        return 2 * result.numel() * (weight.numel() // result.shape[1])
    if name == "upsample_bilinear2d":  # JAX resizes each axis by a product
        *leading, height, width = arguments[0].shape
        new_height, new_width = result.shape[-2:]
        vertical = (new_height != height) * height * new_height * width
        horizontal = (new_width != width) * width * new_width * new_height
        return 2 * math.prod(leading) * (vertical + horizontal)
    return 0


def _dense_tensors(values: Any) -> list[torch.Tensor]:
    tensors = [leaf for leaf in jax.tree.leaves(values) if isinstance(leaf, torch.Tensor)]
    return [tensor for tensor in tensors if tensor.layout == torch.strided]


def _storage(tensor: torch.Tensor) -> int:
    return int(tensor.untyped_storage()._cdata)
