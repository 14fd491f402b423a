"""Derivatives that JAX has changed, pinned to one formula inside the loops and branches that JAX differentiates.

Up to 0.10, JAX's tangent of y = tanh(x) is (g + g y)(1 - y); in 0.12 it is g ((1 + y)(1 - y)), which rounds
differently. Stored runs have the bits of 0.10, so each such primitive is replaced by one of the same name with
the formula of that version.
"""

from collections.abc import Callable
from math import pi, sqrt
from typing import Any

from jax import Array, lax
from jax.extend.core import ClosedJaxpr, Jaxpr, JaxprEqn, Primitive
from jax.interpreters import ad, batching, mlir

TANGENTS: dict[str, tuple[Callable[..., Array], ...]] = {
    "tanh": (lambda g, y, x, **_: (g + g * y) * (1 - y),),
    "expm1": (lambda g, y, x, **_: g * (y + 1),),
    "rsqrt": (lambda g, y, x, **_: g * (-0.5 * (y / x)),),
    "erf": (lambda g, y, x, **_: 2 / sqrt(pi) * (g * lax.exp(-lax.square(x))),),
    "erfc": (lambda g, y, x, **_: -2 / sqrt(pi) * (g * lax.exp(-lax.square(x))),),
    "erf_inv": (lambda g, y, x, **_: sqrt(pi) / 2 * (g * lax.exp(lax.square(y))),),
    "div": (lambda g, y, a, b: lax.div(g, b), lambda g, y, a, b: lax.mul(lax.mul(-g, a), lax.integer_pow(b, -2))),
}
"""For each operand, its part of the result's tangent, from its own tangent g, the result y, and the operands."""


def _pinned(name: str) -> Primitive:
    """Return a primitive that computes as JAX's of that name, and has the tangents of `TANGENTS`."""
    original, pinned = getattr(lax, f"{name}_p"), Primitive(name)
    pinned.def_impl(original.bind)
    pinned.def_effectful_abstract_eval(original.abstract_eval)
    ad.defjvp2(pinned, *TANGENTS[name])
    (batching.defvectorized if len(TANGENTS[name]) == 1 else batching.defbroadcasting)(pinned)
    mlir.register_lowering(pinned, mlir.lower_fun(original.bind, multiple_results=False))
    return pinned


_PINNED = {getattr(lax, f"{name}_p"): _pinned(name) for name in TANGENTS}


def pin_derivatives(eqn: JaxprEqn) -> JaxprEqn:
    """Return an equation with the pinned primitives in it, at any depth."""
    if eqn.primitive in _PINNED and eqn.params.get("accuracy") is None:
        return eqn.replace(primitive=_PINNED[eqn.primitive])
    return eqn.replace(params={name: _pin(value) for name, value in eqn.params.items()})


def _pin(value: Any) -> Any:
    if isinstance(value, Jaxpr):
        return value.replace(eqns=[pin_derivatives(eqn) for eqn in value.eqns])
    if isinstance(value, ClosedJaxpr):
        return ClosedJaxpr(_pin(value.jaxpr), value.consts)
    return tuple(map(_pin, value)) if type(value) is tuple else value
