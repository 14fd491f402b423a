"""Reverse-mode differentiation whose rounding does not depend on the version of JAX.

JAX may rewrite a derivative, or add the cotangents of a value in another order. Here calls are inlined,
cotangents are added in the reverse order of the forward pass, and nonlinear primitives have the formulas of
``DERIVATIVES``. JAX still transposes linear primitives, whose exact sums leave it no choice, and differentiates
loops, branches and functions with a custom derivative.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

import jax
import jax.numpy as jnp
import numpy as np
from jax import Array, lax
from jax.extend.core import JaxprEqn

from simdfl.learning.portable.jaxprs import CALLS, bind, called, is_float, name_of, trace, walk
from simdfl.learning.portable.pinned import pin_derivatives

TWO_BY_ROOT_PI = 1.1283791670955126


def _share(g: Array, a: Array, b: Array) -> Array:
    """Return the cotangent of a in max(a, b); equal operands get half each."""
    return jnp.where(a > b, g, jnp.where(a == b, g * 0.5, 0))


DERIVATIVES: dict[str, Sequence[Callable[..., Array]]] = {
    "add": (lambda g, y, a, b: g, lambda g, y, a, b: g),
    "sub": (lambda g, y, a, b: g, lambda g, y, a, b: -g),
    "mul": (lambda g, y, a, b: g * b, lambda g, y, a, b: g * a),
    "div": (lambda g, y, a, b: g / b, lambda g, y, a, b: -(g / b) * y),
    "max": (lambda g, y, a, b: _share(g, a, b), lambda g, y, a, b: _share(g, b, a)),
    "min": (lambda g, y, a, b: _share(g, b, a), lambda g, y, a, b: _share(g, a, b)),
    "neg": (lambda g, y, x: -g,),
    "square": (lambda g, y, x: g * (x + x),),
    "sqrt": (lambda g, y, x: g / (y + y),),
    "rsqrt": (lambda g, y, x: g * (-0.5 * (y / x)),),
    "exp": (lambda g, y, x: g * y,),
    "expm1": (lambda g, y, x: g * (y + 1),),
    "log": (lambda g, y, x: g / x,),
    "log1p": (lambda g, y, x: g / (x + 1),),
    "logistic": (lambda g, y, x: g * (y * (1 - y)),),
    "tanh": (lambda g, y, x: g * (1 - y * y),),
    "sin": (lambda g, y, x: g * lax.cos(x),),
    "cos": (lambda g, y, x: -g * lax.sin(x),),
    "erf": (lambda g, y, x: g * (TWO_BY_ROOT_PI * lax.exp(-(x * x))),),
    "erfc": (lambda g, y, x: -g * (TWO_BY_ROOT_PI * lax.exp(-(x * x))),),
}
"""For each operand, its cotangent from that of the result g, the result y, and the operands."""


@dataclass(eq=False)
class _Node:
    """A value of the forward pass; it is active if it depends on what is differentiated."""

    value: Any
    is_active: bool = False
    cotangent: Any = None

    def receive(self, cotangent: Array) -> None:
        self.cotangent = cotangent if self.cotangent is None else self.cotangent + cotangent

    def total(self) -> Any:
        if self.cotangent is not None:
            return self.cotangent
        return (
            jnp.zeros_like(self.value) if is_float(self.value) else np.zeros(self.value.shape, jax.dtypes.float0)
        )


Pullback = Callable[[list[Any]], Sequence[Array]]
Tape = list[tuple[list[_Node], list[_Node], Pullback]]


def value_and_grad(function: Callable[..., Array]) -> Callable[..., tuple[Array, Any]]:
    """Return a function that gives a scalar function's value, and its gradient in the first argument."""

    def both(first: Any, *others: Any) -> tuple[Array, Any]:
        closed, leaves, _ = trace(lambda varied: function(varied, *others), first)
        inputs = [_Node(leaf, is_active=True) for leaf in leaves]
        tape: Tape = []
        [output] = walk(closed, inputs, _Node, partial(_record, tape))
        output.receive(jnp.ones_like(output.value))
        for active, results, pullback in reversed(tape):
            if any(result.cotangent is not None for result in results):
                for node, cotangent in zip(active, pullback([result.total() for result in results]), strict=True):
                    node.receive(cotangent)
        return output.value, jax.tree.unflatten(jax.tree.structure(first), [node.total() for node in inputs])

    return both


def _record(tape: Tape, eqn: JaxprEqn, operands: list[_Node]) -> list[_Node]:
    """Apply an equation, and note on the tape how its cotangents are pulled back."""
    name, values = name_of(eqn), [node.value for node in operands]
    if name in CALLS:
        return walk(called(eqn), operands, _Node, partial(_record, tape))
    places = [place for place, node in enumerate(operands) if node.is_active]
    if not places or name == "stop_gradient" or not any(is_float(var.aval) for var in eqn.outvars):
        return [_Node(value) for value in bind(eqn, *values)]
    outputs, pullback = (_by_formula if name in DERIVATIVES else _by_jax)(eqn, values, places)
    results = [_Node(value, is_active=is_float(value)) for value in outputs]
    tape.append(([operands[place] for place in places], results, pullback))
    return results


def _by_formula(eqn: JaxprEqn, values: list[Any], places: list[int]) -> tuple[list[Any], Pullback]:
    outputs, formulas = bind(eqn, *values), DERIVATIVES[name_of(eqn)]

    def pullback(cotangents: list[Any]) -> list[Array]:
        return [_unbroadcast(formulas[at](*cotangents, *outputs, *values), values[at]) for at in places]

    return outputs, pullback


def _by_jax(eqn: JaxprEqn, values: list[Any], places: list[int]) -> tuple[list[Any], Pullback]:
    def of_active(*active: Any) -> list[Any]:
        given = dict(zip(places, active))
        return bind(pin_derivatives(eqn), *(given.get(place, value) for place, value in enumerate(values)))

    outputs, pullback = jax.vjp(of_active, *(values[place] for place in places))
    return outputs, pullback


def _unbroadcast(cotangent: Array, operand: Any) -> Array:
    """Sum a cotangent over the axes along which its operand, a scalar or of equal rank, was repeated."""
    shape = operand.shape or (1,) * cotangent.ndim
    axes = [axis for axis, size in enumerate(shape) if size != cotangent.shape[axis]]
    return (lax.reduce_sum(cotangent, axes) if axes else cotangent).reshape(operand.shape).astype(operand.dtype)
