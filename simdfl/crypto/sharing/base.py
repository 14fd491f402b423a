"""The interface of publicly verifiable secret sharings, and what they have in common.

A dealer shares ``p(0) h`` for a random polynomial p of degree t - 1 over the scalars: receiver i gets
``p(i) h`` encrypted as ``p(i) pk_i``, where ``pk_i = sk_i h``. Anybody can check that all shares lie on
one such polynomial. Any t receivers recover the secret; fewer learn nothing (decisional Diffie-Hellman).
Every transcript also commits to the secret by ``p(0) g``, so an honest dealer opens it later with the 32
bytes of p(0).

A scheme names the points it publishes, the homomorphism of its proof and the image under it; dealing and
verifying are the same for all, see :mod:`simdfl.crypto.sigma`. Proofs are compact: challenge and responses
travel, the announcements are recomputed. Measured, that is also the fastest form, since decoding a
transmitted announcement (square root and subgroup check) costs as much as recomputing it with a short
challenge.
"""

from abc import ABC, abstractmethod
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import ClassVar

from simdfl.crypto import sigma
from simdfl.crypto.groups.base import Group, Point
from simdfl.crypto.hashing import digest
from simdfl.crypto.sharing.polynomial import evaluate_many
from simdfl.crypto.sharing.transcript import Layout, Transcript, write
from simdfl.errors import CryptoError


@dataclass(frozen=True)
class Dealing:
    """What a dealer keeps: the `transcript` to publish and the `secrets` p(0), p(-1), … that open it."""

    transcript: bytes
    secrets: tuple[int, ...] = field(repr=False)

    @property
    def secret(self) -> int:
        """The first secret, p(0)."""
        return self.secrets[0]


@dataclass(frozen=True)
class Setting:
    """To whom is shared, under which threshold, in which context.

    Raises
    ------
    ValueError
        The threshold lies outside ``1 .. n``.
    """

    group: Group
    context: bytes
    keys: tuple[Point, ...]
    threshold: int

    def __post_init__(self) -> None:
        if not 1 <= self.threshold <= len(self.keys):
            raise ValueError(f"threshold {self.threshold} outside 1..{len(self.keys)}")

    @property
    def n(self) -> int:
        """How many receivers there are."""
        return len(self.keys)

    def has_identity_key(self) -> bool:
        """Return whether a key is the identity, under which nothing is encrypted."""
        return any(self.group.is_identity(key) for key in self.keys)

    @cached_property
    def encoded_keys(self) -> bytes:
        """All keys as they travel."""
        return b"".join([self.group.encode(key) for key in self.keys])

    def elsewhere(self, context: bytes) -> Setting:
        """Return the same setting in another context; its keys need not be encoded again."""
        other = replace(self, context=context)
        other.__dict__["encoded_keys"] = self.encoded_keys
        return other

    def digest(self, scheme: str) -> bytes:
        """Return a hash that determines the setting."""
        receivers = self.threshold.to_bytes(4, "little"), self.encoded_keys
        return digest("simdfl/sharing/setting", scheme.encode(), self.group.suite, self.context, *receivers)


