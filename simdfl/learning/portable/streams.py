"""Random streams that are the same on every machine and with every version of NumPy.

NumPy does not promise that a ``Generator`` method keeps its stream, and its normal and gamma samplers call the C
library. Under the ``portable`` arithmetic, data sets, partitions and initial weights are given a
:class:`PortableGenerator` instead. ``docs/reference/portable-format.md`` specifies it.

References
----------
Marsaglia and Bray, "A convenient method for generating normal variables", SIAM Review 6(3), 1964.
Marsaglia and Tsang, "A simple method for generating gamma variables", ACM TOMS 26(3), 2000.
"""

import math
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, NoReturn, cast

import numpy as np
from numpy.typing import ArrayLike, DTypeLike

from simdfl.crypto.hashing import xof
from simdfl.learning.sampling import MAX_POPULATION, multiply_shift
from simdfl.rng import Portable, Rng, not_portable
from simdfl.support import host_math

if TYPE_CHECKING:
    from simdfl.scenario import JobSettings

Size = int | tuple[int, ...] | None
METHODS = "random, uniform, integers, standard_normal, normal, permutation, shuffle, choice or dirichlet"
PAIRS_TOGETHER = 1 << 14
"""Candidates of the polar method that are evaluated at once, so that they stay in the cache."""
LEAST_CONCENTRATION = 1e-300
"""Floor on a Dirichlet parameter, which divides a logarithm."""


class PortableGenerator(Portable):
    """The commonest methods of ``numpy.random.Generator``, on SHAKE-128 of a key and the number of the draw.

    Parameters
    ----------
    key : bytes
        The key of a named stream, from :meth:`simdfl.rng.Rng.key`.

    Examples
    --------
    >>> PortableGenerator(b"key").permutation(5).tolist() == PortableGenerator(b"key").permutation(5).tolist()
    True
    """

    def __init__(self, key: bytes) -> None:
        self._key, self._draws = key, 0

    def __getattr__(self, name: str) -> NoReturn:
        if name.startswith("_") or not hasattr(np.random.Generator, name):
            raise AttributeError(name)
        raise not_portable(f"rng.{name}", f"draw with {METHODS}")

    def _words(self, count: int) -> np.ndarray:
        """Return the first words (count,) uint64 of the next draw."""
        stream = xof("simdfl.stream", self._key, self._draws.to_bytes(8, "little"), size=8 * count)
        self._draws += 1
        return np.frombuffer(stream, "<u8")

    def random(self, size: Size = None, dtype: DTypeLike = np.float64) -> Any:
        """Return numbers in [0, 1): the leading 53 bits of each word, or 24 for float32."""
        bits = np.finfo(cast(Any, dtype)).nmant + 1
        return _shaped(_fractions(self._words(_count(size)), bits).astype(dtype), size)

    def uniform(self, low: ArrayLike = 0.0, high: ArrayLike = 1.0, size: Size = None) -> Any:
        """Return ``low + (high - low) * random``."""
        return low + np.subtract(high, low) * self.random(_broadcast(size, low, high))

    def integers(self, low: int, high: int | None = None, size: Size = None, dtype: DTypeLike = np.int64) -> Any:
        """Return integers from `low` to `high` - 1, or below `low` if that is the only bound."""
        low, high = (0, int(low)) if high is None else (int(low), int(high))
        if not 1 <= high - low <= MAX_POPULATION:
            raise not_portable(f"rng.integers from {low} to {high}", "draw from 1 to 2^32 values")
        return _shaped((low + multiply_shift(self._words(_count(size)), high - low)).astype(dtype), size)

    def standard_normal(self, size: Size = None, dtype: DTypeLike = np.float64) -> Any:
        """Return normal numbers by the polar method: two of each accepted pair of words."""
        count = _count(size)
        pairs = count * 2 // 3 + 16  # π/4 of them are accepted
        while len(normals := _polar(self._words(2 * pairs))) < count:
            self._draws, pairs = self._draws - 1, 2 * pairs  # read further in the same draw
        return _shaped(normals[:count].astype(dtype, copy=False), size)

    def normal(self, loc: ArrayLike = 0.0, scale: ArrayLike = 1.0, size: Size = None) -> Any:
        """Return ``loc + scale * standard_normal``."""
        return loc + np.multiply(scale, self.standard_normal(_broadcast(size, loc, scale)))

    def permutation(self, x: int | ArrayLike) -> np.ndarray:
        """Return the rows of x, or the integers below x, sorted by one word each."""
        rows = _population(x)
        return rows[np.argsort(self._words(len(rows)), kind="stable")]

    def shuffle(self, x: Any) -> None:
        """Permute an array or a list in place."""
        order = self.permutation(len(x))
        x[:] = x[order] if isinstance(x, np.ndarray) else [x[at] for at in order]

    def choice(
        self, a: int | ArrayLike, size: Size = None, replace: bool = True, p: ArrayLike | None = None
    ) -> Any:
        """Return rows of a, or integers below a; probabilities `p` need replacement."""
        rows = _population(a)
        if replace and p is None:
            return rows[self.integers(len(rows), size=size)]
        if replace:
            ends = np.add.accumulate(np.asarray(p, np.float64))
            return rows[np.searchsorted(ends / ends[-1], self.random(size), side="right")]
        if p is not None:
            raise not_portable("rng.choice with p and without replacement", "leave one of them out")
        if _count(size) > len(rows):
            raise ValueError("cannot take a larger sample than the population without replacement")
        return rows[_shaped(self.permutation(len(rows))[: _count(size)], size)]

    def dirichlet(self, alpha: ArrayLike, size: Size = None) -> np.ndarray:
        """Return shares (*size, k) that add up to one: normalised gamma variables of the shapes `alpha` (k,)."""
        alpha = np.maximum(alpha, LEAST_CONCENTRATION)
        shapes = np.broadcast_to(alpha, (*_shape(size), len(alpha)))
        # Gamma(a) = Gamma(a + 1) u^(1/a). In logarithms, as u^(1/a) underflows for a small a.
        logs = self._log_gamma(shapes.ravel() + 1).reshape(shapes.shape)
        logs += host_math.log(1 - self.random(shapes.shape)) / shapes
        weights = host_math.exp(logs - logs.max(axis=-1, keepdims=True))
        return np.asarray(weights / host_math.total(weights)[..., None])

    def _log_gamma(self, shapes: np.ndarray) -> np.ndarray:
        """Return the logarithms (k,) of gamma variables whose shapes (k,) are at least 1."""
        logs, waiting = np.empty(len(shapes)), np.arange(len(shapes))
        while len(waiting):
            d = shapes[waiting] - 1 / 3
            x, u = self.standard_normal(len(d)), 1 - self.random(len(d))
            root = 1 + x / (3 * np.sqrt(d))
            v = root * root * root
            log_v = host_math.log(np.where(v > 0, v, 1))
            is_accepted = (v > 0) & (host_math.log(u) < x * x / 2 + d * (1 - v + log_v))
            logs[waiting] = host_math.log(d) + log_v
            waiting = waiting[~is_accepted]
        return logs


