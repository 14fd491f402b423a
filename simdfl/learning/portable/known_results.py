"""Known answers, with which a device shows that it computes portable arithmetic as the format defines it."""

import zlib
from functools import cache
from typing import Any

import jax.numpy as jnp
import numpy as np
from jax import lax

from simdfl.errors import UserError
from simdfl.learning.portable.compiling import portable
from simdfl.learning.portable.form import Form, default_form

CHECKSUMS = {
    "elementwise products": 0x6C2A1761,
    "quotients": 0x5B22B486,
    "square roots": 0x7D7EF9FD,
    "sums": 0xF6B0AF4C,
    "matrix products": 0x14FBB9D8,
}
"""CRC-32 of each result. The other operations are built from these; the tests derive them from ``spec/``."""


def operands() -> tuple[np.ndarray, np.ndarray]:
    """Return two matrices (100, 330) of scattered bits, with magnitudes from 2^-7 to 2^9 and both signs."""
    scattered = np.arange(1, 66_001, dtype=np.uint32) ** 3 * np.uint32(2654435761)
    a, b = ((scattered & 0x87FFFFFF) + 0x3C000000).view(np.float32).reshape(2, 100, 330)
    return a, b


def _compute(a: Any, b: Any) -> tuple[Any, ...]:
    return a * b + a, a / b, lax.sqrt(abs(a)), jnp.sum(a, axis=1), a @ b[:10].T


@cache
def fault(form: Form) -> str:
    """Return a sentence that names the operations whose known results this device misses, if there are any."""
    found = [zlib.crc32(np.asarray(result).tobytes()) for result in portable(_compute, form)(*operands())]
    wrong = ", ".join(name for (name, known), checksum in zip(CHECKSUMS.items(), found) if checksum != known)
    return wrong and (
        f"this device gives other bits than portable arithmetic defines for {wrong}, so it cannot make or audit "
        "portable runs; remove your own XLA_FLAGS, or leave an accelerator with JAX_PLATFORMS=cpu"
    )


def require_known_results() -> None:
    """Raise a :class:`UserError` if an accelerator misses a known result; a CPU's own form is spared."""
    form = default_form()
    if form is not Form.CPU and fault(form):
        raise UserError(fault(form))
