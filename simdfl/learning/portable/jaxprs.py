"""Reading jaxprs in the same way in every supported version of JAX."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any

import jax
import jax.numpy as jnp
import numpy as np
from jax.extend.core import ClosedJaxpr, Jaxpr, JaxprEqn, Literal

from simdfl.errors import UserError

CALLS = frozenset({"jit", "pjit", "closed_call", "core_call", "remat", "remat2", "checkpoint"})
"""Primitives that only call a program."""
CUSTOM_DERIVATIVES = frozenset(
    {"custom_jvp_call", "custom_vjp_call", "custom_vjp_call_jaxpr", "custom_vmap_call"}
)
"""Primitives that call a program, and have a rule of their own for a transformation."""


class NoPortableRule(UserError):
    """A program uses a primitive, a type or a random generator that has no portable definition."""


def name_of(eqn: JaxprEqn) -> str:
    """Return the name of an equation's primitive, with underscores for hyphens."""
    return eqn.primitive.name.replace("-", "_")


def is_float(x: Any) -> bool:
    """Return whether an array or abstract value has a floating-point type, real or complex."""
    return bool(jnp.issubdtype(x.dtype, jnp.inexact))


def trace(function: Callable[..., Any], *arguments: Any) -> tuple[ClosedJaxpr, list[Any], Any]:
    """Return a function's jaxpr, the leaves of its arguments, and the structure of its result."""
    # A new function each time: JAX would remember a trace that was made with other formulas (``functions``).
    closed, shapes = jax.make_jaxpr(lambda *given: function(*given), return_shape=True)(*arguments)
    return closed, jax.tree.leaves(arguments), jax.tree.structure(shapes)


def called(eqn: JaxprEqn) -> ClosedJaxpr:
    """Return the program that an equation of :data:`CALLS` or :data:`CUSTOM_DERIVATIVES` calls."""
    with in_a_known_form(eqn):
        inner = next(
            eqn.params[name] for name in ("jaxpr", "call_jaxpr", "fun_jaxpr", "call") if name in eqn.params
        )
    return inner if isinstance(inner, ClosedJaxpr) else ClosedJaxpr(inner, ())


def scan_counts(params: Mapping[str, Any]) -> tuple[int, int]:
    """Return how many of a scan's operands are constants, and how many are carried."""
    if "ft_in" not in params:
        return params["num_consts"], params["num_carry"]
    consts, carry, _ = params["ft_in"].unpack()
    return len(consts), len(carry)


def live_equations(jaxpr: Jaxpr) -> list[JaxprEqn]:
    """Return the equations that have an effect, or on which a result depends."""
    needed, live = {var for var in jaxpr.outvars if not isinstance(var, Literal)}, []
    for eqn in reversed(jaxpr.eqns):
        if eqn.effects or not needed.isdisjoint(eqn.outvars):
            live.append(eqn)
            needed.update(var for var in eqn.invars if not isinstance(var, Literal))
    return live[::-1]


@contextmanager
def in_a_known_form(eqn: JaxprEqn) -> Iterator[None]:
    """Refuse an equation whose parameters or results are not those that its rule was written for."""
    try:
        yield
    except (TypeError, ValueError, LookupError, AttributeError, AssertionError, StopIteration) as error:
        if isinstance(error, UserError):
            raise
        reason = str(error).partition("\n")[0] or type(error).__name__
        raise NoPortableRule(
            f"protocol.arithmetic.name: portable arithmetic cannot read the primitive {eqn.primitive.name!r} as "
            f"jax {jax.__version__} writes it ({reason}); install the jax of constraints.txt, or use exact"
        ) from error


def walk(
    closed: ClosedJaxpr,
    operands: Sequence[Any],
    constant: Callable[[Any], Any],
    apply: Callable[[JaxprEqn, list[Any]], Sequence[Any]],
) -> list[Any]:
    """Evaluate a program: `constant` makes a value of each constant, and `apply` the values of each equation."""
    jaxpr = closed.jaxpr
    values = dict(zip(jaxpr.invars, operands, strict=True))
    for var, value in zip(jaxpr.constvars, closed.consts, strict=True):
        shaped: Any = var.aval
        values[var] = constant(value if isinstance(value, jax.Array) else np.asarray(value, shaped.dtype))

    def read(var: Any) -> Any:
        aval = var.aval
        return constant(np.asarray(var.val, aval.dtype)) if isinstance(var, Literal) else values[var]

    for eqn in live_equations(jaxpr):
        values.update(zip(eqn.outvars, apply(eqn, [read(var) for var in eqn.invars]), strict=True))
    return [read(var) for var in jaxpr.outvars]


def bind(eqn: JaxprEqn, *operands: Any) -> list[Any]:
    """Apply an equation's primitive in JAX's ordinary way; return all its results."""
    found: Any = eqn.primitive.get_bind_params(eqn.params)
    functions, params = found if isinstance(found, tuple) else ((), found)
    results = eqn.primitive.bind(*functions, *operands, **params)
    return list(results) if eqn.primitive.multiple_results else [results]
