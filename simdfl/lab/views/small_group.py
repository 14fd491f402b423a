"""Groups with numbers of two digits, in which the project's PVSS can be followed by hand."""

from typing import ClassVar

from simdfl.crypto.groups.base import Group, check_length
from simdfl.errors import CryptoError


class Squares23(Group):
    """The 11 squares modulo 23, under multiplication; nothing is secret here.

    The interface of a group is additive: ``add`` multiplies, and ``mul`` raises to a power.

    >>> group = Squares23()
    >>> group.mul(5, group.g), group.add(9, group.neg(9))
    (9, 1)
    """

    modulus: ClassVar[int] = 23
    order: ClassVar[int] = 11
    element_bytes: ClassVar[int] = 1
    suite: ClassVar[bytes] = b"squares modulo 23"

    @property
    def g(self) -> int:
        """The generator of commitments."""
        return 2

    @property
    def identity(self) -> int:
        """The neutral element."""
        return 1

    def add(self, a: int, b: int) -> int:
        """Return the product of a and b."""
        return a * b % self.modulus

    def neg(self, a: int) -> int:
        """Return the inverse of a."""
        return pow(a, -1, self.modulus)

    def mul(self, scalar: int, point: int) -> int:
        """Return `point` to the power of `scalar`."""
        return pow(point, scalar % self.order, self.modulus)

    def equal(self, a: int, b: int) -> bool:
        """Return whether a = b."""
        return a == b

    def encode(self, point: int) -> bytes:
        """Return one byte."""
        return bytes([point])

    def decode(self, data: bytes, allow_identity: bool = False) -> int:
        """Return the element with this encoding; strict, see :meth:`Group.decode`."""
        check_length(data, self.element_bytes)
        point = data[0]
        if point >= self.modulus or pow(point, self.order, self.modulus) != 1:
            raise CryptoError("decode: not an element of the group")
        if point == 1 and not allow_identity:
            raise CryptoError("decode: the identity is not allowed here")
        return point

    def hash_to_group(self, tag: str, message: bytes) -> int:
        """Return 3, the generator of keys: nothing else is hashed to this group."""
        return 3


class Squares47(Squares23):
    """The 23 squares modulo 47: for ten or more receivers, each of which needs an x of its own."""

    modulus: ClassVar[int] = 47
    order: ClassVar[int] = 23
    suite: ClassVar[bytes] = b"squares modulo 47"


def smallest_group(receivers: int) -> Squares23:
    """Return the smaller group that has room for a number of receivers, at most 21.

    One x must stay unused: a polynomial of degree 1 has a root, and no share may be 0.
    """
    return Squares23() if receivers + 1 < Squares23.order else Squares47()