class SharingScheme(ABC):
    """A publicly verifiable secret sharing."""

    name: ClassVar[str]

    def packing(self, n: int, threshold: int) -> int:
        """Return how many secrets one sharing holds."""
        return 1

    @abstractmethod
    def layout(self, n: int, threshold: int) -> Layout:
        """Return where things lie in a transcript."""

    @abstractmethod
    def publish(self, setting: Setting, polynomials: Sequence[Sequence[int]]) -> list[list[Point]]:
        """Return the points that the dealer publishes of each polynomial, given by its coefficients."""

    @abstractmethod
    def witnesses(self, setting: Setting, polynomials: Sequence[Sequence[int]]) -> Sequence[Sequence[int]]:
        """Return of each polynomial the scalars whose knowledge is proved."""

    @abstractmethod
    def homomorphism(self, setting: Setting) -> sigma.Homomorphism:
        """Return the map from the witness to the image."""

    @abstractmethod
    def image(self, setting: Setting, points: Sequence[Point]) -> list[Point]:
        """Return the image of the witness, from the published points."""

    def is_low_degree(self, setting: Setting, points: Sequence[Point], transcript: bytes) -> bool:
        """Return whether p has degree below t, in schemes whose proof alone does not tell."""
        return True

    @abstractmethod
    def deal_exponentiations(self, n: int, threshold: int) -> float:
        """Return the cost of dealing, in multiplications of a point."""

    @abstractmethod
    def verify_exponentiations(self, n: int, threshold: int) -> float:
        """Return the cost of verifying one dealing, in multiplications (very short ones in proportion)."""

    def recover_exponentiations(self, threshold: int) -> int:
        """Return the cost of one peer's part in a recovery.

        Three for its own share and proof, four for verifying each of t shares, t for the interpolation.
        """
        return 5 * threshold + 3

    def transcript_bytes(self, group: Group, n: int, threshold: int) -> int:
        """Return the length of a transcript."""
        return self.layout(n, threshold).size_bytes(group)

    def parse(self, group: Group, n: int, threshold: int, transcript: bytes) -> Transcript:
        """Return the fields of a transcript, verified or not.

        Raises
        ------
        CryptoError
            The length is wrong.
        """
        return Transcript(group, self.layout(n, threshold), transcript)

    def deal(
        self, group: Group, context: bytes, public_keys: Sequence[Point], threshold: int, seed: bytes
    ) -> Dealing:
        """Share a random secret.

        Parameters
        ----------
        group : Group
            Where the points live.
        context : bytes
            Names the chain, contract, run, output and dealer: the sharing is valid nowhere else.
        public_keys : sequence of Point
            Of receivers 1 .. n.
        threshold : int
            How many shares recover the secret.
        seed : bytes
            32 secret bytes. Polynomial and nonces depend on them and on all arguments.

        Raises
        ------
        ValueError
            The threshold lies outside ``1 .. n``.
        CryptoError
            A public key is the identity.
        """
        return self.deal_all(group, [context], public_keys, threshold, [seed])[0]

    def deal_all(
        self,
        group: Group,
        contexts: Sequence[bytes],
        public_keys: Sequence[Point],
        threshold: int,
        seeds: Sequence[bytes],
    ) -> list[Dealing]:
        """Share a secret in each of many contexts to the same receivers: faster than one by one."""
        first = Setting(group, contexts[0], tuple(public_keys), threshold)
        settings = [first.elsewhere(context) for context in contexts]
        polynomials = [
            group.hash_to_scalars("simdfl/sharing/coefficient", seed, setting.digest(self.name), count=threshold)
            for setting, seed in zip(settings, seeds, strict=True)
        ]
        return self.deal_polynomials(settings, polynomials, seeds)

    def deal_polynomials(
        self, settings: Sequence[Setting], polynomials: Sequence[Sequence[int]], seeds: Sequence[bytes]
    ) -> list[Dealing]:
        """Share chosen polynomials; one of too high a degree makes the transcript of a cheating dealer.

        The settings differ in their contexts only, the polynomials have equally many coefficients.
        """
        setting, group = settings[0], settings[0].group
        if setting.has_identity_key():
            raise CryptoError("deal: a public key is the identity; remove that receiver")
        points = [b"".join(group.encode_all(each)) for each in self.publish(setting, polynomials)]
        statements = [self._statement(*each) for each in zip(settings, points, strict=True)]
        proofs = sigma.prove_all(statements, self.witnesses(setting, polynomials), seeds)
        places = range(0, -self.packing(setting.n, setting.threshold), -1)
        secrets = evaluate_many(polynomials, places, group.order)
        return [
            Dealing(write(group, raw, *proof), tuple(own))
            for raw, proof, own in zip(points, proofs, secrets, strict=True)
        ]

    def verify(
        self, group: Group, context: bytes, public_keys: Sequence[Point], threshold: int, transcript: bytes
    ) -> bool:
        """Return whether `transcript` is a valid sharing to these keys in this context.

        Malformed bytes of any kind give False, never an exception.

        Raises
        ------
        ValueError
            The threshold lies outside ``1 .. n``.
        """
        setting = Setting(group, context, tuple(public_keys), threshold)
        try:
            parsed = self.parse(group, setting.n, threshold, transcript)
            challenge, responses = parsed.proof()
            points = parsed.points()
        except CryptoError:
            return False
        if setting.has_identity_key() or not self.is_low_degree(setting, points, transcript):
            return False
        statement = self._statement(setting, parsed.points_bytes())
        return sigma.verify(statement, self.image(setting, points), challenge, responses)

    def _statement(self, setting: Setting, points: bytes) -> sigma.Statement:
        bound = digest("simdfl/sharing/statement", setting.digest(self.name), points)
        return sigma.Statement(setting.group, f"simdfl/sharing/{self.name}", bound, self.homomorphism(setting))


def share_homomorphism(setting: Setting) -> sigma.Homomorphism:
    """Return the map from x_1 .. x_n to all ``x_i g`` and ``x_i pk_i``: n equal logarithms at once."""
    bases = (setting.group.g,) * setting.n + setting.keys
    return lambda witnesses: setting.group.multiply_all([[*x, *x] for x in witnesses], bases)