@dataclass(frozen=True)
class PortableRng(Rng, Portable):
    """A root seed whose streams are :class:`PortableGenerator`."""

    def stream(self, name: str, *parts: str | int) -> np.random.Generator:
        """Return a fresh generator for this address."""
        return cast(np.random.Generator, PortableGenerator(self.key(name, *parts)))


def learning_rng(settings: JobSettings) -> Rng:
    """Return the source of data, partition and initial weights of a scenario, or of a manifest's settings."""
    return (PortableRng if settings.protocol.arithmetic.name == "portable" else Rng)(settings.seed)


def _fractions(words: np.ndarray, bits: int = 53) -> np.ndarray:
    return (words >> np.uint64(64 - bits)) / float(1 << bits)


def _polar(words: np.ndarray) -> np.ndarray:
    """Return the normal numbers of those pairs of words that lie inside the unit circle."""
    found = []
    for at in range(0, len(words), 2 * PAIRS_TOGETHER):
        pairs = (2 * _fractions(words[at : at + 2 * PAIRS_TOGETHER]) - 1).reshape(-1, 2)
        s = pairs[:, 0] * pairs[:, 0] + pairs[:, 1] * pairs[:, 1]
        is_inside = (s > 0) & (s < 1)
        s = s[is_inside]
        found.append((pairs[is_inside] * np.sqrt(-2 * host_math.log(s) / s)[:, None]).ravel())
    return np.concatenate(found)


def _population(given: int | ArrayLike) -> np.ndarray:
    return np.arange(given) if isinstance(given, int | np.integer) else np.asarray(given)


def _shape(size: Size) -> tuple[int, ...]:
    return () if size is None else tuple(np.atleast_1d(size).tolist())


def _count(size: Size) -> int:
    return math.prod(_shape(size))


def _broadcast(size: Size, *parameters: ArrayLike) -> Size:
    return np.broadcast_shapes(*map(np.shape, parameters)) if size is None else size


def _shaped(values: np.ndarray, size: Size) -> Any:
    """Return an array of this size, or a scalar for None."""
    return values.reshape(_shape(size))[()]
