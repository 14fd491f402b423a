"""Rules that treat each entry alone. At kinks and ties, their gradients are torch's rather than JAX's."""

import operator
from collections.abc import Callable
from typing import Any

import jax.numpy as jnp
from jax import Array, lax

from simdfl.learning.modules.aten.operands import Rules
from simdfl.learning.portable import functions


def _on_floats(function: Callable[[Array], Array]) -> Callable[[Array], Array]:
    return lambda x: function(x.astype(jnp.float32))


def _scaled(x: Any, factor: float) -> Any:
    return x if factor == 1 else x * factor


def _clamp(x: Array, low: Any = None, high: Any = None) -> Array:
    """Pass the gradient at the bounds, as torch 2.13 does and 2.16 does not: stored runs depend on it."""
    x = x if low is None else jnp.where(x < low, low, x)
    return x if high is None else jnp.where(x > high, high, x)


def _hardtanh(x: Array, low: float = -1.0, high: float = 1.0) -> Array:
    return jnp.where(x <= low, low, jnp.where(x >= high, high, x))


def _elu(x: Array, alpha: float = 1.0, scale: float = 1.0, input_scale: float = 1.0) -> Array:
    negative = lax.expm1(_scaled(jnp.where(x > 0, 0, x), input_scale))
    return _scaled(jnp.where(x > 0, x, alpha * negative), scale)


def _softplus(x: Array, beta: float = 1.0, threshold: float = 20.0) -> Array:
    is_linear = x * beta > threshold
    return jnp.where(is_linear, x, lax.log1p(lax.exp(jnp.where(is_linear, 0, x * beta))) / beta)


def _gelu(x: Array, approximate: str = "none") -> Array:
    return functions.gelu(x) if approximate == "tanh" else functions.exact_gelu(x)


def _power(base: Any, exponent: Any) -> Array:
    is_whole = isinstance(exponent, float) and exponent.is_integer()
    return jnp.power(base, int(exponent) if is_whole else exponent)


ELEMENTARY: Rules = {
    "exp": _on_floats(lax.exp),
    "expm1": _on_floats(lax.expm1),
    "log": _on_floats(lax.log),
    "log1p": _on_floats(lax.log1p),
    "sqrt": _on_floats(lax.sqrt),
    "rsqrt": _on_floats(lax.rsqrt),
    "sin": _on_floats(lax.sin),
    "cos": _on_floats(lax.cos),
    "tanh": _on_floats(lax.tanh),
    "sigmoid": _on_floats(lax.logistic),
    "erf": _on_floats(lax.erf),
    "erfinv": _on_floats(lax.erf_inv),
    "pow": _power,
}
"""Functions whose last bits depend on the processor if torch computes them."""

RULES: Rules = {
    **ELEMENTARY,
    **{name: getattr(operator, name) for name in ("eq", "ne", "lt", "le", "gt", "ge", "neg", "mul")},
    **{name: getattr(jnp, name) for name in ("floor", "round", "sign", "maximum", "minimum")},
    **{name: getattr(jnp, name) for name in ("logical_not", "logical_and", "logical_or")},
    **{name: getattr(jnp, name) for name in ("bitwise_not", "bitwise_and", "bitwise_or")},
    **dict.fromkeys(("alias", "clone", "_to_copy"), lambda x: x),  # the graph converts every result's type
    "detach": lax.stop_gradient,
    "add": lambda a, b, alpha=1: a + _scaled(b, alpha),
    "sub": lambda a, b, alpha=1: a - _scaled(b, alpha),
    "div": operator.truediv,
    "reciprocal": lambda x: 1 / x,
    "abs": lambda x: x * jnp.sign(x),
    "where.self": jnp.where,
    "clamp": _clamp,
    "relu": functions.relu,
    "leaky_relu": lambda x, slope=0.01: jnp.where(x > 0, x, slope * x),
    "hardtanh": _hardtanh,
    "elu": _elu,
    "celu": lambda x, alpha=1.0: _elu(x, alpha, input_scale=1 / alpha),
    "gelu": _gelu,
    "softplus": _softplus,
}
