"""A forward pass as a list of operators, and its evaluation."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

import jax
import jax.numpy as jnp
import numpy as np
from jax import Array

from simdfl.learning.modules.adapter import Refusal, Untranslatable
from simdfl.learning.modules.aten import elementwise, images
from simdfl.learning.modules.aten.operands import ChannelsLast, Draws, NoRule, channels_last, in_torch_order
from simdfl.learning.modules.aten.rules import RANDOM, RULES

PICK = "getitem"
"""The step that takes one of an operator's several results."""


def no_rule(place: str, what: str) -> Refusal:
    """Return the refusal of an operator, or of one way to use it."""
    return Untranslatable(
        f"{place} uses {what}, which simdfl cannot translate to JAX; write the module without it"
    )


@dataclass(frozen=True)
class Value:
    """Stands for an input of the graph, or for the result of a step."""

    name: str


@dataclass(frozen=True)
class Step:
    """One call of an operator.

    `tensor` has the shape and type of the result in torch, unless there are several. `place` is the line or the
    layer of the user's module that makes the call.
    """

    result: str
    operator: str
    arguments: tuple[Any, ...]
    options: Mapping[str, Any]
    tensor: jax.ShapeDtypeStruct | None
    place: str


@dataclass(frozen=True, eq=False)
class Graph:
    """A forward pass in one mode, for one shape of batch.

    Attributes
    ----------
    batch, output : str
        The names of the values that go in and come out.
    sources : mapping
        For each value that is a parameter or a buffer, its name in the module.
    constants : mapping
        The values of the module's other tensors.
    updates : mapping
        For each buffer that the pass changes, the name of its new value.
    narrows_bands : bool
        Whether only those convolutions become banded products that are faster so.
    """

    batch: str
    output: str
    sources: Mapping[str, str]
    constants: Mapping[str, np.ndarray]
    steps: tuple[Step, ...]
    updates: Mapping[str, str]
    narrows_bands: bool = True

    def __call__(self, arrays: Mapping[str, Array], x: Any, draws: Draws) -> tuple[Array, dict[str, Array]]:
        """Return the output for a batch, and the new values of the buffers that change.

        Raises
        ------
        Refusal
            If an operator is used in a way that its rule does not cover.
        """
        values = {self.batch: x} | {name: jnp.asarray(arrays[source]) for name, source in self.sources.items()}
        values |= {name: jnp.asarray(constant) for name, constant in self.constants.items()}
        for step in self.steps:
            arguments, options = jax.tree.map(
                lambda one: values[one.name] if isinstance(one, Value) else one, (step.arguments, step.options)
            )
            if step.operator == "convolution":
                options = {"narrows_bands": self.narrows_bands}
            try:
                values[step.result] = _as_in_torch(step, _apply(step.operator, arguments, options, draws))
            except NoRule as error:
                raise no_rule(step.place, str(error)) from None
        changed = {buffer: values[name] for buffer, name in self.updates.items()}
        return in_torch_order(values[self.output]), changed


def _apply(operator: str, arguments: tuple[Any, ...], options: Mapping[str, Any], draws: Draws) -> Any:
    if operator == PICK:
        results, index = arguments
        if index >= len(results) or results[index] is None:
            raise NoRule("a further result of a layer, such as the indices of max pooling")
        return results[index]
    rule = RULES[operator]
    if operator in images.RULES:
        return rule(arguments[0], *map(in_torch_order, arguments[1:]), **options)
    if operator in elementwise.RULES and _stay_channels_last(arguments):
        moved = [channels_last(one) if _rank(one) else one for one in arguments]
        return ChannelsLast(rule(*moved, **options))
    arguments = jax.tree.map(in_torch_order, arguments)
    return rule(draws, *arguments, **options) if operator in RANDOM else rule(*arguments, **options)


def _rank(operand: Any) -> int:
    return operand.array.ndim if isinstance(operand, ChannelsLast) else getattr(operand, "ndim", 0)


def _stay_channels_last(operands: tuple[Any, ...]) -> bool:
    """Return whether one operand has its channels last, and all others broadcast alike in that layout."""
    ranks = {_rank(operand) for operand in operands} - {0}
    return len(ranks) == 1 and any(isinstance(operand, ChannelsLast) for operand in operands)


def _as_in_torch(step: Step, result: Any) -> Any:
    """Return a result in the type that torch gives it. Another shape is a case that the rule has overlooked."""
    if step.tensor is None:
        return result
    is_last = isinstance(result, ChannelsLast)
    array, shape = jnp.asarray(result.array if is_last else result, step.tensor.dtype), step.tensor.shape
    if array.shape != ((shape[0], *shape[2:], shape[1]) if is_last else shape):
        raise NoRule(f"torch's operator {step.operator} with unusual arguments")
    return ChannelsLast(array) if is_last else array
