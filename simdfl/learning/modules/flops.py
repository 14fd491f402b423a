"""The operations of a traced function. They decide simulated durations, so no compiler is asked for them."""

import math
from typing import Any


def count_flops(jaxpr: Any) -> float:
    """Return the multiplications and additions of all matrix products and convolutions in a jaxpr.

    The body of a scan counts once for each step; that of any other loop, and every branch, counts once.

    >>> import jax, numpy as np
    >>> count_flops(jax.make_jaxpr(jax.numpy.dot)(np.ones((2, 3)), np.ones((3, 5))))
    60.0
    """
    return float(sum(map(_flops_of, jaxpr.eqns)))


def _flops_of(equation: Any) -> float:
    name, params = equation.primitive.name, equation.params
    if name == "dot_general":
        (contracted, _), _ = params["dimension_numbers"]
        terms = math.prod(equation.invars[0].aval.shape[axis] for axis in contracted)
    elif name == "conv_general_dilated":
        kernel = equation.invars[1].aval
        terms = kernel.size // kernel.shape[params["dimension_numbers"].rhs_spec[0]]
    else:
        values = [one for value in params.values() for one in (value if isinstance(value, tuple) else [value])]
        inner = sum(count_flops(value) for value in values if hasattr(value, "eqns"))
        return float(inner * (params["length"] if name == "scan" else 1))
    return float(2 * terms * equation.outvars[0].aval.size)
