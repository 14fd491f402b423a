"""Copies of a module that compute what it does; ``deepcopy`` alone fails on some, and changes others."""

import copy
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from functools import partial
from types import CellType, FunctionType
from typing import Any

import torch
from torch.overrides import TorchFunctionMode

HOOKS_OF_LAYERS = ("_forward_pre_hooks", "_forward_hooks", "_backward_pre_hooks", "_backward_hooks")


class _CopyingDetached(TorchFunctionMode):
    """Copies the tensors that ``deepcopy`` refuses: results of an earlier pass, and buffers without a shape."""

    def __torch_function__(self, function: Any, types: Any, arguments: Any = (), options: Any = None) -> Any:
        if function is torch.Tensor.__deepcopy__:
            if isinstance(arguments[0], torch.nn.UninitializedBuffer):
                return torch.nn.UninitializedBuffer(dtype=arguments[0].dtype)
            if not arguments[0].is_leaf:
                return arguments[0].detach().clone()
        return function(*arguments, **options or {})


def copy_of(module: torch.nn.Module, rebinds: bool = True) -> torch.nn.Module:
    """Return a deep copy of a module with its hooks; what it has kept from a forward pass is detached.

    With `rebinds`, a hook or another function that refers to a part of the module gets that part of the copy.
    """
    copies: dict[int, Any] = {}
    with _CopyingDetached():
        copied = copy.deepcopy(module, copies)
    adopt = partial(_rebound, copies if rebinds else {})
    for original, parameter in zip(module.parameters(), copied.parameters(), strict=True):
        for hook in (original._backward_hooks or {}).values():
            parameter.register_hook(adopt(hook))
        for hook in (original._post_accumulate_grad_hooks or {}).values():
            parameter.register_post_accumulate_grad_hook(adopt(hook))
    for table in _tables_of_functions(copied):
        table.update({key: adopt(value) for key, value in table.items() if isinstance(value, FunctionType)})
    return copied


def _tables_of_functions(module: torch.nn.Module) -> Iterator[dict[Any, Any]]:
    for layer in module.modules():
        yield vars(layer)
        yield from (getattr(layer, name) for name in HOOKS_OF_LAYERS)


def _rebound(copies: Mapping[int, Any], function: Callable[..., Any]) -> Callable[..., Any]:
    """Return a function in which each object that has been copied is replaced; `copies` are by its id."""

    def counterpart(value: Any) -> Any:
        return copies.get(id(value), value)

    def adopted(cell: CellType) -> CellType:
        with suppress(ValueError):  # the cell is empty
            if id(cell.cell_contents) in copies:
                return CellType(counterpart(cell.cell_contents))
        return cell

    if not isinstance(function, FunctionType):
        is_method_of_part = id(getattr(function, "__self__", None)) in copies
        return copy.deepcopy(function, dict(copies)) if is_method_of_part else function
    scope = function.__globals__
    named = [name for name in function.__code__.co_names if id(scope.get(name)) in copies]
    if named:
        scope = scope | {name: counterpart(scope[name]) for name in named}
    defaults = tuple(map(counterpart, function.__defaults__ or ()))
    cells = tuple(map(adopted, function.__closure__ or ()))
    rebound = FunctionType(function.__code__, scope, function.__name__, defaults or None, cells or None)
    rebound.__kwdefaults__, rebound.__qualname__ = function.__kwdefaults__, function.__qualname__
    vars(rebound).update(vars(function))
    return rebound
