"""The entry points of ``loop``, compiled by numba at their first call. Importing this module imports numba."""

from __future__ import annotations

from inspect import isfunction
from pathlib import Path

from numba.extending import register_jitable

from simdfl.network import links, tcp
from simdfl.network.bulk import agenda, connection, fairness, flows, loop
from simdfl.network.compiled.code import Called, entry_point, forget_old_code


def _register_callees() -> None:
    """Let compiled code call the model's functions. Only the solver allocates, so only it counts references."""
    for module in (agenda, connection, fairness, flows, links, loop, tcp):
        for function in vars(module).values():
            if isfunction(function) and function.__module__ == module.__name__:
                allocates = function in fairness.WITH_LISTS
                register_jitable(_nrt=allocates, no_cfunc_wrapper=True)(function)


forget_old_code(Path(__file__).parent)
_register_callees()
submit = Called(entry_point(loop.submit))
advance = Called(entry_point(loop.advance))
