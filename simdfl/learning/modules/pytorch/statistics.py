"""BatchNorm's running statistics as a function of the weights and of one batch."""

from collections import Counter
from typing import Any

import torch
from torch.nn.modules.batchnorm import _BatchNorm
from torch.overrides import TorchFunctionMode

from simdfl.learning.modules.adapter import Refusal
from simdfl.learning.modules.pytorch.places import place_of_function

SETTLED = 1e-4
"""How far a second pass over the same batch may move a statistic, as a share of its norm."""


class Calibrating(TorchFunctionMode):
    """Lets one pass replace the running statistics by those of its batch.

    With `follows_torch`, they are what torch's moving average approaches: a layer that is called several times
    gets the mean over its calls, and one with a momentum of 0 keeps what it has. If it `is_exact`, their error
    does not grow with the number of values.
    """

    def __init__(self, follows_torch: bool = True, is_exact: bool = False) -> None:
        super().__init__()
        self._is_exact = is_exact
        self._follows_torch = follows_torch
        self._calls: Counter[int] = Counter()

    def __torch_function__(self, function: Any, types: Any, arguments: Any = (), options: Any = None) -> Any:
        options = options or {}
        if function is torch.nn.functional.batch_norm and options["training"]:
            options = options | {"momentum": self._momentum(arguments[1], options["momentum"])}
        elif function is torch.batch_norm and len(arguments) > 6 and arguments[5]:
            arguments = (*arguments[:6], self._momentum(arguments[3], arguments[6]), *arguments[7:])
        else:
            return function(*arguments, **options)
        x, *others = arguments
        if not self._is_exact or (x.is_contiguous() and x.shape[2:].numel() > 1):
            return function(*arguments, **options)
        # Where the channels are last in memory, torch adds a channel's values one by one in float32.
        by_channel = x.transpose(0, 1).contiguous()
        normalised = function(by_channel.view(1, len(by_channel), -1), *others, **options)
        return torch.empty_like(x).copy_(normalised.view_as(by_channel).transpose(0, 1))

    def _momentum(self, running_mean: torch.Tensor | None, given: float) -> float:
        if not self._follows_torch:
            return 1.0
        self._calls[id(running_mean)] += 1
        return 1 / self._calls[id(running_mean)] if given else 0.0


def statistics_of(module: torch.nn.Module) -> dict[str, torch.Tensor]:
    """Return the buffers that a pass may change, by name: those of the BatchNorm layers in training mode."""
    return {
        name: buffer
        for path, layer in module.named_modules()
        if isinstance(layer, _BatchNorm) and layer.training
        for name, buffer in layer.named_buffers(path, recurse=False)
    }


def require_calibration(module: torch.nn.Module, x: torch.Tensor) -> None:
    """Refuse a module in training mode in which one pass over the batch x does not settle the statistics."""
    if not statistics_of(module):
        return
    first, second = _after_pass(module, x), _after_pass(module, x)
    for name, statistic in first.items():
        if (second[name] - statistic).norm() > SETTLED * statistic.norm():
            layer = module.get_submodule(name.rpartition(".")[0])
            raise Refusal(
                f"{place_of_function(layer.forward)} averages {name} at a rate of its own, so one pass cannot "
                "compute the statistics; update them with self.momentum, or with F.batch_norm"
            )


def _after_pass(module: torch.nn.Module, x: torch.Tensor) -> dict[str, torch.Tensor]:
    torch.default_generator.manual_seed(0)
    with torch.no_grad(), Calibrating():
        module(x.clone())
    return {name: one.clone() for name, one in statistics_of(module).items() if one.is_floating_point()}
