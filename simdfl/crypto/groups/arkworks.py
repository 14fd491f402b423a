"""BLS12-381 G1 over the compiled arkworks library: the default, about a hundred times faster than py_ecc.

Traps that this wrapper closes: ``Scalar(int)`` reduces silently and modulo the wrong thing beyond 256 bits,
``multiexp_unchecked`` cuts lists of unequal lengths, and some non-canonical encodings of infinity decode.
"""

from collections import OrderedDict
from collections.abc import Callable, Sequence
from functools import cached_property, lru_cache
from itertools import islice
from typing import ClassVar

from py_arkworks_bls12381 import G1Point, Scalar

from simdfl.crypto.groups import curve
from simdfl.crypto.groups.base import SCALAR_BYTES, Group, check_length, hash_message
from simdfl.crypto.groups.fixed_base import FixedBase
from simdfl.errors import CryptoError
from simdfl.support.numba_cache import can_compile

_TABLES = 256  # about 800 kB each
_REMEMBERED = 1 << 16  # points, about 400 bytes each
_MSM_FROM = 8  # below, single multiplications are as fast
_COMPILED_FROM = 20_000  # products of known points, which take as long as loading the compiled code and its table


def _scalar(value: int) -> Scalar:
    return Scalar.from_be_bytes((value % curve.ORDER).to_bytes(SCALAR_BYTES, "big"))


class Bls12381Fast(Group):
    """BLS12-381 G1 by ``py_arkworks_bls12381``; its points are ``G1Point``."""

    order: ClassVar[int] = curve.ORDER
    element_bytes: ClassVar[int] = curve.ELEMENT_BYTES
    suite: ClassVar[bytes] = curve.SUITE

    def __init__(self) -> None:
        self._fixed_base = lru_cache(maxsize=_TABLES)(lambda point: FixedBase(self, point))
        self._encoded: OrderedDict[bytes, G1Point] = OrderedDict()
        self._logarithms: OrderedDict[G1Point, tuple[int, int]] = OrderedDict()
        self._products = 0

    @cached_property
    def g(self) -> G1Point:
        """The standard generator."""
        return G1Point.from_compressed_bytes(curve.GENERATOR)

    @cached_property
    def identity(self) -> G1Point:
        """The neutral element."""
        return G1Point.identity()

    def add(self, a: G1Point, b: G1Point) -> G1Point:
        """Return a + b."""
        return a + b

    def neg(self, a: G1Point) -> G1Point:
        """Return -a."""
        return -a

    def mul(self, scalar: int, point: G1Point) -> G1Point:
        """Return `scalar` times `point`."""
        return point * _scalar(scalar)

    def equal(self, a: G1Point, b: G1Point) -> bool:
        """Return whether a = b."""
        return a == b

    def encode(self, point: G1Point) -> bytes:
        """Return the 48-byte compressed encoding."""
        return point.to_compressed_bytes()

    def encode_all(self, points: Sequence[G1Point]) -> list[bytes]:
        """Return the encodings of points, and remember the latest ones: decoding costs a root and two checks."""
        encodings = [self.encode(point) for point in points]
        self._encoded.update(zip(encodings, points))
        self._encoded.pop(curve.IDENTITY, None)  # is not allowed everywhere
        while len(self._encoded) > _REMEMBERED:
            self._encoded.popitem(last=False)
        return encodings

    def decode(self, data: bytes, allow_identity: bool = False) -> G1Point:
        """Return the point with this encoding; strict, see :meth:`Group.decode`."""
        known = self._encoded.get(data)
        if known is not None:
            return known
        check_length(data, curve.ELEMENT_BYTES)
        try:
            point = G1Point.from_compressed_bytes(data)
        except ValueError as error:
            raise CryptoError(f"decode: no point of BLS12-381 G1 ({error})") from error
        if point.to_compressed_bytes() != data:
            raise CryptoError("decode: not the canonical encoding of its point")
        if data == curve.IDENTITY and not allow_identity:
            raise CryptoError("decode: the identity is not allowed here")
        return point

    def msm(self, scalars: Sequence[int], points: Sequence[G1Point]) -> G1Point:
        """Return the sum of ``scalars[k]`` times ``points[k]``."""
        if len(scalars) != len(points) or len(points) < _MSM_FROM:
            return super().msm(scalars, points)
        return G1Point.multiexp_unchecked(list(points), [_scalar(scalar) for scalar in scalars])

    def fixed_base(self, point: G1Point) -> Callable[[int], G1Point]:
        """Return the map from k to k times `point`, from a table kept for the last 256 points asked for."""
        return self._fixed_base(point)

    def note_logarithm(self, point: G1Point, scalar: int) -> None:
        """Take note that `point` is `scalar` times h."""
        self._logarithms[point] = 1, scalar
        if len(self._logarithms) > _REMEMBERED:
            self._logarithms.popitem(last=False)

    def multiply_all(self, vectors: Sequence[Sequence[int]], points: Sequence[G1Point]) -> list[list[G1Point]]:
        """Return the products of vectors with `points`; of known multiples of g and h by compiled code."""
        known = [(0, 1) if point == self.g else self._logarithms.get(point) for point in points]
        self._products += len(vectors) * len(points)
        of_all_dealers = 2 * len(vectors) * len(points) ** 2  # each holder of a key deals, and proves it
        if None in known or max(self._products, of_all_dealers) < _COMPILED_FROM or not can_compile():
            return super().multiply_all(vectors, points)
        places, factors = zip(*known)
        scalars = [
            s * factor % curve.ORDER for vector in vectors for s, factor in zip(vector, factors, strict=True)
        ]
        if 0 in scalars:
            return super().multiply_all(vectors, points)
        products = self._multiples(places * len(vectors), scalars)
        found = iter([G1Point.from_xy_bytes_unchecked_le(raw) for raw in products])
        return [list(islice(found, len(points))) for _ in vectors]

    @cached_property
    def _multiples(self) -> Callable[[Sequence[int], Sequence[int]], list[bytes]]:
        """Multiples of g and h, many at once."""
        from simdfl.crypto.groups.compiled_points import DIGIT_BITS, DIGITS, ManyMultiples  # numba takes a second

        doubled = [[self.g], [self.h]]
        for powers in doubled:
            while len(powers) < DIGITS * DIGIT_BITS:
                powers.append(powers[-1] + powers[-1])
        return ManyMultiples([[power.to_xy_bytes_le() for power in powers] for powers in doubled])

    def hash_to_group(self, tag: str, message: bytes) -> G1Point:
        """Return a point with unknown logarithm."""
        point = G1Point.hash_to_curve(hash_message(tag, message), curve.HASH_DST)
        return G1Point.from_compressed_bytes(point.to_compressed_bytes())  # affine: encodes and hashes faster
