"""A ``jax.jit`` for the tests' own reference code, which takes far longer to compile than to run."""

from functools import cache, wraps

import jax

OPTIONS = {"xla_backend_optimization_level": 0, "xla_cpu_use_fusion_emitters": False}


@cache
def _known_options():
    """Return the options that this version of XLA has."""
    known = {}
    for name, value in OPTIONS.items():
        try:
            jax.jit(lambda: 0, compiler_options={name: value})()
        except jax.errors.JaxRuntimeError:
            continue
        known[name] = value
    return known


def jit(function, **settings):
    """Compile without optimisations. Never use it on simdfl's code, whose bits depend on them."""

    @cache
    def compiled():  # at the first call, as importing a test must not start JAX's backend
        return jax.jit(function, compiler_options=_known_options(), **settings)

    return wraps(function)(lambda *arguments: compiled()(*arguments))
