"""Compiling functions in portable arithmetic."""

import weakref
from collections.abc import Callable, Hashable, Sequence
from functools import update_wrapper
from typing import Any

import jax
import numpy as np

from simdfl.learning.portable.basic import Ops
from simdfl.learning.portable.form import Form, default_form
from simdfl.learning.portable.interpreter import FLOATS, Interpreter
from simdfl.learning.portable.products import round_operand
from simdfl.learning.portable.sums import Rounded

PREPARED_BYTES = 2**31
"""Memory for the rounded copies of a model's frozen matrices; those beyond it are rounded in every call."""
CPU_OPTIONS = {"xla_disable_hlo_passes": "tree_reduction_rewriter,cse_barrier_expander"}
"""For speed alone: integer sums need no tree of partial sums, and ``Ops.settle`` needs its barriers kept."""
ZERO = np.zeros((), np.float32)

_prepared: dict[tuple[Hashable, Form], Rounded] = {}


class Program:
    """A compiled function that is given an :class:`~simdfl.learning.portable.interpreter.Interpreter`.

    Call it outside ``jax.jit`` only: inside, the compiler would know the zero that keeps operations apart.

    Parameters
    ----------
    function : callable
        ``function(interpret, *arguments)``. What it computes outside of ``interpret`` must only move numbers.
    form : Form, optional
        That of the device, if not given.
    freezes_first : bool
        Whether the first argument holds arrays that stay the same from call to call. Its matrices are then
        rounded once.
    """

    def __init__(
        self, function: Callable[..., Any], form: Form | None = None, freezes_first: bool = False
    ) -> None:
        update_wrapper(self, function)

        def traced(ops: Ops, prepared: dict[int, Rounded], arguments: tuple[Any, ...]) -> Any:
            leaves = jax.tree.leaves(arguments)
            return function(Interpreter(ops, [(leaves[at], known) for at, known in prepared.items()]), *arguments)

        self._compiled = {
            one: jax.jit(traced, compiler_options=CPU_OPTIONS if one is Form.CPU else None) for one in Form
        }
        self._form, self._freezes_first = form, freezes_first

    def __call__(self, *arguments: Any) -> Any:
        """Return the function's result."""
        try:
            return self._use(lambda compiled, *given: compiled(*given), arguments)
        except jax.errors.JaxRuntimeError as error:
            if "opt-barrier" not in str(error) or self._compiled[Form.CPU] is self._compiled[Form.FLOAT64]:
                raise
        self._compiled[Form.CPU] = self._compiled[Form.FLOAT64]  # without the options: slower, and the same bits
        return self(*arguments)

    def trace(self, *arguments: Any) -> None:
        """Refuse what a call would refuse, without compiling."""
        self._use(lambda compiled, *given: compiled.trace(*given), arguments)

    def lowered(self, *arguments: Any, platform: str, form: Form | None = None) -> Any:
        """Return the program as JAX lowers it for a platform: ``cpu``, ``cuda`` or ``tpu``."""

        def lower(compiled: Any, *given: Any) -> Any:
            return compiled.trace(*given).lower(lowering_platforms=(platform,))

        return self._use(lower, arguments, form)

    def _use(self, use: Callable[..., Any], arguments: tuple[Any, ...], form: Form | None = None) -> Any:
        ops = Ops(ZERO, form or self._form or default_form())
        leaves, structure = jax.tree.flatten(arguments)
        with jax.enable_x64(ops.form is not Form.INT8):
            prepared = _prepare(ops, jax.tree.leaves(arguments[0])) if self._freezes_first else {}
            return use(
                self._compiled[ops.form], ops, prepared, jax.tree.unflatten(structure, map(_as_32_bits, leaves))
            )


def portable(function: Callable[..., Any], form: Form | None = None) -> Program:
    """Compile a function of pytrees, like ``jax.jit``, so that its results have the same bits on every machine.

    A call raises :class:`~simdfl.learning.portable.interpreter.NoPortableRule` before anything is computed if the
    function uses a primitive without a rule.

    Examples
    --------
    >>> portable(jax.numpy.sum)(np.float32([1, 2.0**-20, -1])).item() == 2.0**-20
    True
    """
    return Program(lambda interpret, *arguments: interpret(function)(*arguments), form)


def _as_32_bits(x: Any) -> Any:
    """Return an argument as JAX takes it without 64-bit types, which are enabled for the exact sums alone."""
    x = x if hasattr(x, "dtype") else np.asarray(x)
    return x.astype(f"{x.dtype.kind}4") if x.dtype in (np.float64, np.int64, np.uint64) else x


def _prepare(ops: Ops, frozen: Sequence[Any]) -> dict[int, Rounded]:
    """Return frozen matrices as operands of products, by their number; each is kept as long as its matrix."""
    prepared, left_bytes = {}, PREPARED_BYTES
    for at, x in enumerate(frozen):
        if isinstance(x, jax.Array) and x.ndim > 1 and x.dtype in FLOATS and 8 * x.size <= left_bytes:
            key = _identity(x), ops.form
            left_bytes -= 8 * x.size
            rounded = _prepared.get(key)
            if rounded is None:
                rounded = _prepared[key] = _round(ops, x)
                weakref.finalize(x, _prepared.pop, key, None)
            is_here = jax.tree.leaves(rounded)[0].devices() == x.devices()
            prepared[at] = rounded if is_here else jax.device_put(rounded, x.device)
    return prepared


def _identity(x: jax.Array) -> Hashable:
    """Return what is equal for an array and, on a CPU, for its views on the devices of other threads."""
    is_on_host = [device.platform for device in x.devices()] == ["cpu"]
    return (x.unsafe_buffer_pointer(), x.shape, x.dtype) if is_on_host else id(x)


@jax.jit
def _round(ops: Ops, x: jax.Array) -> Rounded:
    return round_operand(ops, ops.flush(x.astype(np.float32)))
