"""Derivatives that JAX has changed, pinned to one formula inside the loops and branches that JAX differentiates.

Up to 0.10, JAX's tangent of y = tanh(x) is (g + g y)(1 - y); in 0.12 it is g ((1 + y)(1 - y)), which rounds
differently. Stored runs have the bits of the first, so tanh is replaced by a primitive of the same name with it.
"""

from __future__ import annotations

from typing import Any

from jax import lax
from jax.extend.core import ClosedJaxpr, Jaxpr, JaxprEqn, Primitive
from jax.interpreters import ad, batching, mlir

_tanh = Primitive("tanh")
_tanh.def_impl(lax.tanh)
_tanh.def_abstract_eval(lambda x, **_: x)
ad.defjvp2(_tanh, lambda g, y, x, **_: (g + g * y) * (1 - y))
batching.defvectorized(_tanh)
mlir.register_lowering(_tanh, mlir.lower_fun(lax.tanh, multiple_results=False))


def pin_derivatives(eqn: JaxprEqn) -> JaxprEqn:
    """Return an equation with the pinned primitives in it, at any depth."""
    if eqn.primitive is lax.tanh_p and eqn.params.get("accuracy") is None:
        return eqn.replace(primitive=_tanh)
    return eqn.replace(params={name: _pin(value) for name, value in eqn.params.items()})


def _pin(value: Any) -> Any:
    if isinstance(value, Jaxpr):
        return value.replace(eqns=[pin_derivatives(eqn) for eqn in value.eqns])
    if isinstance(value, ClosedJaxpr):
        return ClosedJaxpr(_pin(value.jaxpr), value.consts)
    return tuple(map(_pin, value)) if type(value) is tuple else value
