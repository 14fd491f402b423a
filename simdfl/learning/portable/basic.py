"""The basic operations: IEEE 754 binary32, each rounded on its own, to nearest with ties to even.

Devices disagree on subnormal numbers, so none ever arises. Inputs, products and quotients below 2^-103 are
flushed to zero. Every value is then a multiple of 2^-126, and so is every sum. The sign of zero and the payload
of a NaN never influence a result.

Compilers fuse a product with the addition that takes it, and regroup constants. Both are prevented by a zero that
is an argument of the compiled program: ``a * b + zero`` is the rounded product whether it is fused or not.
"""

from dataclasses import dataclass, field
from functools import partial
from typing import Any

import jax
import jax.numpy as jnp
import numpy as np
from jax import Array, lax

from simdfl.learning.portable.form import Form

SMALLEST = 2.0**-103
"""Inputs, products and quotients of a smaller magnitude are zero."""
INFINITY_BITS, NAN_BITS = 0x7F800000, 0x7FC00000
FRACTION_BITS = 23
SHIFTER = 1.5 * 2.0**FRACTION_BITS
"""Adding it rounds a number of at most 2^22 to an integer, which then stands in the low bits of the sum."""

operation = partial(jax.jit, inline=True)
"""Decorator that traces an operation once for each shape."""


def bits(x: Any) -> Array:
    """Return the bits of float32 as int32."""
    return lax.bitcast_convert_type(x, np.int32)


def from_bits(i: Any) -> Array:
    """Return the float32 with the bits of an int32."""
    return lax.bitcast_convert_type(i, np.float32)


def to_integer(x: Array) -> Array:
    """Return the nearest int32, ties to even, of an exactly computed x of magnitude at most 2^22."""
    return bits(x + SHIFTER) - np.float32(SHIFTER).view(np.int32)


def maximum(a: Any, b: Any) -> Array:
    """Return the larger number; NaN if either is."""
    return jnp.where((a > b) | (a != a), a, b)


def minimum(a: Any, b: Any) -> Array:
    """Return the smaller number; NaN if either is."""
    return jnp.where((a < b) | (a != a), a, b)


def to_bfloat16(x: Array) -> Array:
    """Round float32 to bfloat16, ties to even; with integers, as XLA may skip a conversion."""
    i = bits(x)
    rounded = from_bits((i + 0x7FFF + ((i >> 16) & 1)) & -0x10000)
    return jnp.where(jnp.isnan(x), x, rounded).astype(jnp.bfloat16)


@jax.tree_util.register_dataclass
@dataclass(frozen=True)
class Ops:
    """The basic operations on float32 arrays, inside one compiled program.

    Parameters
    ----------
    zero : () float32
        Zero, as an argument of the program, so that the compiler does not know it.
    """

    zero: Any
    form: Form = field(metadata={"static": True})

    @operation
    def flush(self, x: Any) -> Array:
        """Return x, or zero where its magnitude is below 2^-103."""
        return jnp.where(lax.abs(x) < SMALLEST, self.zero, x)

    @operation
    def canonical(self, x: Array) -> Array:
        """Return x flushed, with one pattern of bits for zero and one for NaN."""
        return from_bits(jnp.where(jnp.isnan(x), np.int32(NAN_BITS), bits(self.flush(x))))

    @operation
    def add(self, a: Any, b: Any) -> Array:
        """Return a + b, correctly rounded."""
        return (a + b) + self.zero

    @operation
    def sub(self, a: Any, b: Any) -> Array:
        """Return a - b, correctly rounded."""
        return (a - b) + self.zero

    @operation
    def mul(self, a: Any, b: Any) -> Array:
        """Return a b, correctly rounded and flushed."""
        return self.flush(a * b)

    @operation
    def mul_add(self, a: Any, b: Any, c: Any) -> Array:
        """Return ``add(mul(a, b), c)`` where a product below 2^-103 would vanish beside c anyway."""
        return (a * b + self.zero) + c

    @operation
    def div(self, a: Any, b: Any) -> Array:
        """Return a / b, correctly rounded and flushed; a divisor of zero counts as +0."""
        a, b = jnp.broadcast_arrays(a + self.zero, b + self.zero)
        if self.form is not Form.CPU:
            return self.flush(_corrected_quotient(a, b))
        return self.flush(a / jnp.where(jnp.isnan(a), a, b))  # XLA would multiply by 1 / b if b were broadcast

    @operation
    def sqrt(self, x: Array) -> Array:
        """Return the square root, correctly rounded."""
        return (jnp.sqrt(x) if self.form is Form.CPU else _corrected_root(x)) + self.zero

    def settle(self, x: Array) -> Array:
        """Return x, which a CPU stores: XLA would compute it again, and compile it again, for every use."""
        return lax.optimization_barrier(x) if self.form is Form.CPU else x


def _split(x: Array) -> tuple[Array, Array]:
    """Return the 24-bit significand and the biased exponent of a normal number."""
    i = bits(x)
    return (i & (2**FRACTION_BITS - 1)) | 2**FRACTION_BITS, (i >> FRACTION_BITS) & 255


def _join(truncated: Array, exponent: Array) -> Array:
    """Return the number of a 25-bit significand, rounded down, and a biased exponent. There must be no tie."""
    joined = ((jnp.clip(exponent, 1, 255) - 1) << FRACTION_BITS) + ((truncated + 1) >> 1)
    return from_bits(jnp.minimum(joined, INFINITY_BITS))


def _is_ordinary(x: Array) -> Array:
    return jnp.isfinite(x) & (x != 0)


def _corrected_quotient(a: Array, b: Array) -> Array:
    """Return IEEE's a / b on a device whose division is off by up to 4,096 units in the last place.

    JAX documents up to 198 for a TPU's reciprocal. This is long division: the device estimates two digits of 12
    bits each. Each remainder is small, so int32 arithmetic gives it exactly although its terms overflow.
    """
    (above, a_exponent), (below, b_exponent) = _split(a), _split(b)
    is_less = (above < below).astype(np.int32)
    above = above << is_less
    estimate, remainder = jnp.zeros_like(above), above
    for _ in range(2):
        digit = (remainder.astype(np.float32) / below.astype(np.float32) * 2.0**12).astype(np.int32)
        estimate = (estimate << 12) + digit
        remainder = (remainder << 12) - digit * below
    truncated = estimate + remainder // below
    magnitude = _join(truncated, a_exponent - b_exponent - is_less + 127)
    inverse = jnp.where(b == 0, np.inf, jnp.where(jnp.isinf(b), 0.0, jnp.sign(b)))
    return jnp.where(_is_ordinary(a) & _is_ordinary(b), jnp.sign(a) * magnitude, a) * inverse


def _corrected_root(x: Array) -> Array:
    """Return IEEE's square root from a device's estimate that is off by up to 8 units in the last place."""
    significand, exponent = _split(x)
    significand = significand << (1 - (exponent & 1))
    estimate = jnp.sqrt(significand.astype(np.float32) * 2.0**25).astype(np.int32)
    root = estimate + ((significand << 25) - estimate * estimate) // (2 * estimate)
    truncated = root - ((significand << 25) - root * root < 0).astype(np.int32)
    return jnp.where(x < 0, np.nan, jnp.where(_is_ordinary(x), _join(truncated, (exponent + 127) >> 1), x))
