"""Sharing with one low-degree proof (LDEI), the default: the fewest bytes and operations.

Published are ``C_0 = p(0) g`` and ``C_i = p(i) pk_i``. The witness of the proof is the list of p's
coefficients, hence the response is itself a polynomial z of degree t - 1, and no other test of the degree
is needed. The bases (g, pk_1 .. pk_n) belong to the points 0 .. n: that zeroth coordinate is our addition
to the published protocol.

With a threshold of more than half, a sharing packs many secrets: p hides l of them, at 0, -1, …, -(l - 1), and
the proof is one over n + l coordinates. If t' receivers may collude, the n - t' = t others must be enough to
recover the secrets, hence l = n - 2 t' = 2 t - n. Published are ``p(-k) g`` for every secret, so that a dealer
can open them one by one: with t' shares known and all other secrets open, the last one is still uniform. Left out
is ALBATROSS's map that makes still more outputs of them.

References
----------
.. [1] Cascudo and David, *ALBATROSS: publicly AttestabLe BATched Randomness based On Secret Sharing*,
   ASIACRYPT 2020: low-degree exponent interpolation, and packed sharings (section 3).
"""

from collections.abc import Sequence
from typing import ClassVar

from simdfl.crypto import sigma
from simdfl.crypto.groups.base import Point
from simdfl.crypto.sharing.base import Setting, SharingScheme
from simdfl.crypto.sharing.polynomial import evaluate_many
from simdfl.crypto.sharing.transcript import Layout


class Ldei(SharingScheme):
    """Low-degree exponent interpolation: n + l points and t scalars for l secrets."""

    name: ClassVar[str] = "ldei"

    def packing(self, n: int, threshold: int) -> int:
        """Return l = 2 t - n, or one where the threshold leaves no room for more.

        >>> [Ldei().packing(16, threshold) for threshold in (8, 9, 11)]
        [1, 2, 6]
        """
        return max(1, 2 * threshold - n)

    def layout(self, n: int, threshold: int) -> Layout:
        """Return the places: the commitments, C_1 .. C_n, the challenge, z's coefficients."""
        secrets = self.packing(n, threshold)
        return Layout(n + secrets, secrets, n, threshold, secrets)

    def publish(self, setting: Setting, polynomials: Sequence[Sequence[int]]) -> list[list[Point]]:
        """Return the commitments and C_1 .. C_n."""
        return self.homomorphism(setting)(polynomials)

    def witnesses(self, setting: Setting, polynomials: Sequence[Sequence[int]]) -> Sequence[Sequence[int]]:
        """Return the coefficients."""
        return polynomials

    def homomorphism(self, setting: Setting) -> sigma.Homomorphism:
        """Return the map from a polynomial to its values at all places, each times its base."""
        group, secrets = setting.group, self.packing(setting.n, setting.threshold)
        bases = (group.g,) * secrets + setting.keys
        places = [*range(0, -secrets, -1), *range(1, setting.n + 1)]
        return lambda polynomials: group.multiply_all(evaluate_many(polynomials, places, group.order), bases)

    def image(self, setting: Setting, points: Sequence[Point]) -> list[Point]:
        """Return all points."""
        return list(points)

    def deal_exponentiations(self, n: int, threshold: int) -> float:
        """Return two for every coordinate: the point and its announcement."""
        return 2 * (n + self.packing(n, threshold))

    def verify_exponentiations(self, n: int, threshold: int) -> float:
        """Return two for every coordinate (the challenge's, of half the length, counted whole)."""
        return 2 * (n + self.packing(n, threshold))
