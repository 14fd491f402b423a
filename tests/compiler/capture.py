"""Runs on the CPU with simdfl's choices for a GPU, which leave their programs as they are lowered for CUDA.

Importing this replaces ``jax.jit``, so it must come before simdfl's kernels, in a process of its own.
"""

import sys
from contextlib import contextmanager
from functools import partial, update_wrapper
from types import MethodType, SimpleNamespace
from typing import Any, NamedTuple

import jax
import numpy as np
import pytest
from jax.extend.core import jaxpr_as_fun

import simdfl

assert "simdfl.learning.engine.kernels" not in sys.modules, "run tests/compiler alone"
real_jit = jax.jit
recordings = []


class Program(NamedTuple):
    name: str
    is_portable: bool
    exported: Any


class Recorded:
    """A jitted function that leaves its program whenever it is called from outside of any other."""

    def __init__(self, function, **options):
        self._jitted = real_jit(function, **options)
        update_wrapper(self, function)

    def __getattr__(self, name):
        return getattr(self._jitted, name)

    def __get__(self, instance, owner):
        return self if instance is None else MethodType(self, instance)

    def __call__(self, *arguments, **more):
        is_inner = any(isinstance(leaf, jax.core.Tracer) for leaf in jax.tree.leaves((arguments, more)))
        if is_inner or not recordings:
            return self._jitted(*arguments, **more)
        from simdfl.learning.model import Model
        from simdfl.learning.portable.basic import Ops

        programs, computes = recordings[-1]
        traced = self._jitted.trace(*arguments, **more)
        parts = jax.tree.leaves(arguments, is_leaf=lambda part: isinstance(part, Model | Ops))
        if traced.jaxpr not in programs:
            is_portable = any(isinstance(part, Ops) for part in parts)
            programs[traced.jaxpr] = Program(traced.fun_name, is_portable, for_cuda(traced.jaxpr))
        if computes or not any(isinstance(part, Model) for part in parts):
            return self._jitted(*arguments, **more)
        return jax.tree.map(
            lambda out: jax.device_put(np.full(out.shape, 1e-3).astype(out.dtype)), traced.out_info
        )


jax.jit = lambda function=None, **options: (
    Recorded(function, **options) if function else partial(jax.jit, **options)
)


def for_cuda(jaxpr):
    arguments = [jax.ShapeDtypeStruct(one.shape, one.dtype, weak_type=one.weak_type) for one in jaxpr.in_avals]
    return jax.export.export(real_jit(jaxpr_as_fun(jaxpr)), platforms=["cuda"])(*arguments)


@contextmanager
def recording(computes=True):
    """Collect programs by their jaxprs. Unless it `computes`, those that take a model answer with a constant."""
    recordings.append(({}, computes))
    try:
        yield recordings[-1][0]
    finally:
        recordings.pop()


@contextmanager
def choosing_for(card, limit_bytes=None):
    """Let simdfl choose its forms, loops and pieces as for a card, of whose memory JAX takes 75 % by default."""
    from simdfl.learning.engine import fused_rounds, gradients, local_epochs, memory
    from simdfl.learning.portable import form

    statistics = {"bytes_limit": limit_bytes or card.memory_gib * 2**30 * 3 // 4}
    gpu = SimpleNamespace(platform="gpu", device_kind=card.name, memory_stats=lambda: statistics)
    loops_well, fused_lanes = fused_rounds.loops_well, fused_rounds.fused_lanes
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(jax, "default_backend", lambda: "gpu")
        for module in (form, memory):
            patch.setattr(module, "jax", SimpleNamespace(**vars(jax) | {"local_devices": lambda: [gpu]}))
        for module in (fused_rounds, local_epochs):
            patch.setattr(module, "loops_well", lambda model, _: loops_well(model, gpu))
        patch.setattr(gradients, "fused_lanes", lambda optimiser, model, _: fused_lanes(optimiser, model, gpu))
        yield


def programs_of(card, scenario, changes, computes=False, limit_bytes=None):
    """Return the programs of a run on a card."""
    with choosing_for(card, limit_bytes), recording(computes) as programs:
        simdfl.simulate(scenario, changes, baselines=False)
    return list(programs.values())
